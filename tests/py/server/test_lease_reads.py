"""Lease reads need no quorum round until the lease expires, and are never stale."""

import pytest

from kvcluster import Client, KvError, LocalCluster
from tests.py.support.clusters import CALL_SECONDS, StartCluster

# A lease is 90% of the minimum election timeout. A slow machine must reply within it.
ELECTION_TIMEOUT_MS = (3000, 3400)


@pytest.fixture
def lease_cluster(start_cluster: StartCluster) -> LocalCluster:
    return start_cluster(options={"lease-reads": True}, election_timeout_ms=ELECTION_TIMEOUT_MS)


def single_node_client(cluster: LocalCluster, node: int, timeout: float) -> Client:
    """Returns a client that makes a single attempt on the given node."""
    return Client([cluster.address(node)], timeout=timeout, attempt_timeout=timeout)


def lease_left_ms(cluster: LocalCluster, node: int) -> int:
    return int(cluster.info(node)["lease_left_ms"])


def test_leader_serves_reads_without_quorum_until_lease_expires(
    lease_cluster: LocalCluster,
) -> None:
    leader = lease_cluster.wait_for_leader()
    others = lease_cluster.followers()
    with lease_cluster.client() as writer, single_node_client(lease_cluster, leader, 2.0) as client:
        writer.put("k", "v")
        lease_cluster.wait_for(
            lambda: lease_left_ms(lease_cluster, leader) > 2400, what="a fresh lease"
        )
        for node in others:
            lease_cluster.pause(node)
        assert client.get("k") == b"v", "a lease read should not need a quorum"
        lease_cluster.wait_for(
            lambda: lease_left_ms(lease_cluster, leader) == 0, what="lease expiry"
        )
        with pytest.raises(KvError):
            client.get("k")
    for node in lease_cluster.ids:
        if node != leader:
            lease_cluster.resume(node)
    lease_cluster.wait_for_leader()
    lease_cluster.assert_hashes_equal()


def test_reads_require_quorum_by_default(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    leader = cluster.wait_for_leader()
    with cluster.client() as writer, single_node_client(cluster, leader, 0.5) as client:
        writer.put("k", "v")
        assert lease_left_ms(cluster, leader) == 0
        for node in cluster.followers():
            cluster.pause(node)
        with pytest.raises(KvError):
            client.get("k")


def test_partitioned_leader_serves_no_stale_read(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"lease-reads": True})
    leader = cluster.wait_for_leader()
    others = cluster.followers()
    with single_node_client(cluster, leader, 0.3) as isolated, cluster.client() as client:
        client.put("k", "old")
        cluster.partition([leader], others)
        cluster.wait_for_leader(among=others)
        with Client([cluster.address(node) for node in others], timeout=CALL_SECONDS) as majority:
            majority.put("k", "new")
        with pytest.raises(KvError):
            isolated.get("k")
        cluster.heal()
        cluster.assert_hashes_equal()
        assert client.get("k") == b"new"
