"""Redelivery of pops on real nodes with default settings. See docs/guides/job-queues.md."""

import itertools
import socket
import ssl
import struct
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import hiredis
import pytest
import redis

from kvcluster import LocalCluster, admin
from tests.harness.pops import FILLER, held_pops, stalled_worker, wait_for_pending_pops
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory", "no_system_cas")

JOBS = [b"a", b"b", b"c", b"d"]
# Exceeds the 5 s after which the leader returns the pops of a silent node.
LONG_WAIT_SECONDS = 6


def run(cluster: LocalCluster, *args: object) -> Any:
    with cluster.client(protocol=2) as client:
        return client.execute_command(*args)


def settled_jobs(cluster: LocalCluster) -> Any:
    """Returns the list `jobs` once no pop is pending."""
    run(cluster, "SET", "barrier", 1)  # A new leader has now applied all earlier pops.
    wait_for_pending_pops(cluster, cluster.wait_for_leader(), 0)
    return run(cluster, "LRANGE", "jobs", 0, -1)


def node_with_role(cluster: LocalCluster, role: str) -> int:
    leader = cluster.wait_for_leader()
    return leader if role == "leader" else leader % 3 + 1


def connect(cluster: LocalCluster, node: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", cluster.port(node)), timeout=30)
    if not cluster.tls:
        return connection
    context = ssl.create_default_context(cafile=cluster.client_options["ssl_ca_certs"])
    return context.wrap_socket(connection, server_hostname="127.0.0.1")


def read_replies(connection: socket.socket, count: int) -> list[Any]:
    reader, replies = hiredis.Reader(), list[Any]()
    while len(replies) < count:
        if (reply := reader.gets()) is not False:
            replies.append(reply)
        else:
            received = connection.recv(1 << 20)
            assert received, "the node closed the connection"
            reader.feed(received)
    return replies


# --- Replies that are not sent ---


@pytest.mark.parametrize(
    ("role", "fate"),
    [
        ("leader", "restarts"),
        ("leader", "is removed"),
        pytest.param("leader", "stays down", marks=pytest.mark.full),
        ("follower", "restarts"),
        ("follower", "is removed"),
        ("follower", "stays down"),
    ],
)
def test_jobs_return_in_order_after_their_node_crashes(
    cluster: LocalCluster, role: str, fate: str
) -> None:
    run(cluster, "RPUSH", "jobs", *JOBS)
    run(cluster, "ZADD", "ranked", 1.5, "x")
    node = node_with_role(cluster, role)
    with held_pops(
        cluster,
        node,
        "BLPOP jobs 0",
        "BLMPOP 0 1 jobs LEFT COUNT 2",
        "BRPOP jobs 0",
        "BZPOPMIN ranked 0",
    ):
        assert run(cluster, "EXISTS", "jobs", "ranked") == 0
        cluster.kill(node)
        if fate == "restarts":
            cluster.restart(node)
        elif fate == "is removed":
            cluster.remove_node(node)
        assert settled_jobs(cluster) == JOBS
    assert run(cluster, "ZSCORE", "ranked", "x") == 1.5
    cluster.assert_hashes_equal()


@pytest.mark.parametrize("timeout", ["0", "0.01"])
def test_blocked_worker_does_not_delay_return_of_other_jobs(
    start_cluster: StartCluster, timeout: str
) -> None:
    cluster = start_cluster()
    run(cluster, "RPUSH", "jobs", *JOBS)
    node = node_with_role(cluster, "follower")
    with held_pops(cluster, node, "BLMPOP 0 1 jobs LEFT COUNT 2"):
        cluster.kill(node)
    others = [other for other in cluster.ids if other != node]
    for other in others:  # The worker blocks before the node can return its pops.
        cluster.pause(other)
    cluster.restart(node)
    cluster.status(node)  # Waits for the restart.
    with connect(cluster, node) as worker:
        worker.sendall(f"BLPOP other {timeout}\r\n".encode())
        for other in others:
            cluster.resume(other)
        assert settled_jobs(cluster) == JOBS


@pytest.mark.parametrize("owner", [1, 3])
def test_restored_cluster_returns_pending_jobs(
    cluster: LocalCluster, start_cluster: StartCluster, tmp_path: Path, owner: int
) -> None:
    run(cluster, "RPUSH", "jobs", *JOBS)
    with held_pops(cluster, owner, "BLPOP jobs 0", "BLPOP jobs 0"), cluster.client() as client:
        admin.take_backup(client, tmp_path / "backup")
    assert settled_jobs(start_cluster(nodes=1, backup=tmp_path / "backup")) == JOBS


def test_export_includes_pending_jobs(cluster: LocalCluster, tmp_path: Path) -> None:
    run(cluster, "RPUSH", "jobs", *JOBS)
    dump = tmp_path / "dump.rdb"
    with cluster.client() as client:
        with held_pops(cluster, 1, "BLMPOP 0 1 jobs LEFT COUNT 3", "BLPOP jobs 0"):
            report = admin.export_rdb(client, dump)
            client.flushall()
        assert (report.keys, report.warnings) == (1, ())
        admin.import_file(client, dump)
    assert settled_jobs(cluster) == JOBS


def test_job_returns_if_connection_closes_during_its_reply(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    job = bytes(32 << 20)  # Exceeds the socket buffers.
    run(cluster, "RPUSH", "jobs", job)
    with connect(cluster, 1) as worker:
        worker.sendall(b"BLPOP jobs 0\r\n")
        assert worker.recv(1) == b"*"
    assert settled_jobs(cluster) == [job]


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("then", [b"", b"PING\r\n"])
def test_worker_that_has_hung_up_receives_nothing(
    cluster: LocalCluster, role: str, then: bytes
) -> None:
    """A proxy passes a hang-up on as a half-close, and would accept and drop a reply."""
    run(cluster, "RPUSH", "jobs", *JOBS)
    node = node_with_role(cluster, role)
    cluster.wait_for_convergence()
    cluster.pause(node)
    with connect(cluster, node) as worker:
        worker.sendall(b"BLPOP jobs 0\r\n" + then)
        worker.shutdown(socket.SHUT_WR)
        cluster.resume(node)
        assert worker.recv(100) == b""
    assert settled_jobs(cluster) == JOBS


def test_returned_job_keeps_the_deadline_of_its_list(cluster: LocalCluster) -> None:
    run(cluster, "RPUSH", "jobs", "job")
    run(cluster, "EXPIRE", "jobs", 1000)
    with held_pops(cluster, 1, "BLPOP jobs 0"):
        cluster.restart(1)
    assert settled_jobs(cluster) == [b"job"]
    assert 900 < run(cluster, "TTL", "jobs") <= 1000
    cluster.assert_hashes_equal()


def test_non_blocking_pop_is_not_returned(cluster: LocalCluster) -> None:
    run(cluster, "RPUSH", "jobs", *JOBS)
    with stalled_worker(cluster, 1, "LPOP jobs"):
        cluster.wait_for(lambda: run(cluster, "LLEN", "jobs") == 3, what="the pop")
        cluster.restart(1)
    assert settled_jobs(cluster) == JOBS[1:]


@pytest.mark.parametrize("mode", ["proxy", "reject"])
def test_former_leader_settles_its_pops(start_cluster: StartCluster, mode: str) -> None:
    cluster = start_cluster(follower_mode=mode)
    run(cluster, "RPUSH", "jobs", *JOBS)
    node = cluster.wait_for_leader()
    with (
        held_pops(cluster, node, "BLPOP jobs 0") as reader,
        stalled_worker(cluster, node, "BLPOP jobs 0"),
    ):
        wait_for_pending_pops(cluster, node, 2)
        run(cluster, "KV.TRANSFER", node % 3 + 1)
        cluster.wait_for_leader(among=[node % 3 + 1])
        assert read_replies(reader, 2) == [FILLER, [b"jobs", b"a"]]
        wait_for_pending_pops(cluster, node, 1)
    assert settled_jobs(cluster) == JOBS[1:]


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_job_is_recorded_or_returns_after_short_partition(
    start_cluster: StartCluster, role: str
) -> None:
    """Celery records a job on a second connection, and drops the job if that fails."""
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)
    run(cluster, "RPUSH", "jobs", *JOBS)
    node = node_with_role(cluster, role)
    with connect(cluster, node) as recorder, held_pops(cluster, node, "BLPOP jobs 0") as worker:
        cluster.isolate(node)
        recorder.sendall(b"RPUSH unacked a\r\n")
        assert read_replies(worker, 2) == [FILLER, [b"jobs", b"a"]]
        # Two failed reads outlast a confirmation's wait for a leader, but take less than the 5 s
        # after which the leader returns the pop.
        worker.sendall(b"KV.HELLO\r\n")
        assert read_replies(worker, 1) == [b"OK"]
        for _ in range(2):
            worker.sendall(b"GET key\r\n")
            assert isinstance(read_replies(worker, 1)[0], hiredis.ReplyError)
        cluster.heal()
        with suppress(ConnectionResetError):  # The node closes it if the partition took over 2 s.
            recorder.recv(1)
    assert {*settled_jobs(cluster), *run(cluster, "LRANGE", "unacked", 0, -1)} == {*JOBS}


def test_metrics_count_pending_and_redelivered_pops(cluster: LocalCluster) -> None:
    def counts() -> set[tuple[str, str]]:
        cluster.wait_for_convergence()
        infos = map(cluster.info, cluster.ids)
        return {(info["pending_pops"], info["redelivered_pops"]) for info in infos}

    run(cluster, "RPUSH", "jobs", *JOBS)
    with cluster.node_client(1) as worker:
        assert worker.blpop(["jobs"])
    with held_pops(cluster, 1, "BLMPOP 0 1 jobs LEFT COUNT 2", "BLPOP jobs 0"):
        assert counts() == {("2", "0")}
    assert settled_jobs(cluster) == JOBS[1:]
    assert counts() == {("0", "2")}


def test_redelivery_can_be_turned_off_for_all_nodes(cluster: LocalCluster) -> None:
    run(cluster, "RPUSH", "jobs", *JOBS)
    with cluster.node_client(1) as first, cluster.node_client(2) as second:
        assert first.config_get("redeliver-pops") == {"redeliver-pops": "yes"}
        first.config_set("redeliver-pops", "no")
        with stalled_worker(cluster, 2, "BLPOP jobs 0"):
            cluster.wait_for(lambda: second.llen("jobs") == 3, what="the pop")
            assert cluster.info(2)["pending_pops"] == "0"
            cluster.restart(2)
    assert settled_jobs(cluster) == JOBS[1:]


# --- Replies that are sent ---


@pytest.mark.parametrize(
    ("ending", "tls"),
    [
        ("close", False),
        ("reset", False),
        ("quit", False),
        ("close", True),
        pytest.param("reset", True, marks=pytest.mark.full),
        pytest.param("quit", True, marks=pytest.mark.full),
    ],
)
def test_short_connections_receive_each_job_once(
    start_cluster: StartCluster, ending: str, tls: bool
) -> None:
    cluster = start_cluster(tls=tls)
    jobs = [b"%d" % number for number in range(30)]
    run(cluster, "RPUSH", "jobs", *jobs)
    for job, node in zip(jobs, itertools.cycle(cluster.ids)):
        with connect(cluster, node) as worker:
            worker.sendall(b"BLPOP jobs 0\r\n" + b"QUIT\r\n" * (ending == "quit"))
            if ending == "reset":
                worker.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            assert read_replies(worker, 1) == [[b"jobs", job]]
    assert settled_jobs(cluster) == []


@pytest.mark.parametrize("ending", ["half-close", pytest.param("quit", marks=pytest.mark.full)])
def test_close_timeout_spares_worker_that_has_yet_to_read_its_job(
    start_cluster: StartCluster, ending: str
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    run(cluster, "RPUSH", "jobs", "job")
    with held_pops(cluster, 1, "BLPOP jobs 0") as worker:
        if ending == "half-close":
            worker.shutdown(socket.SHUT_WR)
        else:
            worker.sendall(b"QUIT\r\n")
        assert run(cluster, "BLPOP", "jobs", 4.5) is None  # Two close timeouts are 4 s.
        assert read_replies(worker, 2) == [FILLER, [b"jobs", b"job"]]
    assert settled_jobs(cluster) == []


def test_job_returns_if_idle_timeout_closes_stalled_worker(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    run(cluster, "RPUSH", "jobs", "job")
    with held_pops(cluster, 1, "BLPOP jobs 0"):
        run(cluster, "CONFIG", "SET", "timeout", 1)
        assert settled_jobs(cluster) == [b"job"]


def test_errors_of_other_clients_do_not_repeat_job(cluster: LocalCluster) -> None:
    run(cluster, "RPUSH", "jobs", "job")
    node = node_with_role(cluster, "follower")
    with connect(cluster, node) as worker, connect(cluster, node) as operator:
        worker.sendall(b"BLPOP jobs 0\r\n")
        assert read_replies(worker, 1) == [[b"jobs", b"job"]]
        operator.sendall(b"EVAL_RO \"return redis.error_reply('TRYAGAIN later')\" 0\r\n")
        assert operator.recv(100).startswith(b"-TRYAGAIN")
        operator.sendall(b"KV.TRANSFER %d\r\n" % node)
        assert operator.recv(100).startswith(b"-READONLY")
        assert settled_jobs(cluster) == []


@pytest.mark.parametrize("crashes", [pytest.param(False, marks=pytest.mark.full), True])
def test_slow_worker_keeps_its_jobs_until_its_node_crashes(
    cluster: LocalCluster, crashes: bool
) -> None:
    jobs = [b"%04d" % number * 1000 for number in range(200)]
    run(cluster, "RPUSH", "jobs", *jobs)
    node = node_with_role(cluster, "follower")
    with held_pops(cluster, node, f"BLMPOP 0 1 jobs LEFT COUNT {len(jobs)}") as worker:
        assert run(cluster, "BLPOP", "jobs", LONG_WAIT_SECONDS) is None
        if crashes:
            cluster.restart(node)
        else:
            assert read_replies(worker, 2) == [FILLER, [b"jobs", jobs]]
        assert settled_jobs(cluster) == (jobs if crashes else [])


def test_busy_follower_keeps_its_pops(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"max-execution-time-ms": (LONG_WAIT_SECONDS + 1) * 1000})
    run(cluster, "RPUSH", "jobs", "job")
    node = node_with_role(cluster, "follower")
    with (
        held_pops(cluster, node, "BLPOP jobs 0") as worker,
        cluster.node_client(node, socket_timeout=30) as other,
    ):
        with pytest.raises(redis.ResponseError, match="max-execution-time-ms"):
            other.eval_ro("while true do end", 0)
        assert read_replies(worker, 2) == [FILLER, [b"jobs", b"job"]]
        assert settled_jobs(cluster) == []


# --- Planned maintenance ---


def consume(cluster: LocalCluster, node: int, received: list[int], stop: threading.Event) -> None:
    """Pops through one node, and reconnects to it after a restart."""
    with cluster.node_client(node, socket_timeout=30) as worker:
        while not stop.is_set():
            try:
                popped: Any = worker.blpop(["jobs"], 0.2)
                received += [int(popped[1])] if popped else []
            except redis.RedisError:
                stop.wait(0.01)


def produce(cluster: LocalCluster, stop: threading.Event) -> int:
    """Pushes the jobs 0 to n - 1 exactly once each, and returns n."""
    count = 0
    with cluster.client() as client:
        while not stop.is_set():
            client.rpush("jobs", count, count + 1)
            count += 2
    return count


def restart_gracefully(cluster: LocalCluster, node: int) -> None:
    assert cluster.stop(node) == 0
    cluster.restart(node)
    cluster.wait_for(lambda: cluster.status(node).leader, what="the restart")


def test_restarts_and_transfers_neither_lose_nor_repeat_jobs(
    cluster: LocalCluster, request: pytest.FixtureRequest
) -> None:
    received: list[int] = []
    stop_producer, stop_workers = threading.Event(), threading.Event()

    def wait_for_progress() -> None:
        target = len(received) + 100
        cluster.wait_for(lambda: len(received) >= target, what="more jobs")

    with ThreadPoolExecutor(8) as pool, ExitStack() as stack:
        stack.callback(stop_workers.set)
        stack.callback(stop_producer.set)
        workers = [
            pool.submit(consume, cluster, node, received, stop_workers) for node in cluster.ids * 2
        ]
        producer = pool.submit(produce, cluster, stop_producer)
        for number in range(request.config.getoption("--planned-restarts")):
            wait_for_progress()
            node = node_with_role(cluster, "follower" if number % 2 else "leader")
            restart_gracefully(cluster, node)
            wait_for_progress()
            run(cluster, "KV.TRANSFER", node_with_role(cluster, "follower"))
        stop_producer.set()
        pushed = producer.result()
        cluster.wait_for(lambda: not run(cluster, "LLEN", "jobs"), what="the last job")
        stop_workers.set()
        for worker in workers:
            worker.result()
    deliveries = Counter(received + [int(job) for job in settled_jobs(cluster)])
    lost = [job for job in range(pushed) if job not in deliveries]
    repeated = [job for job, count in deliveries.items() if count > 1]
    print(f"{pushed} jobs, {len(lost)} lost, {len(repeated)} repeated")
    assert (lost, repeated) == ([], [])
