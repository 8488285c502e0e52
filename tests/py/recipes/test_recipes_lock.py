"""What a lock leaves behind, and how its loss is reported."""

import secrets
from collections.abc import Iterator

import pytest
from redis.exceptions import LockNotOwnedError

from kvcluster import Client, LocalCluster
from kvcluster.recipes import Lock, NotHeld
from tests.py.support.recipe_driver import Recipes, open_recipes

LONG_TTL = 600.0  # A lease that does not expire during a test.


@pytest.fixture(params=["sync", "asyncio"])
def recipes(shared_cluster: LocalCluster, request: pytest.FixtureRequest) -> Iterator[Recipes]:
    with open_recipes(shared_cluster, request.param) as recipes:
        yield recipes


@pytest.fixture
def kv(shared_cluster: LocalCluster) -> Iterator[Client]:
    with shared_cluster.client(timeout=20.0) as client:
        yield client


@pytest.fixture
def name(kv: Client) -> Iterator[str]:
    """The name of a lock. The test fails if it leaves a key with that name."""
    name = secrets.token_hex(4)
    yield name
    assert kv.keys(f"*{name}*") == []


def expire_lease(kv: Client, name: str) -> None:
    [lease] = kv.keys(f"lock:{name}:lease:*")
    kv.pexpire(lease, 0)


def test_resigned_leader_leaves_no_key(recipes: Recipes, name: str) -> None:
    with recipes.Election(name, "one", ttl=LONG_TTL).campaign() as leadership:
        assert leadership.holds


def test_overtaken_acquisition_gets_the_greater_fence(
    recipes: Recipes, kv: Client, name: str
) -> None:
    """The holder key is missing both before and after the other client's turn."""
    fences = []

    def overtake() -> None:
        with Lock(kv, name, ttl=LONG_TTL) as other:
            fences.append(other.fence)

    recipes.before_next("KV.CAS", overtake)
    with recipes.Lock(name, ttl=LONG_TTL) as lock:
        assert lock.fence > fences[0]


def test_exit_raises_if_the_lease_expired(recipes: Recipes, kv: Client, name: str) -> None:
    lock = recipes.Lock(name, ttl=LONG_TTL)
    with pytest.raises(LockNotOwnedError, match="has expired"), lock:
        expire_lease(kv, name)
    with lock:
        lock.renew()


def test_exit_raises_and_spares_the_successor(recipes: Recipes, kv: Client, name: str) -> None:
    successor = Lock(kv, name, ttl=LONG_TTL)
    with pytest.raises(NotHeld), recipes.Lock(name, ttl=LONG_TTL):
        expire_lease(kv, name)
        assert successor.acquire(0)
    assert successor.release()


def test_exit_raises_after_an_ignored_renewal_failure(
    recipes: Recipes, kv: Client, name: str
) -> None:
    with pytest.raises(NotHeld), recipes.Lock(name, ttl=LONG_TTL) as lock:
        expire_lease(kv, name)
        with pytest.raises(NotHeld):
            lock.renew()


def test_lost_lock_does_not_hide_an_interrupt(recipes: Recipes, kv: Client, name: str) -> None:
    with pytest.raises(KeyboardInterrupt), recipes.Lock(name, ttl=LONG_TTL):
        expire_lease(kv, name)
        raise KeyboardInterrupt
