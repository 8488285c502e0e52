"""Tests the recipes with both clients and protocols, with and without decode_responses."""

import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any
from unittest.mock import patch

import pytest

from kvcluster import Client, CommandError, LocalCluster, Timeout
from kvcluster.recipes import Lock, NotHeld
from tests.py.support.clusters import StartCluster
from tests.py.support.recipe_driver import Recipes, open_recipes

TIMEOUT = 60.0
SHORT_TTL, LONG_TTL = 0.3, 600.0  # Leases that do and do not expire during a test.
both_apis = pytest.mark.parametrize("api", ["sync", "asyncio"])


@pytest.fixture(params=["sync-3-bytes", "sync-2-str", "asyncio-3-str", "asyncio-2-bytes"])
def recipes(shared_cluster: LocalCluster, request: pytest.FixtureRequest) -> Iterator[Recipes]:
    api, protocol, strings = request.param.split("-")
    with open_recipes(
        shared_cluster, api, protocol=int(protocol), decode_responses=strings == "str"
    ) as recipes:
        yield recipes


@pytest.fixture
def kv(shared_cluster: LocalCluster) -> Iterator[Client]:
    """A second client, which inspects and modifies the keys of a recipe."""
    with shared_cluster.client(timeout=20.0) as client:
        yield client


@pytest.fixture
def name() -> str:
    return secrets.token_hex(4)


def stopped_clock() -> AbstractContextManager[object]:
    """Lets an acquisition succeed even if it takes longer than its short lease."""
    now = time.monotonic()
    return patch("kvcluster.recipes.asyncio.lock.time", monotonic=lambda: now)


def test_lock_is_exclusive_and_its_fence_increases(recipes: Recipes, name: str) -> None:
    first, second = (
        recipes.Lock(name, ttl=LONG_TTL, holder="a"),
        recipes.Lock(name, ttl=LONG_TTL, holder="b"),
    )
    assert first.acquire(0)
    assert not second.acquire(0)
    assert first.read_holder() == ("a", first.fence)
    assert 0 < first.seconds_left <= LONG_TTL
    fence = first.fence
    assert first.release()
    assert first.read_holder() is None
    assert second.acquire(0)
    assert second.fence > fence
    assert second.read_holder() == ("b", second.fence)
    assert second.release()


def test_unacquired_lock_has_no_fence(recipes: Recipes, name: str) -> None:
    lock = recipes.Lock(name)
    with pytest.raises(NotHeld, match="was not acquired"):
        lock.release()
    assert lock.seconds_left == 0
    with lock, pytest.raises(ValueError, match="already acquired"):
        lock.acquire()


def test_release_wakes_waiter(recipes: Recipes, name: str) -> None:
    lock = recipes.Lock(name, ttl=LONG_TTL)
    assert lock.acquire(0)
    fences: list[int] = []

    def wait() -> None:
        with recipes.Lock(name, ttl=LONG_TTL) as other:
            fences.append(other.fence)

    waiter = threading.Thread(target=wait)
    waiter.start()
    fence = lock.fence
    assert lock.release()
    waiter.join(TIMEOUT)
    assert len(fences) == 1
    assert fences[0] > fence


def test_expired_lock_is_taken_over(recipes: Recipes, name: str) -> None:
    dead, successor = recipes.Lock(name, ttl=SHORT_TTL), recipes.Lock(name, ttl=LONG_TTL)
    with stopped_clock():
        assert dead.acquire(0)
    fence = dead.fence
    assert successor.acquire(TIMEOUT)
    assert successor.fence > fence
    assert dead.seconds_left == 0
    assert not dead.release(), "the successor keeps the lock"
    successor.renew()
    assert successor.release()


def test_late_renewal_raises_not_held(recipes: Recipes, name: str) -> None:
    dead, successor = recipes.Lock(name, ttl=SHORT_TTL), recipes.Lock(name, ttl=LONG_TTL)
    with stopped_clock():
        assert dead.acquire(0)
    assert successor.acquire(TIMEOUT)
    with pytest.raises(NotHeld, match="has expired"):
        dead.renew()
    with pytest.raises(NotHeld, match="was not acquired"):
        dead.renew()
    assert successor.release()
    with stopped_clock():
        assert dead.acquire(0), "an expired lock can be reacquired"
    dead.release()


def test_candidate_leads_until_it_resigns(recipes: Recipes, name: str) -> None:
    one, two = (
        recipes.Election(name, "one", ttl=LONG_TTL),
        recipes.Election(name, "two", ttl=LONG_TTL),
    )
    assert one.leader() is None
    first = one.campaign(0)
    assert first is not None
    assert first.holds
    assert two.campaign(0) is None
    leader = two.leader()
    assert leader is not None
    assert (leader.candidate, leader.term) == ("one", first.term)
    first.resign()
    assert not first.holds
    second = two.campaign(TIMEOUT)
    assert second is not None
    with second:
        assert second.term > first.term
    assert two.leader() is None


@pytest.mark.parametrize(
    "recipes",
    [
        "sync-3-bytes",
        "asyncio-2-bytes",
        pytest.param("sync-2-str", marks=pytest.mark.full),
        pytest.param("asyncio-3-str", marks=pytest.mark.full),
    ],
    indirect=True,
)
def test_leader_renews_its_lease_and_detects_its_loss(
    recipes: Recipes, kv: Client, name: str
) -> None:
    leadership = recipes.Election(name, "one", ttl=6.0).campaign(0)
    assert leadership is not None
    remaining = leadership.seconds_left
    while leadership.seconds_left <= remaining:  # Wait for a renewal.
        remaining = leadership.seconds_left
        assert not leadership.wait_until_lost(0.05)
    assert leadership.holds
    held = recipes.Lock(f"election:{name}").read_holder()
    assert held == ("one", leadership.term)
    lease = kv.range(f"lock:election:{name}:lease:", f"lock:election:{name}:lease;")
    assert kv.delete(*(record.key for record in lease)) == 1, "simulates expiry"
    assert leadership.wait_until_lost(TIMEOUT)
    assert not leadership.holds
    leadership.resign()


def test_synchronous_recipe_rejects_asyncio_client(shared_cluster: LocalCluster) -> None:
    with (
        open_recipes(shared_cluster, "asyncio") as recipes,
        pytest.raises(TypeError, match="asyncio"),
    ):
        Lock(recipes.client, "lock")


def test_failed_cleanup_does_not_hide_an_expiry(recipes: Recipes, kv: Client, name: str) -> None:
    lock = recipes.Lock(name, ttl=LONG_TTL)
    assert lock.acquire(0)
    kv.delete(*kv.keys(f"lock:{name}:lease:*"))
    recipes.before_commands(time_out_on_release)
    with pytest.raises(NotHeld, match="has expired"):
        lock.renew()
    assert Lock(kv, name).acquire(0)


@both_apis
def test_disconnected_leader_detects_its_loss_in_time(
    start_cluster: StartCluster, api: str
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with open_recipes(cluster, api) as recipes:
        with stopped_clock():
            leadership = recipes.Election("office", "one", ttl=1.0).campaign(0)
        cluster.kill(1)
        start = time.monotonic()
        assert leadership.wait_until_lost(TIMEOUT / 2)
        assert time.monotonic() - start < TIMEOUT / 2
        assert not leadership.holds
        cluster.restart(1)
        leadership.resign()


def wait_for_lease_expiry(kv: Client, name: str) -> None:
    leases = f"lock:{name}:lease"
    with kv.watch_prefix(leases) as changes:
        while kv.range(f"{leases}:", f"{leases};"):
            next(changes)


def time_out_on_release(command: str, *arguments: object) -> None:
    if command == "RELEASE":
        raise Timeout("the outcome is unknown")


def test_acquire_that_outlasts_its_lease_fails(recipes: Recipes, kv: Client, name: str) -> None:
    recipes.after_each("ACQUIRE", lambda: wait_for_lease_expiry(kv, name))
    lock = recipes.Lock(name, ttl=SHORT_TTL)
    assert not lock.acquire(0)
    assert lock.seconds_left == 0


def test_lock_is_not_held_after_release_times_out(recipes: Recipes, name: str) -> None:
    recipes.before_commands(time_out_on_release)
    lock = recipes.Lock(name, ttl=LONG_TTL)
    assert lock.acquire(TIMEOUT)
    with pytest.raises(Timeout):
        lock.release()
    assert lock.seconds_left == 0
    with pytest.raises(NotHeld, match="may have been released"):
        lock.renew()


def test_lock_is_reusable_after_implicit_release_times_out(
    recipes: Recipes, kv: Client, name: str
) -> None:
    recipes.before_commands(time_out_on_release)
    lock = recipes.Lock(name, ttl=SHORT_TTL)
    for _ in range(2):
        with pytest.raises(Timeout), lock:
            assert lock.fence
    recipes.after_each("ACQUIRE", lambda: wait_for_lease_expiry(kv, name))
    for _ in range(2):
        with pytest.raises(Timeout):
            lock.acquire(TIMEOUT)


@pytest.mark.parametrize("error", [KeyboardInterrupt, Timeout])
def test_failed_call_frees_its_lock(kv: Client, name: str, error: type[BaseException]) -> None:
    def fail_once(*, applied: bool) -> None:
        def fail(*words: Any) -> None:
            del kv.execute_command
            if applied:
                kv.execute_command(*words)
            raise error("injected")

        kv.execute_command = fail

    lock = Lock(kv, name, ttl=LONG_TTL)
    fail_once(applied=True)
    with pytest.raises(error):
        lock.acquire(0)
    assert kv.keys(f"lock:{name}:*") == []
    assert lock.acquire(0)

    fail_once(applied=False)
    with pytest.raises(error):
        lock.release()
    assert kv.keys(f"lock:{name}:*") == []


def test_failed_acquisition_is_not_applied_late(recipes: Recipes, kv: Client, name: str) -> None:
    delayed: list[object] = []

    def delay(command: str, *words: object) -> None:
        if command == "ACQUIRE":
            delayed.extend(words)
            raise Timeout("the outcome is unknown")

    recipes.before_commands(delay)
    with pytest.raises(Timeout):
        recipes.Lock(name, ttl=LONG_TTL).acquire(0)
    with pytest.raises(CommandError, match="older than"):
        kv.execute_command(*delayed)
    assert kv.keys(f"lock:{name}:*") == []
