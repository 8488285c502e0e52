"""Makes clocks, randomness, locks, threads and redis-py's sockets part of a simulation.

Built-in functions are redirected in place (bindings/bind_redirect.cpp), which affects only the
threads of the simulation. It also reaches the names and locks that a module got when it was
imported.
"""

from __future__ import annotations

import _random
import _signal  # type: ignore[import-not-found]
import contextlib
import datetime
import gc
import importlib.util
import os
import queue
import random
import re
import select
import signal
import socket
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import redis
import redis.asyncio

from kvcluster._core.sim import ScriptedCluster, redirect, restore_builtins, set_redirected
from kvcluster.client import sessions
from kvcluster.testing import clock
from kvcluster.testing.simulated.connections import DOMAIN, Connections, Socket
from kvcluster.testing.simulated.scheduler import STUCK_SIGNAL, Killed, Scheduler

WALL_ORIGIN_US = ScriptedCluster.WALL_ORIGIN_MS * 1000
NOT_SIMULATED = (
    "only synchronous redis-py clients without TLS can reach a simulated cluster. "
    "For asyncio and other clients, use the fixture kv_cluster or LocalCluster"
)
_MONOTONIC_ORIGIN_US = 1000 * 10**6
# These wait for real I/O or serve the person at the keyboard, so they keep real time and threads.
_REAL_PACKAGES = {
    *("asyncio", "anyio", "multiprocessing", "selectors", "socketserver", "subprocess", "tempfile"),
    *("_pytest", "pytest_timeout", "xdist", "execnet", "coverage", "hypothesis", "pdb"),
    *("IPython", "ipykernel", "jupyter_client", "comm", "tornado", "zmq", "debugpy", "pydevd"),
}
# These act for their caller.
_NEUTRAL_PACKAGES = {"threading", "queue", "concurrent", "random", "secrets", "uuid"}
# A thread that reads the clock this often without waiting is waiting for the clock.
_SPIN_READS = 10_000
_Original = Callable[..., Any]


class DirectConnection(redis.Connection):
    """A connection whose commands get no faults and stay out of the timeline."""


def _caller(depth: int) -> str:
    """Returns the package for which the frame at this depth works."""
    frame: Any = sys._getframe(depth + 1)
    while frame is not None:
        package: str = frame.f_globals.get("__name__", "").partition(".")[0]
        if package not in _NEUTRAL_PACKAGES:
            return package
        frame = frame.f_back
    return ""


def _simulate(builtin: _Original, replacement: Callable[..., Any]) -> None:
    def choose(original: _Original, /, *args: Any, **kwargs: Any) -> Any:
        if _caller(1) in _REAL_PACKAGES:
            return original(*args, **kwargs)
        return replacement(original, *args, **kwargs)

    redirect(builtin, choose)


@contextlib.contextmanager
def intercepting(scheduler: Scheduler, connections: Connections, seed: int) -> Iterator[None]:
    """Simulates the calling thread, and those that it starts, during the block."""
    with contextlib.ExitStack() as undo:

        def replace(owner: object, name: str, value: object) -> None:
            undo.callback(setattr, owner, name, getattr(owner, name))
            setattr(owner, name, value)

        undo.callback(restore_builtins)
        _simulate_clocks(scheduler)
        replace(clock, "is_virtual", lambda: scheduler.has_turn)
        _simulate_locks(scheduler)
        _simulate_threads(scheduler, replace)
        _simulate_sockets(connections, replace)
        _simulate_randomness(seed, replace)
        undo.callback(random.setstate, random.getstate())
        random.seed(seed)
        undo.callback(sessions._pool_of.cache_clear)
        sessions._pool_of.cache_clear()
        if gc.isenabled():  # A collection closes sockets, at a time that earlier tests decide.
            undo.callback(gc.enable)
            gc.disable()
        if threading.current_thread() is threading.main_thread():
            handler = signal.signal(STUCK_SIGNAL, lambda *_: scheduler.check_alive())
            undo.callback(signal.signal, STUCK_SIGNAL, handler or signal.SIG_DFL)
        undo.callback(set_redirected, set_redirected(True))
        yield


os.register_at_fork(after_in_child=restore_builtins)
os.register_at_fork(after_in_child=lambda: set_redirected(False))


def _simulate_clocks(scheduler: Scheduler) -> None:
    last_read = reads = 0

    def now_us() -> int:
        nonlocal last_read, reads
        now = scheduler.now()
        last_read, reads = now, reads + 1 if now == last_read else 0
        if reads > _SPIN_READS and not scheduler.is_picking:
            scheduler.wait(None, 0.001)
            last_read = now = scheduler.now()
        return now

    def wall() -> float:
        return (WALL_ORIGIN_US + now_us()) / 1e6

    def monotonic() -> float:
        return (_MONOTONIC_ORIGIN_US + now_us()) / 1e6

    def sleep(original: _Original, seconds: float) -> None:
        if not seconds >= 0:
            original(seconds)  # It raises.
        scheduler.wait(None, seconds)

    # A mock or freezegun may have replaced the names. A copy of the module has the same built-ins.
    unpatched = importlib.util.module_from_spec(time.__spec__)
    clocks = {time.CLOCK_REALTIME: wall, time.CLOCK_MONOTONIC: monotonic}
    replacements: dict[str, Callable[..., Any]] = {
        "time": lambda _: wall(),
        "time_ns": lambda _: (WALL_ORIGIN_US + now_us()) * 1000,
        "monotonic": lambda _: monotonic(),
        "monotonic_ns": lambda _: (_MONOTONIC_ORIGIN_US + now_us()) * 1000,
        "perf_counter": lambda _: monotonic(),
        "perf_counter_ns": lambda _: (_MONOTONIC_ORIGIN_US + now_us()) * 1000,
        "clock_gettime": lambda real, clock: clocks[clock]() if clock in clocks else real(clock),
        "gmtime": lambda real, seconds=None: real(wall() if seconds is None else seconds),
        "localtime": lambda real, seconds=None: real(wall() if seconds is None else seconds),
        "ctime": lambda real, seconds=None: real(wall() if seconds is None else seconds),
        "strftime": lambda real, text, *at: real(text, *at or [time.localtime(wall())]),
        "sleep": sleep,
    }
    for name, replacement in replacements.items():
        _simulate(getattr(unpatched, name), replacement)
    date_time = getattr(sys.modules.get("freezegun.api"), "real_datetime", datetime.datetime)
    _simulate(date_time.now, lambda real, tz=None: real.__self__.fromtimestamp(wall(), tz))
    _simulate(date_time.today, lambda real: real.__self__.fromtimestamp(wall()))
    _simulate(
        date_time.utcnow,
        lambda real: real.__self__.fromtimestamp(wall(), datetime.UTC).replace(tzinfo=None),
    )


def _simulate_locks(scheduler: Scheduler) -> None:
    def wait_and_take(
        take: Callable[[], Any], is_ready: Callable[[], object], seconds: float | None
    ) -> Any:
        end = None if seconds is None else scheduler.after(seconds)
        while not (taken := take()) and (end is None or scheduler.now() < end):
            scheduler.wait(is_ready, None if end is None else (end - scheduler.now()) / 1e6)
        return taken

    def is_free(lock: Any) -> bool:
        is_taken: bool = lock.acquire(False)
        if is_taken:
            lock.release()
        return is_taken

    def has_real_owner(lock: Any) -> bool:
        """Whether a thread outside the simulation holds an RLock, as while it logs."""
        if (owner := re.search(r"owner=(\d+)", repr(lock))) is None:
            return False
        real = [each.ident for each in threading.enumerate() if not scheduler.is_running(each)]
        return int(owner[1]) in (0, *real)

    def acquire(original: Any, blocking: bool = True, timeout: float = -1) -> Any:
        if not blocking or timeout == 0:
            return original(blocking, timeout)
        # `original` may be `__enter__`, which takes no arguments in Python 3.15.
        lock, seconds = original.__self__, None if timeout < 0 else timeout
        if lock.acquire(False):
            return True
        if _caller(1) in _REAL_PACKAGES or has_real_owner(lock):
            return original() if seconds is None else original(True, seconds)
        return wait_and_take(lambda: lock.acquire(False), lambda: is_free(lock), seconds)

    def reacquire(original: Any, state: object) -> Any:
        """`Condition.wait` takes its lock back."""
        with original.__self__:
            pass
        return original(state)

    def get(original: Any, block: bool = True, timeout: float | None = None) -> Any:
        def has_items() -> bool:
            return not original.__self__.empty()

        if block and (timeout is None or timeout > 0):
            wait_and_take(has_items, has_items, timeout)
            return original(False)
        return original(block, timeout)

    for lock in (threading.Lock(), threading.RLock()):
        redirect(lock.acquire, acquire)
        redirect(lock.__enter__, acquire)
    _simulate(threading.RLock()._acquire_restore, reacquire)  # type: ignore[attr-defined]
    _simulate(queue.SimpleQueue().get, get)


def _simulate_threads(scheduler: Scheduler, replace: Callable[[object, str, object], None]) -> None:
    real_start, real_join = threading.Thread.start, threading.Thread.join

    def outside(function: Callable[..., None], *args: object) -> None:
        was_redirected = set_redirected(False)
        try:
            function(*args)
        finally:
            set_redirected(was_redirected)

    def is_simulated() -> bool:
        """A monkeypatch that ends after the simulation puts `start` back in place."""
        set_redirected(is_redirected := set_redirected(False))
        return is_redirected and scheduler.has_turn

    def start(thread: threading.Thread) -> None:
        target = getattr(getattr(thread, "_target", None), "__module__", None) or ""
        if is_simulated() and not {_caller(1), target.partition(".")[0]} & _REAL_PACKAGES:
            scheduler.start(thread)
        else:
            outside(real_start, thread)

    def join(thread: threading.Thread, timeout: float | None = None) -> None:
        is_other = scheduler.has_turn and thread is not threading.current_thread()
        if is_other and scheduler.is_running(thread):
            scheduler.wait(lambda: not scheduler.is_running(thread), timeout)
        else:
            outside(real_join, thread, timeout)

    replace(threading.Thread, "start", start)
    replace(threading.Thread, "join", join)
    # A kill also interrupts finalizers, such as the UNWATCH of a pipeline.
    report = sys.unraisablehook
    replace(sys, "unraisablehook", lambda raised: raised.exc_type is Killed or report(raised))

    def skip_in_task(original: _Original, *args: Any) -> Any:
        """A task stands for a process, so it may set handlers and alarms. No signal reaches it."""
        return original(*args) if threading.current_thread() is threading.main_thread() else 0

    _simulate(_signal.signal, skip_in_task)
    _simulate(_signal.alarm, skip_in_task)


class _Poll:
    """`select.poll` as redis-py uses it, with one socket."""

    def __init__(self, real: Any) -> None:
        self._real = real
        self._socket: Socket | None = None

    def register(self, sock: Any, mask: int) -> None:
        if isinstance(sock, Socket):
            self._socket = sock
        else:
            self._real.register(sock, mask)

    def poll(self, ms: float | None = None) -> Any:
        if self._socket is None:
            return self._real.poll(ms)
        return [(0, select.POLLIN)] if self._socket.wait_readable(ms and ms / 1000) else []


def _simulate_sockets(hub: Connections, replace: Callable[[object, str, object], None]) -> None:
    real_connect: _Original = redis.Connection._connect
    real_lookup = socket.getaddrinfo
    real_async_connect = redis.asyncio.Connection.connect_check_health

    def is_simulated(host: object) -> bool:
        return isinstance(host, str) and host.endswith(DOMAIN)

    def refuse_if_simulated(host: object) -> None:
        if is_simulated(host):
            raise RuntimeError(NOT_SIMULATED)

    def connect(connection: Any) -> Any:
        if not is_simulated(connection.host) or isinstance(connection, redis.SSLConnection):
            return real_connect(connection)
        return hub.connect(connection, is_observed=not isinstance(connection, DirectConnection))

    async def async_connect(connection: Any, *args: Any, **kwargs: Any) -> None:
        refuse_if_simulated(connection.host)
        await real_async_connect(connection, *args, **kwargs)

    def look_up(host: Any, *args: Any, **kwargs: Any) -> Any:
        refuse_if_simulated(host)
        return real_lookup(host, *args, **kwargs)

    replace(redis.Connection, "_connect", connect)
    replace(redis.asyncio.connection.AbstractConnection, "connect_check_health", async_connect)
    replace(socket, "getaddrinfo", look_up)
    redirect(select.poll, lambda real: _Poll(real()) if _caller(1) == "redis" else real())


def _simulate_randomness(seed: int, replace: Callable[[object, str, object], None]) -> None:
    entropy = random.Random(f"entropy {seed}")
    _simulate(os.urandom, lambda _, size: entropy.randbytes(size))
    _simulate(
        _random.Random().seed,
        lambda real, value=None: real(entropy.getrandbits(64) if value is None else value),
    )

    def uuid1_bytes() -> tuple[bytes, int]:
        return uuid.UUID(bytes=os.urandom(16), version=1).bytes, 0

    # redis-py's Lock takes its token from uuid1(), which reads the clock in C.
    replace(uuid, "_generate_time_safe", uuid1_bytes)
