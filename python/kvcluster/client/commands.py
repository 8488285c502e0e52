"""The methods that kvcluster adds to redis-py's clients and pipelines."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast, overload

import redis.asyncio.client
import redis.client

from kvcluster.client import replies
from kvcluster.client.calls import PARSER
from kvcluster.client.cluster import Cluster
from kvcluster.client.directory import DEFAULT_PORT, Address, parse_address
from kvcluster.client.replies import Checksums, Key, KeyValue, NodeStatus, Reply, Value, Versioned

P = ParamSpec("P")
T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class _Method(Protocol[P, T_co]):
    """The type of a method whose return type depends on the kind of client."""

    @overload
    def __get__(
        self, client: redis.client.Pipeline | redis.asyncio.client.Pipeline, owner: type
    ) -> Callable[P, Any]: ...
    @overload
    def __get__(
        self, client: redis.asyncio.Redis, owner: type
    ) -> Callable[P, Coroutine[Any, Any, T_co]]: ...
    @overload
    def __get__(self, client: object, owner: type) -> Callable[P, T_co]: ...


def _command(method: Callable[Concatenate[Any, P], T]) -> _Method[P, T]:
    return cast("_Method[P, T]", method)


class Commands:
    """Commands for revisions and node state.

    A key's revision is the log index of the write that stored its value.

    Like redis-py's commands, they return an awaitable on the asyncio client and are queued on a
    pipeline. Returned keys and values are `bytes`, or `str` with `decode_responses=True`.
    `kvcluster.Client` lists the errors that every command can raise.
    """

    def _call(self: Any, parser: Callable[[Reply], T], *args: Value) -> T:
        return cast("T", self.execute_command(*args, **{PARSER: parser}))

    @_command
    def put(
        self,
        key: Key,
        value: Value,
        *,
        ttl: float | None = None,
        if_missing: bool = False,
        if_present: bool = False,
    ) -> bool:
        """Stores a value. Returns False if a condition prevented the write.

        Args:
            key: The key.
            value: The value.
            ttl: Seconds until the key expires. By default it never does.
            if_missing: Write only if the key does not exist.
            if_present: Write only if the key exists.

        Raises:
            ValueError: `ttl` is less than a millisecond, or both conditions are set.

        >>> client.put("session", "alice", ttl=30, if_missing=True)  # doctest: +SKIP
        True
        """
        if if_missing and if_present:
            raise ValueError("if_missing and if_present are mutually exclusive")
        options: list[Value] = []
        if ttl is not None:
            if (ttl_ms := round(ttl * 1000)) <= 0:
                raise ValueError(f"ttl must be at least a millisecond, not {ttl} s")
            options += ["PX", ttl_ms]
        if if_missing or if_present:
            options.append("NX" if if_missing else "XX")
        return self._call(bool, "SET", key, value, *options)

    @_command
    def get_versioned(self, key: Key) -> Versioned | None:
        """Returns the value and revision of a string key, or None if the key does not exist.

        >>> client.get_versioned("config")  # doctest: +SKIP
        Versioned(value=b'v1', revision=7)
        """
        return self._call(replies.versioned, "KV.GET", key)

    @_command
    def cas(self, key: Key, value: Value, *, revision: int) -> int | None:
        """Compare-and-swap: stores a value if the key has `revision`. A missing key has revision 0.

        Returns:
            The new revision, or None if the key has a different revision.

        >>> client.cas("config", "v2", revision=7)  # doctest: +SKIP
        8
        """
        return self._call(
            lambda new: None if new is None else int(new), "KV.CAS", key, revision, value
        )

    @_command
    def cad(self, key: Key, *, revision: int) -> bool:
        """Compare-and-delete: deletes the key if it has `revision`, and returns whether it did.

        >>> client.cad("config", revision=8)  # doctest: +SKIP
        True
        """
        return self._call(bool, "KV.CAD", key, revision)

    @_command
    def range(self, start: Key = "", end: Key = "", *, limit: int | None = None) -> list[KeyValue]:
        """Returns up to `limit` string keys with `start <= key < end`, in byte order.

        An empty `end` means no upper bound.

        >>> client.range("user:", "user;")  # doctest: +SKIP
        [KeyValue(key=b'user:1', value=b'alice', revision=9)]
        """
        options = () if limit is None else ("LIMIT", limit)
        return self._call(replies.key_values, "KV.RANGE", start, end, *options)

    @_command
    def status(self) -> NodeStatus:
        """Returns the status of the connected node. Works without a leader.

        >>> client.status().role  # doctest: +SKIP
        'leader'
        """
        return self._call(replies.node_status, "KV.STATUS")

    @_command
    def hash(self) -> Checksums:
        """Returns the connected node's checksums (`KV.HASH`). Not allowed in a transaction.

        >>> client.hash().keys  # doctest: +SKIP
        2
        """
        return self._call(replies.checksums, "KV.HASH")


class Topology:
    """The nodes that a client knows."""

    _cluster: Cluster

    @property
    def node(self) -> Address | None:
        """The host and port that receive commands, or None while the leader is unknown."""
        return self._cluster.directory.leader

    @property
    def nodes(self) -> list[Address]:
        """The host and port of each configured or discovered node."""
        return list(self._cluster.directory.nodes)

    def learn(self, nodes: Iterable[str | Address]) -> None:
        """Adds nodes of the same cluster to fail over to.

        Raises:
            ValueError: An address is not `"host"`, `"host:port"` or `(host, port)`.

        >>> client.learn(["10.0.0.4:9001"])  # doctest: +SKIP
        """
        for node in nodes:
            self._cluster.directory.learn(parse_address(node, DEFAULT_PORT))
