"""A key expires neither early nor late, even if the nodes disagree about the cluster time."""

import time

import pytest
import redis

from tests.py.support.clusters import StartCluster

TTL_MS = 600_000


@pytest.mark.usefixtures("data_in_memory")
def test_read_just_after_deadline_finds_nothing(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    for node in cluster.ids:
        with cluster.node_client(node) as client:
            for attempt in range(60):
                client.set("token", "v", px=10)
                deadline = time.monotonic() + 0.010
                found = True
                while found:
                    pipeline = client.pipeline(transaction=False).get("token")
                    if attempt % 2:
                        pipeline.set("other", attempt)
                    sent_at = time.monotonic()
                    found = pipeline.execute()[0] is not None
                    assert not found or sent_at < deadline


def test_readonly_hides_expired_stream_without_majority(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    node = cluster.followers()[0]
    with cluster.node_client(node, single_connection_client=True) as client:
        client.xadd("events", {"f": "v"})
        assert client.pexpire("events", 2000)
        assert client.pttl("events") != -1  # The node has applied the TTL.
        client.readonly()
        for other in set(cluster.ids) - {node}:
            cluster.kill(other)
        cluster.wait_for(lambda: not client.exists("events"), what="the expiry")
        assert not client.xread({"events": 0}, block=10)


@pytest.mark.usefixtures("data_in_memory")
def test_lock_keeps_its_ttl_when_an_earlier_leader_returns(start_cluster: StartCluster) -> None:
    # The leader reports its time once a second, so it sends a report before it steps down.
    cluster = start_cluster(options={"leader-wait-ms": 1000})
    first = cluster.wait_for_leader()
    followers = [node for node in cluster.ids if node != first]
    with cluster.node_client(first) as client:
        client.set("k", "v")
        for node in followers:
            cluster.pause(node)
        with pytest.raises(redis.RedisError):
            client.get("k")  # Fails one second after the leader has stepped down.
    # A partition would deliver the next leader's report to `first` when it heals.
    cluster.drop(1.0, links=[link for node in followers for link in [(first, node), (node, first)]])
    for node in followers:
        cluster.resume(node)  # The node now reads that report late.

    second = cluster.wait_for_leader(among=followers)
    with cluster.node_client(second) as client:
        sent_at = time.monotonic()
        assert client.set("lock", "holder", nx=True, px=TTL_MS)
    cluster.kill(second)
    cluster.heal_links()

    with cluster.node_client(cluster.wait_for_leader()) as client:
        remaining_ms = client.execute_command("PTTL", "lock")
        elapsed_ms = 1000 * (time.monotonic() - sent_at)
    assert remaining_ms + elapsed_ms >= TTL_MS - 2
