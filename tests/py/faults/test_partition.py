"""During a network partition, at most one side serves requests and no read is stale."""

import pytest
import redis

from kvcluster import Client, LocalCluster
from tests.py.support.clusters import CALL_SECONDS, StartCluster
from tests.py.support.timing import BEYOND_ELECTION_MS, SHORT_ELECTION_MS


def assert_not_served(cluster: LocalCluster, node: int, *command: str) -> None:
    """Uses plain redis-py, because `Client` would fail over to the majority."""
    with cluster.node_client(node) as client:
        assert client.execute_command("KV.HELLO")
        with pytest.raises(redis.RedisError):
            client.execute_command(*command)


@pytest.mark.usefixtures("data_in_memory")
def test_minority_leader_serves_no_stale_reads(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)
    with cluster.client() as client:
        client.put("k", "old")
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    cluster.isolate(leader)
    cluster.wait_for_leader(among=followers)
    with Client([cluster.address(followers[0])], timeout=CALL_SECONDS) as majority:
        majority.put("k", "new")
    assert_not_served(cluster, leader, "GET", "k")


@pytest.mark.usefixtures("data_in_memory")
def test_minority_leader_acknowledges_no_writes(start_cluster: StartCluster) -> None:
    """The write waits until its timeout, long after the leader has stepped down."""
    options = {"request-timeout-ms": 2000, "leader-wait-ms": 2000}
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=options)
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    cluster.isolate(leader)
    assert_not_served(cluster, leader, "SET", "k", "lost")
    cluster.wait_for_leader(among=followers)


def test_minority_leader_steps_down(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    cluster.isolate(leader)
    cluster.wait_for(lambda: cluster.status(leader).role != "leader", what="stepping down")
    cluster.wait_for(
        lambda: (
            (leader, "stepped_down") in {(event.node, event.name) for event in cluster.timeline()}
        ),
        what="the stepped_down event",
    )


def test_minority_catches_up_after_heal(
    cluster: LocalCluster,
) -> None:
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    cluster.isolate(leader)
    cluster.wait_for_leader(among=followers)
    with Client([cluster.address(node) for node in followers], timeout=CALL_SECONDS) as majority:
        for number in range(100):
            majority.put(f"k{number}", str(number))
    cluster.heal()
    cluster.wait_for_convergence()
    assert cluster.assert_hashes_equal().keys == 100


def test_rejoining_node_does_not_disrupt_leader(cluster: LocalCluster) -> None:
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    isolated, other = followers
    cluster.partition([isolated], [leader, other])
    cluster.wait_for(lambda: cluster.status(isolated).role != "follower", what="campaigning")
    term = cluster.status(leader).term
    cluster.heal()
    cluster.wait_for_convergence()
    assert cluster.status(leader).role == "leader"
    assert cluster.status(isolated).term == term


def test_cut_between_followers_causes_no_election(cluster: LocalCluster) -> None:
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    cluster.cut(followers[0], followers[1])
    cluster.cut(followers[1], followers[0])
    term = cluster.status(leader).term
    with cluster.client() as client:
        for number in range(50):
            client.put(f"k{number}", str(number))
        assert not client.xread({"silent": 0}, block=BEYOND_ELECTION_MS)
    assert cluster.status(leader).term == term


def test_isolated_nodes_have_no_leader_and_recover(cluster: LocalCluster) -> None:
    cluster.partition([1], [2], [3])
    cluster.wait_for(
        lambda: all(status.role != "leader" for status in cluster.statuses().values()),
        what="the leader to step down",
    )
    cluster.heal()
    cluster.wait_for_leader()
    with cluster.client() as client:
        client.put("k", "v")


def test_five_nodes_tolerate_two_failures(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=5)
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    with cluster.client() as client:
        client.put("k", "before")
        cluster.kill(leader)
        cluster.kill(follower)
        client.put("k", "after")
        assert client.get("k") == b"after"


def test_partition_requires_fault_injection(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    with pytest.raises(ValueError, match="faults=True"):
        cluster.partition([1], [2, 3])
