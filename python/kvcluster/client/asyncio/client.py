"""The asyncio client and its pipeline."""

from __future__ import annotations

import inspect
from typing import Any, Self

import redis.asyncio.client

from kvcluster.client.asyncio.connection import ConnectionPool, FailoverConnection, handshake
from kvcluster.client.asyncio.throttle import throttled
from kvcluster.client.asyncio.watch import Watch
from kvcluster.client.calls import PipelineCall, to_request, to_result
from kvcluster.client.cluster import Cluster, Nodes, enable_failover, node_options, split_options
from kvcluster.client.commands import Commands, Topology
from kvcluster.client.directory import DEFAULT_PORT, Address
from kvcluster.client.replies import Key
from kvcluster.client.retry import WATCH_LOST
from kvcluster.client.takeover import Takeover
from kvcluster.client.watch_state import WatchState
from kvcluster.errors import WatchError


class Client(Commands, Topology, redis.asyncio.Redis):  # type: ignore[misc]
    """A `redis.asyncio.Redis` with the arguments, guarantees and errors of `kvcluster.Client`.

    Any number of tasks may share a client. Up to 64 calls run concurrently, not counting blocking
    commands, and the others wait for their turn. Cancelling a task does not affect other tasks. Its
    write is applied at most once, possibly after the cancellation.

    >>> async with Client(["127.0.0.1:9001", "127.0.0.1:9002"]) as client:  # doctest: +SKIP
    ...     await client.incr("visits")
    1
    """

    def __init__(
        self,
        nodes: Nodes | None = None,
        port: int = DEFAULT_PORT,
        db: int = 0,
        password: str | None = None,
        *,
        timeout: float | None = None,
        attempt_timeout: float | None = None,
        exactly_once: bool | None = None,
        home: str | Address | None = None,
        **options: Any,
    ) -> None:
        options.update(timeout=timeout, attempt_timeout=attempt_timeout, exactly_once=exactly_once)
        cluster_options, options = split_options(
            is_asyncio=True, nodes=nodes, port=port, home=home, **options
        )
        super().__init__(db=db, password=password, **options)
        self._cluster = enable_failover(self.connection_pool, FailoverConnection, cluster_options)
        self._encoder = self.get_encoder()

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:  # type: ignore[override]
        """Creates a client from a redis-py URL, which may list addresses separated by commas.

        >>> Client.from_url("rediss://app:secret@a:9001,b:9001/0", timeout=10).nodes
        [('a', 9001), ('b', 9001)]
        """
        single = options.pop("single_connection_client", False)
        pool = ConnectionPool.from_url(url, **options)
        client = cls(connection_pool=pool, single_connection_client=single)
        client.auto_close_connection_pool = True
        return client

    async def execute_command(self, *args: Any, **options: Any) -> Any:
        """Runs any command, with failover, and returns redis-py's result for it."""
        request = to_request(self._encoder, args, options)

        async def run(connection: FailoverConnection) -> Any:
            if connection is self.connection:  # The pool checks only the connections it hands out.
                await connection.disconnect_if_closed()
            (reply,) = await connection.execute(self._cluster.run([request]))
            result = to_result(self, args[0], options, reply)
            return await result if inspect.iscoroutine(result) else result

        bypass = self.single_connection_client or request.wait_seconds > 0
        async with throttled(self.connection_pool, self._cluster, bypass):
            with Takeover(run):
                return await super().execute_command(*args, **options)  # type: ignore[no-untyped-call]

    def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Pipeline:
        """Returns a `Pipeline`, which is a transaction unless `transaction` is False."""
        pipeline = Pipeline(self.connection_pool, self.response_callbacks, transaction, shard_hint)
        pipeline._cluster = self._cluster
        return pipeline

    def watch_prefix(self, prefix: Key = "", *, from_revision: int | None = None) -> Watch:
        """Returns a watch. `kvcluster.Client.watch_prefix` describes the arguments and errors.

        >>> async with client.watch_prefix("job:") as changes:  # doctest: +SKIP
        ...     async for change in changes:
        ...         print(change.revision, change.kind, change.key)
        """
        state = WatchState(prefix, from_revision, self._cluster, self._encoder)
        return Watch(state, self.connection_pool)

    def node_client(self, address: str | Address) -> redis.asyncio.Redis:
        """Returns a plain client for one node, with this client's credentials, TLS and timeout.

        It does not retry or decode. The caller closes it.

        >>> async with client.node_client("127.0.0.1:9002") as node:  # doctest: +SKIP
        ...     await node.config_resetstat()
        True
        """
        options = node_options(self.connection_pool, address, self._cluster.policy.timeout)
        options["redis_connect_func"] = options.get("redis_connect_func") or handshake
        return redis.asyncio.Redis.from_pool(redis.asyncio.ConnectionPool(**options))


class Pipeline(Commands, redis.asyncio.client.Pipeline):  # type: ignore[misc]
    """The asyncio version of `kvcluster.Pipeline`.

    >>> await client.pipeline().incr("visits").get("visits").execute()  # doctest: +SKIP
    [1, b'1']
    """

    _cluster: Cluster
    _watch_generation = 0
    connection: Any

    async def immediate_execute_command(self, *args: Any, **options: Any) -> Any:
        name = args[0]
        requests = [to_request(self.get_encoder(), args, options)]

        async def run(connection: FailoverConnection) -> Any:
            await connection.disconnect_if_closed()
            (reply,) = await connection.execute(self._cluster.run(requests))
            result = to_result(self, name, options, reply)
            return await result if inspect.iscoroutine(result) else result

        with Takeover(run):
            result = await super().immediate_execute_command(*args, **options)  # type: ignore[no-untyped-call]
        if name in self.UNWATCH_COMMANDS:
            self.watching = False
        elif name == "WATCH" and not self.watching:
            self.watching, self._watch_generation = True, self.connection.generation
        return result

    async def execute(self, raise_on_error: bool = True) -> list[Any]:
        """Runs the queued commands and returns their results, like `kvcluster.Pipeline.execute`."""
        atomic = bool(self.is_transaction or self.explicit_transaction)

        async def run(connection: FailoverConnection) -> list[Any]:
            await connection.disconnect_if_closed()
            replies = await connection.execute(self._cluster.run(call.requests(self._watched_at())))
            self.watching = self.watching and not atomic  # EXEC ends the watch.
            results = call.results(replies, raise_on_error)
            return [await each if inspect.iscoroutine(each) else each for each in results]

        if not self.command_stack and not self.watching:
            return []
        try:
            call = PipelineCall(self, atomic)
            bypass = self.connection is not None or call.blocks
            async with throttled(self.connection_pool, self._cluster, bypass):
                with Takeover(run):
                    return await super().execute(raise_on_error)
        finally:
            await self.reset()

    async def reset(self) -> Any:
        """Discards the queued commands and the watch."""
        try:
            await super().reset()  # type: ignore[no-untyped-call]
        except redis.TimeoutError:  # UNWATCH timed out, which closed the connection.
            await super().reset()  # type: ignore[no-untyped-call]

    def _watched_at(self) -> Address | None:
        if not self.watching:
            return None
        if self.connection.generation != self._watch_generation:
            raise WatchError(WATCH_LOST)
        return self.connection.host, self.connection.port
