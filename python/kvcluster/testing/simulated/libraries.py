"""Adapts the libraries that keep state for their process, or order their work by addresses."""

from __future__ import annotations

import sys
import threading
import uuid
from collections import defaultdict
from collections.abc import Iterable, Iterator
from types import SimpleNamespace
from typing import Any

from kvcluster.testing.simulated.patches import Patches
from kvcluster.testing.simulated.threads import Pools

_ANYIO = "anyio._backends._asyncio"


class Libraries:
    """Replaces global names of the modules that are imported."""

    def __init__(self, patches: Patches, pools: Pools) -> None:
        self._patches, self._pools = patches, pools
        oids: defaultdict[object, str] = defaultdict(lambda: str(uuid.uuid4()))
        self._waiting: dict[str, dict[str, object]] = {
            # These iterate over sets of coroutines, cancel scopes, callbacks or channels.
            "asyncio.tasks": {"set": _OrderedSet},
            _ANYIO: {"set": _OrderedSet},
            "kombu.asynchronous.hub": {"set": _OrderedSet},
            "kombu.transport.redis": {"set": _OrderedSet},
            # The names of reply queues would depend on the process ID and on addresses.
            "kombu.common": {
                "_node_id": 0,
                "generate_oid": lambda *of: oids[threading.current_thread(), of[-1]],
            },
            # The messages of a killed worker would be restored when pytest exits.
            "kombu.transport.virtual.base": {
                "Finalize": lambda *_, **__: SimpleNamespace(cancel=lambda: None)
            },
            "kombu.pools": {},
            # A worker would reuse the loop of a killed one, and forbid `result.get()` in the test.
            "celery.worker.components": {
                "get_event_loop": lambda: None,
                "set_event_loop": lambda loop: loop,
                "_set_task_join_will_block": lambda _: None,
            },
        }

    def adapt(self) -> None:
        """Adapts the modules that have been imported since the last call."""
        for name in [name for name in self._waiting if name in sys.modules]:
            module, values = sys.modules[name], self._waiting.pop(name)
            if name == _ANYIO and hasattr(module, "WorkerThreadPool"):  # Or each loop has a pool.
                self._pools.add(module.WorkerThreadPool, lambda shared: type(shared)())
            elif name == "kombu.pools":  # Its connections remember the queues of earlier runs.
                values["connections"] = module.Connections(module.use_global_limit)
                values["producers"] = module.Producers(module.use_global_limit)
            for attribute, value in values.items():
                self._patches.replace(module, attribute, value)


class _OrderedSet(set[Any]):
    """A set that iterates in the order of insertion."""

    def __init__(self, items: Iterable[Any] = ()) -> None:
        self._order = dict.fromkeys(items)  # It may have items that were removed.
        super().__init__(self._order)

    def add(self, item: Any) -> None:
        self._order[item] = None
        super().add(item)

    def pop(self) -> Any:
        self.remove(item := next(iter(self), None))
        return item

    def __iter__(self) -> Iterator[Any]:
        items = (*self._order, *super().__iter__())
        self._order = dict.fromkeys(each for each in items if each in self)
        return iter(list(self._order))
