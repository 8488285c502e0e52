"""Large requests, large replies and long pipelines on real nodes."""

import os
import socket
import time

import pytest
import redis

from kvcluster import LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.timing import BEYOND_ELECTION_MS, wait_for_log

MIB = 1 << 20


def connect(cluster: LocalCluster, node: int = 1) -> redis.Redis:
    return cluster.node_client(node, socket_timeout=60)


@pytest.mark.usefixtures("data_in_memory")
def test_max_size_request_replicates_without_election(start_cluster: StartCluster) -> None:
    options = {
        "max-request-bytes": 128 * MIB,
        "request-timeout-ms": 60_000,
        "max-execution-time-ms": 60_000,
    }
    start = time.monotonic() - time.thread_time()
    value = (os.urandom(MIB) * 128)[:-100]
    # The nodes copy the value several times. The default timeout grows by the time for which such
    # copies wait for a processor, which is 0 on an idle machine.
    delay_ms = round(5000 * (time.monotonic() - time.thread_time() - start))
    cluster = start_cluster(
        faults=False,
        options=options,
        election_timeout_ms=(150 + delay_ms, 300 + delay_ms),
        node_options={1: {"primary": True}},
    )
    cluster.wait_for_convergence()
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    term = cluster.status(leader).term
    with connect(cluster, follower) as client:
        assert client.hset("h", "f", value) == 1
        assert hash(client.hget("h", "f")) == hash(value)
    cluster.wait_for_convergence()
    assert cluster.status(cluster.wait_for_leader()).term == term, cluster.log(leader).read_text()


@pytest.mark.usefixtures("data_in_memory")
def test_max_size_request_survives_restart_and_snapshot(start_cluster: StartCluster) -> None:
    size = sized(brief=16, full=128) * MIB
    # A smaller request must also cause a checkpoint, and must not stay in the log.
    thresholds = {"memtable-bytes": size // 2, "retained-log-bytes": size // 2}
    options = sized(brief=thresholds, full={}) | {
        "max-request-bytes": size,
        "request-timeout-ms": 60_000,
        "max-execution-time-ms": 60_000,
    }
    cluster = start_cluster(nodes=1, faults=False, options=options)
    with cluster.client(timeout=60) as client:
        client.rpush("list", bytes(size - 200))
    cluster.kill(1)
    cluster.restart(1)
    cluster.wait_for_leader()
    with connect(cluster) as plain:
        assert plain.llen("list") == 1
        cluster.wait_for(lambda: plain.info()["checkpoints"], what="a checkpoint")
    joined = cluster.add_node()
    cluster.assert_hashes_equal()
    wait_for_log(cluster, joined, "snapshot_installed")


def test_reply_near_request_memory_limit_is_delivered(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with connect(cluster) as client:
        client.set("k", bytes(MIB))
        count = int(client.config_get("max-request-memory-bytes").popitem()[1]) // MIB - 10
    with socket.create_connection(("127.0.0.1", cluster.port(1)), timeout=60) as connection:
        connection.sendall(b"MGET" + b" k" * count + b"\r\n")
        with connection.makefile("rb") as replies:
            assert replies.readline() == b"*%d\r\n" % count
            item = b"$%d\r\n%s\r\n" % (MIB, bytes(MIB))
            assert all(replies.read(len(item)) == item for _ in range(count))


@pytest.mark.parametrize("half_close", [False, True])
def test_long_pipeline_sent_before_reading_does_not_deadlock(
    start_cluster: StartCluster, half_close: bool
) -> None:
    """Both the commands and the replies are much larger than the sockets' buffers."""
    cluster = start_cluster(nodes=1, faults=False)
    count, value = 5000, b"$30000\r\n%s\r\n" % bytes(30_000)
    with socket.create_connection(("127.0.0.1", cluster.port(1)), timeout=60) as connection:
        connection.sendall(b"*2\r\n$4\r\nECHO\r\n%sINCR n\r\n" % value * count)
        if half_close:
            connection.shutdown(socket.SHUT_WR)
        with connection.makefile("rb") as replies:
            for number in range(1, count + 1):
                assert replies.read(len(value)) == value
                assert replies.readline() == b":%d\r\n" % number
            assert not half_close or replies.read() == b""


def test_unbounded_pipeline_is_evicted_at_memory_limit(start_cluster: StartCluster) -> None:
    options = {
        "memory-bytes": 64 * MIB,
        "max-request-memory-bytes": 8 * MIB,
        "max-output-bytes": MIB,
    }
    cluster = start_cluster(nodes=1, faults=False, options=options)
    with (
        socket.create_connection(("127.0.0.1", cluster.port(1)), timeout=60) as connection,
        pytest.raises(ConnectionError),
    ):
        connection.sendall(b"ECHO %s\r\n" % (b"x" * 30_000) * 3000)
    assert cluster.info(1)["evicted_clients"] == "1"


def test_pathological_pattern_hits_time_limit(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, options={"max-execution-time-ms": BEYOND_ELECTION_MS})
    leader = cluster.wait_for_leader()
    term = cluster.status(leader).term
    channel, pattern = "a" * MIB, f"*{'a' * 60_000}b"
    with (
        connect(cluster, leader) as client,
        client.pubsub() as subscriber,
        socket.create_connection(("127.0.0.1", cluster.port(leader)), timeout=60) as attacker,
        attacker.makefile("rb") as replies,
    ):
        subscriber.subscribe(channel)
        assert subscriber.get_message(timeout=60)["type"] == "subscribe"
        with pytest.raises(
            redis.ResponseError, match=rf"max-execution-time-ms \({BEYOND_ELECTION_MS}\)"
        ):
            client.pubsub_channels(pattern)
        attacker.sendall(f"PSUBSCRIBE {pattern}\r\n".encode())
        assert replies.readline() == b"*3\r\n"
        assert client.publish(channel, "hello") == 1
        assert subscriber.get_message(timeout=60)["data"] == b"hello"
        assert replies.read().endswith(b":1\r\n"), "expected a confirmation, then a disconnect"
    assert cluster.status(cluster.wait_for_leader()).term == term
