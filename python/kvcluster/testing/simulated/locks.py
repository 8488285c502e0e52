"""Makes locks and queues wait in virtual time, and frees the locks of a killed task."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import queue
import re
import threading
import weakref
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any

from kvcluster._core.sim import redirect
from kvcluster.testing.simulated.patches import Function, Patches, is_caller_real, simulate
from kvcluster.testing.simulated.scheduler import Scheduler

try:
    import sqlite3.dbapi2

    class _Database(sqlite3.Connection):
        """Unlike its base, it supports weak references."""

    _SQLITE_MODULES = [sqlite3, sqlite3.dbapi2]
except ImportError:  # Python can be built without it.
    _SQLITE_MODULES = []


class Locks:
    """The locks of one simulation. It knows who holds them."""

    def __init__(self, scheduler: Scheduler, patches: Patches) -> None:
        self._scheduler, self._patches = scheduler, patches
        self._last_takers: dict[Any, int] = {}
        self._file_takers: dict[int, int] = {}
        self._databases: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()
        # By process: the net acquisitions of each semaphore, and each asyncio lock's first state.
        self._tokens: defaultdict[Any, Counter[object]] = defaultdict(Counter)
        self._first_states: defaultdict[object, dict[Any, dict[str, Any]]] = defaultdict(dict)

    def install(self) -> None:
        for lock in (threading.Lock(), threading.RLock()):
            redirect(lock.acquire, self._acquire)
            redirect(lock.__enter__, self._acquire)
        simulate(threading.RLock()._acquire_restore, _reacquire)  # type: ignore[attr-defined]
        simulate(queue.SimpleQueue().get, self._get)
        for name in ("acquire", "__enter__"):
            self._patches.wrap(threading.Semaphore, name, self._take_token)
        for semaphore in (threading.Semaphore, threading.BoundedSemaphore):
            self._patches.wrap(semaphore, "release", self._return_tokens)
        for primitive in (asyncio.Lock, asyncio.Semaphore):
            self._patches.wrap(primitive, "acquire", self._acquire_in_loop)
        self._patches.wrap(fcntl, "flock", self._lock_file)
        for module in _SQLITE_MODULES:
            self._patches.wrap(module, "connect", self._open_database)
        self._scheduler.while_dead = self._abandon

    @contextlib.contextmanager
    def _abandon(self) -> Iterator[None]:
        """Frees the locks of the calling thread, and takes them back for its unwinding."""
        me, process = threading.get_ident(), self._scheduler.process
        for fd in _taken_by(me, self._file_takers):
            with contextlib.suppress(OSError):  # It is closed.
                fcntl.flock(fd, fcntl.LOCK_UN)
        for database in _taken_by(me, self._databases):
            with contextlib.suppress(database.Error):
                database.rollback()
        with contextlib.ExitStack() as retake:
            for lock in _taken_by(me, self._last_takers):
                while lock._is_owned() if hasattr(lock, "_is_owned") else lock.locked():
                    lock.release()
                    retake.callback(lock.acquire, False)
            for semaphore, tokens in list(self._tokens.items()):
                # One that is released without being acquired carries signals, and has no holder.
                while tokens[process] > 0 and min(tokens.values()) >= 0:
                    semaphore.release()
                    retake.callback(semaphore.acquire, False)
            for primitive, state in self._first_states.pop(process, {}).items():
                reset = partial(vars(primitive).update, state, _waiters=None, _loop=None)
                reset()
                self._patches.callback(reset)
            yield

    def _acquire(self, original: Any, blocking: bool = True, timeout: float = -1) -> Any:
        # `original` may be `__enter__`, which takes no arguments in Python 3.15.
        lock, seconds = original.__self__, None if timeout < 0 else timeout
        if not blocking or timeout == 0:
            if is_taken := original(blocking, timeout):
                self._last_takers[lock] = threading.get_ident()
            return is_taken
        if lock.acquire(False):
            return True
        if is_caller_real() or self._has_real_owner(lock):
            return original() if seconds is None else original(True, seconds)
        return self._wait_and_take(lambda: lock.acquire(False), lambda: _is_free(lock), seconds)

    def _get(self, original: Any, block: bool = True, timeout: float | None = None) -> Any:
        def has_items() -> bool:
            return not original.__self__.empty()

        if block and (timeout is None or timeout > 0):
            self._wait_and_take(has_items, has_items, timeout)
            return original(False)
        return original(block, timeout)

    def _wait_and_take(
        self, take: Callable[[], Any], is_ready: Callable[[], object], seconds: float | None
    ) -> Any:
        scheduler = self._scheduler
        end = None if seconds is None else scheduler.after(seconds)
        while not (taken := take()) and (end is None or scheduler.now() <= end):
            scheduler.wait(is_ready, None if end is None else (end - scheduler.now()) / 1e6)
        return taken

    def _has_real_owner(self, lock: Any) -> bool:
        """Whether a thread outside the simulation holds an RLock, as while it logs."""
        if (owner := re.search(r"owner=(\d+)", repr(lock))) is None:
            return False
        is_running = self._scheduler.is_running
        return int(owner[1]) in (0, *(t.ident for t in threading.enumerate() if not is_running(t)))

    def _take_token(self, original: Function, semaphore: Any, *args: Any, **kwargs: Any) -> Any:
        if (is_taken := original(semaphore, *args, **kwargs)) and self._scheduler.has_turn:
            self._tokens[semaphore][self._scheduler.process] += 1
        return is_taken

    def _return_tokens(self, original: Function, semaphore: Any, n: int = 1) -> None:
        original(semaphore, n)
        if self._scheduler.has_turn:
            self._tokens[semaphore][self._scheduler.process] -= n

    def _acquire_in_loop(self, original: Function, primitive: Any) -> Any:
        if self._scheduler.has_turn:
            self._first_states[self._scheduler.process].setdefault(primitive, {**vars(primitive)})
        return original(primitive)

    def _lock_file(self, original: Function, file: Any, operation: int) -> None:
        original(file, operation)
        self._file_takers[file if isinstance(file, int) else file.fileno()] = threading.get_ident()

    def _open_database(self, original: Function, *args: Any, **kwargs: Any) -> Any:
        is_plain = len(args) < 6 and "factory" not in kwargs
        database = original(*args, **kwargs, **{"factory": _Database} if is_plain else {})
        if is_plain:
            self._databases[database] = threading.get_ident()
        return database


def _taken_by(thread: int, takers: Mapping[Any, int]) -> list[Any]:
    return [each for each, taker in list(takers.items()) if taker == thread]


def _is_free(lock: Any) -> bool:
    is_taken: bool = lock.acquire(False)
    if is_taken:
        lock.release()
    return is_taken


def _reacquire(original: Any, state: object) -> Any:
    """`Condition.wait` takes its lock back."""
    with original.__self__:
        pass
    return original(state)
