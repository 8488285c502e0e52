"""Kills a node during the raise of the level. A raise from level 1 recomputes the checksums."""

import random
import threading
import time

import redis

from kvcluster import LocalCluster, admin
from kvcluster.client.replies import mapping
from kvcluster.testing.waiting import wait_until
from tests.campaigns.upgrade.load import TIMEOUT_SECONDS
from tests.harness.processes import in_background

_VALUE_BYTES = 1000
_KEYS_PER_MB = 1000
_DATABASE = 9  # No other workload uses it.
_WRITE_INTERVAL_SECONDS = 0.005
_WRITES_PER_WAIT = 20
_PROBE_SECONDS = 0.2  # A node that takes longer to reply is assumed to be recomputing.
_PADDING = random.Random(0).randbytes(_VALUE_BYTES)


class Ledger:
    """Writes numbered keys in order, so that their count determines the expected data."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self.count = 0  # Of acknowledged keys.

    def fill(self, megabytes: int) -> None:
        with self._cluster.client(db=_DATABASE, timeout=TIMEOUT_SECONDS) as client:
            for _ in range(megabytes):
                client.mset(_records(self.count, self.count + _KEYS_PER_MB))
                self.count += _KEYS_PER_MB

    def write_until(self, stop: threading.Event) -> float:
        """Writes one key at a time. Returns the duration of the slowest write in seconds."""
        slowest = 0.0
        with self._cluster.client(db=_DATABASE, timeout=TIMEOUT_SECONDS) as client:
            while not stop.wait(_WRITE_INTERVAL_SECONDS):
                started_at = time.monotonic()
                client.mset(_records(self.count, self.count + 1))
                slowest = max(slowest, time.monotonic() - started_at)
                self.count += 1
        return slowest

    def wait_for_writes(self) -> None:
        goal = self.count + _WRITES_PER_WAIT
        wait_until(lambda: self.count >= goal, "more writes", timeout=TIMEOUT_SECONDS)

    @staticmethod
    def check(cluster: LocalCluster, count: int) -> None:
        """Requires that the cluster has exactly the first `count` keys, with their values."""
        with cluster.client(db=_DATABASE, timeout=TIMEOUT_SECONDS) as client:
            assert client.dbsize() == count, f"found {client.dbsize()} of {count} keys"
            for first in range(0, count, _KEYS_PER_MB):
                records = _records(first, min(first + _KEYS_PER_MB, count))
                assert client.mget([*records]) == [*records.values()], f"wrong data from {first} on"


def _records(first: int, end: int) -> dict[str, bytes]:
    return {f"{n:010}": (b"%d " % n + _PADDING)[:_VALUE_BYTES] for n in range(first, end)}


def raise_and_crash(cluster: LocalCluster, ledger: Ledger) -> None:
    """Raises the level under writes, kills and restarts a follower, and prints the pause."""
    with (
        cluster.client(timeout=TIMEOUT_SECONDS) as client,
        in_background(ledger.write_until) as [writer],
    ):
        ledger.wait_for_writes()
        old_level = admin.upgrade_status(client).level
        leader = cluster.wait_for_leader(timeout=TIMEOUT_SECONDS)
        term = cluster.status(leader).term
        victim = next(node for node in cluster.ids if node != leader)
        with cluster.node_client(victim, socket_timeout=_PROBE_SECONDS) as probe:
            client.execute_command("KV.UPGRADE", "FINISH")
            moment = cluster.wait_for(
                lambda: _progress(probe, old_level),
                what="waiting for the raise",
                timeout=TIMEOUT_SECONDS,
            )
        cluster.kill(victim)
        ledger.wait_for_writes()
        assert admin.upgrade_status(client).level > old_level
        terms = client.status().term - term
    cluster.restart(victim)
    print(
        f"pause with {ledger.count // _KEYS_PER_MB:,} MB: the slowest write took "
        f"{writer.result():.2f} s, and the term rose by {terms}. Node {victim} was killed {moment}."
    )


def _progress(node: redis.Redis, old_level: int) -> str | None:
    """Describes how far the node has come, or returns None if it has not begun the raise."""
    try:
        level = mapping(node.execute_command("KV.UPGRADE", "STATUS"))["level"]
    except redis.TimeoutError:
        return "while it did not respond"
    return "just after its pause" if level > old_level else None
