"""Tests recovery from quorum loss, and that it is rejected while a quorum exists."""

import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from kvcluster import LocalCluster, StorageError, Unavailable, admin
from kvcluster.admin.backup import verify_backup
from kvcluster.admin.member_probe import MemberProbe, Presence
from kvcluster.admin.recovery import (
    backup_directory,
    inspect_directory,
    may_lack_writes,
    newest_of,
    recover,
)
from kvcluster.native.binaries import find_binary
from tests.py.support.clusters import ELECTION_TIMEOUT_MS, StartCluster
from tests.py.support.processes import kvcluster


def fill(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        client.mset({f"key-{number}": number for number in range(100)})
        client.execute_command("KV.ONCE", "a client", "1", "INCR", "once")
    cluster.wait_for_convergence()


def test_recovery_from_single_survivor(start_cluster: StartCluster, tmp_path: Path) -> None:
    old = start_cluster(faults=False)
    fill(old)
    survivor = str(old.data_dir(3))
    assert "in use by process" in kvcluster("recover", survivor).stderr
    old.kill(3)
    rejected = kvcluster("recover", survivor, "--yes")
    assert rejected.returncode == 1
    assert "nodes 1 and 2 of 3 respond, which is a majority" in rejected.stderr

    old.kill_all()
    new = tmp_path / "new"
    before = {file: file.read_bytes() for file in Path(survivor).rglob("*") if file.is_file()}
    dry_run = kvcluster("recover", survivor, "--data-dir", str(new / "node-3"))
    assert dry_run.returncode == 0, dry_run.stderr
    assert "1 of 3 members, a minority" in dry_run.stdout
    assert "Nothing was changed." in dry_run.stdout
    assert not new.exists()
    result = kvcluster("recover", survivor, "--data-dir", str(new / "node-3"), "--yes")
    assert result.returncode == 0, result.stderr
    after = {file: file.read_bytes() for file in Path(survivor).rglob("*") if file.is_file()}
    changed = {file.name for file in before | after if before.get(file) != after.get(file)}
    assert changed <= {"LOCK", "lock.mdb"}

    with start_cluster(directory=new, faults=False).client() as client:
        assert client.get("key-99") == b"99"
        assert client.execute_command("KV.ONCE", "a client", "1", "INCR", "once") == 1


def test_lagging_survivor_serves_alone_and_grows(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    """Covers the recovery in docs/guides/second-site.md."""
    old = start_cluster(faults=False)
    with old.client() as client:
        client.rpush("writes", "replicated")
        old.wait_for_convergence()
        old.kill(3)
        client.rpush("writes", "lost")
    old.kill_all()

    recover([inspect_directory(old.data_dir(3))], tmp_path / "new" / "node-1", node=1)
    new = start_cluster(
        nodes=1, directory=tmp_path / "new", faults=False, election_timeout_ms=ELECTION_TIMEOUT_MS
    )
    with new.client() as client:
        client.rpush("writes", "alone")
    for _ in range(2):
        new.add_node()
    new.wait_for_convergence()
    new.kill(1)
    with new.client() as client:
        assert client.lrange("writes", 0, -1) == [b"replicated", b"alone"]


def test_old_members_stop_at_the_recovered_node_until_that_is_undone(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(faults=False)
    fill(cluster)
    cluster.kill_all()
    cluster.data_dir(3).rename(tmp_path / "old")
    recover([inspect_directory(tmp_path / "old")], cluster.data_dir(3))
    for node in 3, 1, 2:
        cluster.restart(node)
    for node in 1, 2:
        cluster.wait_for((cluster.data_dir(node) / "FENCED").exists, what="the marker")
    cluster.kill_all()
    cluster.restart(1)
    status = cluster.status(1)
    assert (status.phase, status.ready) == ("fenced", False)
    assert "delete the file FENCED" in status.message

    cluster.kill(1)
    for node in 1, 2:
        (cluster.data_dir(node) / "FENCED").unlink()
        cluster.restart(node)
    cluster.wait_for_leader()
    with cluster.client() as client:
        assert client.get("key-99") == b"99"


def test_recovery_is_rejected_after_scale_down(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    removed_dir = cluster.data_dir(3)
    with cluster.client() as client:
        admin.remove_member(client, 3)
        cluster.wait_for(lambda: len(cluster.running) == 2, what="the exit of node 3")
        admin.remove_member(client, 2)
        cluster.wait_for(lambda: len(cluster.running) == 1, what="the exit of node 2")
    cluster.wait_for_leader()
    rejected = kvcluster("recover", str(removed_dir), "--yes")
    assert rejected.returncode == 1
    assert "node 1 is the leader after a membership change" in rejected.stderr


def test_recovery_from_majority_loses_no_writes(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    old = start_cluster(faults=False)
    fill(old)
    old.kill(1)
    with old.client() as client:
        client.put("after", "v")
    old.wait_for_convergence()
    old.kill_all()
    survivors = [inspect_directory(old.data_dir(node)) for node in (1, 2)]
    assert newest_of(survivors).node == 2
    assert not may_lack_writes(survivors)
    assert may_lack_writes(survivors[:1])
    recover(survivors, tmp_path / "node")
    assert inspect_directory(tmp_path / "node").last_index == survivors[1].last_index


def test_inspect_rejects_invalid_or_locked_directory(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    with pytest.raises(StorageError, match="is not a kvcluster data directory"):
        inspect_directory(tmp_path)
    with pytest.raises(Unavailable, match="in use by process"):
        inspect_directory(shared_cluster.data_dir(1))


def test_directories_from_different_clusters_are_rejected(start_cluster: StartCluster) -> None:
    clusters = [start_cluster(nodes=1, faults=False) for _ in range(2)]
    for each in clusters:
        each.kill(1)
    survivors = [inspect_directory(each.data_dir(1)) for each in clusters]
    with pytest.raises(ValueError, match="different clusters"):
        newest_of(survivors)


def lose_two_disks(cluster: LocalCluster) -> None:
    """Restarts nodes 1 and 2 with empty disks. Kills node 3 once it reports the lost quorum."""
    fill(cluster)
    for node in (1, 2):
        cluster.kill(node)
        shutil.rmtree(cluster.data_dir(node))
    for node in (1, 2):
        cluster.restart(node)
    wait_for_why(cluster, 3, b"the quorum is lost: node(s) 1,2 came back with an empty")
    wait_for_why(cluster, 2, b"this node has an empty data directory")
    cluster.kill(3)


def wait_for_why(cluster: LocalCluster, node: int, expected: bytes) -> None:
    cluster.wait_for(
        lambda: expected in cluster.status(node).fields["message"], what=f"KV.WHY of node {node}"
    )


def test_members_with_empty_disks_do_not_block_recovery(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    lose_two_disks(cluster)
    old = cluster.data_dir(3).rename(cluster.directory / "old")
    target = ("--data-dir", str(cluster.data_dir(3)), "--min-revision", str(2**52))
    result = kvcluster("recover", str(old), *target, "--yes")
    assert result.returncode == 0, result.stderr
    assert "Node 1 runs with an empty data directory." in result.stdout
    cluster.restart(3)
    cluster.wait_for_leader()
    with cluster.client() as client:
        assert client.get("key-99") == b"99"
        assert client.execute_command("KV.CAS", "lock", 0, "holder") > 2**52


def test_unidentified_members_block_recovery(start_cluster: StartCluster, tmp_path: Path) -> None:
    password = tmp_path / "password"
    password.touch(mode=0o600)
    password.write_text("secret")
    cluster = start_cluster(options={"requirepass-file": str(password)})  # has separate peer ports
    lose_two_disks(cluster)
    survivor = str(cluster.data_dir(3))
    rejected = kvcluster("recover", survivor)
    assert rejected.returncode == 1
    assert "cannot identify nodes 1 and 2" in rejected.stderr
    auth_args = ("--nodes", ",".join(cluster.nodes), "--password-file", str(password))
    result = kvcluster("recover", survivor, *auth_args)
    assert result.returncode == 0, result.stderr


def test_probe_ignores_proxy_and_other_cluster(shared_cluster: LocalCluster) -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        members = {1: proxy.getsockname(), 2: ("127.0.0.1", shared_cluster.port(2))}
        findings = MemberProbe().survey("ab" * 16, members)
    assert [each.presence for each in findings.values()] == [Presence.ABSENT, Presence.REPLACED]


def test_offline_backup_matches_online_backup(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(faults=False)
    fill(cluster)
    with cluster.client(db=7) as client:
        client.execute_command("HSET", "hash", "field", "value")
        client.execute_command("RPUSH", "list", *range(1000))
        online = admin.take_backup(client, tmp_path / "online")
    cluster.wait_for_convergence()
    file = tmp_path / "offline"
    with pytest.raises(Unavailable, match="in use by process"):
        backup_directory(cluster.data_dir(1), file)
    cluster.kill_all()
    for node in cluster.ids:  # Only the source of the online backup has a checkpoint.
        offline = backup_directory(cluster.data_dir(node), file)
        assert verify_backup(file) == offline
        assert offline.records == online.records


@pytest.mark.parametrize("other_file", ["LOCK", "PASSWORDS"])
def test_advice_for_a_lost_identity_file_finds_the_data(
    start_cluster: StartCluster, other_file: str
) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.client() as client:
        client.put("key", "value")
    cluster.stop(1)
    directory = cluster.data_dir(1)
    (directory / other_file).touch()
    (directory / "identity").unlink()
    command = [str(find_binary("kvstore")), "--port=0", f"--data-dir={directory}"]
    start = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert "an empty one suffices for `kvcluster recover`" in start.stderr
    (directory / "identity").touch()
    assert "has every acknowledged write" in kvcluster("recover", str(directory)).stdout
