"""What a lock needs, what it leaves behind, and how its loss is reported."""

import secrets
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis.exceptions import LockNotOwnedError

from kvcluster import Client, LocalCluster
from kvcluster.recipes import Lock, NotHeld
from tests.py.support.clusters import StartCluster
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
    fences = []

    def overtake() -> None:
        with Lock(kv, name, ttl=LONG_TTL) as other:
            fences.append(other.fence)

    recipes.before_next("ACQUIRE", overtake)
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


def hand_over(cluster: LocalCluster, holder: Lock, waiter: Lock) -> None:
    """Passes a lock to a waiter that is blocked, and releases it again."""

    def is_blocked() -> bool:
        return any(cluster.info(node)["blocked_clients"] != "0" for node in cluster.ids)

    with ThreadPoolExecutor() as threads:
        with holder:
            acquired = threads.submit(waiter.acquire, 60)
            cluster.wait_for(is_blocked, what="a blocked waiter")
            holder.renew()
            assert holder.read_holder() == ("", holder.fence)
        assert acquired.result()
    assert waiter.release()


@pytest.mark.parametrize("api", ["sync", "asyncio"])
def test_waiter_takes_no_connection_from_a_limited_pool(
    shared_cluster: LocalCluster, api: str
) -> None:
    name = secrets.token_hex(4)
    with open_recipes(shared_cluster, api, single_connection_client=True, max_connections=1) as one:
        hand_over(shared_cluster, one.Lock(name, ttl=LONG_TTL), one.Lock(name, ttl=LONG_TTL))


@pytest.mark.parametrize("exactly_once", [True, False])
def test_documented_permissions_suffice(start_cluster: StartCluster, exactly_once: bool) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    rules = "~lock:* +eval +blpop +del +exists +get +kv.cas +kv.get +pexpire +pttl +rpush +set"
    with cluster.client(timeout=60) as admin:
        admin.execute_command(f"ACL SETUSER app on >secret {rules}" + " +kv.once" * exactly_once)
    with cluster.client(
        username="app", password="secret", timeout=60, exactly_once=exactly_once
    ) as client:
        hand_over(cluster, Lock(client, "l", ttl=LONG_TTL), Lock(client, "l", ttl=LONG_TTL))


def test_contended_lock_is_released_above_the_quota(start_cluster: StartCluster) -> None:
    with start_cluster(nodes=1, faults=False).client(timeout=60) as client:
        client.set("data", bytes(3 << 20))
        with Lock(client, "l", ttl=LONG_TTL) as lock:
            assert not Lock(client, "l").acquire(0.5)
            client.config_set("max-data-bytes", "1MiB")
        assert lock.read_holder() is None
