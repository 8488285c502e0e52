"""Blocking pops on real nodes: order, cost and node failures."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
import redis

from kvcluster import LocalCluster

pytestmark = pytest.mark.usefixtures("data_in_memory")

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
                lambda: blocked_clients(cluster, node) > before, what="a blocked client"
            )
            return connection

        yield send


def blocked_clients(cluster: LocalCluster, node: int) -> int:
    return int(cluster.info(node)["blocked_clients"])


def run(cluster: LocalCluster, *args: str) -> Any:
    with cluster.client() as client:
        return client.execute_command(*args)


def test_waiters_are_served_in_order_without_extra_entries(
    cluster: LocalCluster, block: Block
) -> None:
    node = cluster.followers()[0]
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


def test_clients_of_the_leader_do_not_starve_a_follower(
    cluster: LocalCluster, block: Block
) -> None:
    waiter = block(cluster, cluster.followers()[0], "BLPOP", "tokens", 0)
    for _ in range(20):
        block(cluster, cluster.wait_for_leader(), "BLPOP", "tokens", 0)
    for _ in range(20):
        run(cluster, "RPUSH", "tokens", "token")
        cluster.wait_for(lambda: run(cluster, "LLEN", "tokens") == 0, what="a pop")
    assert waiter.read_response() == [b"tokens", b"token"]


def test_turn_of_a_departed_client_ends(cluster: LocalCluster, block: Block) -> None:
    waiters = [block(cluster, node, "BLPOP", "tokens", 0) for node in cluster.running]
    run(cluster, "RPUSH", "tokens", "first")
    cluster.wait_for(lambda: any(each.can_read() for each in waiters), what="a pop")
    for waiter in waiters:
        waiter.disconnect()
    cluster.wait_for(
        lambda: not any(blocked_clients(cluster, node) for node in cluster.running),
        what="the end of the waits",
    )
    waiter = block(cluster, cluster.wait_for_leader(), "BLPOP", "tokens", 0)
    run(cluster, "RPUSH", "tokens", "second")
    assert waiter.read_response() == [b"tokens", b"second"]


def test_blocked_pipeline_survives_failover(cluster: LocalCluster, block: Block) -> None:
    waiter = block(cluster, cluster.followers()[0], "BLMOVE", "jobs", "mine", "LEFT", "LEFT", 0)
    waiter.send_command("LLEN", "mine")
    cluster.kill(cluster.wait_for_leader())
    run(cluster, "RPUSH", "new", "a")
    run(cluster, "RENAME", "new", "jobs")
    assert [waiter.read_response(), waiter.read_response()] == [b"a", 1]


def test_each_message_wakes_one_consumer_of_each_group(cluster: LocalCluster, block: Block) -> None:
    node = cluster.followers()[0]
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
