"""Blocking pops on real nodes: order, cost and node failures."""

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
import redis

from conftest import StartCluster
from kvcluster import LocalCluster

# Sends a command to a node and returns its connection, once the node counts it as blocked.
Block = Callable[..., Any]


@pytest.fixture
def block() -> Iterator[Block]:
    with ExitStack() as stack:

        def send(cluster: LocalCluster, node: int, *args: object) -> Any:
            before = blocked_clients(cluster, node)
            connection: Any = redis.Connection(
                host="127.0.0.1", port=cluster.port(node), socket_timeout=20, protocol=2
            )
            stack.callback(connection.disconnect)
            connection.send_command(*args)
            cluster.wait_for(
                lambda: blocked_clients(cluster, node) > before, what="a blocked client", timeout=10
            )
            return connection

        yield send


def blocked_clients(cluster: LocalCluster, node: int) -> int:
    return int(cluster.info(node)["blocked_clients"])


def follower_of(cluster: LocalCluster) -> int:
    return cluster.wait_for_leader() % 3 + 1


def run(cluster: LocalCluster, *args: str) -> Any:
    with cluster.client() as client:
        return client.execute_command(*args)


def test_waiters_are_served_in_order_without_extra_entries(
    cluster: LocalCluster, block: Block
) -> None:
    node = follower_of(cluster)
    waiters = [block(cluster, node, "BLPOP", "other", "jobs", 0) for _ in range(50)]
    before = cluster.wait_for_convergence()
    assert before < 10
    run(cluster, "RPUSH", "jobs", "a", "b", "c")
    assert [waiter.read_response()[1] for waiter in waiters[:3]] == [b"a", b"b", b"c"]
    assert cluster.wait_for_convergence() - before <= 6  # Push, 3 pops and clock entries.
    assert blocked_clients(cluster, node) == 47


def test_waiter_that_loses_to_another_node_keeps_waiting(
    cluster: LocalCluster, block: Block
) -> None:
    waiters = [block(cluster, node, "BZPOPMIN", "jobs", 0) for node in cluster.running]
    for member in "abc":
        run(cluster, "ZADD", "jobs", "1", member)
    assert sorted(waiter.read_response()[1] for waiter in waiters) == [b"a", b"b", b"c"]


def test_blocked_pipeline_survives_failover(cluster: LocalCluster, block: Block) -> None:
    waiter = block(cluster, follower_of(cluster), "BLMOVE", "jobs", "mine", "LEFT", "LEFT", 0)
    waiter.send_command("LLEN", "mine")
    cluster.kill(cluster.wait_for_leader())
    run(cluster, "RPUSH", "new", "a")
    run(cluster, "RENAME", "new", "jobs")
    assert [waiter.read_response(), waiter.read_response()] == [b"a", 1]


def test_each_message_wakes_one_consumer_of_each_group(cluster: LocalCluster, block: Block) -> None:
    node = follower_of(cluster)
    for group in "gh":
        run(cluster, "XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
    first, second, other = (
        block(cluster, node, "XREADGROUP", "GROUP", group, name, "BLOCK", 0, "STREAMS", "s", ">")
        for group, name in ("ga", "gb", "ha")
    )
    run(cluster, "XADD", "s", "1-1", "f", "v")
    assert first.read_response() == other.read_response() == [[b"s", [[b"1-1", [b"f", b"v"]]]]]
    run(cluster, "XGROUP", "DESTROY", "s", "g")
    with pytest.raises(redis.ResponseError, match="NOGROUP"):
        second.read_response()


def test_undelivered_pop_is_requeued_after_node_failure(start_cluster: StartCluster) -> None:
    # The follower must still follow its leader when it receives the LPOP.
    cluster = start_cluster(options={"return-pops": True}, election_timeout_ms=(1000, 2000))
    leader, node = cluster.wait_for_leader(), follower_of(cluster)
    run(cluster, "RPUSH", "jobs", "delivered", "lost")
    with socket.create_connection(("127.0.0.1", cluster.port(leader))) as short_lived:
        short_lived.sendall(b"LPOP jobs\r\nQUIT\r\n")
        assert b"delivered" in short_lived.recv(100)
    connection: Any = redis.Connection(host="127.0.0.1", port=cluster.port(node), protocol=2)
    # A node's first data command waits for the current ACL, which the delay would hold up.
    connection.send_command("LLEN", "jobs")
    assert connection.read_response() == 1
    cluster.delay(3000, links=[(leader, node)])
    connection.send_command("LPOP", "jobs")
    with redis.Redis("127.0.0.1", cluster.port(leader), socket_timeout=30) as worker:
        cluster.wait_for(lambda: worker.llen("jobs") == 0, what="the pop", timeout=10)
        cluster.kill(node)
        connection.disconnect()
        assert list(worker.blpop(["jobs"], 20)) == [b"jobs", b"lost"]
        assert worker.llen("jobs") == 0


def test_pop_is_requeued_if_partition_fails_next_write(start_cluster: StartCluster) -> None:
    """Celery records a popped job through another connection, and drops the job if that fails."""
    cluster = start_cluster(options={"return-pops": True})
    leader = cluster.wait_for_leader()
    run(cluster, "RPUSH", "jobs", "job")
    with (
        redis.Redis(port=cluster.port(leader), socket_timeout=30) as worker,
        socket.create_connection(("127.0.0.1", cluster.port(leader)), timeout=30) as recorder,
    ):
        assert worker.lpop("jobs") == b"job"
        cluster.partition([leader])
        cluster.wait_for(lambda: not cluster.status(leader).is_leader, what="step-down", timeout=10)
        recorder.sendall(b"SET running job\r\n")
        assert b"no leader" in recorder.recv(1000)
        cluster.heal()
        assert list(worker.blpop(["jobs"], 20)) == [b"jobs", b"job"]


def test_pending_pop_is_requeued_if_worker_disconnects_after_failed_write(
    start_cluster: StartCluster, block: Block
) -> None:
    """A worker that resets its connections after an error may not process a late reply."""
    # The write must time out, while the pop keeps waiting for a leader.
    options = {"return-pops": True, "request-timeout-ms": 1000}
    cluster = start_cluster(options=options, election_timeout_ms=(2000, 2500))
    node = follower_of(cluster)
    worker = block(cluster, node, "BRPOP", "jobs", 0)
    with (
        socket.create_connection(("127.0.0.1", cluster.port(node)), timeout=30) as recorder,
        redis.Redis(port=cluster.port(cluster.wait_for_leader()), socket_timeout=30) as other,
    ):
        cluster.partition([node], [peer for peer in cluster.ids if peer != node])
        recorder.sendall(b"DEL running\r\n")
        assert recorder.recv(1000) == b""  # An unknown outcome closes the connection.
        cluster.heal()
        other.rpush("jobs", "job")
        assert worker.read_response() == [b"jobs", b"job"]
        worker.disconnect()
        assert list(other.blpop(["jobs"], 15) or []) == [b"jobs", b"job"]


@pytest.mark.parametrize("same_node", [True, False])
def test_pop_is_requeued_if_new_leader_discards_next_write(
    start_cluster: StartCluster, same_node: bool
) -> None:
    options = {"return-pops": True, "request-timeout-ms": 30_000}
    cluster = start_cluster(options=options, election_timeout_ms=(300, 500))
    leader, follower = cluster.wait_for_leader(), follower_of(cluster)
    run(cluster, "RPUSH", "jobs", "job")
    with (
        redis.Redis(port=cluster.port(leader if same_node else follower)) as worker,
        socket.create_connection(("127.0.0.1", cluster.port(leader)), timeout=30) as recorder,
    ):
        assert worker.llen("jobs") == 1
        if same_node:
            assert worker.lpop("jobs") == b"job"
        others = [node for node in cluster.ids if node != leader]
        cluster.partition([leader], others)
        recorder.sendall(b"SET running job\r\n")
        cluster.wait_for(
            lambda: any(cluster.status(node).is_leader for node in others),
            what="a new leader",
            timeout=20,
        )
        if not same_node:
            assert worker.lpop("jobs") == b"job"
        cluster.heal()
        recorder.recv(1000)  # Waits for the outcome.
    with redis.Redis(port=cluster.port(follower), socket_timeout=30) as other:
        assert list(other.blpop(["jobs"], 15) or []) == [b"jobs", b"job"]


def test_pop_is_requeued_if_connection_closes_before_reply_is_sent(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={"return-pops": True})
    job = bytes(32 << 20)  # Exceeds the socket buffers.
    with redis.Redis(port=cluster.port(1), socket_timeout=30) as other:
        other.rpush("jobs", job)
        with socket.create_connection(("127.0.0.1", cluster.port(1)), timeout=30) as worker:
            worker.sendall(b"LPOP jobs\r\n")
            assert worker.recv(1) == b"$"
        cluster.wait_for(lambda: other.llen("jobs") == 1, what="the requeued job", timeout=15)
