"""Multi-page collections in snapshots, backups and watches."""

import itertools
from pathlib import Path

import pytest
from redis.typing import FieldT

from kvcluster import Client, LocalCluster
from kvcluster.admin import take_backup
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import wait_for_log

TYPES = ("hash", "list", "set", "zset")
# Every 500th element is larger than a page.
ELEMENTS = [b"%04d" % n + b"." * (3000 if n % 500 == 0 else 50) for n in range(2000)]
SHORT_LOG = {
    "memtable-bytes": 64 * 1024,
    "wal-checkpoint-bytes": 64 * 1024,
    "retained-log-bytes": 16 * 1024,
}


def fill(client: Client, prefix: str, elements: list[bytes]) -> None:
    client.hset(f"{prefix}hash", mapping={each: each[:4] for each in elements})
    client.rpush(f"{prefix}list", *elements)
    client.sadd(f"{prefix}set", *elements)
    client.zadd(f"{prefix}zset", {each: -int(each[:4]) for each in elements})


def assert_contents(client: Client, prefix: str, elements: list[bytes]) -> None:
    assert client.hgetall(f"{prefix}hash") == {each: each[:4] for each in elements}
    assert client.lrange(f"{prefix}list", 0, -1) == elements
    assert client.smembers(f"{prefix}set") == set(elements)
    assert client.zrange(f"{prefix}zset", 0, -1) == elements[::-1]


def populate(client: Client) -> None:
    """Creates collections and deletes half of them. Later entries free the deleted pages."""
    fill(client, "kept:", ELEMENTS[:1500])
    fill(client, "deleted:", ELEMENTS)
    client.delete(*(f"deleted:{name}" for name in TYPES))


def assert_usable(cluster: LocalCluster) -> None:
    """Checks that existing collections can grow, and that new ones contain no old pages."""
    with cluster.client() as client:
        fill(client, "kept:", ELEMENTS[1500:])
        fill(client, "deleted:", ELEMENTS[:100])
        assert_contents(client, "kept:", ELEMENTS)
        assert_contents(client, "deleted:", ELEMENTS[:100])
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()


def test_lagging_node_receives_collections_in_snapshot(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=SHORT_LOG)
    lagging = cluster.followers()[0]
    cluster.kill(lagging)
    with cluster.client() as client:
        populate(client)
        written = max(status.last_index for status in cluster.statuses().values())

        def write_and_check_compacted() -> bool:
            client.put("filler", bytes(64 * 1024))
            return all(status.first_index > written for status in cluster.statuses().values())

        cluster.wait_for(write_and_check_compacted, what="compacted logs")
    cluster.restart(lagging)
    cluster.wait_for_convergence()
    assert_usable(cluster)
    wait_for_log(cluster, lagging, "snapshot_installed")


@pytest.mark.usefixtures("data_in_memory")
def test_checkpoints_and_hash_checks_progress_under_page_writes(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(options={"wal-checkpoint-bytes": 4 << 20})
    fields: dict[FieldT, bytes] = {}
    versions = itertools.count()

    def min_metric(name: str) -> int:
        return min(int(cluster.info(node)[name]) for node in cluster.ids)

    with cluster.client() as client:

        def write_until_advanced(name: str) -> None:
            def write_and_check() -> bool:
                value = b"%0600d" % next(versions)  # each field fills a page
                fields.update({b"%d" % n: value for n in range(3000)})
                client.hset("hash", mapping=fields)
                return min_metric(name) > start_index

            start_index = max(status.last_index for status in cluster.statuses().values())
            cluster.wait_for(write_and_check, what=f"a later {name} on all nodes")

        write_until_advanced("checkpoint_index")
        write_until_advanced("hash_verified")
    assert {cluster.info(node)["hash_mismatches"] for node in cluster.ids} == {"0"}
    for node in cluster.ids:
        cluster.kill(node)
    for node in cluster.ids:
        cluster.restart(node)
    with cluster.client() as client:
        assert client.hgetall("hash") == fields
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()


@pytest.mark.usefixtures("data_in_memory")
def test_info_reports_pending_lazy_free(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.node_client(1) as client:
        for _ in range(20):
            client.rpush("list", *[bytes(600)] * 2000)  # each fills a page
        assert cluster.info(1)["lazyfree_pending_objects"] == "0"
        cluster.slow_disk(1, 1000)  # Freeing the pages takes several syncs.
        client.delete("list")
    assert int(cluster.info(1)["lazyfree_pending_objects"]) > 0
    cluster.heal_disk(1)
    cluster.wait_for(
        lambda: cluster.info(1)["lazyfree_pending_objects"] == "0", what="lazy free to finish"
    )


def test_collections_survive_restore(start_cluster: StartCluster, tmp_path: Path) -> None:
    with start_cluster(nodes=1, faults=False).client() as client:
        populate(client)
        take_backup(client, tmp_path / "backup")
    restored = start_cluster(faults=False, backup=tmp_path / "backup")
    restored.wait_for(
        lambda: {each.phase for each in restored.statuses().values()} == {"serving"},
        what="all nodes to serve",
    )
    assert_usable(restored)


def test_watch_reports_keys_not_pages(client: Client) -> None:
    with client.watch_prefix("") as watch:

        def next_changes(count: int) -> list[tuple[str, str]]:
            return [(each.kind, each.key.decode()) for each in itertools.islice(watch, count)]

        fill(client, "", ELEMENTS)
        assert next_changes(4) == [("change", name) for name in TYPES]
        # These updates do not change the collection sizes.
        client.hset("hash", mapping={ELEMENTS[700]: "else"})
        client.lset("list", 700, ELEMENTS[701].decode())
        assert next_changes(2) == [("change", "hash"), ("change", "list")]
        client.rename("set", "renamed")
        assert sorted(next_changes(2)) == [("change", "renamed"), ("delete", "set")]
        client.delete("list")
        client.pexpire("zset", 1)
        assert next_changes(3) == [("delete", "list"), ("change", "zset"), ("expire", "zset")]
        client.put("last", "")
        assert next_changes(1) == [("put", "last")]
