"""Causes outages of a given length, and observes what they do to connections."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from kvcluster import LocalCluster, NodeFailed
from kvcluster.testing.guard import Guard
from kvcluster.testing.namespaces import NamespaceNetwork
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster

# A node acts as if it had restarted after an absence of 2 s, unless its election timeout is longer.
LONG_ABSENCE_MS = 2600
# With these options, every command waits until the outage ends.
ENDLESS: Mapping[str, int] = {"leader-wait-ms": 3_600_000, "request-timeout-ms": 3_600_000}


def namespaces_available() -> bool:
    """Tries to create a namespace, because even root may lack the capability."""
    guard = Guard()
    try:
        NamespaceNetwork([1], guard).close()
    except NodeFailed:
        return False
    finally:
        guard.close()
    return True


def start_steady(start_cluster: StartCluster, **options: Any) -> LocalCluster:
    """Starts a cluster that node 1 leads. No fault of a test is long enough to change that.

    Because of the long election timeout, every absence counts as a short one.
    """
    cluster = start_cluster(
        election_timeout_ms=(40_000, 50_000), node_options={1: {"primary": True}}, **options
    )
    cluster.wait_for_convergence()
    return cluster


def cut_all_links(cluster: LocalCluster) -> None:
    """Returns once no node has a leader. No node is away, because the others do not serve."""
    cluster.partition()
    cluster.wait_for(
        lambda: not any(status.leader for status in cluster.statuses().values()), what="the outage"
    )


def outlast_an_election(cluster: LocalCluster, node: int) -> None:
    """Takes four times the longest election timeout. Requires: the node has no leader."""
    with Connection(cluster.port(node)) as own:
        assert own.call(["KV.HELLO"]) == b"OK"
        for command in (["GET", "k"], ["SET", "k", "v"]):
            assert str(own.call(command)).startswith("CLUSTERDOWN")


def serve_without(cluster: LocalCluster, node: int, ms: int, *command: str) -> None:
    """Runs `command` on the leader of the other nodes, which then serves for `ms`."""
    leader = cluster.wait_for_leader(among=set(cluster.ids) - {node})
    with Connection(cluster.port(leader)) as client:
        assert not command or not isinstance(client.call([*command]), Exception)
        assert client.call(["BLPOP", "nothing", str(ms / 1000)]) is None


def call_after_return(cluster: LocalCluster, node: int, *command: str) -> Any:
    """Writes through a node that was away, and then returns its reply to a read.

    The node closes the connections that were opened before it learned of its absence.
    """

    def attempt() -> list[Any] | None:
        with suppress(ConnectionError), Connection(cluster.port(node)) as client:
            replies = client.pipeline([["SET", "barrier", "1"], command])
            return replies if replies[0] == b"OK" else None
        return None

    return cluster.wait_for(attempt, what=f"a write through node {node}")[1]


def replies_until_closed(connection: Connection) -> list[Any]:
    """Fails with a timeout if the node keeps the connection open."""
    replies = []
    with suppress(ConnectionError):
        while True:
            replies.append(connection.receive())
    return replies
