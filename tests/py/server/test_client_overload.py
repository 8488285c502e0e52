"""Many or greedy clients cannot exhaust a node's memory, connection slots or CPU."""

import select
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from kvcluster import Client, LocalCluster
from tests.campaigns.harness.processes import in_background
from tests.campaigns.harness.resp import pack
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.timing import BEYOND_ELECTION_MS, cpu_seconds

MIB = 1 << 20


def resident_bytes(cluster: LocalCluster, node: int) -> int:
    """Returns the resident set size of the node."""
    for line in Path(f"/proc/{cluster.pid(node)}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) << 10
    raise AssertionError("the node has exited")


def metric(cluster: LocalCluster, name: str, node: int = 1) -> int:
    """Returns a numeric field of `INFO`."""
    return int(cluster.info(node)[name])


@contextmanager
def open_connections(port: int, count: int) -> Iterator[list[socket.socket]]:
    """Opens `count` connections."""
    with ExitStack() as stack:
        yield [
            stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=60))
            for _ in range(count)
        ]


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

Command = tuple[str | bytes | int, ...]
TIME_LIMIT_MS = 20
MAX_DELAY_SECONDS = 0.15
LONG_KEY = "a" * 480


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


def run_pipeline(port: int, commands: list[Command], *, transaction: bool) -> None:
    """Sends the commands as one pipeline and ignores the replies, including errors."""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(pack([("MULTI",), *commands, ("EXEC",)] if transaction else commands))
        connection.sendall(b"PING marker\r\n")
        tail = b""
        while not tail.endswith(b"marker\r\n"):
            received = connection.recv(MIB)
            assert received, "the node closed the connection"
            tail = tail[-8:] + received


@pytest.fixture(scope="module")
def loaded_node() -> Iterator[LocalCluster]:
    """A node with data that is expensive to process, part of it checkpointed."""
    with (
        PatientCluster(nodes=1, faults=False, options={"memtable-bytes": 8 * MIB}) as cluster,
        cluster.client() as client,
    ):
        for batch in range(10):
            keys = [f"{LONG_KEY}{number}" for number in range(5000 * batch, 5000 * (batch + 1))]
            client.mset(dict.fromkeys(keys, "v"))
            keys = [f"{batch}:{number}" for number in range(10_000)]
            client.mset(dict.fromkeys(keys, "v"))
        for number in range(20):
            client.put(f"long{number}", b"x" * 4 * MIB)
        run_pipeline(
            cluster.port(1), [("XADD", "stream", "*", "f", "v")] * 10_000, transaction=False
        )
        cluster.wait_for(lambda: metric(cluster, "checkpoints") > 0, what="a checkpoint")
        client.config_set("max-execution-time-ms", TIME_LIMIT_MS)
        yield cluster


@pytest.mark.parametrize("transaction", [False, True], ids=["pipeline", "transaction"])
@pytest.mark.parametrize(
    ("command", "times"),
    [
        (("KEYS", f"*{'a' * 400}b"), 3),
        (("KEYS", f"*[{'b' * 400}]"), 3),
        (("KEYS", "*nothing"), 30),
        (("SCAN", 0, "MATCH", "*nothing", "COUNT", 10_000), 100),
        (("SCAN", 0, "MATCH", "*nothing", "COUNT", 100), 3000),
        (("RANDOMKEY",), 10_000),
        (("MEMORY", "USAGE", "stream", "SAMPLES", 0), 300),
        (("XRANGE", "stream", "-", "+", "COUNT", 10_000), 5),
        (("BITCOUNT", "long1"), 100),
        (("STRLEN", "long1"), 3000),
        (("EXISTS", *["long1"] * 3000), 3),
        (("SETBIT", "long2", 7, 1), 30),
        (("APPEND", "long3", "x"), 30),
        (("SETRANGE", "long4", 0, "y"), 30),
        (("EXPIRE", "long5", 10_000), 30),
        (("COPY", "long6", "copy", "REPLACE"), 30),
        (("INCRBYFLOAT", "float", f"{'1' * 4000}e-4900"), 1000),
        (("INFO",), 3000),
        (("COMMAND", "DOCS"), 100),
        (("CONFIG", "GET", *[f"*[{'b' * 1000}]"] * 1000), 10),
    ],
    ids=lambda value: str(value[0])[:20] + str(value[-1])[:10] if isinstance(value, tuple) else "",
)
def test_time_limit_bounds_latency_of_other_clients(
    loaded_node: LocalCluster, command: Command, times: int, transaction: bool
) -> None:
    delays: list[float] = []
    for _ in range(3):  # Page faults on a virtual machine can inflate the CPU time of one run.
        with record_delay(loaded_node, delays):
            run_pipeline(loaded_node.port(1), [command] * times, transaction=transaction)
        if delays[-1] < MAX_DELAY_SECONDS:
            return
    raise AssertionError(f"the node was busy for {min(delays):.3f} s")


def test_large_scans_cause_no_election(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    with cluster.node_client(leader) as client:
        for batch in range(100):
            client.mset({f"{batch}:{number}": "v" for number in range(10_000)})
        assert client.dbsize() == 1_000_000
        client.save()
        client.config_set("max-execution-time-ms", BEYOND_ELECTION_MS)
    term = cluster.status(leader).term
    run_pipeline(cluster.port(leader), [("KEYS", "*nothing")] * 30_000, transaction=True)
    assert metric(cluster, "limit_hits_execution_time", leader) == 1
    cluster.wait_for_convergence()
    assert cluster.status(leader).term == term


def test_many_watchers_do_not_delay_other_clients(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with open_connections(cluster.port(1), 1500) as watchers, cluster.client() as client:
        for watcher in watchers:
            watcher.sendall(b"HELLO 3\r\nKV.WATCH k\r\n")
        cluster.wait_for(lambda: metric(cluster, "watches") == 1500, what="all watches")
        delays: list[float] = []
        with record_delay(cluster, delays):
            client.mset({f"k{number}": "v" for number in range(5000)})
            client.put("k", b"x" * MIB)
            for number in range(100):
                client.put(f"k{number}", "w")
        assert delays[0] < MAX_DELAY_SECONDS
