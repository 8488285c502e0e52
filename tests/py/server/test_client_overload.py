"""Many or greedy clients cannot exhaust a node's memory, connection slots or CPU."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.overload import (
    EXPENSIVE_COMMANDS,
    MIB,
    Command,
    each_command,
    node_with_expensive_data,
    open_connections,
    run_pipeline,
)
from tests.py.support.timing import BEYOND_ELECTION_MS


def resident_bytes(cluster: LocalCluster, node: int) -> int:
    """Returns the resident set size of the node."""
    for line in Path(f"/proc/{cluster.pid(node)}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) << 10
    raise AssertionError("the node has exited")


def metric(cluster: LocalCluster, name: str, node: int = 1) -> int:
    """Returns a numeric field of `INFO`."""
    return int(cluster.info(node)[name])


def send_until_blocked(client: socket.socket, data: bytes) -> None:
    """Sends until the socket would block, without reading any reply."""
    client.setblocking(False)
    try:
        while True:
            client.send(data)
    except OSError:
        return


def test_unauthenticated_clients_use_little_memory(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    password = tmp_path / "password"
    password.write_text("secret\n")
    password.chmod(0o600)
    cluster = start_cluster(nodes=1, faults=False, options={"requirepass-file": str(password)})
    with open_connections(cluster.port(1), 1000) as clients:
        for data in (b"x\n" * 50_000, b"*3\r\n$4000\r\n" + b"x" * 3000):
            for client in clients:
                send_until_blocked(client, data)
            assert resident_bytes(cluster, 1) < 100 * MIB


def test_slow_readers_are_evicted_and_memory_is_released(
    start_cluster: StartCluster,
) -> None:
    limit = 64 * MIB  # The client memory budget plus the working memory of one request.
    cluster = start_cluster(
        nodes=1,
        faults=False,
        options={"memory-bytes": 384 * MIB, "max-request-memory-bytes": 7 * MIB},
    )
    with cluster.client() as client:
        client.put("large", b"x" * MIB)
        before = resident_bytes(cluster, 1)
        with open_connections(cluster.port(1), 20) as slow_readers:
            for reader in slow_readers:
                reader.sendall(b"GET large\r\n" * 30)
            cluster.wait_for(lambda: metric(cluster, "evicted_clients") > 0, what="an eviction")
            assert metric(cluster, "clients_memory_bytes") <= limit
            assert resident_bytes(cluster, 1) < before + 4 * limit
        cluster.wait_for(
            lambda: (
                metric(cluster, "connected_clients") < 20
                and resident_bytes(cluster, 1) < before + limit
            ),
            what="the release of the memory",
        )


def test_large_flush_keeps_replicas_consistent(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, options={"memtable-bytes": MIB})

    def fill(client: Client, name: str) -> None:
        """Writes enough data to trigger a checkpoint on every node."""
        before = {node: metric(cluster, "checkpoints", node) for node in (1, 2, 3)}
        for batch in range(5):
            keys = [f"{name}:{batch}:{number}" for number in range(5000)]
            client.mset(dict.fromkeys(keys, "x" * 50))
        cluster.wait_for(
            lambda: all(metric(cluster, "checkpoints", node) > before[node] for node in before),
            what="a checkpoint",
        )

    with cluster.client() as client:
        fill(client, "old")
        client.flushall()
        assert client.dbsize() == 0
        fill(client, "new")
        for node in (1, 2, 3):
            cluster.stop(node)
            cluster.restart(node)
        cluster.wait_for_leader()
        assert client.dbsize() == 25_000
        cluster.assert_hashes_equal()
        assert cluster.running == cluster.ids


# --- fairness between clients ---


@pytest.fixture(scope="module")
def loaded_node() -> Iterator[LocalCluster]:
    with node_with_expensive_data(time_limit_ms=1) as cluster:
        yield cluster


@each_command(EXPENSIVE_COMMANDS)
def test_time_limit_stops_long_transaction(
    loaded_node: LocalCluster, command: Command, times: int
) -> None:
    """A fast machine may need a longer transaction to reach the limit."""
    before = metric(loaded_node, "limit_hits_execution_time")
    for length in (times, 4 * times, 16 * times):
        run_pipeline(loaded_node.port(1), [command] * length, transaction=True)
        if metric(loaded_node, "limit_hits_execution_time") > before:
            return
    pytest.fail(f"a transaction of {length} commands did not reach the time limit")


@each_command([row for row in EXPENSIVE_COMMANDS if row[0][0] in ("KEYS", "CONFIG")])
def test_time_limit_interrupts_one_command(
    loaded_node: LocalCluster, command: Command, times: int
) -> None:
    before = metric(loaded_node, "limit_hits_execution_time")
    run_pipeline(loaded_node.port(1), [command] * times, transaction=False)
    assert metric(loaded_node, "limit_hits_execution_time") == before + times


def test_large_scans_cause_no_election(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    with cluster.node_client(leader) as client:
        batches = sized(brief=10, full=100)
        for batch in range(batches):
            client.mset({f"{batch}:{number}": "v" for number in range(10_000)})
        assert client.dbsize() == batches * 10_000
        client.save()
        client.config_set("max-execution-time-ms", BEYOND_ELECTION_MS)
    term = cluster.status(leader).term
    run_pipeline(cluster.port(leader), [("KEYS", "*nothing")] * 30_000, transaction=True)
    assert metric(cluster, "limit_hits_execution_time", leader) == 1
    cluster.wait_for_convergence()
    assert cluster.status(leader).term == term
