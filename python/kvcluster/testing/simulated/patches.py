"""Replaces functions while a simulation is open, and decides which callers see the replacement.

Built-in functions are redirected in place (bindings/bind_redirect.cpp), which affects only the
threads of the simulation. It also reaches the names and locks that a module got when it was
imported.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import sys
import weakref
from collections.abc import Callable, Collection
from typing import Any

from kvcluster._core.sim import redirect, set_redirected

Function = Callable[..., Any]
# These wait for real I/O or serve the person at the keyboard, so they keep real time and threads.
REAL_PACKAGES = {
    *("multiprocessing", "socketserver", "subprocess", "tempfile", "prompt_toolkit"),
    *("_pytest", "pytest_timeout", "xdist", "execnet", "coverage", "hypothesis", "pdb"),
    *("IPython", "ipykernel", "jupyter_client", "comm", "tornado", "zmq", "debugpy", "pydevd"),
}
# These act for their caller.
_NEUTRAL_PACKAGES = {"threading", "queue", "concurrent", "random", "secrets", "uuid", "selectors"}
_NEUTRAL_MODULES = {
    f"{__package__}.{name}" for name in ("patches", "locks", "threads", "polling", "event_loops")
}
# The event loops that a simulated caller has started. All others keep real time.
simulated_loops: weakref.WeakSet[asyncio.AbstractEventLoop] = weakref.WeakSet()


class Patches(contextlib.ExitStack):
    """Undoes its replacements when it closes."""

    def replace(self, owner: object, name: str, value: object) -> None:
        if name in vars(owner):
            self.callback(setattr, owner, name, inspect.getattr_static(owner, name))
        else:
            self.callback(delattr, owner, name)
        setattr(owner, name, value)

    def wrap(self, owner: object, name: str, replacement: Function) -> None:
        """Makes a function call `replacement(original, *arguments)`, in all threads."""
        original = getattr(owner, name)

        @functools.wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            return replacement(original, *args, **kwargs)

        self.replace(owner, name, wrapper)


def simulate(builtin: Function, replacement: Function) -> None:
    """Makes a built-in call `replacement(original, *arguments)`, unless its caller is real."""

    def choose(original: Function, /, *args: Any, **kwargs: Any) -> Any:
        if is_caller_real():
            return original(*args, **kwargs)
        return replacement(original, *args, **kwargs)

    redirect(builtin, choose)


def caller(skipped: Collection[str] = ()) -> str:
    """Returns the package for which the current call works."""
    frame: Any = sys._getframe(1)
    while frame is not None:
        module: str = frame.f_globals.get("__name__", "")
        if module not in _NEUTRAL_MODULES:
            package = module.partition(".")[0]
            if package not in _NEUTRAL_PACKAGES and package not in skipped:
                return package
        frame = frame.f_back
    return ""


def is_caller_real() -> bool:
    if (package := caller()) in ("asyncio", "anyio"):
        return (loop := asyncio._get_running_loop()) is not None and loop not in simulated_loops
    return package in REAL_PACKAGES


def is_simulated() -> bool:
    """Whether both the thread and the caller are. A patch may outlive the simulation in a mock."""
    set_redirected(is_redirected := set_redirected(False))
    return is_redirected and not is_caller_real()


def outside(function: Function, *args: object) -> Any:
    """Calls a function with the real built-ins."""
    was_redirected = set_redirected(False)
    try:
        return function(*args)
    finally:
        set_redirected(was_redirected)
