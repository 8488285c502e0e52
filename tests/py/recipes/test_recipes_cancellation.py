"""Cancels the asyncio recipes at every point where they suspend."""

import asyncio
import itertools
import secrets
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from contextlib import AbstractContextManager
from typing import Any
from unittest.mock import patch

import pytest

from kvcluster import LocalCluster, recipes
from kvcluster.asyncio import Client
from kvcluster.recipes.asyncio import Election, Lock
from kvcluster.recipes.asyncio.waiting import popping
from tests.py.support.clusters import StartCluster

LONG_TTL = 600.0  # A lease that does not expire during a test.


class CancelAtSuspension(Generator[Any, Any, Any]):
    """Awaits a coroutine, and cancels the current task when it suspends for the n-th time."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any], suspensions: int) -> None:
        self._coroutine = coroutine
        self._suspensions = suspensions

    def __await__(self) -> Generator[Any, Any, Any]:
        return self

    def send(self, value: Any) -> Any:
        future = self._coroutine.send(value)
        self._suspensions -= 1
        if self._suspensions == 0 and (task := asyncio.current_task()):
            task.cancel()
        return future

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)


async def cancelled_at(step: int, call: Coroutine[Any, Any, Any]) -> bool:
    """Cancels a call at a suspension. Returns False if the call completed before it."""
    task = asyncio.ensure_future(CancelAtSuspension(call, step))
    await asyncio.wait([task])
    if task.cancelled():
        return True
    task.result()
    assert not task.cancelling(), "the cancellation was swallowed"
    assert step > 1
    return False


def before_next_wait(action: Callable[[], object]) -> AbstractContextManager[object]:
    pending = [action]

    def intercept(*args: Any) -> Any:
        if pending:
            pending.pop()()
        return popping(*args)

    return patch("kvcluster.recipes.asyncio.lock.popping", intercept)


@pytest.fixture
async def kv(shared_cluster: LocalCluster) -> AsyncIterator[Client]:
    async with shared_cluster.async_client(timeout=20.0) as client:
        yield client


@pytest.fixture
def name() -> str:
    return secrets.token_hex(4)


async def test_cancelled_acquire_or_release_frees_lock(kv: Client, name: str) -> None:
    lock = Lock(kv, name, ttl=LONG_TTL)

    async def use() -> None:
        async with lock:
            await lock.renew()
        assert await lock.acquire()
        assert await lock.release()

    for step in itertools.count(1):
        if not await cancelled_at(step, use()):
            break
        assert lock.seconds_left == 0
        assert await kv.keys(f"lock:{name}:*") == [], step
        async with asyncio.timeout(20), lock:
            assert await lock.read_holder() == ("", lock.fence)


async def test_cancelled_waiter_releases_only_its_own_lock(
    shared_cluster: LocalCluster, kv: Client, name: str
) -> None:
    with shared_cluster.client() as client:
        holder = recipes.Lock(client, name, ttl=LONG_TTL)
        for step in itertools.count(1):
            if holder.seconds_left > 0:
                holder.renew()
            else:
                assert holder.acquire(20), step
            with before_next_wait(holder.release):
                if not await cancelled_at(step, Lock(kv, name, ttl=LONG_TTL).acquire()):
                    break


async def test_cancelled_candidate_leaves_no_leader_and_no_task(kv: Client, name: str) -> None:
    election = Election(kv, name, "one", ttl=LONG_TTL)

    async def lead() -> None:
        leadership = await election.campaign()
        assert leadership is not None
        async with leadership:
            assert not await leadership.wait_until_lost(0.001)

    for step in itertools.count(1):
        if not await cancelled_at(step, lead()):
            break
        assert not [task for task in asyncio.all_tasks() if "leadership" in task.get_name()]
        async with asyncio.timeout(20):
            await lead()


async def test_failed_cleanup_does_not_hide_cancellation(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    async with cluster.async_client(timeout=2.0) as client:
        lock = Lock(client, "lock", ttl=LONG_TTL)
        assert await lock.acquire(0)
        cluster.kill(1)
        assert await cancelled_at(1, lock.release())
        assert lock.seconds_left == 0
