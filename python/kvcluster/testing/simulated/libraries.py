"""Adapts the libraries that keep a pool of threads, or whose order of work depends on addresses."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from typing import Any

from kvcluster.testing.simulated.patches import Patches
from kvcluster.testing.simulated.threads import Pools

# These iterate over sets of coroutines, cancel scopes, callbacks or channels.
_UNORDERED_MODULES = (
    *("asyncio.tasks", "anyio._backends._asyncio"),
    *("kombu.asynchronous.hub", "kombu.transport.redis"),
)


def adapt_libraries(patches: Patches, pools: Pools) -> None:
    """Adapts those that are imported. Idempotent."""
    for module in filter(None, map(sys.modules.get, _UNORDERED_MODULES)):
        if "set" not in vars(module):
            patches.replace(module, "set", _OrderedSet)
            if pool := getattr(module, "WorkerThreadPool", None):  # Older anyio has one per loop.
                pools.add(pool, lambda shared: type(shared)())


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
