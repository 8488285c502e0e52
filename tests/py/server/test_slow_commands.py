"""Tests the impact of slow commands on a cluster, and their SLOWLOG and LATENCY entries."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from urllib.request import urlopen

import pytest
import redis

from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.timing import BEYOND_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")

# Runs for a few milliseconds.
BUSY_LOOP = "for i = 1, 1000000 do end"
INFINITE_LOOP = "while true do end"
TIME_LIMIT = "max-execution-time-ms"


@pytest.mark.parametrize(
    ("mode", "command"),
    [
        ("READWRITE", "EVAL"),
        pytest.param("READWRITE", "EVAL_RO", marks=pytest.mark.full),
        ("READONLY", "EVAL_RO"),
    ],
)
def test_infinite_loop_causes_no_election(
    start_cluster: StartCluster, mode: str, command: str
) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    term = cluster.status(leader).term
    with cluster.node_client(leader, single_connection_client=True) as client:
        client.execute_command(mode)
        client.config_set(TIME_LIMIT, BEYOND_ELECTION_MS)
        for _ in range(sized(brief=1, full=2)):
            with pytest.raises(redis.ResponseError, match=TIME_LIMIT):
                client.execute_command(command, INFINITE_LOOP, 0)
    cluster.assert_hashes_equal()
    assert cluster.status(cluster.wait_for_leader()).term == term


@pytest.mark.parametrize(
    ("command", "on_leader"),
    [
        ("EVAL", False),
        ("EVAL_RO", True),
        pytest.param("EVAL", True, marks=pytest.mark.full),
        pytest.param("EVAL_RO", False, marks=pytest.mark.full),
    ],
)
@pytest.mark.parametrize("fast_scripts", [pytest.param(0, marks=pytest.mark.full), 1000])
def test_slow_pipeline_does_not_starve_other_clients(
    start_cluster: StartCluster, command: str, on_leader: bool, fast_scripts: int
) -> None:
    cluster = start_cluster(faults=False, options={TIME_LIMIT: 100})
    leader = cluster.wait_for_leader()
    port = cluster.port(leader if on_leader else leader % 3 + 1)
    with socket.create_connection(("127.0.0.1", port)) as looping, redis.Redis(port=port) as other:

        def completed_scripts() -> int:
            return int(other.info("commandstats")[f"cmdstat_{command.lower()}"]["calls"])

        scripts = ["return"] * fast_scripts + [INFINITE_LOOP] * 300
        looping.sendall("".join(f'{command} "{script}" 0\r\n' for script in scripts).encode())
        with looping.makefile("rb") as replies:
            assert any(TIME_LIMIT.encode() in reply for reply in replies)

        def scripts_during_write() -> int:
            before = completed_scripts()
            other.set("k", "v")
            return completed_scripts() - before

        assert max(scripts_during_write() for _ in range(3)) < 20
        assert completed_scripts() < fast_scripts + 100, (
            "most of the pipeline must still be pending"
        )


def test_graceful_shutdown_drains_script_pipeline(start_cluster: StartCluster) -> None:
    """If the pipeline were interrupted, a library would resend all of it."""
    cluster = start_cluster()
    follower = cluster.wait_for_leader() % 3 + 1
    cluster.delay(20)
    with socket.create_connection(("127.0.0.1", cluster.port(follower))) as connection:
        connection.sendall(b"""EVAL "return redis.call('INCR', 'n')" 0\r\n""" * 20)
        with connection.makefile("rb") as replies:
            assert replies.readline() == b":1\r\n"
            cluster.stop(follower)
            assert replies.readlines() == [b":%d\r\n" % n for n in range(2, 21)]


def test_slow_script_appears_in_slowlog_and_latency(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.node_client(1) as client:
        client.config_set("slowlog-log-slower-than", 1000, "latency-monitor-threshold", 1)
        client.eval(BUSY_LOOP, 0)
        durations = {entry["command"]: entry["duration"] for entry in client.slowlog_get()}
        assert 1000 <= durations[f"EVAL {BUSY_LOOP} 0".encode()] < 20_000_000
        assert {b"command", b"eventloop"} <= {event[0] for event in client.latency_latest()}
        assert client.info("commandstats")["cmdstat_eval"]["calls"] == 1


def test_slow_disk_appears_as_wal_sync_latency(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.node_client(1) as client:
        client.config_set("latency-monitor-threshold", 20)
        cluster.slow_disk(1, 20)
        client.set("k", "v")
        assert client.latency_history("wal-sync")[-1][1] >= 20
        (waited_ms,) = [event[3] for event in client.latency_latest() if event[0] == b"command"]
        executed_ms = client.info("commandstats")["cmdstat_set"]["usec"] // 1000
        assert waited_ms - executed_ms >= 20


@pytest.mark.parametrize("command", ["EVAL", pytest.param("EVAL_RO", marks=pytest.mark.full)])
def test_very_slow_request_only_delays_other_requests(
    start_cluster: StartCluster, tmp_path: Path, command: str
) -> None:
    """The timeouts for requests, disk stalls and silent owners of pops are at most 5 seconds."""
    ports = {node: tmp_path / f"{node}.json" for node in (1, 2, 3)}
    cluster = start_cluster(
        faults=False,
        options={"max-execution-time-ms": 6000, "request-timeout-ms": 5000, "http-port": 0},
        node_options={node: {"ports-file": str(file)} for node, file in ports.items()},
    )
    leader = cluster.wait_for_leader()
    term = cluster.status(leader).term
    http = f"http://127.0.0.1:{json.loads(ports[leader].read_text())['http_port']}"

    def fetch(path: str, timeout: float) -> bytes:
        with urlopen(http + path, timeout=timeout) as response:
            return bytes(response.read())

    with (
        cluster.node_client(leader % 3 + 1, socket_timeout=None) as client,
        ThreadPoolExecutor() as pool,
    ):
        client.rpush("jobs", "job")
        assert client.lpop("jobs") == b"job"
        script = pool.submit(client.execute_command, command, INFINITE_LOOP, 0)
        assert not wait([script], timeout=0.3).done
        write = pool.submit(client.incr, "n")
        metrics = pool.submit(fetch, "/metrics", 30)
        while not script.done():
            assert fetch("/healthz", 2) == fetch("/readyz", 2) == b"ok\n"
        assert "max-execution-time-ms (6000)" in str(script.exception())
        assert write.result() == 1
        assert b"kvcluster_is_leader 1" in metrics.result()
        assert client.blpop(["jobs"], 2) is None, "the delivered job must not return"
    assert cluster.status(leader).term == term
