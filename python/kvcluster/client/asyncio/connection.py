"""The asyncio connection, which performs the steps of the retry policy, and its pool."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import Mapping
from functools import cached_property
from typing import Any, ClassVar, Self

import redis.asyncio
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

from kvcluster.client import attempts, takeover, tls_contexts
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

# Streams of another event loop that is still open. After a fork, finalizing them would remove their
# sockets from the epoll instance that the parent also uses.
_foreign_streams: list[asyncio.StreamWriter] = []


async def _introduce(connection: Any) -> None:
    await connection.send_command(attempts.introduction(connection), check_health=False)
    # Before its handshake, redis-py 7 may have a parser that read_response() cannot use.
    if isinstance(reply := await connection._parser.read_response(), redis.RedisError):
        raise reply


async def handshake(connection: Any) -> None:
    """The asyncio version of `attempts.handshake`."""
    await _introduce(connection)
    await connection.on_connect()


class FailoverConnection(redis.asyncio.Connection):
    """The asyncio version of `kvcluster.client.connection.FailoverConnection`."""

    cluster: ClassVar[Cluster]
    generation = 0
    retry: Any = takeover.RetryAttribute()
    _parser: Any
    _state: Mapping[bytes, Frame] = {}
    _loop: asyncio.AbstractEventLoop | None = None

    @cached_property
    def _connect_lock(self) -> asyncio.Lock:
        """A subscriber may read and subscribe concurrently, and both reconnect."""
        return asyncio.Lock()

    async def execute(self, run: Run) -> list[Any]:
        """Performs the steps of a run, and returns its results."""
        steps = run.steps()
        # redis-py applies this timeout with wait_for(), which can swallow a cancellation.
        configured, self.socket_timeout = self.socket_timeout, None
        try:
            step = next(steps)
            while True:
                if isinstance(step, Pause):
                    await asyncio.sleep(step.seconds)
                    step = steps.send(Outcome())
                else:
                    step = steps.send(await self._attempt(step))
        except StopIteration:
            return run.results
        finally:
            self.socket_timeout = configured
            steps.close()

    async def connect(self) -> None:
        """Connects to a live node. `PubSub` and `Monitor` fail over through this method."""
        self._leave_foreign_loop()
        if takeover.is_pending():
            return
        async with self._connect_lock:
            if self.is_connected:
                return
            # A subscriber's callback must wait until the search for a node has ended.
            callbacks, self._connect_callbacks = self._connect_callbacks, []
            lost = (self.host, self.port) if callbacks else None
            try:
                (reply,) = await self.execute(attempts.node_search(self.cluster, lost))
                attempts.check_node_search(reply)
            except BaseException:
                await self.disconnect()
                raise
            finally:
                self._connect_callbacks = callbacks
        for reference in callbacks:
            if (callback := reference()) and inspect.isawaitable(result := callback(self)):
                await result

    async def connect_check_health(self, *args: bool, **kwargs: bool) -> None:
        await self.connect()

    async def on_connect_check_health(self, check_health: bool = True) -> None:
        await _introduce(self)
        await super().on_connect_check_health(check_health)

    async def can_read(self) -> bool:
        if self._reader is None:
            return False
        # Older versions of redis-py report a closed socket as readable, and miss a reset.
        if self._reader.at_eof() or self._reader.exception():
            raise redis.ConnectionError("connection closed")
        if redis.VERSION < (8,):
            return bool(await super().can_read_destructive())
        return await super().can_read()

    can_read_destructive = can_read  # The name in redis-py 7.

    async def disconnect(self, nowait: bool = False, *args: Any, **kwargs: Any) -> None:
        """Closes the socket immediately. A graceful close would wait for an unresponsive node."""
        self._leave_foreign_loop()
        if self._writer is not None:
            self._writer.transport.abort()
        await super().disconnect(True, *args, **kwargs)

    def _connection_arguments(self) -> Mapping[str, Any]:
        arguments = super()._connection_arguments()
        if context := arguments.get("ssl"):
            tls_contexts.retain(context)
        return arguments

    def register_connect_callback(self, callback: Any) -> None:
        # `PubSub` continues to read after a reconnect only if the connection has retries.
        super().register_connect_callback(callback)  # type: ignore[no-untyped-call]
        self.retry = Retry(NoBackoff(), attempts.SUBSCRIBER_RETRIES, attempts.SUBSCRIBER_ERRORS)

    def deregister_connect_callback(self, callback: Any) -> None:
        super().deregister_connect_callback(callback)  # type: ignore[no-untyped-call]
        self.retry = Retry(NoBackoff(), 0)

    async def disconnect_if_closed(self) -> None:
        """Drops a socket that the node has closed. A write to it would have an unknown outcome."""
        self._leave_foreign_loop()
        try:
            await self.can_read()
        except redis.ConnectionError:
            await self.disconnect()

    async def open(self, address: Address, timeout: float) -> Outcome | None:
        """Connects to one node and restores the connection's state. Returns the failure, if any."""
        await self.disconnect()
        self.host, self.port = address
        self.generation += 1
        self._parser.parse_error = attempts.parse_error  # hiredis binds it when it connects.
        self._loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(timeout):
                await super().connect_check_health(check_health=False, retry_socket_connect=False)
                # The handshake may have replaced the parser.
                self._parser.parse_error = attempts.parse_error
                for frame in self._state.values():
                    await self.send_command(*frame, check_health=False)
                    await self.read_response()
        except (redis.RedisError, OSError) as error:
            await self.disconnect()
            return attempts.connect_failure(error)
        except BaseException:
            await self.disconnect()  # The socket may have the wrong database or user.
            raise
        return None

    async def receive(self, timeout: float) -> bytes | None:
        """Returns unparsed bytes, which are empty at the end of the stream. None is a timeout."""
        try:
            async with asyncio.timeout(timeout):
                return await self._reader.read(attempts.RECEIVE_BYTES) if self._reader else b""
        except TimeoutError:
            return None

    def _leave_foreign_loop(self) -> None:
        if self._writer and self._loop and self._loop is not asyncio.get_running_loop():
            if self._loop.is_closed():
                with contextlib.suppress(RuntimeError):  # The garbage collector closes the socket.
                    self._writer.transport.abort()
            else:
                _foreign_streams.append(self._writer)
            self._reader = self._writer = None

    async def _attempt(self, attempt: Attempt) -> Outcome:
        now = asyncio.get_running_loop().time
        deadline = now() + attempt.timeout
        if not self.is_connected or (self.host, self.port) != attempt.address:
            if not attempt.may_connect:
                return Outcome(failure="connection closed", sent=False)
            if failure := await self.open(attempt.address, attempt.connect_timeout):
                return failure
            if now() >= deadline:
                return Outcome(failure=NO_REPLY, sent=False)
        replies: list[Reply] = []
        attempts.in_exchange.set(True)
        try:
            async with asyncio.timeout_at(deadline) as timer:
                await self._exchange(attempt, timer, replies)
        except (redis.RedisError, OSError) as error:
            await self.disconnect()
            return Outcome(replies, attempts.describe(error))
        except BaseException:
            await self.disconnect()  # The next call must not receive the unread replies.
            raise
        finally:
            attempts.in_exchange.set(False)
        if attempts.is_failed_watch(attempt.frames, replies):
            await self.disconnect()
        if attempt.sets_state:
            self._state = attempts.updated_state(self._state, attempt.frames, replies)
        return Outcome(replies)

    async def _exchange(
        self, attempt: Attempt, timer: asyncio.Timeout, replies: list[Reply]
    ) -> None:
        now = asyncio.get_running_loop().time
        restarted = now()

        def on_progress() -> None:
            # Restarting the timer costs more than reading a reply, so it is rate-limited.
            nonlocal restarted
            if now() - restarted > attempt.timeout / 16:
                restarted = now()
                timer.reschedule(restarted + attempt.timeout)

        for chunk in attempts.pack(self, attempt.frames):
            if not self.is_connected:  # redis-py would send the rest on a new socket.
                raise redis.ConnectionError("connection closed")
            await self.send_packed_command([chunk], check_health=False)
            on_progress()
        for index in range(len(attempt.frames)):
            try:
                undecoded = index in attempt.undecoded
                replies.append(await self.read_response(undecoded, disconnect_on_error=False))
            except redis.RedisError as error:
                if not attempts.is_reply(error):
                    raise
                replies.append(ErrorReply.from_exception(error))
            on_progress()


class ConnectionPool(redis.asyncio.ConnectionPool):
    """The asyncio version of `kvcluster.ConnectionPool`, with the same arguments and errors.

    >>> pool = ConnectionPool.from_url("redis://a:9001,b:9001,c:9001/0?timeout=10")
    """

    def __init__(self, nodes: Nodes | None = None, **options: Any) -> None:
        cluster_options, options = split_options(is_asyncio=True, nodes=nodes, **options)
        super().__init__(**options)
        enable_failover(self, FailoverConnection, cluster_options)

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Creates a pool from a redis-py URL, which may list addresses separated by commas."""
        url, nodes = split_url(url)
        options.setdefault("port", REDIS_PORT)
        return super().from_url(url, **options | nodes)
