"""Waiting for a lock, and cleaning up when the wait fails."""

import math
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import TypeVar

from kvcluster.asyncio import Client
from kvcluster.errors import Compacted, KvError

T = TypeVar("T")
_MAX_POLL_SECONDS = 10.0
_MAX_CHANGES_PER_ATTEMPT = 1000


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


async def acquire_on_change(
    client: Client,
    prefix: str,
    timeout: float | None,
    attempt: Callable[[], Awaitable[T | None]],
    release: Callable[[T], Awaitable[object]],
) -> T | None:
    """Calls `attempt` now and after changes under `prefix`, until it returns a resource.

    Returns None after `timeout` seconds. Calls `release` if the call is interrupted after a
    successful attempt, while the watch is closing.
    """
    deadline = Deadline(timeout)
    resource = await attempt()

    async def release_if_acquired() -> None:
        if resource is not None:
            await release(resource)

    while resource is None and deadline.seconds_left > 0:
        with suppress(Compacted):  # The next attempt sees the effect of the missed changes.
            async with on_failure(release_if_acquired), client.watch_prefix(prefix) as changes:
                # Attempt before polling, because the keys may have changed before the watch began.
                while (resource := await attempt()) is None and deadline.seconds_left > 0:
                    await changes.poll(min(deadline.seconds_left, _MAX_POLL_SECONDS))
                    for _ in range(_MAX_CHANGES_PER_ATTEMPT):
                        if await changes.poll(0) is None:
                            break
    return resource
