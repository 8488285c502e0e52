"""Waiting for a condition, with failures that explain themselves."""

from __future__ import annotations

import subprocess
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Any, TypeVar

from kvcluster.testing import clock

T = TypeVar("T")

# The default limit of a wait. It detects a hang, and allows for a busy machine.
WAIT_SECONDS = 60.0
_LOG_LINES = 15  # The logs of three nodes fit on one screen.
# Polling a cluster every few milliseconds takes much of a core. A wait therefore pauses for this
# share of its duration, which delays its end by at most the same share.
_PAUSE_SHARE = 0.05
_PAUSE_SECONDS_MIN = 0.005
_PAUSE_SECONDS_MAX = 0.05  # A third of the shortest default election timeout.

# The time at which the wait ends whose condition is being called.
_enclosing_deadline = ContextVar("enclosing_deadline", default=float("inf"))


def wait_until(
    condition: Callable[[], T | None],
    what: str,
    *,
    timeout: float = WAIT_SECONDS,
    interval: float | None = None,
    retry_on: type[Exception] | tuple[type[Exception], ...] = (),
    process: subprocess.Popen[Any] | None = None,
    logs: Iterable[Path] = (),
) -> T:
    """Calls `condition` until it returns a true value, and returns that value.

    Args:
        what: The awaited event. The message of a failure starts with it.
        timeout: Seconds after which no further call starts. With 0, there is one call. A wait or
            query in `condition` ends at this time too.
        interval: Seconds between two calls. By default, it grows from 0.005 to 0.05 during the
            first second.
        retry_on: The errors of `condition` that mean "not yet". All other errors end the wait.
            Do not list errors after which a write may have been applied.
        process: A process that must keep running.
        logs: Files whose last lines are added to any error, as notes that a traceback shows.

    Raises:
        Timeout: The timeout expired. The message includes the last error of `condition`.
        NodeFailed: `process` exited. The message includes that error too.
    """
    start = clock.monotonic()
    timeout = min(timeout, max(_enclosing_deadline.get() - start, 0))
    last_error: Exception | None = None
    token = _enclosing_deadline.set(start + timeout)
    try:
        while True:
            try:
                if value := condition():
                    return value
            except retry_on as error:
                last_error = error
            exit_code = None if process is None else process.poll()
            waited = clock.monotonic() - start
            if exit_code is not None or waited >= timeout:
                raise _failure(what, timeout, exit_code, last_error) from last_error
            pause = min(max(waited * _PAUSE_SHARE, _PAUSE_SECONDS_MIN), _PAUSE_SECONDS_MAX)
            time.sleep(pause if interval is None else interval)
    except Exception as error:
        attach_logs(error, logs)
        raise
    finally:
        _enclosing_deadline.reset(token)


def attach_logs(error: BaseException, logs: Iterable[Path]) -> None:
    """Adds the last lines of each existing file to the notes of `error`, at most once."""
    for log in logs:
        with suppress(OSError), log.open(errors="replace") as lines:
            attach_note(error, f"The end of {log}:\n", "".join(deque(lines, _LOG_LINES)).rstrip())


def attach_note(error: BaseException, title: str, text: str) -> None:
    """Adds a note to `error`, unless it has one with this title."""
    if not any(note.startswith(title) for note in getattr(error, "__notes__", ())):
        with suppress(AttributeError):  # The error is a frozen dataclass.
            error.add_note(title + text)


def _failure(
    what: str, timeout: float, exit_code: int | None, last_error: Exception | None
) -> Exception:
    # The compatibility tests also wait beside versions of redis-py that this import rejects.
    from kvcluster.errors import NodeFailed, Timeout

    cause = (
        "" if last_error is None else f" (last error: {type(last_error).__name__}: {last_error})"
    )
    if exit_code is not None:
        return NodeFailed(f"{what}: the process exited with code {exit_code}{cause}")
    return Timeout(f"{what}: timed out after {timeout:g} s{cause}")
