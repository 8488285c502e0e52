"""Makes the connections of a `kvcluster.Client` reach their nodes through proxies.

The client still knows the nodes by their own addresses. Only the target of a socket changes.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import redis.asyncio

from kvcluster.client.directory import Address
from kvcluster.client.redis_versions import connections
from kvcluster.client.retry import Attempt, Outcome


def route_connections(pool: Any, route: Callable[[Address], Address]) -> None:
    """Makes a client's pool connect to `route(node)`, which may return the node itself.

    A direct connection moves before its next command, unless that would end a `WATCH`.
    """
    old = pool.connection_class
    if not issubclass(old, _Routed):
        mixin = _AsyncRouted if issubclass(old, redis.asyncio.Connection) else _SyncRouted
        members = {"cluster": old.cluster, "_route": staticmethod(route)}
        pool.connection_class = type(old)(old.__name__, (mixin, *old.__bases__), members)
        for connection in connections(pool):
            connection.__class__ = pool.connection_class


class _Routed:
    host: str
    port: int
    _is_direct = True
    _is_watching = False  # Until the pool hands out the connection again.

    @staticmethod
    def _route(node: Address) -> Address:
        return node  # A pickled pool loses its route.

    def connect(self) -> Any:
        self._is_watching = False
        return super().connect()  # type: ignore[misc]

    def _must_move(self, attempt: Attempt) -> bool:
        may_move = self._is_direct and attempt.may_connect and not self._is_watching
        self._is_watching |= attempt.frames[0][0].upper() == b"WATCH"
        return may_move and self._route(attempt.address) != attempt.address

    @contextlib.contextmanager
    def _rerouted(self) -> Iterator[None]:
        node = self.host, self.port
        self.host, self.port = self._route(node)
        self._is_direct = (self.host, self.port) == node
        try:
            yield
        finally:
            self.host, self.port = node


class _SyncRouted(_Routed):
    def _connect(self: Any) -> Any:
        with self._rerouted():
            return super()._connect()  # type: ignore[misc]

    def _attempt(self: Any, attempt: Attempt) -> Outcome:
        if self._must_move(attempt):
            self.disconnect()
        return super()._attempt(attempt)  # type: ignore[misc, no-any-return]


class _AsyncRouted(_Routed):
    async def _connect(self: Any) -> None:
        with self._rerouted():
            await super()._connect()  # type: ignore[misc]

    async def _attempt(self: Any, attempt: Attempt) -> Outcome:
        if self._must_move(attempt):
            await self.disconnect()
        return await super()._attempt(attempt)  # type: ignore[misc, no-any-return]
