"""Tests unmodified Redis clients against a cluster."""

import os
import pty
import re
import select
import shutil
import socket
import subprocess
import termios
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
import redis
from redis.backoff import ConstantBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry

from kvcluster import LocalCluster
from tests.harness.processes import in_background, killed_on_exit
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.processes import run_tool
from tests.py.support.repository import import_tool


@pytest.fixture(params=["leader", "follower"])
def port(request: pytest.FixtureRequest, shared_cluster: LocalCluster) -> int:
    """The port of the leader, or of a follower that forwards requests."""
    leader = shared_cluster.wait_for_leader()
    node = (
        leader if request.param == "leader" else next(n for n in shared_cluster.ids if n != leader)
    )
    return shared_cluster.port(node)


@pytest.fixture
def redis_py(port: int) -> Iterator["redis.Redis"]:
    connection = redis.Redis(port=port, decode_responses=True)
    yield connection
    connection.close()


def test_redis_py_sets_and_gets(redis_py: "redis.Redis") -> None:
    assert redis_py.set("py:k", "v") is True
    assert redis_py.get("py:k") == "v"
    assert redis_py.delete("py:k") == 1
    assert redis_py.get("py:k") is None


def test_redis_py_incr_and_decr(redis_py: "redis.Redis") -> None:
    redis_py.delete("py:n")
    assert [redis_py.incr("py:n"), redis_py.incrby("py:n", 5), redis_py.decr("py:n")] == [1, 6, 5]


def test_redis_py_pipeline_is_transaction(redis_py: "redis.Redis") -> None:
    redis_py.delete("py:t")
    pipeline = redis_py.pipeline()
    pipeline.set("py:t", 1)
    pipeline.incr("py:t")
    pipeline.get("py:t")
    assert pipeline.execute() == [True, 2, "2"]


def test_redis_py_watch_detects_conflict(redis_py: "redis.Redis", port: int) -> None:
    redis_py.set("py:w", "1")
    with redis_py.pipeline() as pipeline, redis.Redis(port=port) as other:
        pipeline.watch("py:w")
        other.set("py:w", "2")
        pipeline.multi()
        pipeline.set("py:w", "3")
        with pytest.raises(redis.WatchError):
            pipeline.execute()
    assert redis_py.get("py:w") == "2"


def test_redis_py_lock_is_exclusive(redis_py: "redis.Redis") -> None:
    redis_py.delete("py:lock")
    first = redis_py.lock("py:lock", timeout=60)
    second = redis_py.lock("py:lock", timeout=60, blocking=False)
    assert first.acquire()
    assert not second.acquire()
    first.extend(30, replace_ttl=True)
    assert 0 < redis_py.pttl("py:lock") <= 30_000
    first.release()
    assert second.acquire()
    with pytest.raises(redis.exceptions.LockError):
        first.release()
    second.release()


def test_redis_py_lock_survives_failover(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    survivor = next(node for node in cluster.ids if node != leader)
    with redis.Redis(port=cluster.port(survivor)) as connection:
        lock = connection.lock("lock", timeout=60)
        assert lock.acquire()
        lock.reacquire()  # Loads the lock's script before the failover.
        cluster.kill(leader)
        cluster.wait_for_leader()
        assert not connection.lock("lock", timeout=60, blocking=False).acquire()
        lock.release()
        assert connection.exists("lock") == 0


def test_redis_py_scans_all_keys(redis_py: "redis.Redis") -> None:
    redis_py.mset({f"py:scan:{number}": number for number in range(100)})
    assert len(set(redis_py.scan_iter(match="py:scan:*", count=7))) == 100


def test_any_node_continues_scan(shared_cluster: LocalCluster) -> None:
    nodes = [
        redis.Redis(port=shared_cluster.port(node), decode_responses=True)
        for node in shared_cluster.ids
    ]
    nodes[0].mset({f"around:{number}": number for number in range(500)})
    found: list[str] = []
    cursor, pages = 0, 0
    while cursor != 0 or pages == 0:
        node = nodes[pages % len(nodes)]
        cursor, keys = node.scan(cursor, match="around:*", count=7)
        found += map(str, keys)
        pages += 1
    assert pages > len(nodes)
    assert sorted(found) == sorted(f"around:{number}" for number in range(500))
    for node in nodes:
        node.close()


@pytest.mark.usefixtures("data_in_memory")
def test_large_value_round_trip_and_size_limit(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    value = os.urandom(16 << 20)
    for node in sized(brief=[follower], full=[leader, follower]):
        with cluster.node_client(node) as connection:
            assert connection.set("large", value) is True
            assert connection.get("large") == value
            pipeline = connection.pipeline(transaction=False)
            pipeline.set("larger", bytes(65 << 20)).set("next", "1").get("next")
            rejected, *later_replies = pipeline.execute(raise_on_error=False)
            assert "max-request-bytes" in str(rejected)
            assert later_replies == [True, b"1"]
            # Together, these replies exceed the output buffer limit.
            for _ in range(12):
                pipeline.get("large")
            assert all(found == value for found in pipeline.execute())


def test_client_list_and_kill(port: int) -> None:
    with redis.Redis(port=port) as connection, redis.Redis(port=port) as other:
        other.client_setname("victim")
        (victim,) = [client for client in connection.client_list() if client["name"] == "victim"]
        assert int(victim["id"]) == other.client_id()
        assert connection.client_kill_filter(_id=victim["id"]) == 1
        assert victim["id"] not in [client["id"] for client in connection.client_list()]
        # The killed client reconnects on its next command.
        assert other.client_id() > int(victim["id"])


def test_tracking_client_receives_invalidation(redis_py: "redis.Redis", port: int) -> None:
    redis_py.set("py:held", "old")
    redis_py.get("py:held")  # a follower that applied the write later would invalidate the key
    with Connection(port) as tracking:
        # Replay the handshake and a cached read as rueidis sends them.
        hello, tracked = tracking.pipeline([("HELLO", "3"), ("CLIENT", "TRACKING", "ON", "OPTIN")])
        assert [hello[b"proto"], tracked] == [3, b"OK"]
        cached = [("CLIENT", "CACHING", "YES"), ("MULTI",), ("GET", "py:held"), ("EXEC",)]
        assert tracking.pipeline(cached)[-1] == [b"old"]
        redis_py.set("py:held", "new")
        assert tracking.receive() == [b"invalidate", [b"py:held"]]


def test_redis_cli_sets_and_gets(port: int) -> None:
    assert run_tool("redis-cli", "-p", str(port), "set", "cli:k", "v").stdout == "OK\n"
    assert run_tool("redis-cli", "-p", str(port), "get", "cli:k").stdout == "v\n"


def test_redis_cli_resp3(port: int) -> None:
    result = run_tool("redis-cli", "-3", "-p", str(port), "hello")
    assert result.returncode == 0
    assert "proto" in result.stdout


def test_redis_cli_help_shows_command_syntax(port: int, repository: Path) -> None:
    page = (repository / "docs/reference/commands.md").read_text()
    commands = re.findall(r"^- \*\*(\S+)\*\*(?: `(.*)`)?(?:<br>)?$", page, re.MULTILINE)
    output: dict[str, str] = {}
    for group in import_tool(repository, "docs/reference_tables").GROUPS:
        result = run_tool("redis-cli", "-p", str(port), "help", f"@{group}")
        assert result.stderr == ""
        output |= dict(re.findall(r"\x1b\[1m(\S+)\x1b\[0m \x1b\[90m(.*?)\x1b\[0m", result.stdout))
    # redis-cli 7.0 puts no angle brackets around a choice.
    assert output == {name: re.sub("[<>]", "", syntax) for name, syntax in commands}


def read_until(terminal: int, text: bytes) -> None:
    output = b""
    while text not in output:
        ready, _, _ = select.select([terminal], [], [], 30)
        assert ready, f"timed out with output {output!r}"
        output += os.read(terminal, 4096)


@pytest.mark.parametrize("args", [(), ("-3",)], ids=["resp2", "resp3"])
def test_redis_cli_shows_argument_hints(port: int, args: tuple[str, ...], tmp_path: Path) -> None:
    program = shutil.which("redis-cli")
    assert program is not None
    terminal, child_tty = pty.openpty()
    termios.tcsetwinsize(child_tty, (24, 160))
    environment = {"TERM": "xterm", "HOME": str(tmp_path)}
    with killed_on_exit(
        subprocess.Popen(
            [program, *args, "-p", str(port)], stdin=child_tty, stdout=child_tty, env=environment
        )
    ):
        read_until(terminal, b"> ")  # redis-cli discards input typed before the prompt.
        os.write(terminal, b"expire k ")
        read_until(terminal, b"seconds [NX|XX|GT|LT]")
    os.close(child_tty)
    os.close(terminal)


@pytest.mark.parametrize(
    ("depth", "requests"), sized(brief=[(1, 400), (16, 4_000)], full=[(1, 2_000), (16, 20_000)])
)
def test_redis_benchmark_completes(port: int, depth: int, requests: int) -> None:
    args = f"-p {port} -t ping,set,get,incr,mset -c 20 -P {depth} -n {requests} -r 1000 -d 100 -q"
    result = run_tool("redis-benchmark", *args.split())
    assert result.returncode == 0, result.stdout + result.stderr
    assert "requests per second" in result.stdout
    assert "Error" not in result.stdout + result.stderr


@pytest.mark.parametrize("mode", ["proxy", "reject"])
def test_sentinel_client_follows_failover(start_cluster: StartCluster, mode: str) -> None:
    cluster = start_cluster(follower_mode=mode, faults=False)
    sentinel = redis.Sentinel(
        [("127.0.0.1", cluster.port(node)) for node in cluster.ids],
        sentinel_kwargs={"retry": Retry(ConstantBackoff(0), retries=0)},
    )
    try:
        for count in (1, 2):
            leader = cluster.wait_for_leader()
            cluster.wait_for_convergence()
            assert sentinel.discover_master("mymaster") == ("127.0.0.1", cluster.port(leader))
            with sentinel.master_for("mymaster") as master:
                assert master.incr("k") == count
            cluster.kill(leader)
    finally:
        for connection in sentinel.sentinels:
            connection.close()


@pytest.mark.parametrize(("mode", "replicas"), [("proxy", 2), ("reject", 0)])
def test_sentinel_lists_replicas_that_confirm_their_role_and_serve_reads(
    start_cluster: StartCluster, mode: str, replicas: int
) -> None:
    cluster = start_cluster(follower_mode=mode, faults=False)
    with cluster.node_client(cluster.wait_for_leader()) as master:
        master.set("k", "v")
        cluster.wait_for_convergence()
        assert master.role()[0] == b"master"
        listed = master.sentinel_slaves("mymaster")
    assert len(listed) == replicas
    for each in listed:
        with redis.Redis(each["ip"], each["port"]) as replica:
            assert (replica.role()[0], replica.get("k")) == (b"slave", b"v")


def test_redis_cluster_follows_failover(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"cluster-enabled": True}, faults=False)
    nodes = [ClusterNode("127.0.0.1", cluster.port(node)) for node in cluster.ids]
    connection = RedisCluster(
        startup_nodes=nodes,
        decode_responses=True,
        retry=Retry(ConstantBackoff(0.05), retries=100),
        socket_timeout=2,
    )
    try:
        assert connection.set("k", "before")
        killed = cluster.wait_for_leader()
        cluster.kill(killed)
        cluster.wait_for_leader()
        assert connection.set("k", "after")
        assert connection.get("k") == "after"
    finally:
        connection.close()


def test_cluster_enabled_serves_both_kinds_of_client(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"cluster-enabled": True}, faults=False)
    leader = cluster.wait_for_leader()
    port = cluster.port(next(node for node in cluster.ids if node != leader))
    with redis.Redis(port=port) as plain:
        assert plain.mset({"a": 1, "b": 2})  # The keys have different slots.
        with RedisCluster("127.0.0.1", port) as client:
            assert client.get("a") == b"1"


def test_reject_mode_reports_leader_address(start_cluster: StartCluster) -> None:
    cluster = start_cluster(follower_mode="reject", faults=False)
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    with redis.Redis(port=cluster.port(follower)) as connection:
        with pytest.raises(redis.ReadOnlyError) as raised:
            connection.set("k", "v")
        assert cluster.address(leader) in str(raised.value)


def test_protocol_error_closes_only_offending_connection(shared_cluster: LocalCluster) -> None:
    with (
        redis.Redis(port=shared_cluster.port(1)) as good,
        socket.create_connection(("127.0.0.1", shared_cluster.port(1)), timeout=10) as bad,
    ):
        good.ping()
        bad.sendall(b"*-10\r\n*1\r\n$-10\r\n")
        received = b""
        while data := bad.recv(4096):
            received += data
        assert received.startswith(b"-ERR Protocol error"), received
        assert good.ping()


@pytest.mark.usefixtures("data_in_memory")
def test_forwarded_writes_apply_once_during_failover(cluster: LocalCluster) -> None:
    """The clients retry only after LOADING. Any other error fails the test."""

    def count(node: int, stop: threading.Event) -> int:
        counted = 0
        retry = Retry(ConstantBackoff(0.05), 200, supported_errors=(redis.BusyLoadingError,))
        with redis.Redis(port=cluster.port(node), retry=retry, socket_timeout=30) as redis_py:
            while not stop.is_set():
                redis_py.incr("n")
                counted += 1
        return counted

    total = 0
    with cluster.client() as client:

        def wait_for_progress() -> None:
            target = int(client.get("n") or 0) + 100
            cluster.wait_for(lambda: int(client.get("n") or 0) > target, what="counts")

        for _ in range(3):
            leader = cluster.wait_for_leader()
            followers = [node for node in cluster.ids if node != leader]
            with in_background(*(partial(count, node) for node in followers * 4)) as counts:
                wait_for_progress()
                cluster.kill(leader)
                wait_for_progress()
            total += sum(each.result() for each in counts)
            assert client.get("n") == b"%d" % total
            cluster.restart(leader)
            cluster.wait_for_convergence()
