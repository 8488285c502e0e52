"""Makes the calling thread part of a simulation, and simulates its clocks and randomness."""

from __future__ import annotations

import _random
import contextlib
import datetime
import gc
import importlib.util
import os
import random
import signal
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from kvcluster._core.sim import ScriptedCluster, restore_builtins, set_redirected
from kvcluster.client import sessions
from kvcluster.testing import clock
from kvcluster.testing.simulated.connections import Connections
from kvcluster.testing.simulated.event_loops import simulate_event_loops
from kvcluster.testing.simulated.libraries import Libraries
from kvcluster.testing.simulated.locks import Locks
from kvcluster.testing.simulated.patches import Function, Patches, simulate
from kvcluster.testing.simulated.polling import simulate_polling
from kvcluster.testing.simulated.scheduler import STUCK_SIGNAL, Scheduler
from kvcluster.testing.simulated.sockets import simulate_sockets
from kvcluster.testing.simulated.threads import Pools, simulate_threads

WALL_ORIGIN_US = ScriptedCluster.WALL_ORIGIN_MS * 1000
_MONOTONIC_ORIGIN_US = 1000 * 10**6
# A thread that reads the clock this often without waiting is waiting for the clock.
_SPIN_READS = 10_000


@contextlib.contextmanager
def intercepting(scheduler: Scheduler, connections: Connections, seed: int) -> Iterator[None]:
    """Simulates the calling thread, and those that it starts, during the block."""
    with Patches() as patches:
        patches.callback(restore_builtins)
        pools = Pools(scheduler, patches)
        libraries = Libraries(patches, pools)
        randomness = _Randomness(scheduler, seed, libraries.adapt)
        randomness.install(patches)
        _simulate_clocks(scheduler, randomness.is_importing)
        patches.replace(clock, "is_virtual", lambda: scheduler.has_turn)
        Locks(scheduler, patches).install()
        simulate_threads(scheduler, patches, randomness.is_importing)
        pools.install()
        simulate_sockets(connections, patches)
        simulate_polling(connections, patches)
        simulate_event_loops(connections, patches)
        libraries.adapt()
        patches.callback(sessions._pool_of.cache_clear)
        sessions._pool_of.cache_clear()
        if gc.isenabled():  # A collection closes sockets, at a time that earlier tests decide.
            patches.callback(gc.enable)
            gc.disable()
        if threading.current_thread() is threading.main_thread():
            handler = signal.signal(STUCK_SIGNAL, lambda *_: scheduler.check_alive())
            patches.callback(signal.signal, STUCK_SIGNAL, handler or signal.SIG_DFL)
        patches.callback(set_redirected, set_redirected(True))
        yield


os.register_at_fork(after_in_child=restore_builtins)
os.register_at_fork(after_in_child=lambda: set_redirected(False))


def _simulate_clocks(scheduler: Scheduler, is_importing: Callable[[], bool]) -> None:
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

    def sleep(original: Function, seconds: float) -> None:
        if seconds >= 0 and not is_importing():
            scheduler.wait(None, seconds)
        else:
            original(seconds)

    # A mock or freezegun may have replaced the names. A copy of the module has the same built-ins.
    unpatched = importlib.util.module_from_spec(time.__spec__)
    clocks = {time.CLOCK_REALTIME: wall, time.CLOCK_MONOTONIC: monotonic}
    replacements: dict[str, Function] = {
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
        simulate(getattr(unpatched, name), replacement)
    date_time = getattr(sys.modules.get("freezegun.api"), "real_datetime", datetime.datetime)
    simulate(date_time.now, lambda real, tz=None: real.__self__.fromtimestamp(wall(), tz))
    simulate(date_time.today, lambda real: real.__self__.fromtimestamp(wall()))
    simulate(
        date_time.utcnow,
        lambda real: real.__self__.fromtimestamp(wall(), datetime.UTC).replace(tzinfo=None),
    )


class _Randomness:
    """Derives all random numbers from the seed.

    Only the first run in a process executes an import, so an import must not change the run. It
    gets random numbers of its own, and its sleeps and threads are real.
    """

    def __init__(self, scheduler: Scheduler, seed: int, after_import: Callable[[], None]) -> None:
        self._scheduler, self._seed, self._after_import = scheduler, seed, after_import
        self._entropy = random.Random(f"entropy {seed}")
        self._imports = threading.local()

    def install(self, patches: Patches) -> None:
        simulate(os.urandom, lambda _, size: self._source().randbytes(size))
        simulate(
            _random.Random().seed,
            lambda real, a=None: real(self._source().getrandbits(64) if a is None else a),
        )
        # redis-py's Lock takes its token from uuid1(), which reads the clock in C.
        patches.replace(uuid, "_generate_time_safe", _uuid1_bytes)
        patches.wrap(sys.modules["importlib._bootstrap"], "_find_and_load", self._import)
        patches.callback(random.setstate, random.getstate())
        random.seed(self._seed)

    def is_importing(self) -> bool:
        return self._source() is not self._entropy

    def _source(self) -> random.Random:
        return getattr(self._imports, "entropy", self._entropy)

    def _import(self, original: Function, name: str, *args: Any, **kwargs: Any) -> Any:
        if name in sys.modules or not self._scheduler.has_turn:
            return original(name, *args, **kwargs)
        outer, state = self._source(), random.getstate()
        self._imports.entropy = random.Random(name)
        random.seed(f"module {name}")
        try:
            return original(name, *args, **kwargs)
        finally:
            self._imports.entropy = outer
            random.setstate(state)
            if not self.is_importing():
                self._after_import()


def _uuid1_bytes() -> tuple[bytes, int]:
    return uuid.UUID(bytes=os.urandom(16), version=1).bytes, 0
