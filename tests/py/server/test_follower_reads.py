"""A follower serves reads and `WAIT` like the leader."""

from __future__ import annotations

from kvcluster import Client, LocalCluster


def test_mixed_pipeline_keeps_its_order(shared_cluster: LocalCluster) -> None:
    with shared_cluster.node_client(shared_cluster.followers()[0]) as follower:
        pipeline = follower.pipeline(transaction=False)
        for _ in range(100):
            pipeline.append("mixed", "x")
            pipeline.strlen("mixed")
        assert pipeline.execute() == sorted(2 * list(range(1, 101)))


def test_wait_counts_the_followers_that_have_the_write(cluster: LocalCluster) -> None:
    survivor, victim = cluster.followers()
    with cluster.node_client(survivor) as follower:
        follower.set("k", "1")
        assert follower.wait(2, 0) == 2
        cluster.kill(victim)
        follower.set("k", "2")
        assert follower.wait(1, 0) == 1
        assert follower.wait(2, 50) == 1
        assert follower.waitaof(1, 1, 0) == [1, 1]


def test_wait_may_outlast_the_client_timeout(shared_cluster: LocalCluster) -> None:
    address = f"127.0.0.1:{shared_cluster.port(shared_cluster.wait_for_leader())}"
    with Client([address], timeout=2) as client:
        assert client.wait(2, 0) == 2
        assert client.wait(3, 2500) == 2
