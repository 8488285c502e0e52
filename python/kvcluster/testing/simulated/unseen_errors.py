"""Collects the failures of threads and futures, which Python only prints or ignores."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from types import TracebackType
from typing import Any
from unittest import mock


class UnseenErrors:
    """Any exception that ends a thread is a failure. In a future, only an assertion is one.

    Args:
        record: Adds a line to the timeline.
    """

    def __init__(self, record: Callable[[str], None]) -> None:
        self._record = record
        self._errors: list[tuple[BaseException, TracebackType | None]] = []

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        real_set_exception = Future.set_exception

        def set_exception(future: Future[Any], error: BaseException | None) -> None:
            self._on_future_error(error)
            real_set_exception(future, error)

        with (
            mock.patch.object(threading, "excepthook", self._on_thread_error),
            mock.patch.object(Future, "set_exception", set_exception),
        ):
            yield

    def raise_first(self) -> None:
        """Raises the first error that nobody has raised again, which would extend its traceback."""
        errors, self._errors = self._errors, []
        for error, traceback in errors:
            if error.__traceback__ is traceback:
                raise error

    def _on_thread_error(self, raised: threading.ExceptHookArgs) -> None:
        error = raised.exc_value
        if error is not None and not isinstance(error, SystemExit):
            self._errors.append((error, error.__traceback__))
            self._record(f"a thread raised {type(error).__name__}: {error}")

    def _on_future_error(self, error: BaseException | None) -> None:
        # `pytest.fail` raises `Failed`, and pytest need not be installed.
        if error is not None and (
            isinstance(error, AssertionError) or type(error).__name__ == "Failed"
        ):
            self._errors.append((error, error.__traceback__))
