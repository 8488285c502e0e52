"""The blocking connection, which performs the steps of the retry policy, and its pool."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from functools import cached_property
from typing import Any, ClassVar, Self

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster.client import attempts, redis_versions, takeover, tls_contexts
from kvcluster.client.cluster import (
    REDIS_PORT,
    Cluster,
    Nodes,
    enable_failover,
    split_options,
    split_url,
)
from kvcluster.client.directory import Address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.replies import Reply
from kvcluster.client.request import Frame
from kvcluster.client.retry import NO_REPLY, Attempt, Outcome, Pause, Run
from kvcluster.client.unix_socket import UnixSocketMixin


class FailoverConnection(UnixSocketMixin):
    """A connection that moves between the nodes of a cluster.

    `enable_failover` mixes this class into a pool's connection class, such as
    `redis.SSLConnection`. It also changes the class of existing connections, so this class cannot
    have a constructor.

    Attributes:
        generation: The number of sockets opened so far. A `WATCH` lasts for one generation.
    """

    cluster: ClassVar[Cluster]
    generation = 0
    retry: Any = takeover.RetryAttribute()
    _parser: Any
    _state: Mapping[bytes, Frame] = {}
    _handshake_timeout: float
    _sock: Any

    @cached_property
    def _connect_lock(self) -> threading.RLock:
        """A subscriber may read and subscribe concurrently, and both reconnect."""
        return threading.RLock()

    @property
    def is_connected(self) -> bool:
        return redis_versions.is_connected(self)

    def execute(self, run: Run) -> list[Any]:
        """Performs the steps of a run, and returns its results."""
        steps = run.steps()
        try:
            step = next(steps)
            while True:
                if isinstance(step, Pause):
                    time.sleep(step.seconds)
                    step = steps.send(Outcome())
                else:
                    step = steps.send(self._attempt(step))
        except StopIteration:
            return run.results

    def connect(self) -> None:
        """Connects to a live node. `PubSub` and `Monitor` fail over through this method."""
        if takeover.is_pending():
            return
        with self._connect_lock:
            if self.is_connected:
                return
            # A subscriber's callback must wait until the search for a node has ended.
            callbacks, self._connect_callbacks = self._connect_callbacks, []
            lost = (self.host, self.port) if callbacks else None
            try:
                (reply,) = self.execute(attempts.node_search(self.cluster, lost))
                attempts.check_node_search(reply)
            except BaseException:
                self.disconnect()
                raise
            finally:
                self._connect_callbacks = callbacks
        for reference in callbacks:
            if callback := reference():
                callback(self)

    def connect_check_health(self, *args: bool, **kwargs: bool) -> None:
        self.connect()

    def on_connect_check_health(self, check_health: bool = True) -> None:
        attempts.introduce(self)
        super().on_connect_check_health(check_health)

    def can_read(self, timeout: float = 0) -> bool:
        self.connect()
        return self.is_connected and super().can_read(timeout)

    def register_connect_callback(self, callback: Any) -> None:
        # `PubSub` continues to read after a reconnect only if the connection has retries.
        super().register_connect_callback(callback)  # type: ignore[no-untyped-call]
        self.retry = Retry(NoBackoff(), attempts.SUBSCRIBER_RETRIES, attempts.SUBSCRIBER_ERRORS)

    def deregister_connect_callback(self, callback: Any) -> None:
        super().deregister_connect_callback(callback)  # type: ignore[no-untyped-call]
        self.retry = Retry(NoBackoff(), 0)

    def disconnect_if_closed(self) -> None:
        """Drops a socket that the node has closed. A write to it would have an unknown outcome."""
        try:
            if self.is_connected:
                super().can_read()
        except redis.ConnectionError:
            self.disconnect()

    def open(self, address: Address, timeout: float) -> Outcome | None:
        """Connects to one node and restores the connection's state. Returns the failure, if any."""
        self.disconnect()
        self.host, self.port = address
        self.generation += 1
        self._parser.parse_error = attempts.parse_error  # hiredis binds it when it connects.
        self._handshake_timeout = min(timeout, self.socket_connect_timeout or timeout)
        try:
            super().connect_check_health(check_health=False, retry_socket_connect=False)
            # The handshake may have replaced the parser.
            self._parser.parse_error = attempts.parse_error
            for frame in self._state.values():
                self.send_command(*frame, check_health=False)
                self.read_response()
            self._require_socket().settimeout(self.socket_timeout)
        except (redis.RedisError, OSError) as error:
            self.disconnect()
            return attempts.connect_failure(error)
        except BaseException:
            self.disconnect()  # The socket may have the wrong database or user.
            raise
        return None

    def receive(self, timeout: float) -> bytes | None:
        """Returns unparsed bytes, which are empty at the end of the stream. None is a timeout."""
        if (sock := self._sock) is None:
            return b""
        sock.settimeout(max(timeout, 1e-6))
        try:
            data: bytes = sock.recv(attempts.RECEIVE_BYTES)
        except TimeoutError:
            return None
        return data

    def _require_socket(self) -> Any:
        """Returns the socket, which another thread may close at any time."""
        if (sock := self._sock) is None:
            raise redis.ConnectionError("connection closed")
        return sock

    def _connect(self) -> Any:
        configured = self.socket_timeout, self.socket_connect_timeout
        self.socket_timeout = self.socket_connect_timeout = self._handshake_timeout
        try:
            return super()._connect()
        finally:
            self.socket_timeout, self.socket_connect_timeout = configured

    def _wrap_socket_with_ssl(self, sock: Any) -> Any:
        *mixins, base = type(self).__bases__
        if FailoverConnection in mixins:  # Otherwise a subclass may have its own TLS settings.
            return tls_contexts.wrap_socket(self, base, sock)
        return super()._wrap_socket_with_ssl(sock)  # type: ignore[misc]

    def _attempt(self, attempt: Attempt) -> Outcome:
        timeout = attempt.timeout
        if not self.is_connected or (self.host, self.port) != attempt.address:
            if not attempt.may_connect:
                return Outcome(failure="connection closed", sent=False)
            deadline = time.monotonic() + timeout
            if failure := self.open(attempt.address, attempt.connect_timeout):
                return failure
            if (timeout := deadline - time.monotonic()) <= 0:
                return Outcome(failure=NO_REPLY, sent=False)
        replies: list[Reply] = []
        attempts.in_exchange.set(True)
        try:
            self._exchange(attempt, timeout, replies)
        except (redis.RedisError, OSError) as error:
            self.disconnect()
            return Outcome(replies, attempts.describe(error))
        except BaseException:
            self.disconnect()  # The next call must not receive the unread replies.
            raise
        finally:
            attempts.in_exchange.set(False)
        if attempts.is_failed_watch(attempt.frames, replies):
            self.disconnect()
        if attempt.sets_state:
            self._state = attempts.updated_state(self._state, attempt.frames, replies)
        return Outcome(replies)

    def _exchange(self, attempt: Attempt, timeout: float, replies: list[Reply]) -> None:
        sock = self._require_socket()
        sock.settimeout(timeout)
        # send_packed_command() would reconnect, and send a transaction without its watch.
        for chunk in attempts.pack(self, attempt.frames):
            sock.sendall(chunk)
        for index in range(len(attempt.frames)):
            try:
                reply = self.read_response(index in attempt.undecoded, disconnect_on_error=False)
            except redis.RedisError as error:
                if not attempts.is_reply(error):
                    raise
                reply = ErrorReply.from_exception(error)
            replies.append(reply)
        sock.settimeout(self.socket_timeout)


class ConnectionPool(redis.ConnectionPool):
    """A redis-py pool for several nodes. It has no connection limit by default.

    Args:
        nodes: The addresses, as for `Client`.
        **options: `timeout`, `attempt_timeout`, `exactly_once` and `home` as for `Client`, and the
            options of `redis.ConnectionPool`.

    Raises:
        ValueError: An address is invalid.

    >>> pool = ConnectionPool.from_url("redis://a:9001,b:9001,c:9001/0?timeout=10")
    """

    def __init__(self, nodes: Nodes | None = None, **options: Any) -> None:
        cluster_options, options = split_options(nodes=nodes, **options)
        super().__init__(**options)
        enable_failover(self, FailoverConnection, cluster_options)

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Creates a pool from a redis-py URL, which may list addresses separated by commas."""
        url, nodes = split_url(url)
        options.setdefault("port", REDIS_PORT)
        return super().from_url(url, **options | nodes)
