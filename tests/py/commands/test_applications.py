"""Unmodified lock, rate limit and cache libraries during a failover."""

import asyncio
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import flask
import pytest
import redis
from aiocache import RedisCache as AioCache
from aiocache.lock import OptimisticLock, OptimisticLockError, RedLock
from aiocache.serializers import JsonSerializer
from django.conf import settings
from django_redis.cache import RedisCache as DjangoCache
from dogpile.cache import make_region
from flask_limiter import Limiter
from limits import RateLimitItemPerHour
from limits.storage import RedisStorage
from limits.strategies import (
    FixedWindowRateLimiter,
    MovingWindowRateLimiter,
    RateLimiter,
    SlidingWindowCounterRateLimiter,
)
from pottery import NextID, PrimitiveError, Redlock
from redis_lock import Lock as SignalingLock
from redlock import Redlock as PlainRedlock

from kvcluster import LocalCluster
from tests.py.support.clusters import PatientCluster

THREADS = 4
LOCK_SECONDS = 3.0
# Raised when an outcome is unknown or there is no leader yet.
TRANSIENT_ERRORS = (redis.RedisError, PrimitiveError)


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with PatientCluster(faults=False) as cluster:
        yield cluster


class Survivor:
    """The follower that a library connects to. It keeps running when the leader is killed."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self._leader = cluster.wait_for_leader()
        self.port = cluster.port(next(node for node in cluster.ids if node != self._leader))
        self.url = f"redis://127.0.0.1:{self.port}/0"

    def kill_leader(self) -> None:
        self._cluster.kill(self._leader)
        self._cluster.wait_for_leader()

    def restore(self) -> None:
        if self._leader not in self._cluster.running:
            self._cluster.restart(self._leader)
        self._cluster.wait_for_convergence()


@pytest.fixture
def survivor(cluster: LocalCluster) -> Iterator[Survivor]:
    survivor = Survivor(cluster)
    with redis.Redis(port=survivor.port) as connection:
        connection.flushall()
    yield survivor
    survivor.restore()


def run_during_failover(survivor: Survivor, step: Callable[[], bool]) -> None:
    """Calls `step` from several threads and kills the leader.

    Each thread stops 10 calls after the failover, or when `step` returns False.
    """
    progress, killed = threading.Semaphore(0), threading.Event()
    errors: list[BaseException] = []

    def work() -> None:
        remaining = 10
        try:
            while remaining > 0 and step():
                progress.release()
                remaining -= killed.is_set()
        except BaseException as error:
            errors.append(error)
        finally:
            progress.release(10)

    threads = [threading.Thread(target=work) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for _ in range(10):
        progress.acquire()
    survivor.kill_leader()
    killed.set()
    for thread in threads:
        thread.join()
    assert errors == []


# --- locks ---


def redis_lock(survivor: Survivor) -> Any:
    connection = redis.Redis(port=survivor.port)
    return connection.lock("lock", timeout=LOCK_SECONDS, sleep=0.01)


def django_lock(survivor: Survivor) -> Any:
    return django_cache(survivor).lock("lock", timeout=LOCK_SECONDS, sleep=0.01)


def pottery_lock(survivor: Survivor) -> Any:
    masters = {redis.Redis(port=survivor.port)}
    return Redlock(key="lock", masters=masters, auto_release_time=LOCK_SECONDS)


@contextmanager
def plain_redlock(survivor: Survivor) -> Iterator[None]:
    manager = PlainRedlock([{"port": survivor.port}], retry_count=1000, retry_delay=0.01)
    lock = manager.lock("lock", int(LOCK_SECONDS * 1000))
    assert lock
    yield
    manager.unlock(lock)


@pytest.mark.parametrize("new_lock", [redis_lock, django_lock, pottery_lock, plain_redlock])
def test_lock_is_mutually_exclusive(survivor: Survivor, new_lock: Callable[..., Any]) -> None:
    protected = threading.Lock()
    violations = []

    def step() -> bool:
        try:
            with new_lock(survivor):
                if not protected.acquire(blocking=False):
                    violations.append(True)
                    return False
                with redis.Redis(port=survivor.port) as connection:
                    connection.ping()  # Gives the other threads time to contend.
                protected.release()
        except TRANSIENT_ERRORS:
            pass  # The lock may have no owner until it expires.
        return True

    run_during_failover(survivor, step)
    assert violations == []


def test_python_redis_lock_keeps_its_owner(survivor: Survivor) -> None:
    with redis.Redis(port=survivor.port) as connection:
        owner, rival = (SignalingLock(connection, "lock", expire=60) for _ in range(2))
        assert owner.acquire(blocking=False)
        survivor.kill_leader()
        assert not rival.acquire(timeout=1)
        assert rival.get_owner_id() == owner.id
        owner.extend(120)
        owner.release()
        assert rival.acquire(blocking=False)


# --- limits ---


@pytest.mark.parametrize(
    "strategy", [FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter]
)
def test_limit_is_never_exceeded(survivor: Survivor, strategy: type[RateLimiter]) -> None:
    limiter = strategy(RedisStorage(survivor.url))
    limit = RateLimitItemPerHour(500)
    allowed = Counter[str]()

    def step() -> bool:
        try:
            if not limiter.hit(limit, "user"):
                return False
            allowed["user"] += 1
        except TRANSIENT_ERRORS:
            pass  # The failed hit may still have been counted.
        return True

    run_during_failover(survivor, step)
    while step():
        pass
    assert 400 < allowed["user"] <= 500


def test_flask_limiter_keeps_its_count(survivor: Survivor) -> None:
    app = flask.Flask("shop")
    limiter = Limiter(lambda: "user", app=app, storage_uri=survivor.url)

    @app.route("/buy")
    @limiter.limit("5 per hour")
    def buy() -> str:
        return "bought"

    client = app.test_client()
    before = [client.get("/buy").status_code for _ in range(3)]
    survivor.kill_leader()
    after = [client.get("/buy").status_code for _ in range(4)]
    assert before + after == [200] * 5 + [429] * 2


def test_pottery_ids_are_unique(survivor: Survivor) -> None:
    numbers = []

    def step() -> bool:
        with suppress(*TRANSIENT_ERRORS):
            numbers.append(next(NextID(key="order", masters={redis.Redis(port=survivor.port)})))
        return True

    run_during_failover(survivor, step)
    assert len({*numbers}) == len(numbers)


# --- caches ---


def django_cache(survivor: Survivor) -> DjangoCache:
    if not settings.configured:
        settings.configure()
    return DjangoCache(survivor.url, {})


def test_django_cache_survives_failover(survivor: Survivor) -> None:
    cache = django_cache(survivor)
    cache.set("page", {"title": "Home"}, timeout=60)
    cache.set("visits", 1, timeout=None)
    assert cache.incr_version("page") == 2
    survivor.kill_leader()
    assert cache.get("page") is None
    assert cache.get("page", version=2) == {"title": "Home"}
    assert 0 < cache.ttl("page", version=2) <= 60
    assert [cache.incr("visits"), cache.decr("visits", 2)] == [2, 0]
    assert not cache.add("visits", 7)
    assert cache.delete_pattern("vis*") == 1
    assert cache.get_many(["visits", "page"]) == {}


def test_dogpile_computes_value_once(survivor: Survivor) -> None:
    arguments = {"port": survivor.port, "distributed_lock": True, "thread_local_lock": False}
    region = make_region().configure("dogpile.cache.redis", arguments=arguments)
    created = []

    def create() -> str:
        created.append("report")
        return "a long report"

    def step() -> bool:
        with suppress(*TRANSIENT_ERRORS):
            assert region.get_or_create("report", create) == "a long report"
        return True

    run_during_failover(survivor, step)
    assert created == ["report"]


@pytest.mark.filterwarnings("ignore:Call to deprecated close:DeprecationWarning")
async def test_aiocache_optimistic_lock_detects_conflict(survivor: Survivor) -> None:
    async with AioCache(port=survivor.port, serializer=JsonSerializer()) as cache:
        async with RedLock(cache, "stock", lease=60):
            await cache.set("stock", 3, ttl=60)
        await asyncio.to_thread(survivor.kill_leader)
        async with OptimisticLock(cache, "stock") as lock:
            await lock.cas(2)
        with pytest.raises(OptimisticLockError):
            async with OptimisticLock(cache, "stock") as lock:
                await cache.set("stock", 9)
                await lock.cas(1)
        assert await cache.get("stock") == 9
