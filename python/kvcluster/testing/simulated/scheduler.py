"""Runs the threads of a simulation one at a time, in an order that the seed decides.

A thread runs until it waits. It then picks the next thread itself, and advances the nodes for as
long as none is ready. Greenlets would be cheaper, but redis-py keeps state for each thread.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import gc
import heapq
import itertools
import logging
import math
import mmap
import os
import random
import signal
import sys
import sysconfig
import threading
import traceback
import warnings
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from time import sleep
from types import FrameType

import redis

from kvcluster._core.sim import ScriptedCluster, set_redirected
from kvcluster.testing.simulated.errors import OutsideSimulationError, SimulationError
from kvcluster.testing.simulated.patches import outside

# Real seconds for which a thread may run without waiting, while others wait for their turn.
STUCK_SECONDS = 30.0
STUCK_SIGNAL = signal.SIGURG  # It interrupts the main thread, and is ignored by default.
# A thread in one of these waits for a person.
_INTERACTIVE = {"bdb", "pydevd", "debugpy", "ipykernel", "IPython", "code", "_pyrepl"}
# A killed thread that has caught this many `Killed` would never end.
_MAX_KILLS = 1000
# Real I/O is checked at this interval, in both real and virtual time.
_REAL_STEP_US = 1000
# Real seconds for which Ctrl-C waits for the running thread.
_INTERRUPT_SECONDS = 1.0
_OUTSIDE = (
    "only threads that the test starts after the simulated cluster can use it. Create the thread "
    "inside the test. For other processes and the threads of multiprocessing, use kv_cluster"
)
_FORKED = (
    "a forked process has tried to reach the simulated cluster. Use a worker that does not fork, "
    "such as RQ's SimpleWorker or Celery's pool `solo`, or use kv_cluster"
)
_thread_start, _thread_join = threading.Thread.start, threading.Thread.join


class Killed(BaseException):
    """Unwinds a remaining or killed thread when the simulation closes."""


@dataclass(eq=False, slots=True)
class ThreadGroup:
    """The threads of one task. They are paused and killed together."""

    name: str
    number: int
    paused_until: float = 0
    crash: Callable[[float], None] | None = None  # Kills a restartable task for some seconds.


@dataclass(eq=False, slots=True)
class _Thread:
    thread: threading.Thread
    group: ThreadGroup
    process: object = field(default_factory=object)
    deadline: float = 0
    is_ready: Callable[[], object] | None = None
    kills: int = 0  # Positive once the thread is killed.
    is_dead: bool = False  # It is killed, has freed its locks, and waits for the end.
    awaits_real_io: bool = False
    turn: threading.Lock = field(default_factory=threading.Lock)


class Scheduler:
    """Times are in virtual microseconds, and durations in seconds.

    Args:
        on_news: Receives the ID of each connection that has new bytes or has ended.

    Attributes:
        failure: Why the simulation cannot continue. Each wait of the test's thread raises it.
        limit: The time at which the simulation fails.
        real_work: While one of these is true, virtual time passes no faster than real time.
        has_awaited_real_io: Whether that has happened, so that the run may not repeat.
        while_dead: The context in which a killed thread waits for the end of the simulation.
    """

    def __init__(
        self, core: ScriptedCluster, seed: int, max_seconds: float, on_news: Callable[[int], None]
    ) -> None:
        self.now = core.now
        self.failure: SimulationError | None = None
        self.limit = max_seconds * 1e6
        self.is_picking = self.has_awaited_real_io = self._is_closing = False
        self.real_work: list[Callable[[], bool]] = []
        self.while_dead: Callable[[], contextlib.AbstractContextManager[None]]
        self.while_dead = contextlib.nullcontext
        self._core = core
        self._on_news = on_news
        self._pid = os.getpid()
        self._child_has_failed = mmap.mmap(-1, 1)  # Forked children share this byte.
        self._random = random.Random(f"threads {seed}")
        self._main = self._current = _Thread(threading.current_thread(), ThreadGroup("test", 0))
        self._main.turn.acquire()
        self._threads = [self._main]
        self._exited: list[threading.Thread] = []
        self._timers: list[tuple[float, int, Callable[[], object]]] = []
        self._timer_numbers = itertools.count()
        self._group_numbers = itertools.count(1)
        self._waits = 0

    @property
    def group(self) -> ThreadGroup:
        """The group of the running thread."""
        return self._current.group

    @property
    def process(self) -> object:
        """Identifies the test, or one start of a task, with the threads that it has started."""
        return self._current.process

    @property
    def has_turn(self) -> bool:
        """Whether the caller is the running thread of the simulation."""
        return self._current.thread.ident == threading.get_ident() and self._pid == os.getpid()

    def new_group(self, name: str) -> ThreadGroup:
        number = next(self._group_numbers)
        return ThreadGroup(f"{name}-{number}", number)

    def after(self, seconds: float) -> float:
        """Returns the time after this duration, which lasts at least a microsecond."""
        return self.now() + max(1, seconds * 1e6)

    def call_later(self, seconds: float, function: Callable[[], object]) -> None:
        """Schedules a function that does not wait."""
        heapq.heappush(self._timers, (self.after(seconds), next(self._timer_numbers), function))

    def wait(
        self,
        is_ready: Callable[[], object] | None,
        seconds: float | None = None,
        *,
        is_real: bool = False,
    ) -> bool:
        """Lets the others run until `is_ready()` or the timeout. Returns whether it is ready.

        Args:
            is_real: Whether `is_ready` depends on real I/O.
        """
        me = self.check_alive()
        if self.is_picking:
            raise SimulationError("a callback of the simulation tried to wait")
        self._waits += 1
        me.is_ready, me.awaits_real_io = is_ready, is_real
        # The extra microsecond exceeds the rounding error in a difference of two clock readings.
        me.deadline = math.inf if seconds is None else self.after(seconds) + 1
        if (successor := self._pick()) is not me:
            self._switch(me, successor)
        self.check_alive()
        return is_ready is not None and bool(is_ready())

    def check_turn(self) -> None:
        """Raises in a caller outside the simulation. The test fails even if that one catches it."""
        if self.has_turn:
            return self.check_children()
        if self._pid != os.getpid():
            self._child_has_failed[0] = 1
            raise OutsideSimulationError(_FORKED)
        if any(each.ident == threading.get_ident() for each in self._exited):
            raise Killed  # A finalizer runs after the end of its thread.
        self.failure = self.failure or OutsideSimulationError(_OUTSIDE)
        raise OutsideSimulationError(_OUTSIDE)

    def check_children(self) -> None:
        """Sets `failure` if a forked process has used the simulation."""
        if self._child_has_failed[0]:
            self.failure = self.failure or OutsideSimulationError(_FORKED)

    def check_alive(self) -> _Thread:
        """Raises unless the calling thread may continue. A killed one first waits for the end."""
        self.check_turn()
        me = self._current
        if me.kills and not self._is_closing:
            if self.is_picking:
                return me
            with self.while_dead():
                me.is_dead, me.deadline, me.awaits_real_io = True, math.inf, False
                self._switch(me, self._pick())
        if me.kills > _MAX_KILLS:
            self._exit(me)
            me.turn.acquire()  # Nothing releases it.
        if me.kills:
            me.kills += 1
            raise Killed
        if self.failure is not None and me is self._main:
            raise self.failure
        if self._is_closing:
            raise SimulationError("the simulated cluster is closed")
        return me

    def start(self, thread: threading.Thread, group: ThreadGroup | None = None) -> None:
        """Starts a thread. By default, a task owns the threads that it starts."""
        kills, process = 0, object()
        if group is None:
            kills, process = self._current.kills, self.process
            group = self.new_group("thread") if self._current is self._main else self.group
        start = self.after(self._random.uniform(0, 0.0002))
        me = _Thread(thread, group, process, start, kills=kills)
        outside(me.turn.acquire)
        run = thread.run

        def run_in_turn() -> None:
            self._await_turn(me)
            set_redirected(True)
            try:
                self.check_alive()
                run()
            except BaseException as error:
                if not me.kills and not isinstance(error, Killed):
                    raise
            finally:
                self._exited.append(thread)
                self._exit(me)

        if thread.ident is None:  # Otherwise the start raises.
            thread.daemon = True
            thread.run = run_in_turn  # type: ignore[method-assign]
        outside(_thread_start, thread)
        self._threads.append(me)

    def is_running(self, thread: threading.Thread) -> bool:
        return any(each.thread is thread and not each.is_dead for each in self._threads)

    def is_dead(self, thread: threading.Thread) -> bool:
        return any(each.thread is thread and each.is_dead for each in self._threads)

    def kill(self, group: ThreadGroup) -> None:
        """Stops the threads of the group. Their `finally` blocks run only in `close`."""
        for each in self._threads:
            if each.group is group:
                each.kills = each.kills or 1

    def resume_all(self) -> None:
        for each in self._threads:
            each.group.paused_until = 0

    def close(self) -> None:
        """Unwinds all other threads. The dead ones come last, because they need their locks."""
        self._is_closing = True
        with _silence():
            while len(self._threads) > 1:
                victim = min(reversed(self._threads[1:]), key=lambda each: each.is_dead)
                victim.kills = victim.kills or 1
                self._switch(self._main, victim)
            gc.collect(0)  # Finalizers of the run must not wait for the cluster in real time.

    def _pick(self) -> _Thread:
        self.is_picking = True
        try:
            while self.failure is None and not self._is_closing:
                now = self.now()
                while self._timers and self._timers[0][0] <= now:
                    heapq.heappop(self._timers)[2]()
                if ready := [each for each in self._threads if _can_run(each, now)]:
                    return ready[0] if len(ready) == 1 else self._random.choice(ready)
                if now >= self.limit:
                    raise SimulationError(self._describe_waits())
                self._advance(now)
        except SimulationError as error:
            self.failure = error
        except Exception as error:
            self.failure = SimulationError(f"kvcluster has failed in the simulation: {error}")
            self.failure.__cause__ = error
        finally:
            self.is_picking = False
        return self._main

    def _advance(self, now: int) -> None:
        is_real = any(each.awaits_real_io for each in self._threads)
        is_real = is_real or any(is_working() for is_working in self.real_work)
        end = min(self._next_time(now), now + _REAL_STEP_US if is_real else math.inf)
        for connection in self._core.run(math.ceil(end)):
            self._on_news(connection)
        if is_real:
            self.has_awaited_real_io = True
            outside(sleep, (self.now() - now) / 1e6)

    def _next_time(self, now: int) -> float:
        end = min(self.limit, self._timers[0][0]) if self._timers else self.limit
        for each in self._threads:
            paused_until = each.group.paused_until
            end = min(end, paused_until if paused_until > now else each.deadline)
        return end

    def _exit(self, me: _Thread) -> None:
        if me is self._current:  # Otherwise it was stuck, and has lost its turn.
            self._threads.remove(me)
            self._current = self._pick()
            set_redirected(False)
            self._current.turn.release()

    def _switch(self, me: _Thread, successor: _Thread) -> None:
        was_redirected = set_redirected(False)
        self._current = successor
        try:
            successor.turn.release()
            self._await_turn(me)
        except BaseException:  # A signal, such as Ctrl-C, has reached the main thread.
            self.failure = self.failure or SimulationError("the simulation was interrupted")
            self._await_turn(me, _INTERRUPT_SECONDS)
            raise
        finally:
            set_redirected(was_redirected)

    def _await_turn(self, me: _Thread, seconds: float | None = None) -> None:
        progress = self._waits, self.now()
        while not me.turn.acquire(timeout=seconds or STUCK_SECONDS):
            if progress == (progress := (self._waits, self.now())) and self._report_stuck(me):
                return
        # Python's cleanup after a thread must not run beside the next one.
        while self._exited:
            _thread_join(self._exited[-1])
            self._exited.pop()

    def _report_stuck(self, me: _Thread) -> bool:
        """Ends the running thread, which spins or is blocked. Returns whether `me` takes over."""
        stuck = self._current
        frame = sys._current_frames().get(stuck.thread.ident or 0)
        callers = traceback.walk_stack(frame) if frame else ()
        packages = {each.f_globals.get("__name__", "").partition(".")[0] for each, _ in callers}
        if not packages or packages & _INTERACTIVE or self._main not in (me, stuck):
            return False
        self.failure = self.failure or SimulationError(
            f"{stuck.group.name} has run for {STUCK_SECONDS:g} real seconds without a simulated "
            "wait, so no other thread can run. Use kv_cluster for threads that wait for each other "
            f"through real I/O. It is here:\n{''.join(traceback.format_stack(frame, 5))}"
        )
        if stuck is self._main:
            signal.pthread_kill(stuck.thread.ident or 0, STUCK_SIGNAL)
            return False
        self._threads.remove(stuck)
        self._current = me
        ident = ctypes.c_ulong(stuck.thread.ident or 0)
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ident, ctypes.py_object(Killed))
        return True

    def _describe_waits(self) -> str:
        frames = sys._current_frames()
        lines = [
            f"the test has not ended after {self.limit / 1e6:g} virtual seconds. If it needs more, "
            "pass max_seconds to the cluster. The threads wait here:"
        ]
        for each in (each for each in self._threads if not each.is_dead):
            for stack in _stacks(frames[each.thread.ident or 0]):
                at = ([at for at in stack if not at.filename.startswith(_LIBRARY_PATHS)] or stack)[
                    -1
                ]
                lines.append(f"  {each.group.name}: {at.filename}:{at.lineno} {at.line}")
        return "\n".join(lines)


_LIBRARY_PATHS = (
    *map(sysconfig.get_path, ("stdlib", "purelib", "scripts")),
    *(*redis.__path__, __file__.partition("/testing/simulated/")[0], "<"),
)


def _stacks(frame: FrameType) -> Iterator[traceback.StackSummary]:
    """Yields the stack of a thread, and those of the coroutines in its event loop."""
    yield traceback.extract_stack(frame)
    for caller, _ in traceback.walk_stack(frame):
        if caller.f_code is asyncio.BaseEventLoop.run_forever.__code__:
            for task in asyncio.all_tasks(caller.f_locals["self"]):
                frames = []
                coroutine: object = task.get_coro()
                while awaiting := getattr(coroutine, "cr_frame", None):
                    frames.append((awaiting, awaiting.f_lineno))
                    coroutine = getattr(coroutine, "cr_await", None)
                if frames:
                    yield traceback.StackSummary.extract(frames)


@contextlib.contextmanager
def _silence() -> Iterator[None]:
    """Hides the complaints of code that is being unwound, which a killed process would not make."""
    level, hook = logging.root.manager.disable, sys.unraisablehook
    logging.disable()
    sys.unraisablehook = lambda _: None
    try:
        with warnings.catch_warnings(action="ignore"):
            yield
    finally:
        sys.unraisablehook = hook
        logging.disable(level)


def _can_run(thread: _Thread, now: int) -> bool:
    if thread.kills:
        return not thread.is_dead
    is_due = thread.deadline <= now or (thread.is_ready is not None and bool(thread.is_ready()))
    return is_due and thread.group.paused_until <= now
