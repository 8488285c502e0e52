"""Finds the lines of the application that send a command."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from types import FrameType
from typing import NamedTuple

# These packages send a command for their caller.
_CLIENTS = {"redis", "valkey", "kvcluster", *sys.stdlib_module_names}
_INSTALLED = "-packages/"  # The end of site-packages and dist-packages.


class Line(NamedTuple):
    file: str
    number: int

    def __str__(self) -> str:
        file = self.file.rpartition(_INSTALLED)[2].removeprefix(f"{Path.cwd()}/")
        return f"{file}:{self.number}"


class Place(NamedTuple):
    """A command's name, and the innermost calling line outside the Redis library."""

    command: str
    line: Line | None

    def __str__(self) -> str:
        return f"{self.command} at {self.line or 'an unknown line'}"


class Callers(NamedTuple):
    """The innermost lines outside the Redis library, and outside all installed packages."""

    innermost: Line | None = None
    application: Line | None = None


def find_callers() -> Callers:
    """The callers of an asyncio task are those that have created it, as `wait_for` may do."""
    innermost = None
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.partition(".")[0] not in _CLIENTS:
            line = Line(frame.f_code.co_filename, frame.f_lineno)
            innermost = innermost or line
            if _INSTALLED not in line.file:
                return Callers(innermost, line)
        elif module == "asyncio.events" and asyncio._get_running_loop():
            creators = getattr(asyncio.current_task(), "callers", Callers())
            return Callers(innermost or creators.innermost, creators.application)
        frame = frame.f_back
    return Callers(innermost)
