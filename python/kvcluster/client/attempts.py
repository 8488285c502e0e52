"""The parts of an attempt that the blocking and the asyncio connection share. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any

import redis
from redis.connection import DefaultParser

from kvcluster.client import request
from kvcluster.client.cluster import Cluster
from kvcluster.client.directory import Address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.replies import Reply
from kvcluster.client.request import Frame
from kvcluster.client.retry import NO_REPLY, Outcome, Run
from kvcluster.errors import KvError

# Set while an attempt reads its replies. See `parse_error`.
in_exchange = ContextVar("in_exchange", default=False)

# A request that every user may send. Running it leaves a connection on a live node.
_HELLO = request.command((b"HELLO",), undecoded=True)
# Maximum number of reconnects during one read by a subscriber.
SUBSCRIBER_RETRIES = 1000
# The errors after which a subscriber reconnects. redis-py raises LOADING as a `ConnectionError`.
SUBSCRIBER_ERRORS = (
    redis.ConnectionError,
    redis.TimeoutError,
    TimeoutError,
    redis.exceptions.ClusterDownError,
    redis.exceptions.MovedError,
    redis.exceptions.ReadOnlyError,
    redis.exceptions.TryAgainError,
)
# The send timeout applies to each chunk, so that a large value can cross a slow link.
_CHUNK_BYTES = 256 << 10
# The most bytes that a watch receives at once.
RECEIVE_BYTES = 64 << 10


def pack(connection: Any, frames: Iterable[Frame]) -> Iterable[bytes]:
    """Serializes frames into chunks."""
    data = b"".join(connection.pack_commands(frames))
    return (data[at : at + _CHUNK_BYTES] for at in range(0, len(data), _CHUNK_BYTES))


def introduction(connection: Any) -> bytes:
    """Returns the command that a new connection must run before redis-py's handshake.

    After any `KV.*` command, a node without a leader fails commands and logins early, so that the
    client can try another node. A stopping node reports that a blocked write was not applied.
    A node that cannot serve keeps the connection open.
    """
    connection._parser.on_connect(connection)
    return b"KV.HELLO"


def introduce(connection: Any) -> None:
    """Runs the `introduction` on a blocking connection."""
    connection.send_command(introduction(connection), check_health=False)
    connection.read_response(disconnect_on_error=False)


def handshake(connection: Any) -> None:
    """The `redis_connect_func` of a plain connection that must not wait through an outage."""
    introduce(connection)
    connection.on_connect()


def node_search(cluster: Cluster, lost_by_subscriber: Address | None) -> Run:
    """Returns a run that leaves a connection on a live node.

    A node that has no leader closes its subscribers, but it still accepts connections. A subscriber
    therefore looks for a node that reaches the leader, and prefers another than the one it lost.
    """
    if lost_by_subscriber is None:
        return cluster.run([_HELLO])
    cluster.directory.failed(lost_by_subscriber)
    return cluster.run([request.command(request.LEADER_PROBE)])


def check_node_search(reply: Reply | KvError) -> None:
    """Raises the error of a failed search. A subscriber needs no permission for the probe."""
    if isinstance(reply, KvError) and not (reply.reply and reply.reply.code == "NOPERM"):
        raise reply


def parse_error(message: str) -> Any:
    """Replaces redis-py's parser of error replies, so that an attempt receives them all as values.

    redis-py raises an error such as `LOADING` even from inside an array, where it is a script's
    data. The policy would take it for a rejection of the whole command.
    """
    reply = ErrorReply(message)
    special = (redis.ConnectionError, redis.exceptions.AskError)
    if in_exchange.get() and issubclass(reply.exception_class, special):
        return redis.ResponseError(reply.exception_message, status_code=reply.code)
    return DefaultParser.parse_error(message)  # type: ignore[no-untyped-call]


def is_reply(error: redis.RedisError) -> bool:
    """Returns whether a node sent the error. redis-py raises some replies as connection errors."""
    return isinstance(error, redis.ResponseError) or error.status_code is not None


def describe(error: Exception) -> str:
    """Returns the cause of a connection failure."""
    if isinstance(error, TimeoutError | redis.TimeoutError):
        return NO_REPLY
    return str(error.__cause__ or error) or repr(error.__cause__ or error)


def connect_failure(error: Exception) -> Outcome:
    """Returns the outcome of an attempt that failed to connect or to authenticate."""
    outcome = Outcome(failure=describe(error), sent=False)
    if isinstance(error, redis.ResponseError | redis.AuthenticationError):
        reply = ErrorReply.from_exception(error)
        # Users and databases are the same on all nodes, but each has its own TLS settings.
        if reply.is_final and "TLS" not in reply.message:
            outcome.rejection = reply
    return outcome


def is_failed_watch(frames: Sequence[Frame], replies: Sequence[Reply]) -> bool:
    """Returns whether the node will abort the next transaction on this socket.

    The socket must then be closed, because the `WATCH` may be retried or the connection reused.
    """
    return isinstance(replies[0], ErrorReply) and frames[0][0].upper() == b"WATCH"


def updated_state(
    state: Mapping[bytes, Frame], frames: Sequence[Frame], replies: Sequence[Reply]
) -> dict[bytes, Frame]:
    """Adds the successful commands such as `SELECT` to those that are replayed on a new socket."""
    if frames[0] == (b"MULTI",):
        frames, replies = frames[1:-1], replies[-1] if isinstance(replies[-1], list) else ()
    updated = dict(state)
    for frame, reply in zip(frames, replies, strict=False):
        if request.command(frame).kind.sets_state and not isinstance(reply, ErrorReply | Exception):
            updated[frame[0].upper()] = frame
    return {} if b"RESET" in updated else updated
