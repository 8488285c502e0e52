"""Makes the event loops that start in a simulation part of it, and their order repeatable.

The classes are patched instead of the loop policy, because a pytest plugin may create its loop
before the cluster. `polling` lets the loops wait.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import sys
from typing import Any

from kvcluster._core.sim import redirect
from kvcluster.testing.simulated.connections import Connections
from kvcluster.testing.simulated.errors import SimulationError
from kvcluster.testing.simulated.patches import (
    REAL_PACKAGES,
    Function,
    Patches,
    caller,
    simulated_loops,
)
from kvcluster.testing.simulated.places import find_callers


def simulate_event_loops(hub: Connections, patches: Patches) -> None:
    scheduler = hub.scheduler
    timers, timers_since = itertools.count(), 0

    def on_start(original: Function, *args: Any, **hooks: Any) -> None:
        """Every kind of event loop sets these hooks when it starts to run (PEP 525)."""
        if (hook := hooks.get("firstiter")) and caller(["asyncio"]) not in REAL_PACKAGES:
            if not isinstance(loop := getattr(hook, "__self__", hook), asyncio.SelectorEventLoop):
                raise SimulationError(
                    f"only asyncio's own event loop can be simulated, not that of {loop.__module__}"
                    ". Use the fixture kv_cluster or LocalCluster"
                )
            simulated_loops.add(loop)
        original(*args, **hooks)

    def call_at(original: Function, loop: Any, when: float, *args: Any, **kwargs: Any) -> Any:
        """A real clock advances between calls. So no timer is early, and equal ones keep order."""
        nonlocal timers, timers_since
        if loop in simulated_loops and when is not None:
            if timers_since != scheduler.now():
                timers, timers_since = itertools.count(), scheduler.now()
            when += 1e-6 + next(timers) * 1e-10
        return original(loop, when, *args, **kwargs)

    def bind(original: Function, primitive: Any) -> Any:
        """A global lock or queue, such as that of a client's pool, must serve the next seed too."""
        if primitive._loop is None and scheduler.has_turn:
            patches.callback(setattr, primitive, "_loop", None)
        return original(primitive)

    def release_loops() -> None:
        """The loops lose their connections. One that outlives the cluster returns to real time."""
        for loop in list[Any](simulated_loops):
            for fd, transport in list(loop._transports.items()):
                if fd in hub.by_file:
                    _abort(transport, loop)
        simulated_loops.clear()

    redirect(sys.set_asyncgen_hooks, on_start)
    patches.wrap(asyncio.BaseEventLoop, "call_at", call_at)
    patches.wrap(asyncio.mixins._LoopBoundMixin, "_get_loop", bind)
    patches.callback(release_loops)
    _number_futures(patches)


def _abort(transport: Any, loop: asyncio.AbstractEventLoop) -> None:
    """Ends a connection, so that a global client opens a new one in the loop of the next seed."""
    if not loop.is_closed():
        transport.abort()
    elif transport._sock is not None:
        transport._closing = True
        with contextlib.suppress(RuntimeError):  # The closed loop cannot wake a waiting coroutine.
            transport._call_connection_lost(None)


def _number_futures(patches: Patches) -> None:
    """A set of tasks is ordered by their hashes, which are addresses that differ in each run."""
    _Numbered.numbers = itertools.count()
    patches.replace(asyncio.tasks, "Task", Task)
    patches.replace(asyncio.futures, "Future", Future)
    for module in (asyncio, asyncio.tasks):  # The order of insertion also affects a set.
        patches.wrap(module, "all_tasks", lambda real, loop=None: {*sorted(real(loop), key=hash)})


class _Numbered:
    numbers = itertools.count()

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._number = next(self.numbers)
        super().__init__(*args, **kwargs)

    def __hash__(self) -> int:
        return self._number


class Task(_Numbered, asyncio.Task[Any]):
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.callers = find_callers()
        super().__init__(*args, **kwargs)


class Future(_Numbered, asyncio.Future[Any]):
    pass
