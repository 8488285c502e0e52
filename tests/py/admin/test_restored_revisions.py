"""Tests that revisions increase across a restore, and that very large revisions work."""

import json
import re
from pathlib import Path
from urllib.request import urlopen

import pytest
import redis

from kvcluster import Client, CommandError, Compacted, LocalCluster, NodeFailed, admin
from kvcluster.admin.backup import restore_backup
from tests.py.support.clusters import StartCluster

MAX_FIRST_REVISION = 9 * 10**15


@pytest.fixture
def backup(shared_cluster: LocalCluster, tmp_path: Path) -> Path:
    with shared_cluster.client() as client:
        admin.take_backup(client, tmp_path / "backup")
    return tmp_path / "backup"


def write(client: Client) -> int:
    client.put("key", "value")
    return int(client.execute_command("KV.GET", "key")[1])


def test_revisions_increase_across_repeated_restores(
    shared_cluster: LocalCluster, start_cluster: StartCluster, backup: Path, tmp_path: Path
) -> None:
    with shared_cluster.client() as client:
        token = max(write(client) for _ in range(20))
    for name in ("second", "first"):  # Revisions follow start order, not restore order.
        restore_backup(backup, tmp_path / name / "node-1")
    for name in ("first", "second"):
        with start_cluster(nodes=1, directory=tmp_path / name, faults=False).client() as client:
            with pytest.raises(Compacted):
                client.watch_prefix("key", from_revision=token + 1)
            previous, token = token, write(client)
            assert previous < token < 2**53


def test_cluster_works_at_max_first_revision(
    start_cluster: StartCluster, backup: Path, tmp_path: Path
) -> None:
    restore_backup(backup, tmp_path / "new" / "node-1", min_revision=MAX_FIRST_REVISION)
    ports = tmp_path / "ports.json"
    cluster = start_cluster(
        directory=tmp_path / "new",
        faults=False,
        node_options={1: {"http-port": 0, "ports-file": str(ports)}},
    )
    with cluster.client() as client:
        first = write(client)
        assert first > MAX_FIRST_REVISION
        second = client.execute_command("KV.CAS", "key", first, "swapped")
        cluster.wait_for_convergence()
        cluster.kill_all()
        for node in cluster.ids:
            cluster.restart(node)
        leader = cluster.wait_for_leader()
        with client.watch_prefix("key", from_revision=first + 1) as watch:
            assert next(watch).revision == second
    with (
        redis.Redis(port=cluster.port(leader), db=15) as redis_py,
        redis_py.pipeline() as transaction,
    ):
        redis_py.set("present", 1)
        transaction.watch("present", "missing")
        transaction.multi()
        transaction.incr("present")
        assert transaction.execute() == [2]
    cluster.assert_hashes_equal()
    port = json.loads(ports.read_text())["http_port"]
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        [applied] = re.findall(rb"\nkvcluster_applied_index (\d+)\n", response.read())
    assert second < int(applied) <= cluster.status(1).applied_index


def test_min_revision_above_limit_is_rejected(backup: Path, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="exceeds the limit"):
        restore_backup(backup, tmp_path / "new", min_revision=MAX_FIRST_REVISION + 1)
    assert not (tmp_path / "new").exists()


def test_corrupt_min_revision_fails_startup(
    start_cluster: StartCluster, backup: Path, tmp_path: Path
) -> None:
    restore_backup(backup, tmp_path / "node-1", min_revision=2**52)
    (tmp_path / "node-1" / "MIN_REVISION").write_bytes(bytes(12))
    with pytest.raises(NodeFailed, match="MIN_REVISION is corrupt"):
        start_cluster(nodes=1, directory=tmp_path, faults=False)


def test_watch_accepts_next_revision_but_not_future_one(
    shared_cluster: LocalCluster,
) -> None:
    with shared_cluster.client() as writer:
        writer.execute_command("ACL", "SETUSER", "watcher", "on", ">secret", "~k*", "+@all")
        for node in shared_cluster.nodes:
            with Client([node], home=node, username="watcher", password="secret") as client:
                client.watch_prefix("key", from_revision=write(writer) + 1).close()
                with pytest.raises(CommandError, match="is in the future"):
                    client.watch_prefix("key", from_revision=2**52)
