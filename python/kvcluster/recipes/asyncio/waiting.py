"""Waiting for a lock, and cleaning up when a call fails."""

import inspect
import math
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from typing import Any

from kvcluster.asyncio import Client
from kvcluster.client.calls import to_request
from kvcluster.client.retry import Run
from kvcluster.client.sessions import process_sessions
from kvcluster.errors import KvError, NotLeader, Timeout, Unavailable

# BLPOP would take a timeout of zero as no limit.
_MIN_POP_SECONDS = 0.001


class Deadline:
    """The moment `seconds` from now. None means no deadline."""

    def __init__(self, seconds: float | None) -> None:
        self._at = math.inf if seconds is None else time.monotonic() + seconds

    @property
    def seconds_left(self) -> float:
        return max(self._at - time.monotonic(), 0.0)


@asynccontextmanager
async def on_failure(cleanup: Callable[[], Awaitable[object]]) -> AsyncIterator[None]:
    """Runs `cleanup` if the block raises or is cancelled. A failed cleanup is ignored."""
    try:
        yield
    except GeneratorExit:  # A coroutine cannot await while it is being closed.
        raise
    except BaseException:
        with suppress(KvError):
            await cleanup()
        raise


@contextmanager
def one_session(client: Client) -> Iterator[Callable[[], tuple[bytes, ...]]]:
    """Yields a function that returns the words with which to start the next command.

    A command in a session is never applied after a later one. A cleanup is therefore final, even
    if the command that it undoes is still on its way.
    """
    if not client._cluster.policy.exactly_once:
        yield tuple
        return
    sessions = process_sessions()
    session = sessions.acquire()
    try:
        yield session.next_header
    finally:
        sessions.release(session)


@asynccontextmanager
async def popping(client: Client, key: str) -> AsyncIterator[Callable[[float], Awaitable[bool]]]:
    """Yields a function that waits some seconds for an element, and returns whether it got one.

    The connection is not from the pool, whose limit could otherwise keep the holder from releasing.
    """
    pool, cluster = client.connection_pool, client._cluster
    connection: Any = pool.connection_class(**pool.connection_kwargs)
    # A pop is not resent, so it would wait for a silent node for the whole timeout.
    policy = replace(cluster.policy, timeout=cluster.policy.connect_timeout)

    async def pop(seconds: float) -> bool:
        words = "BLPOP", key, f"{max(seconds, _MIN_POP_SECONDS):.3f}"
        run = Run([to_request(client.get_encoder(), words, {})], cluster.directory, policy)
        (reply,) = await _result(connection.execute(run))
        if isinstance(reply, Timeout | Unavailable | NotLeader):
            return False  # If the outage lasts, the caller's next command reports it.
        if isinstance(reply, KvError):
            raise reply
        return reply is not None

    try:
        yield pop
    finally:
        await _result(connection.disconnect())


async def _result(call: Any) -> Any:
    """Returns the result of a call on an asyncio connection or on a synchronous one."""
    return await call if inspect.isawaitable(call) else call
