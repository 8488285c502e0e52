"""The blocking client and its pipeline."""

from __future__ import annotations

from typing import Any, Self

import redis.client

from kvcluster.client.attempts import handshake
from kvcluster.client.calls import PipelineCall, to_request, to_result
from kvcluster.client.cluster import Cluster, Nodes, enable_failover, node_options, split_options
from kvcluster.client.commands import Commands, Topology
from kvcluster.client.connection import ConnectionPool, FailoverConnection
from kvcluster.client.directory import DEFAULT_PORT, Address
from kvcluster.client.replies import Key
from kvcluster.client.retry import WATCH_LOST
from kvcluster.client.takeover import Takeover
from kvcluster.client.unix_socket import with_unix_sockets
from kvcluster.client.watch import Watch
from kvcluster.client.watch_state import WatchState
from kvcluster.errors import WatchError


class Client(Commands, Topology, redis.Redis):
    """A `redis.Redis` that follows the leader of a cluster and applies each write exactly once.

    Commands, pipelines, transactions and scripts are retried inside a session (`KV.ONCE`). A
    command cannot wait in a session, so a blocking pop is sent without one, and raises `Timeout` if
    its connection is lost. Threads may share a client, and a forked process may keep using it.

    Args:
        nodes: Addresses such as `["a:9001", "b:9001"]` or `"a:9001,b:9001"`. One is enough, because
            the client discovers the others. redis-py's `host=` also works.
        port: The port of a host that is given without one. In a URL, the default is 6379.
        db: The database, 0 to 15.
        password: The password of `username=`, or of the default user.
        timeout: Seconds until a call fails, including all retries. The default is `socket_timeout`
            if that is set, and otherwise 5. The timeout restarts with each reply of a pipeline, and
            excludes the time for which a command blocks. Each 16 MiB sent adds one `timeout`.
        attempt_timeout: Seconds to wait for one node before trying another, 1 by default. Each
            256 KiB sent adds one `attempt_timeout`. It doubles with each timed-out attempt after
            the first, up to half of the remaining `timeout`.
        exactly_once: False sends writes without a session, and never resends one that may have been
            applied. The default is True, which needs the ACL permission `+kv.once`.
        home: A node to use instead of the leader until it fails. It forwards commands to the
            leader and relays the replies, which are limited to 128 MiB.
        **options: The options of `redis.Redis`, such as `ssl` and `decode_responses`. `retry` and
            `health_check_interval` do not apply to commands. A `connection_pool` supplies the
            defaults of the options above. A plain redis-py pool is modified to fail over.

    Raises:
        ValueError: An address is invalid, or client-side caching is requested.

    Every command can raise the errors of `kvcluster.errors`: `Timeout` if the outcome of a write is
    unknown, `Unavailable` if no node accepted the command, and `CommandError` if it failed.

    >>> with Client(["127.0.0.1:9001", "127.0.0.1:9002"]) as client:  # doctest: +SKIP
    ...     client.incr("visits")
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
        single = options.pop("single_connection_client", False)
        options.update(timeout=timeout, attempt_timeout=attempt_timeout, exactly_once=exactly_once)
        cluster_options, options = split_options(nodes=nodes, port=port, home=home, **options)
        super().__init__(db=db, password=password, **options)
        self._cluster = enable_failover(self.connection_pool, FailoverConnection, cluster_options)
        self._encoder = self.get_encoder()
        if single:  # redis-py would have connected before failover was enabled.
            self._single_connection_client = True
            self.connection = self.connection_pool.get_connection()

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Creates a client from a redis-py URL, which may list addresses separated by commas.

        >>> Client.from_url("rediss://app:secret@a:9001,b:9001/0", timeout=10).nodes
        [('a', 9001), ('b', 9001)]
        """
        single = options.pop("single_connection_client", False)
        pool = ConnectionPool.from_url(url, **options)
        client = cls(connection_pool=pool, single_connection_client=single)
        client.auto_close_connection_pool = True
        return client

    def __enter__(self) -> Self:
        return self

    def execute_command(self, *args: Any, **options: Any) -> Any:
        """Runs any command, with failover, and returns redis-py's result for it."""
        requests = [to_request(self._encoder, args, options)]

        def run(connection: FailoverConnection) -> Any:
            if connection is self.connection:  # The pool checks only the connections it hands out.
                connection.disconnect_if_closed()
            (reply,) = connection.execute(self._cluster.run(requests))
            return to_result(self, args[0], options, reply)

        with Takeover(run):
            return super().execute_command(*args, **options)  # type: ignore[no-untyped-call]

    def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Pipeline:
        """Returns a `Pipeline`, which is a transaction unless `transaction` is False."""
        pipeline = Pipeline(self.connection_pool, self.response_callbacks, transaction, shard_hint)
        pipeline._cluster = self._cluster
        return pipeline

    def watch_prefix(self, prefix: Key = "", *, from_revision: int | None = None) -> Watch:
        """Starts a watch that reports every change under a prefix, in order and without gaps.

        Args:
            prefix: The key prefix. An empty prefix matches all keys.
            from_revision: The revision of the first change to report. By default the watch starts
                now. Nodes keep past changes in 1/128 of their `--memory-bytes`.

        Raises:
            Compacted: The changes since `from_revision` are no longer kept.
            ValueError: `from_revision` is less than 1.

        >>> with client.watch_prefix("job:") as changes:  # doctest: +SKIP
        ...     for change in changes:
        ...         print(change.revision, change.kind, change.key)
        """
        state = WatchState(prefix, from_revision, self._cluster, self._encoder)
        return Watch(state, self.connection_pool)

    def node_client(self, address: str | Address) -> redis.Redis:
        """Returns a plain client for one node, with this client's credentials, TLS and timeout.

        It does not retry or decode. The caller closes it.

        >>> with client.node_client("127.0.0.1:9002") as node:  # doctest: +SKIP
        ...     node.config_resetstat()
        True
        """
        options = node_options(self.connection_pool, address, self._cluster.policy.timeout)
        options["redis_connect_func"] = options.get("redis_connect_func") or handshake
        options["connection_class"] = with_unix_sockets(options["connection_class"])
        return redis.Redis.from_pool(redis.ConnectionPool(**options))


class Pipeline(Commands, redis.client.Pipeline):
    """A redis-py pipeline whose writes are applied exactly once. `Client.pipeline` creates it.

    Without a transaction, pending commands are retried in order. A command that a node rejects
    during a leader change can be applied after a later one. Use a transaction to rule that out.

    >>> client.pipeline().incr("visits").get("visits").execute()  # doctest: +SKIP
    [1, b'1']
    """

    _cluster: Cluster
    _watch_generation = 0
    connection: Any
    transaction: Any  # redis-py shadows the inherited method with a flag.

    def __enter__(self) -> Self:
        return self

    def immediate_execute_command(self, *args: Any, **options: Any) -> Any:
        name = args[0]
        requests = [to_request(self.get_encoder(), args, options)]

        def run(connection: FailoverConnection) -> Any:
            connection.disconnect_if_closed()
            (reply,) = connection.execute(self._cluster.run(requests))
            return to_result(self, name, options, reply)

        with Takeover(run):
            result = super().immediate_execute_command(*args, **options)  # type: ignore[no-untyped-call]
        if name in self.UNWATCH_COMMANDS:
            self.watching = False
        elif name == "WATCH" and not self.watching:
            self.watching, self._watch_generation = True, self.connection.generation
        return result

    def execute(self, raise_on_error: bool = True) -> list[Any]:
        """Runs the queued commands and returns their results.

        Args:
            raise_on_error: False returns the error of a failed command as its result. `Timeout` and
                `Unavailable` are always raised.

        Raises:
            WatchError: A watched key changed or the watch was lost. Nothing was applied.
            KvError: A command failed. The error's `outcome` covers the whole pipeline, and its
                `results` has the result or error of each command.
        """
        atomic = bool(self.transaction or self.explicit_transaction)

        def run(connection: FailoverConnection) -> list[Any]:
            connection.disconnect_if_closed()
            replies = connection.execute(self._cluster.run(call.requests(self._watched_at())))
            self.watching = self.watching and not atomic  # EXEC ends the watch.
            return call.results(replies, raise_on_error)

        if not self.command_stack and not self.watching:
            return []
        try:
            call = PipelineCall(self, atomic)
            with Takeover(run):
                return super().execute(raise_on_error)
        finally:
            self.reset()

    def reset(self) -> Any:
        """Discards the queued commands and the watch."""
        try:
            super().reset()
        except redis.TimeoutError:  # UNWATCH timed out, which closed the connection.
            super().reset()

    def _watched_at(self) -> Address | None:
        if not self.watching:
            return None
        if self.connection.generation != self._watch_generation:
            raise WatchError(WATCH_LOST)
        return self.connection.host, self.connection.port
