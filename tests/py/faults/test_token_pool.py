"""A list as a pool of tokens: a finished pop stays done when nodes crash."""

import itertools
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import Any

import pytest

from kvcluster import LocalCluster
from tests.harness.pops import wait_for_pending_pops
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized

pytestmark = pytest.mark.usefixtures("data_in_memory")

TOKENS = 12
HOLD_SECONDS = 2
# A pop is normally confirmed after a tenth of this time.
FINAL_AFTER_SECONDS = 1


def free_tokens(cluster: LocalCluster) -> Any:
    with cluster.client() as client:
        client.set("barrier", 1)  # A new leader has now applied all earlier pops.
        wait_for_pending_pops(cluster, cluster.wait_for_leader(), 0)
        return client.lrange("pool", 0, -1)


@pytest.mark.parametrize("pipelined", [False, True])
def test_released_token_is_not_duplicated_by_crash(
    start_cluster: StartCluster, pipelined: bool
) -> None:
    cluster = start_cluster(nodes=1)
    take, release = ["BLPOP", "pool", "0"], ["RPUSH", "pool", "token"]
    with Connection(cluster.port(1)) as holder:
        holder.call(release)
        for commands in [[take, release] * 50] if pipelined else [[take], [release]] * 50:
            holder.pipeline(commands)
        cluster.kill(1)
    cluster.restart(1)
    assert free_tokens(cluster) == [b"token"]


def test_holders_on_healthy_follower_keep_their_connections(cluster: LocalCluster) -> None:
    port, holders, rounds = cluster.port(cluster.followers()[0]), 40, sized(brief=15, full=50)

    def hold_tokens(seed: int) -> None:
        draw = random.Random(seed)
        with Connection(port) as holder:
            for _ in range(rounds):
                holder.call(["RPUSH", "pool", "token"])
                holder.call(["BLPOP", "pool", "0"])
                if draw.random() < 0.5:  # The node's timer confirms the pop during this read.
                    wait_ms = str(draw.randint(100, 150))
                    holder.call(["XREAD", "BLOCK", wait_ms, "STREAMS", "events", "$"])
                holder.call(["INCR", "uses"])

    with ThreadPoolExecutor(holders) as threads:
        list(threads.map(hold_tokens, range(holders)))
    with Connection(port) as reader:
        assert reader.call(["INCRBY", "uses", "0"]) == holders * rounds
    assert free_tokens(cluster) == []


@dataclass
class Pool:
    """Each release renames its token, so a name that appears twice is a duplicate."""

    cluster: LocalCluster
    stop: threading.Event = field(default_factory=threading.Event)
    names: "itertools.count[int]" = field(default_factory=itertools.count)
    taken: list[tuple[bytes, int, float]] = field(default_factory=list)  # token, node, time

    def hold_tokens(self, node: int, delay: float) -> None:
        self.stop.wait(delay)
        with self.cluster.client(timeout=60) as client:
            while not self.stop.wait(0.01):
                # The connection stays idle, so only the node's timer confirms the pop.
                with suppress(OSError), Connection(self.cluster.port(node)) as holder:
                    if isinstance(reply := holder.call(["BLPOP", "pool", "1"]), list):
                        self.taken.append((reply[1], node, time.monotonic()))
                        self.stop.wait(HOLD_SECONDS)
                        client.rpush("pool", next(self.names))

    def wait_for_pops(self, count: int) -> None:
        target = len(self.taken) + count
        self.cluster.wait_for(lambda: len(self.taken) >= target, what="more pops")


def test_kills_duplicate_no_token_that_was_held_for_a_second(
    cluster: LocalCluster, request: pytest.FixtureRequest
) -> None:
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    draw, pool = random.Random(seed), Pool(cluster)
    with cluster.client() as client:
        client.rpush("pool", *itertools.islice(pool.names, TOKENS))
    kills: list[tuple[int, float, float]] = []  # node, time of the kill, time of the restart
    nodes = cluster.ids * 5
    with ThreadPoolExecutor(len(nodes)) as threads, ExitStack() as stack:
        stack.callback(pool.stop.set)
        holders = [
            threads.submit(pool.hold_tokens, node, draw.uniform(0, HOLD_SECONDS)) for node in nodes
        ]
        for _ in range(request.config.getoption("--token-kills")):
            pool.wait_for_pops(draw.randint(TOKENS, 2 * TOKENS))
            node, killed_at = draw.choice(cluster.ids), time.monotonic()
            cluster.kill(node)
            cluster.restart(node)
            kills.append((node, killed_at, time.monotonic()))
        pool.wait_for_pops(TOKENS)
    for holder in holders:
        holder.result()

    copies = Counter([token for token, _, _ in pool.taken] + free_tokens(cluster))
    just_taken = Counter(
        token
        for token, node, taken_at in pool.taken
        for victim, killed_at, restarted_at in kills
        if node == victim and killed_at - FINAL_AFTER_SECONDS < taken_at < restarted_at
    )
    print(f"{len(kills)} kills, {len(pool.taken)} pops, {copies.total() - len(copies)} duplicates")
    assert [token for token, count in copies.items() if count > 1 + just_taken[token]] == []
