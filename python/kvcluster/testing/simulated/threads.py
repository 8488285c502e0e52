"""Runs new threads under the scheduler, and gives each task thread pools of its own."""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import copy
import queue
import signal
import sys
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kvcluster.testing.simulated.patches import (
    REAL_PACKAGES,
    Function,
    Patches,
    is_simulated,
    outside,
    simulate,
)
from kvcluster.testing.simulated.scheduler import Killed, Scheduler

# The threads of these modules wait for child processes.
_PROCESS_WATCHERS = ("asyncio.unix_events", "concurrent.futures.process")


def simulate_threads(
    scheduler: Scheduler, patches: Patches, is_importing: Callable[[], bool]
) -> None:
    def start(original: Function, thread: threading.Thread) -> None:
        module = getattr(getattr(thread, "_target", None) or thread, "__module__", None) or ""
        if not is_simulated() or is_importing() or module.partition(".")[0] in REAL_PACKAGES:
            outside(original, thread)
        elif module in _PROCESS_WATCHERS:
            scheduler.real_work.append(thread.is_alive)
            outside(original, thread)
        else:
            scheduler.start(thread)

    def join(original: Function, thread: threading.Thread, timeout: float | None = None) -> None:
        is_other = scheduler.has_turn and thread is not threading.current_thread()
        if is_other and scheduler.is_running(thread):
            scheduler.wait(lambda: not scheduler.is_running(thread), timeout)
        elif not scheduler.is_dead(thread):
            outside(original, thread, timeout)

    def skip_in_task(original: Function, *args: Any, **kwargs: Any) -> Any:
        """A task stands for a process, so it may set handlers and alarms. No signal reaches it."""
        if threading.current_thread() is threading.main_thread() or not is_simulated():
            return original(*args, **kwargs)
        return -1 if original.__name__ == "set_wakeup_fd" else 0

    patches.wrap(threading.Thread, "start", start)
    patches.wrap(threading.Thread, "join", join)
    patches.wrap(threading.Thread, "is_alive", lambda real, t: real(t) and not scheduler.is_dead(t))
    # A kill also interrupts finalizers, such as the UNWATCH of a pipeline.
    report = sys.unraisablehook
    patches.replace(sys, "unraisablehook", lambda error: error.exc_type is Killed or report(error))
    simulate(_signal.signal, skip_in_task)
    simulate(_signal.alarm, skip_in_task)
    patches.wrap(signal, "set_wakeup_fd", skip_in_task)
    patches.wrap(signal, "siginterrupt", skip_in_task)


class Pools:
    """Passes the work of a thread pool to a copy, which belongs to one process of the simulation.

    The pool itself gets no simulated thread, so it survives both a kill and the simulation.
    """

    def __init__(self, scheduler: Scheduler, patches: Patches) -> None:
        self._scheduler, self._patches = scheduler, patches
        self._copies: weakref.WeakKeyDictionary[Any, dict[object, Any]]
        self._copies = weakref.WeakKeyDictionary()

    def install(self) -> None:
        self.add(ThreadPoolExecutor, _copy_executor)
        self._patches.wrap(ThreadPoolExecutor, "shutdown", self._shut_down)

    def add(self, kind: type, make_copy: Function) -> None:
        def submit(original: Function, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
            if is_simulated() and not getattr(pool, "_shutdown", False):
                copies, process = self._copies.setdefault(pool, {}), self._scheduler.process
                pool = copies[process] = copies.get(process) or make_copy(pool)
            return original(pool, *args, **kwargs)

        self._patches.wrap(kind, "submit", submit)

    def _shut_down(self, original: Function, pool: Any, *args: Any, **kwargs: Any) -> None:
        for each in (pool, *self._copies.get(pool, {}).values()):
            original(each, *args, **kwargs)


def _copy_executor(pool: ThreadPoolExecutor) -> ThreadPoolExecutor:
    pool = copy.copy(pool)
    pool._threads, pool._work_queue = set(), queue.SimpleQueue()
    pool._idle_semaphore = threading.Semaphore(0)
    return pool
