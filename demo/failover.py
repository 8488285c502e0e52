"""A minimal failover demonstration. Requires the kvcluster package."""

from kvcluster import LocalCluster


def main() -> None:
    with LocalCluster(nodes=3) as cluster, cluster.client() as client:
        for number in range(50):
            client.put(f"key-{number}", f"value-{number}")
        print("state hash after 50 keys:", cluster.assert_hashes_equal().state)

        old_leader = cluster.wait_for_leader()
        cluster.kill(old_leader)
        print(f"node {old_leader} killed; node {cluster.wait_for_leader()} is the new leader")

        for number in range(50, 100):
            client.put(f"key-{number}", f"value-{number}")
        print("state hash after 100 keys, on two nodes:", cluster.assert_hashes_equal().state)

        cluster.restart(old_leader)
        cluster.wait_for_convergence()
        for node in cluster.ids:
            assert len(cluster.local_range(node)) == 100
        print("state hash after the restart:", cluster.assert_hashes_equal().state)

        for event in cluster.timeline():
            if event.name in ("killed", "leader_lost", "candidate", "became_leader", "restarted"):
                print(f"  {event.message}")


if __name__ == "__main__":
    main()
