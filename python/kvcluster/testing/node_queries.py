"""The read-only commands that the harness sends to single nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import redis
from redis.maint_notifications import MaintNotificationsConfig

from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.redis_versions import NO_DRIVER_INFO, read_response
from kvcluster.errors import KvError, Timeout, Unavailable, from_reply
from kvcluster.testing.node_table import NodeTable
from kvcluster.testing.waiting import WAIT_SECONDS, wait_until

# A query that gets no reply in this time is repeated on a new connection.
_ATTEMPT_SECONDS = 5.0


class _NoReplyError(Unavailable):
    """A running node did not reply to a query."""


class NodeQueries:
    """Keeps a client for each node, and repeats a query until the node responds.

    Attributes:
        errors: Why the last query to a node failed. A successful query removes the entry.
    """

    def __init__(self, nodes: NodeTable[Any], node_client: Callable[..., redis.Redis]) -> None:
        self.errors: dict[int, str] = {}
        self._nodes, self._node_client = nodes, node_client
        self._probes: dict[int, redis.Redis] = {}

    def ask(
        self,
        node: int,
        *commands: list[str],
        timeout: float = WAIT_SECONDS,
        attempt_timeout: float = _ATTEMPT_SECONDS,
    ) -> Any:
        """Returns the raw reply to the last command. Requires: the commands do not write."""

        def attempt() -> list[Any]:
            try:
                return self._send(node, commands, attempt_timeout)
            except KvError as error:
                self.errors[node] = str(error)
                raise

        what = f"waiting for the reply to {commands[-1][0]}"
        try:
            *_, reply = wait_until(attempt, what, timeout=timeout, retry_on=_NoReplyError)
        except Timeout as error:
            raise Unavailable(str(error)) from error.__cause__
        self.errors.pop(node, None)
        return reply

    def close(self) -> None:
        for probe in self._probes.values():
            probe.close()

    def _send(self, node: int, commands: Iterable[list[str]], timeout: float) -> list[Any]:
        """Sends the commands once over one connection, and returns their raw replies."""
        pool, results = self._probe(node).connection_pool, []
        process = self._nodes.processes.get(
            node
        )  # None while another thread adds or removes the node.
        if process is not None and process.paused and process.running:
            raise Unavailable(f"node {node} is paused")
        try:
            connection = pool.get_connection()
            try:
                for command in commands:
                    connection.send_command(*command)
                    results.append(read_response(connection, timeout))
            finally:
                pool.release(connection)
        except redis.ResponseError as error:
            raise from_reply(ErrorReply.from_exception(error)) from error
        except redis.RedisError as error:
            if process is None or not process.running:
                raise Unavailable(f"node {node} is not running: {error}") from error
            is_silent = isinstance(error, redis.ConnectionError | redis.TimeoutError)
            if is_silent and not isinstance(error, redis.AuthenticationError):
                raise _NoReplyError(f"node {node}: {error}") from error
            raise Unavailable(f"node {node}: {error}") from error
        return results

    def _probe(self, node: int) -> redis.Redis:
        """Returns the client for queries. Its minimal handshake keeps the node's metrics clean."""
        if node in self._probes:
            return self._probes[node]
        client = self._node_client(
            node,
            socket_timeout=_ATTEMPT_SECONDS,
            socket_connect_timeout=_ATTEMPT_SECONDS,
            protocol=3,
            driver_info=NO_DRIVER_INFO,
            maint_notifications_config=MaintNotificationsConfig(enabled=False),
        )
        return self._probes.setdefault(node, client)
