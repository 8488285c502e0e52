"""Tests the recipes under load while the cluster leader is killed."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import pytest

from kvcluster import LocalCluster
from tests.py.support.recipe_driver import open_recipes

T = TypeVar("T")
TIMEOUT = 60.0
LONG_TTL = 600.0  # A lease that does not expire during a test.
WORKERS = 3

pytestmark = pytest.mark.parametrize("api", ["sync", "asyncio"])


class LeaderKiller:
    """Kills the leader after `kill_at` units of work, and restarts it after `restart_at`."""

    def __init__(self, cluster: LocalCluster, kill_at: int, restart_at: int) -> None:
        self._cluster = cluster
        self._actions = {kill_at: self._kill, restart_at: self._restart}
        self._lock = threading.Lock()
        self._done = 0
        self._killed = 0
        self.events: list[str] = []

    def record_progress(self) -> None:
        with self._lock:  # Serializes access to the cluster.
            self._done += 1
            self._actions.get(self._done, lambda: None)()

    def _kill(self) -> None:
        self._killed = self._cluster.wait_for_leader()
        self._cluster.kill(self._killed)
        self.events.append("killed")

    def _restart(self) -> None:
        self._cluster.restart(self._killed)
        self.events.append("restarted")


def run_workers(work: Callable[[int], T]) -> list[T]:
    with ThreadPoolExecutor(WORKERS) as pool:
        return list(pool.map(work, range(WORKERS)))


def test_lock_is_exclusive_during_failover(cluster: LocalCluster, api: str) -> None:
    rounds = 10
    killer = LeaderKiller(cluster, kill_at=8, restart_at=20)
    with open_recipes(cluster, api) as recipes, cluster.client(timeout=TIMEOUT) as client:

        def work(_: int) -> list[int]:
            fences = []
            for _ in range(rounds):
                with recipes.Lock("sum", ttl=LONG_TTL) as lock:
                    fences.append(lock.fence)
                    current = int(client.get("sum") or 0)
                    killer.record_progress()
                    client.put("sum", current + 1)
                    client.rpush("fences", lock.fence)
            return fences

        fences = [fence for worker in run_workers(work) for fence in worker]
        in_order = [int(fence) for fence in client.lrange("fences", 0, -1)]
        assert client.get("sum") == str(WORKERS * rounds).encode()
        assert client.keys("lock:*") in ([], [b"lock:sum:wakeup"])
        cluster.wait_for(lambda: not client.keys("lock:*"), what="the expiry of the wake-up")
    assert in_order == sorted(fences), "fencing tokens must increase"
    assert len(set(fences)) == WORKERS * rounds
    assert killer.events == ["killed", "restarted"]


def test_election_has_one_leader_during_failover(cluster: LocalCluster, api: str) -> None:
    rounds = 6
    killer = LeaderKiller(cluster, kill_at=5, restart_at=12)
    active_leaders: set[int] = set()
    with open_recipes(cluster, api) as recipes:

        def work(worker: int) -> list[int]:
            terms = []
            for _ in range(rounds):
                leadership = recipes.Election("office", f"worker {worker}", ttl=LONG_TTL).campaign()
                assert leadership is not None
                with leadership:
                    assert leadership.holds
                    active_leaders.add(worker)
                    killer.record_progress()
                    assert active_leaders == {worker}
                    active_leaders.remove(worker)
                    terms.append(leadership.term)
            return terms

        terms = [term for worker in run_workers(work) for term in worker]
    assert len(set(terms)) == WORKERS * rounds
    assert killer.events == ["killed", "restarted"]


def test_leadership_survives_cluster_failover(cluster: LocalCluster, api: str) -> None:
    with open_recipes(cluster, api) as recipes, cluster.client(timeout=TIMEOUT) as client:
        leadership = recipes.Election("office", "one", ttl=30.0).campaign()
        assert leadership is not None
        with leadership:
            cluster.kill(cluster.wait_for_leader())
            client.put("ready", "1")
            current = recipes.Election("office", "two").leader()
            assert current is not None
            assert (current.candidate, current.term) == ("one", leadership.term)
            assert leadership.holds
