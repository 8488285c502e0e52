"""Bounds on time, which hold only on an idle machine. Run by ./dev bench --bounds."""

import select
import statistics
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kvcluster import LocalCluster
from tests.harness.processes import in_background
from tests.py.support.clusters import PatientCluster, failover_after
from tests.py.support.overload import (
    EXPENSIVE_COMMANDS,
    MIB,
    Command,
    each_command,
    node_with_expensive_data,
    open_connections,
    run_pipeline,
)
from tests.py.support.timing import cpu_seconds

TIME_LIMIT_MS = 20
MAX_DELAY_SECONDS = 0.15
# These transactions stay below the time limit, unless each command copies its value.
EDITS_OF_LARGE_VALUES: list[tuple[Command, int]] = [
    (("SETBIT", "long2", 7, 1), 30),
    (("APPEND", "long3", "x"), 30),
    (("SETRANGE", "long4", 0, "y"), 30),
    (("EXPIRE", "long5", 10_000), 30),
]


@contextmanager
def record_delay(cluster: LocalCluster, delays: list[float]) -> Iterator[None]:
    """Appends the longest delay of a PING during the block to `delays`.

    A delay is the CPU time that the event loop uses while a PING is known to be unanswered.
    Neither other processes nor pauses of this one increase it.
    """

    def longest_delay(stop: threading.Event) -> float:
        longest, replies = 0.0, select.poll()
        replies.register(connection, select.POLLIN)
        while not stop.wait(0.001):
            connection.sendall(b"PING\r\n")
            before = latest = cpu_seconds(cluster)
            while not replies.poll(2):
                longest = max(longest, latest - before)
                latest = cpu_seconds(cluster)
            assert connection.recv(100) == b"+PONG\r\n"
        return longest

    with (
        open_connections(cluster.port(1), 1) as [connection],
        in_background(longest_delay) as [delay],
    ):
        yield
    delays.append(delay.result())


@pytest.fixture(scope="module")
def loaded_node() -> Iterator[LocalCluster]:
    with node_with_expensive_data(TIME_LIMIT_MS) as cluster:
        yield cluster


@pytest.mark.parametrize("transaction", [False, True], ids=["pipeline", "transaction"])
@each_command([*EXPENSIVE_COMMANDS, *EDITS_OF_LARGE_VALUES])
def test_time_limit_bounds_latency_of_other_clients(
    loaded_node: LocalCluster, command: Command, times: int, transaction: bool
) -> None:
    delays: list[float] = []
    for _ in range(3):  # Page faults on a virtual machine can inflate the CPU time of one run.
        with record_delay(loaded_node, delays):
            run_pipeline(loaded_node.port(1), [command] * times, transaction=transaction)
    assert statistics.median(delays) < MAX_DELAY_SECONDS


def test_many_watchers_do_not_delay_other_clients() -> None:
    with (
        PatientCluster(nodes=1, faults=False) as cluster,
        open_connections(cluster.port(1), 1500) as watchers,
        cluster.client() as client,
    ):
        for watcher in watchers:
            watcher.sendall(b"HELLO 3\r\nKV.WATCH k\r\n")
        cluster.wait_for(lambda: cluster.info(1)["watches"] == "1500", what="all watches")
        delays: list[float] = []
        with record_delay(cluster, delays):
            client.mset({f"k{number}": "v" for number in range(5000)})
            client.put("k", b"x" * MIB)
            for number in range(100):
                client.put(f"k{number}", "w")
        assert delays[0] < MAX_DELAY_SECONDS


def test_median_failover_is_under_300_ms() -> None:
    elected_ms: list[float] = []
    with PatientCluster(faults=False) as cluster, cluster.client() as client:
        client.put("count", "0")
        for kill in range(5):
            killed = cluster.wait_for_leader()
            cluster.kill(killed)
            client.put("count", str(kill))
            failover = failover_after(cluster, killed)
            assert failover.detected_by == "leader_lost"
            elected_ms.append(failover.elected_ms)
            cluster.restart(killed)
            cluster.wait_for_convergence()
    assert statistics.median(elected_ms) < 300
    assert max(elected_ms) < 1000
