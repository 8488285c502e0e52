"""Collects the failures of threads, futures and coroutines, which Python only prints or ignores."""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from types import TracebackType
from typing import Any

from kvcluster.testing.simulated.patches import Function, Patches


class UnseenErrors:
    """Any exception that ends a thread is a failure. Elsewhere, only an assertion is one.

    Args:
        record: Adds a line to the timeline.
    """

    def __init__(self, record: Callable[[str], None]) -> None:
        self._record = record
        self._errors: list[tuple[BaseException, TracebackType | None]] = []
        self._tasks: weakref.WeakSet[Any] = weakref.WeakSet()

    def install(self, patches: Patches) -> None:
        def set_exception(original: Function, future: Any, exception: Any) -> None:
            self._add_assertion(exception)
            original(future, exception)

        def report(original: Function, loop: Any, context: dict[str, Any]) -> None:
            self._add_assertion(context.get("exception"))
            original(loop, context)

        def create_task(original: Function, /, *args: Any, **kwargs: Any) -> Any:
            self._tasks.add(task := original(*args, **kwargs))
            return task

        patches.replace(threading, "excepthook", self._on_thread_error)
        patches.wrap(Future, "set_exception", set_exception)
        patches.wrap(asyncio.BaseEventLoop, "call_exception_handler", report)
        patches.wrap(asyncio.BaseEventLoop, "create_task", create_task)

    def raise_first(self) -> None:
        """Raises the first error that nobody has raised again, which would extend its traceback."""
        for task in list(self._tasks):
            if task._log_traceback:  # asyncio would report its exception only on collecting it.
                self._add_assertion(task.exception())
        errors, self._errors = self._errors, []
        for error, traceback in errors:
            if error.__traceback__ is traceback:
                raise error

    def _on_thread_error(self, raised: threading.ExceptHookArgs) -> None:
        error = raised.exc_value
        if error is not None and not isinstance(error, SystemExit):
            self._errors.append((error, error.__traceback__))
            self._record(f"a thread raised {type(error).__name__}: {error}")

    def _add_assertion(self, error: Any) -> None:
        # `pytest.fail` raises `Failed`, and pytest need not be installed.
        if isinstance(error, AssertionError) or type(error).__name__ == "Failed":
            self._errors.append((error, error.__traceback__))
