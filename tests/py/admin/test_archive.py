"""Continuous archiving and point-in-time recovery."""

import signal
import subprocess
import sys
from datetime import datetime, timedelta
from pathlib import Path

import fsspec
import pytest

from kvcluster import Corruption, LocalCluster, admin
from kvcluster.admin.archive import restore_archive
from kvcluster.admin.archive_catalog import Catalog
from kvcluster.admin.archiver import Archiver
from tests.harness.commands import capture
from tests.harness.processes import killed_on_exit
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import HANG_SECONDS, kvcluster


def idle_timestamp(cluster: LocalCluster) -> datetime:
    """Idles for 0.6 s and returns the midpoint, so that no write is close to it."""
    margin = timedelta(seconds=0.3)
    begin = datetime.now()
    cluster.wait_for(lambda: datetime.now() > begin + 2 * margin, what="a pause")
    return begin + margin


def test_restore_to_time_before_flushall(start_cluster: StartCluster, tmp_path: Path) -> None:
    old = start_cluster(faults=False)
    archive = tmp_path / "archive"
    with old.client() as client:
        client.put("before", "the archive")
        archiver = Archiver(client, archive)
        assert archiver.step() is False, "expected no entries after the backup"
        client.mset({f"key-{number}": number for number in range(1000)})
        client.execute_command("KV.ONCE", "a client", "1", "INCR", "once")
        before = idle_timestamp(old)
        client.execute_command("FLUSHALL")
        client.put("after", "v")
        assert archiver.step() is True
        assert archiver.step() is False

    new = tmp_path / "new"
    info = restore_archive(archive, new / "node-1", at=before)
    assert info.keys == 1002
    assert [entry.name for entry in new.iterdir()] == ["node-1"]
    with start_cluster(directory=new, faults=False).client() as client:
        assert client.get("key-999") == b"999"
        assert client.get("after") is None
        assert client.execute_command("KV.ONCE", "a client", "1", "INCR", "once") == 1
    assert restore_archive(archive, tmp_path / "all").keys == 1


def test_step_waits_for_slow_leader_disk(cluster: LocalCluster, tmp_path: Path) -> None:
    with cluster.client() as client:
        archiver = Archiver(client, tmp_path / "archive")
        archiver.step()
        cluster.slow_disk(cluster.wait_for_leader(), 100)
        for key in "abc":
            client.put(key, "v")
        archiver.step()
    assert restore_archive(tmp_path / "archive", tmp_path / "all").keys == 3


def test_resumed_archive_restores_to_any_index(start_cluster: StartCluster, tmp_path: Path) -> None:
    url = f"memory://{tmp_path}/archive"
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.client() as client:
        indices = []
        for number in range(4):
            client.put("k", number)
            indices.append(client.hash().index)
            Archiver(client, url, backup_every=0 if number == 2 else 1000).step()
    for number, index in enumerate(indices):
        info = restore_archive(url, tmp_path / f"at-{number}", index=index)
        assert info.index == index
    with pytest.raises(ValueError, match=f"ends at entry {indices[-1]}"):
        restore_archive(url, tmp_path / "later", index=indices[-1] + 1)
    with pytest.raises(ValueError, match="begins with entry"):
        restore_archive(url, tmp_path / "earlier", index=1)
    assert not (tmp_path / "later").exists()

    other = start_cluster(nodes=1, faults=False)
    with other.client() as client, pytest.raises(ValueError, match="of another cluster"):
        Archiver(client, url).step()

    filesystem, path = fsspec.core.url_to_fs(url)
    first = next(entry for entry in filesystem.ls(path, detail=False) if "/log-" in entry)
    filesystem.rm(first)
    with pytest.raises(Corruption, match="has a gap"):
        restore_archive(url, tmp_path / "gap", index=indices[1])


def test_archiver_takes_backup_after_log_compaction(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    options = {"retained-log-bytes": 1, "wal-checkpoint-bytes": 65_536}
    cluster = start_cluster(nodes=1, faults=False, options=options)
    with cluster.client() as client:
        archiver = Archiver(client, tmp_path / "archive")
        archiver.step()
        last = archiver.last_index
        for number in range(300):
            if number == 150:
                gap_time = idle_timestamp(cluster)
            client.put(f"key-{number}", "v" * 1000)
        cluster.wait_for(
            lambda: cluster.status(1).first_index > archiver.last_index + 1, what="log compaction"
        )
        applied = client.hash().index
        archiver.step()
        assert archiver.last_index == applied
    before, after = admin.archive_ranges(tmp_path / "archive")
    assert before.end < gap_time.astimezone() < after.start
    assert restore_archive(tmp_path / "archive", tmp_path / "edge", at=before.end).index == last
    assert restore_archive(tmp_path / "archive", tmp_path / "node").keys == 300
    with pytest.raises(Corruption, match=f"has a gap.*entry {last} is the last one"):
        restore_archive(tmp_path / "archive", tmp_path / "lost", at=gap_time)
    assert restore_archive(tmp_path / "archive", tmp_path / "first", index=last).keys == 0


def test_range_of_idle_cluster_keeps_growing(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.client() as client:
        client.put("k", "v")
        archiver = Archiver(client, tmp_path / "archive")
        archiver.step()
        archiver.step()
        idle = idle_timestamp(cluster)
        with pytest.raises(ValueError, match="ends at"):
            restore_archive(tmp_path / "archive", tmp_path / "node", at=idle)
        assert archiver.step() is False
    assert restore_archive(tmp_path / "archive", tmp_path / "node", at=idle).keys == 1


def test_missing_last_log_file_is_detected(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.client() as client:
        archiver = Archiver(client, tmp_path)
        archiver.step()
        client.put("k", "v")
        archiver.step()
    max(tmp_path.glob("log-*")).unlink()
    with pytest.raises(Corruption, match="has a gap"):
        restore_archive(tmp_path, tmp_path / "node")


def test_retention_of_encrypted_archive_keeps_the_whole_period(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    identity, recipient = admin.generate_key()
    archive = tmp_path / "archive"
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.client() as client:
        archiver = Archiver(client, archive, backup_every=0, recipients=[recipient])
        for number in range(4):
            client.put(f"key-{number}", "v")
            if number == 2:
                cutoff = idle_timestamp(cluster)
            archiver.step()
        with pytest.raises(ValueError, match="--recipient"):
            Archiver(client, archive)
    Catalog(archive).prune((datetime.now() - cutoff).total_seconds())
    data = [file for file in sorted(archive.iterdir()) if not file.suffix]
    assert [file.name[:3] for file in data] == ["bac"] * 3 + ["log"] * 2
    assert all(file.read_bytes().startswith(b"age-") for file in data)
    assert len(admin.archive_ranges(archive)) == 1
    assert restore_archive(archive, tmp_path / "node", at=cutoff, identities=[identity]).keys == 3


def test_archive_command_fails_fast_on_bad_credentials(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "keeper", "on", ">secret", "+@all", "~*")
        client.execute_command("ACL", "SETUSER", "default", "off")
    (tmp_path / "password").write_text("secret\n")
    auth_args = ["--nodes", cluster.address(1), "--password-file", "password", "--user"]

    refused = kvcluster("archive", "archive", *auth_args, "nobody", cwd=tmp_path)
    assert refused.returncode == 2, refused.stderr
    assert "wrong user or password" in refused.stderr
    result = kvcluster("backup", "take", "backup", *auth_args, "keeper", cwd=tmp_path)
    assert result.returncode == 0, result.stderr


def test_second_archiver_is_refused(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    nodes = ",".join(shared_cluster.nodes)
    command = [sys.executable, "-m", "kvcluster", "archive", str(tmp_path), "--nodes", nodes]
    with killed_on_exit(subprocess.Popen(command, stderr=subprocess.PIPE)) as first:
        assert first.stderr is not None
        assert b"add --keep" in first.stderr.readline()
        second = subprocess.run(command, capture_output=True, text=True)
    assert second.returncode == 2
    assert "in use by another archiver" in second.stderr


def test_archive_command_flushes_on_sigterm(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "kvcluster"]
    nodes = ",".join(shared_cluster.nodes)
    with subprocess.Popen(
        [*command, "archive", "archive", "--nodes", nodes], cwd=tmp_path, stderr=subprocess.PIPE
    ) as process:
        assert process.stderr is not None
        assert b"add --keep" in process.stderr.readline()
        assert b"archive: stored base backup 1" in process.stderr.readline()
        with shared_cluster.client() as client:
            client.put("last", "words")
        process.send_signal(signal.SIGTERM)
        assert process.wait(HANG_SECONDS) == 0
    restored = capture(*command, "restore", "archive", "--data-dir", "node", cwd=tmp_path)
    assert restored.returncode == 0, restored.stderr
    assert "restored into node: 1 key as of entry " in restored.stdout
