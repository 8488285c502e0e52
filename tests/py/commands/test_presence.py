"""Checks that connections and subscriptions are visible on every node."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
import redis

from kvcluster import LocalCluster

Connect = Callable[[int], Any]


def request(connection: Any, *lines: str) -> Any:
    """Runs the commands and returns the last reply."""
    for line in lines:
        connection.send_command(*line.split())
    return [connection.read_response() for _ in lines][-1]


@pytest.fixture
def connect(cluster: LocalCluster) -> Iterator[Connect]:
    """Opens a connection to a node. All nodes are connected to each other."""
    with ExitStack() as stack:

        def open_connection(node: int) -> Any:
            connection: Any = redis.Connection(
                host="127.0.0.1",
                port=cluster.port(node),
                socket_timeout=20,
                protocol=2,
                decode_responses=True,
            )
            stack.callback(connection.disconnect)
            return connection

        probes = [open_connection(node) for node in cluster.ids]
        listing = "CLIENT LIST ID " + " ".join(str(request(each, "CLIENT ID")) for each in probes)
        cluster.wait_for(
            lambda: all(request(each, listing).count("\n") == len(probes) for each in probes),
            what="connected peers",
        )
        yield open_connection


def wait_for_count(cluster: LocalCluster, connection: Any, channel: str, count: int) -> None:
    cluster.wait_for(
        lambda: request(connection, f"PUBSUB NUMSUB {channel}") == [channel, count],
        what=f"{count} subscribers",
    )


def test_ids_are_unique_across_nodes_and_restarts(cluster: LocalCluster, connect: Connect) -> None:
    ids = [request(connect(node), "CLIENT ID") for node in cluster.ids for _ in range(20)]
    cluster.kill(1)
    cluster.restart(1)
    cluster.wait_for_convergence()
    ids += [request(connect(1), "CLIENT ID") for _ in range(20)]
    assert len(set(ids)) == len(ids)
    assert max(ids) < 2**53


def test_client_list_and_kill_cover_all_nodes(connect: Connect) -> None:
    admin, first, second = connect(1), connect(2), connect(3)
    first_id = request(first, "CLIENT SETNAME worker", "CLIENT ID")
    address = (
        request(second, "CLIENT SETNAME worker", "CLIENT INFO").split()[1].removeprefix("addr=")
    )
    assert request(admin, "CLIENT LIST").count("name=worker") == 2
    assert request(admin, "MULTI", "GET k", "CLIENT LIST", "EXEC")[1].count("name=worker") == 2
    assert request(admin, f"CLIENT KILL ID {first_id}") == 1
    assert request(admin, f"CLIENT KILL {address}") == "OK"
    assert "name=worker" not in request(admin, "CLIENT LIST")
    for killed in first, second:
        with pytest.raises(redis.ConnectionError):
            killed.read_response()


def test_local_commands_reject_the_id_of_another_node(connect: Connect) -> None:
    other = request(connect(2), "CLIENT ID")
    for command in "UNBLOCK", "TRACKING ON REDIRECT":
        with pytest.raises(redis.ResponseError, match="another node"):
            request(connect(1), f"CLIENT {command} {other}")


def test_confirmed_change_is_visible_behind_a_slow_link(
    cluster: LocalCluster, connect: Connect
) -> None:
    near, far = sorted(set(cluster.ids) - {cluster.wait_for_leader()})
    subscriber, observer = connect(near), connect(far)
    cluster.delay(80, links=[(near, far)])
    for change, query, expected in (
        ("SUBSCRIBE c", "PUBSUB NUMSUB c", ["c", 1]),
        ("PSUBSCRIBE c*", "PUBSUB NUMPAT", 1),
        ("SSUBSCRIBE s", "PUBSUB SHARDCHANNELS", ["s"]),
        ("UNSUBSCRIBE c", "PUBSUB CHANNELS", []),
        ("RESET", "PUBLISH c m", 0),
    ):
        request(subscriber, change)
        assert request(observer, query) == expected


def test_transactions_and_scripts_count_all_nodes(cluster: LocalCluster, connect: Connect) -> None:
    for node in cluster.ids:
        request(connect(node), "SUBSCRIBE c", "PSUBSCRIBE c*", "SSUBSCRIBE c")
    script = "EVAL return(redis.call('incrby',KEYS[1],redis.call('publish','c','m'))) 1"
    for node in cluster.ids:
        client = connect(node)
        queued = "MULTI", "PUBSUB NUMPAT", "PUBLISH c m", "SPUBLISH c m"
        assert request(client, *queued, "EXEC") == [1, 6, 3]
        assert request(client, *queued, f"KV.ONCE me {node} EXEC") == [1, 6, 3]
        assert request(client, f"{script} k{node}") == 6
        assert request(client, "EVAL_RO return(redis.call('pubsub','numsub','c')) 0") == ["c", 3]
    cluster.kill_all()  # The log is replayed without the subscribers.
    for node in cluster.ids:
        cluster.restart(node)
    cluster.wait_for_convergence()
    assert request(connect(1), "GET k1") == "6"


def test_subscribers_of_an_unreachable_node_disappear(
    cluster: LocalCluster, connect: Connect
) -> None:
    leader = cluster.wait_for_leader()
    node, observer = leader % 3 + 1, connect(leader)
    request(connect(node), "SUBSCRIBE c")
    cluster.pause(node)
    assert request(observer, "CLIENT LIST TYPE pubsub") == ""
    assert request(observer, "PUBLISH c m") == 0
    cluster.resume(node)
    wait_for_count(cluster, observer, "c", 1)
    cluster.kill(node)
    wait_for_count(cluster, observer, "c", 0)


def test_restarted_node_learns_many_channels(cluster: LocalCluster, connect: Connect) -> None:
    leader = cluster.wait_for_leader()
    node, subscriber = leader % 3 + 1, connect(leader)
    channels = [f"channel:{number:05}" for number in range(100_000)]
    request(subscriber, "SUBSCRIBE " + " ".join(channels))
    cluster.kill(node)
    cluster.restart(node)
    cluster.wait_for_convergence()
    observer = connect(node)
    wait_for_count(cluster, observer, channels[-1], 1)
    assert request(observer, "PUBSUB CHANNELS") == channels
    subscriber.disconnect()
    wait_for_count(cluster, observer, channels[-1], 0)
