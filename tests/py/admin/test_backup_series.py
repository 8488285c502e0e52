"""Directories that receive the backups of more than one cluster."""

import random
import shutil
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from kvcluster import Client, LocalCluster, Unavailable, admin
from kvcluster.admin.backup_series import list_backups, prune_backups
from kvcluster.admin.online_backup import cluster_id
from tests.harness.commands import extract
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import kvcluster


@pytest.fixture(scope="module")
def golden(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The backups that version 0.3.0 wrote, and their key."""
    folder = tmp_path_factory.mktemp("golden")
    archive = Path(__file__).parents[2] / "data/golden/0.3.0/data.tar.xz"
    extract(archive, folder, "*.kvbackup", "identity.txt")
    return folder


def name(day: int, cluster: str = "") -> str:
    """Without a cluster, returns a name of version 0.3.0."""
    return f"202001{day:02}T000000Z{cluster and '-'}{cluster}.kvbackup"


def run(folder: Path, arguments: str, status: int = 0) -> str:
    result = kvcluster(*arguments.split(), cwd=folder)
    assert result.returncode == status, result.stderr
    return result.stdout + result.stderr


def test_backups_of_an_empty_cluster_do_no_harm(
    golden: Path, shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    real = admin.verify_backup(golden / "plain.kvbackup").cluster
    shutil.copy(golden / "plain.kvbackup", tmp_path / name(1))
    shutil.copy(golden / "plain.kvbackup", tmp_path / name(2, real))
    shutil.copy(golden / "encrypted.kvbackup", tmp_path / name(3))
    with shared_cluster.client() as client:
        empty = admin.take_backup(client, tmp_path / name(4)).cluster
    for day in (5, 6):
        shutil.copy(tmp_path / name(4), tmp_path / name(day, empty))
    before = set(tmp_path.iterdir())

    output = run(tmp_path, f"backup . --keep 1d --nodes {shared_cluster.address(1)}")
    assert before - set(tmp_path.iterdir()) == {tmp_path / name(4)}
    assert "kept 2 old backups of other clusters" in output
    assert "kept 1 old backup whose cluster cannot be read" in output
    [new] = set(tmp_path.iterdir()) - before
    assert empty in new.name

    listed = [line.split()[-2] for line in run(tmp_path, "backup list .").splitlines()]
    assert listed == [real[:8]] * 2 + ["unknown"] + [empty[:8]] * 3
    for command in ("restore . --data-dir node", "backup verify .", "export rdb --backup ."):
        error = run(tmp_path, f"{command} --identity {golden}/identity.txt", 2)
        assert all(part in error for part in ("2 clusters", name(3), new.name))
    assert set(tmp_path.iterdir()) - before == {new}


@pytest.mark.parametrize("scheme", ["", "file://"])
def test_only_complete_backups_of_the_cluster_count_as_its_newest(
    golden: Path, tmp_path: Path, scheme: str
) -> None:
    directory, data = f"{scheme}{tmp_path}", (golden / "plain.kvbackup").read_bytes()
    own, other = admin.verify_backup(golden / "plain.kvbackup").cluster, "f" * 32
    deleted = [f".{name(9, own)}.x.part", name(1)]
    foreign = [f".{name(9, other)}.x.part", name(5, other)]
    unreadable = {name(6): b"", name(7): data[:10], name(8): b"not a backup"}
    files = dict.fromkeys([*deleted, *foreign, name(2), name(3), name(4, own)], data) | unreadable
    for file, content in files.items():
        (tmp_path / file).write_bytes(content)
    assert prune_backups(directory, own, datetime.now(UTC), 1) == (deleted, foreign, [*unreadable])
    assert {file.name for file in tmp_path.iterdir()} == files.keys() - deleted


def test_encrypted_backup_with_an_old_name_is_identified_by_its_key(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    identity, recipient = admin.generate_key()
    (tmp_path / "key").write_text(identity)
    with shared_cluster.client() as client:
        client.put("more than a pipe holds", random.randbytes(1_000_000))
        old = admin.take_backup(client, tmp_path / name(1), recipients=[recipient])
        client.delete("more than a pipe holds")
        new = admin.take_backup(client, tmp_path / name(2, old.cluster))
    assert f"as of entry {new.index} " in run(tmp_path, "backup verify . --identity key")
    for identities in ([], [admin.generate_key()[0]]):
        with pytest.raises(ValueError, match=f"which cluster .*{name(1)}"):
            admin.verify_backup(tmp_path, identities=identities)


def test_stopped_node_of_a_restored_cluster_is_backed_up_under_the_new_id(
    golden: Path, start_cluster: StartCluster, tmp_path: Path
) -> None:
    shutil.copy(golden / "plain.kvbackup", tmp_path / name(1))
    cluster = start_cluster(nodes=1, faults=False, backup=tmp_path / name(1))
    with cluster.client() as client:
        restored = cluster_id(client)
    cluster.kill(1)
    output = run(tmp_path, f"backup . --keep 1d --data-dir {cluster.data_dir(1)}")
    assert "kept 1 old backup of other clusters" in output
    _, new = list_backups(tmp_path)
    assert new.named_cluster == admin.verify_backup(new.location).cluster == restored


def test_archiver_stores_no_base_backup_of_another_cluster(
    shared_cluster: LocalCluster,
    start_cluster: StartCluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    empty = start_cluster(nodes=1, faults=False)

    def take_from_replaced_node(_: Client, target: str, **options: Any) -> admin.BackupInfo:
        with empty.client() as client:
            return admin.take_backup(client, target, **options)

    with shared_cluster.client() as client:
        archiver = admin.Archiver(client, tmp_path / "archive", backup_every=0, keep=0)
        archiver.step()
        bases = set(tmp_path.glob("archive/*backup-*"))
        monkeypatch.setattr("kvcluster.admin.archiver.take_backup", take_from_replaced_node)
        with pytest.raises(Unavailable, match="belongs to cluster"):
            archiver.step()
    assert set(tmp_path.glob("archive/*backup-*")) == bases
