"""Runs a program in an emulated terminal, sends it keystrokes and reads the screen."""

from __future__ import annotations

import os
import select
import subprocess
import termios
from collections.abc import Callable, Sequence
from functools import cached_property
from types import TracebackType
from typing import Any

import pyte

from kvcluster import Timeout
from kvcluster.testing.waiting import wait_until
from tests.py.support.processes import HANG_SECONDS

ROWS = 24
COLUMNS = 100
_READ_BYTES = 64 * 1024
_POLL_SECONDS = 0.01


class _Screen(pyte.HistoryScreen):
    """A screen that responds to cursor position queries."""

    def __init__(self, respond: Callable[[str], None], columns: int) -> None:
        super().__init__(columns, ROWS, history=100_000)
        self._respond = respond

    def write_process_input(self, data: str) -> None:
        self._respond(data)


class Terminal:
    """A process attached to a pseudoterminal. Leaving the context kills the process.

    The screen is updated only by `refresh` and the wait methods.
    """

    def __init__(self, command: Sequence[str], *, columns: int = COLUMNS) -> None:
        self._master_fd, slave_fd = os.openpty()
        termios.tcsetwinsize(slave_fd, (ROWS, columns))
        self._screen = _Screen(self.press, columns)
        self._stream = pyte.ByteStream(self._screen)
        self._slave_fd = slave_fd  # Kept open to inspect its settings after the process exits.
        self.settings_before = self.settings
        # The first terminal that a session leader opens becomes its controlling terminal, which is
        # required for Ctrl-C to send SIGINT.
        attach_script = 'terminal=$1; shift; exec "$@" <"$terminal" >"$terminal" 2>&1'
        # A test run in the background ignores SIGINT, and its children would inherit that.
        interruptible = ["env", "--default-signal=INT"]
        self.process = subprocess.Popen(
            ["sh", "-c", attach_script, "sh", os.ttyname(slave_fd), *interruptible, *command],
            start_new_session=True,
            env={**os.environ, "TERM": "xterm-256color"},
        )

    @property
    def settings(self) -> list[Any]:
        """The termios attributes, such as echo and signal handling."""
        return termios.tcgetattr(self._slave_fd)

    @cached_property
    def lines(self) -> list[str]:
        """The non-empty lines of the scrollback and the screen."""
        rows = [*self._screen.history.top, *map(self._screen.buffer.__getitem__, range(ROWS))]
        lines = (
            "".join(row[column].data for column in range(self._screen.columns)).rstrip()
            for row in rows
        )
        return [line for line in lines if line]

    @property
    def last_line(self) -> str:
        """The last non-empty line, or an empty string if the screen is blank."""
        return (self.lines or [""])[-1]

    def press(self, keys: str) -> None:
        """Sends keystrokes without delay."""
        os.write(self._master_fd, keys.encode())

    def refresh(self) -> None:
        """Applies pending output to the screen."""
        while select.select([self._master_fd], [], [], 0)[0]:
            self._stream.feed(os.read(self._master_fd, _READ_BYTES))
            vars(self).pop("lines", None)

    def wait(self, condition: Callable[[], object]) -> None:
        """Refreshes the screen until the condition is true."""
        wait([self], condition)

    def wait_for_exit(self) -> int:
        """Waits for the process to exit, reads its remaining output, and returns the exit code."""
        self.wait(lambda: self.process.poll() is not None)
        self.refresh()
        return self.process.returncode

    def __enter__(self) -> Terminal:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._slave_fd)
        os.close(self._master_fd)


def wait(terminals: Sequence[Terminal], condition: Callable[[], object]) -> None:
    """Refreshes all screens until the condition is true."""

    def poll() -> bool:
        if condition():
            return True
        select.select([terminal._master_fd for terminal in terminals], [], [], _POLL_SECONDS)
        for terminal in terminals:
            terminal.refresh()
        return False

    try:
        wait_until(poll, "the expected screen", timeout=HANG_SECONDS, interval=0)
    except Timeout as error:
        for terminal in terminals:
            error.add_note("\n".join(["The screen:", *terminal.lines[-ROWS:]]))
        raise
