"""Disk faults on real nodes never lose acknowledged writes."""

from pathlib import Path

import pytest
import redis

from kvcluster import Client, KvError, LocalCluster, StorageError
from kvcluster.testing.disk_faults import Operation, When
from tests.py.support.clusters import StartCluster

WAL = "segment-*"


@pytest.mark.parametrize("operation", [Operation.SYNC, Operation.WRITE])
def test_leader_exits_on_io_error_without_data_loss(
    cluster: LocalCluster, client: Client, operation: Operation
) -> None:
    client.put("k", "before")
    leader = cluster.wait_for_leader()
    cluster.break_disk(leader, operations=operation, file=WAL)
    client.put("k", "after")
    assert cluster.wait_for_exit(leader) > 0, "the node must exit with an error"
    assert "Input/output error" in cluster.log(leader).read_text()
    cluster.wait_for_leader()
    cluster.restart(leader)
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()
    assert client.get("k") == b"after"


def test_follower_exits_on_io_error_and_rejoins(cluster: LocalCluster, client: Client) -> None:
    follower = cluster.followers()[0]
    cluster.break_disk(follower, file=WAL)
    client.put("k", "v")
    assert cluster.wait_for_exit(follower) > 0
    cluster.restart(follower)
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()


def test_leader_whose_syncs_hang_is_replaced(cluster: LocalCluster, client: Client) -> None:
    client.put("k", "before")
    leader = cluster.wait_for_leader()
    cluster.hang_disk(leader)
    others = [node for node in cluster.ids if node != leader]
    with Client([cluster.address(node) for node in others], timeout=20) as majority_client:
        majority_client.put("k", "after")
    cluster.heal_disk(leader)
    cluster.wait_for_convergence()
    assert client.get("k") == b"after"
    cluster.assert_hashes_equal()


@pytest.mark.usefixtures("data_in_memory")
def test_slow_follower_does_not_slow_others(cluster: LocalCluster, client: Client) -> None:
    slow = cluster.followers()[0]
    cluster.slow_disk(slow, 800)
    syncs = cluster.disk_counters(slow).by_kind[Operation.SYNC]
    for number in range(100):
        client.put(f"k{number}", "v")
    assert cluster.disk_counters(slow).by_kind[Operation.SYNC] - syncs < 50
    cluster.heal()
    cluster.assert_hashes_equal()


@pytest.mark.usefixtures("data_in_memory")
def test_slow_leader_disk_does_not_slow_clients(cluster: LocalCluster, client: Client) -> None:
    leader = cluster.wait_for_leader()
    cluster.slow_disk(leader, 800)
    client.put("k", "the sync that reveals the slow disk")
    syncs = cluster.disk_counters(leader).by_kind[Operation.SYNC]
    with cluster.node_client(leader) as node:
        for number in range(100):
            node.set("k", number)
            assert node.get("k") == b"%d" % number
        # A client that waits for the leader's disk needs one sync per write.
        assert cluster.disk_counters(leader).by_kind[Operation.SYNC] - syncs < 50
        assert node.execute_command("WAITAOF", 1, 0, 0)[0] == 1


@pytest.mark.usefixtures("data_in_memory")
def test_checkpoints_finish_under_load_on_slow_leader_disk(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"wal-checkpoint-bytes": 4096})
    leader = cluster.wait_for_leader()
    cluster.slow_disk(leader, 50)
    count = 0
    with cluster.client() as client:
        while cluster.log(leader).read_text().count("checkpoint at index") < 3:
            count = client.incr("n")
        cluster.kill(leader)
        cluster.heal_disk(leader)
        cluster.restart(leader)
        assert client.get("n") == b"%d" % count
    cluster.assert_hashes_equal()


def test_full_disk_rejects_writes_serves_reads_and_recovers(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.client() as client:
        client.put("k", "v")
        cluster.fill_disk(1, free_bytes=60 << 20)
        # The node polls its free space, so it may accept a few more writes.
        with pytest.raises(StorageError):
            while True:
                client.put("fill", b"x" * 100_000)
        assert client.get("k") == b"v"
        cluster.heal_disk(1)  # Unlike `free_disk`, this never restarts the node.
        cluster.wait_for(lambda: accepts_writes(client), what="writes to resume")
        cluster.restart(1)
        cluster.wait_for_leader()
        assert client.get("k") == b"v"


def accepts_writes(client: Client) -> bool:
    try:
        return client.put("accepted", "v")
    except StorageError:
        return False


def test_one_full_disk_does_not_block_writes(cluster: LocalCluster, client: Client) -> None:
    full = cluster.followers()[0]
    cluster.fill_disk(full, free_bytes=10 << 20)
    for number in range(50):
        client.put(f"k{number}", b"x" * 10_000)
    cluster.heal_disk(full)
    assert cluster.assert_hashes_equal().nodes == cluster.ids


def test_short_writes_are_retried(cluster: LocalCluster, client: Client) -> None:
    for node in cluster.ids:
        cluster.shorten_writes(node, every=2, file=WAL)
    for number in range(50):
        client.put(f"k{number}", b"x" * 1000)
    cluster.assert_hashes_equal()
    assert all(cluster.disk_counters(node).injected > 0 for node in cluster.ids)


def test_short_write_of_checkpoint_stops_node_as_full_disk(
    cluster: LocalCluster, client: Client
) -> None:
    client.put("k", "v")
    cluster.wait_for_convergence()
    cluster.shorten_writes(1, file="data.mdb")
    with cluster.node_client(1) as node, pytest.raises(redis.RedisError):
        node.save()
    assert cluster.wait_for_exit(1) == 5
    cluster.heal_disk(1)
    cluster.restart(1)
    assert cluster.assert_hashes_equal().keys == 1


@pytest.mark.parametrize("when", list(When))
def test_leader_crash_during_write_loses_no_data(
    cluster: LocalCluster, client: Client, when: When
) -> None:
    leader = cluster.wait_for_leader()
    cluster.crash_at(leader, 5, operations=Operation.WRITE, file=WAL, when=when)
    written = 0
    while written < 20 or not cluster.disk(leader).killed:  # A slow disk batches the writes.
        client.put(f"k{written}", "v")
        written += 1
    assert cluster.wait_for_exit(leader) == -9
    cluster.restart(leader)
    cluster.wait_for_convergence()
    assert cluster.assert_hashes_equal().keys == written


def test_heal_clears_all_disk_faults(cluster: LocalCluster, client: Client) -> None:
    for node in cluster.ids:
        cluster.hang_disk(node)
        cluster.fill_disk(node, free_bytes=10 << 20)
    cluster.heal()
    cluster.wait_for_leader()
    # A node polls its free space, so it may still report the full disk.
    cluster.wait_for(lambda: accepts_writes(client), what="writes to resume")
    cluster.assert_hashes_equal()


def test_fault_injection_requires_faults_option(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with pytest.raises(ValueError, match="faults=True"):
        cluster.break_disk(1)
    with pytest.raises(ValueError, match="faults=True"):
        cluster.heal()


@pytest.mark.parametrize(
    "free_bytes",
    [
        pytest.param(3, marks=pytest.mark.full),
        pytest.param(20_000, marks=pytest.mark.full),
        pytest.param(60_000, marks=pytest.mark.full),
        150_000,
    ],
)
def test_disk_full_during_checkpoint_loses_no_data(
    start_cluster: StartCluster, free_bytes: int
) -> None:
    cluster = start_cluster(
        nodes=1, options={"memtable-bytes": 64 * 1024, "wal-checkpoint-bytes": 64 * 1024}
    )
    stored = 0
    with cluster.client() as client, cluster.client(timeout=2.0) as filler:
        client.put("first", "v")
        cluster.fill_disk(1, free_bytes=free_bytes)
        with pytest.raises(KvError):
            while True:
                filler.put(f"k{stored}", b"x" * 5000)
                stored += 1
        assert cluster.exit_code(1) in (None, 5)
        cluster.free_disk(1)
        cluster.restart(1)
        cluster.wait_for_leader()
        assert client.get("first") == b"v"
        cluster.wait_for(lambda: accepts_writes(client), what="writes to resume")
        # The failed write has an unknown outcome and may have been applied.
        assert len(cluster.local_range(1, "k0", "k9999")) in (stored, stored + 1)


def test_spare_segment_failure_is_not_fatal(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1, options={"wal-segment-bytes": 1 << 20})
    [node] = cluster.ids

    def spares() -> int:
        return len(list(cluster.data_dir(node).glob("wal/spare-made-*")))

    with cluster.client() as client:
        client.put("k", b"v" * 100_000)
        cluster.wait_for(lambda: spares() == 2, what="two spare segments")
        (cluster.data_dir(node) / "wal" / "spare-half-made").mkdir()  # Blocks the next spare.
        while spares() == 2:
            client.put("k", b"v" * 50_000)
        cluster.wait_for(
            lambda: any(event.name == "no_spare_segment" for event in cluster.timeline()),
            what="the no_spare_segment event",
        )
        client.put("k", "after")
        assert client.get("k") == b"after"


def test_node_exits_if_volume_is_mounted_late(start_cluster: StartCluster) -> None:
    """Exit code 4 makes the supervisor restart the node, which then opens the volume."""
    cluster = start_cluster(nodes=1)
    with cluster.client() as client:
        client.put("k", "v")
        directory = cluster.data_dir(1)
        moved = directory.with_name("aside")
        directory.rename(moved)
        directory.mkdir()
        assert cluster.wait_for_exit(1) == 4
        assert "Restart the node" in cluster.log(1).read_text()
        directory.rmdir()
        moved.rename(directory)
        cluster.restart(1)
        cluster.wait_for_leader()
        assert client.get("k") == b"v"


def disk_bytes(directory: Path) -> int:
    """Returns the allocated size of a directory, like `du`."""
    return sum(path.lstat().st_blocks * 512 for path in directory.rglob("*"))


def test_idle_node_uses_little_disk_space(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    with cluster.client() as client:
        for key in ("a", "b", "c"):
            client.put(key, "v")
        for node in cluster.ids:
            cluster.stop(node)
        for node in cluster.ids:
            cluster.restart(node)
        assert client.get("c") == b"v"

    def idle_delay_elapsed() -> bool:
        """Returns whether all nodes have been up long enough to start idle-time work."""
        return all(status.fields["uptime_ms"] > 2000 for status in cluster.statuses().values())

    cluster.wait_for(idle_delay_elapsed, what="2 s of uptime")
    usage = {node: disk_bytes(cluster.data_dir(node)) for node in cluster.ids}
    assert max(usage.values()) < 4 << 20, usage
