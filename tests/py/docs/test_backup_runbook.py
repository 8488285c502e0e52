"""The procedures in docs/runbooks/backup.md."""

import os
import signal
import subprocess
import sys
import time
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import pytest
import yaml

from kvcluster import LocalCluster, admin
from kvcluster.admin.backup_series import backup_location, list_backups, prune_backups
from kvcluster.admin.online_backup import cluster_id
from kvcluster.cli.backup_options import read_keys
from kvcluster.client.replies import mapping
from tests.py.support import processes
from tests.py.support.clusters import StartCluster
from tests.py.support.docs_sandbox import Sandbox

BACKUP_SCRIPT = """
kvcluster up
kvcluster put greeting before
kvcluster backup monday.kvbackup
kvcluster backup verify monday.kvbackup
kvcluster put greeting after
kvcluster down
kvcluster restore monday.kvbackup --dir data/restored
kvcluster up --dir data/restored
kvcluster get greeting --dir data/restored     # before
kvcluster down --dir data/restored
"""
ARCHIVE_SCRIPT = """
kvcluster up
kvcluster archive data/archive --every 1s &
until [ -e data/archive/backup-000001.json ]; do sleep 1; done
kvcluster put greeting hello
sleep 1; before=$(date -u +%FT%T.%3NZ); sleep 1
redis-cli -p 9001 flushall
kill $!; wait $!                               # archives the remaining entries
kvcluster down
kvcluster restore data/archive --at "$before" --dir data/undone
kvcluster up --dir data/undone
kvcluster get greeting --dir data/undone       # hello
kvcluster down --dir data/undone
"""


def kvcluster(folder: Path, arguments: str, status: int = 0) -> str:
    result = processes.kvcluster(*arguments.split(), cwd=folder)
    assert result.returncode == status, result.stderr
    return result.stderr if status else result.stdout


def run_script(folder: Path, script: str) -> list[str]:
    script = script.replace(" up --dir", " up --port 0 --dir")
    return Sandbox(folder).run_with_cluster(f"source .venv/bin/activate\n{script}").splitlines()


def test_backup_and_restore(tmp_path: Path) -> None:
    lines = run_script(tmp_path, BACKUP_SCRIPT)
    assert "before" in lines
    assert "after" not in lines


@pytest.mark.full
def test_archive_recovers_from_flushall(tmp_path: Path) -> None:
    assert "hello" in run_script(tmp_path, ARCHIVE_SCRIPT)


def test_encrypted_backup_needs_its_key(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    (tmp_path / "public").write_text(kvcluster(tmp_path, "backup keygen key"))
    assert (tmp_path / "key").stat().st_mode & 0o777 == 0o600
    assert "File exists" in kvcluster(tmp_path, "backup keygen key", 1)
    kvcluster(tmp_path, f"backup new/ --recipient public --nodes {shared_cluster.address(1)}")
    assert "is encrypted" in kvcluster(tmp_path, "restore new --data-dir node", 2)
    for command in ("backup verify new", "restore new --data-dir node", "export rdb --backup new"):
        kvcluster(tmp_path, f"{command} --identity key")
    kvcluster(tmp_path, "export rdb --backup new --identity key --recipient public --force")
    assert (tmp_path / "rdb").read_bytes().startswith(b"age-")


def test_private_key_in_place_of_its_file_is_not_printed() -> None:
    with pytest.raises(ValueError, match=r"^a private key belongs in a file"):
        read_keys(Path(f"# comment\n{admin.generate_key()[0]}"))


@pytest.mark.parametrize(("days", "deleted"), [(1, 3), (4, 1), (5, 0)])
def test_retention_keeps_the_period_and_three_backups(
    tmp_path: Path, days: int, deleted: int
) -> None:
    cluster, now = "a" * 32, datetime(2020, 1, 6, tzinfo=UTC)
    names = [f"2020010{day}T000000Z-{cluster}.kvbackup" for day in range(1, 7)]
    for name in names:
        (tmp_path / name).touch()
    assert prune_backups(tmp_path, cluster, now, days * 86_400).deleted == names[:deleted]


def test_retention_deletes_only_old_backups_and_only_after_success(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    with shared_cluster.client() as client:
        end = f"-{cluster_id(client)}.kvbackup"
    recent = f"{datetime.now(UTC) - timedelta(days=13):%Y%m%dT%H%M%SZ}{end}"
    third = f"20210101T000000Z{end}"
    kept = {tmp_path / third, tmp_path / recent, tmp_path / "monday.kvbackup"}
    old = {tmp_path / f"20200101T000000Z{end}", tmp_path / f".20200102T000000Z{end}.x.part"}
    for file in kept | old:
        file.touch()
    backup = f"backup . --nodes {shared_cluster.address(1)}"
    for ambiguous in ("14", "6m", "0d"):
        assert "unit" in kvcluster(tmp_path, f"{backup} --keep {ambiguous}", 2)
    assert "invalid recipient" in kvcluster(tmp_path, f"{backup} --keep 14d --recipient age1x", 2)
    assert set(tmp_path.iterdir()) == kept | old
    kvcluster(tmp_path, f"{backup} --keep 14d")
    [new] = set(tmp_path.iterdir()) ^ kept
    listing = kvcluster(tmp_path, "backup list .").splitlines()
    assert [line.split("/")[-1] for line in listing] == [third, recent, new.name]
    assert admin.verify_backup(tmp_path) == admin.verify_backup(new)


def test_only_stored_backups_are_recorded_and_the_time_is_durable(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(faults=False)

    def times() -> list[int]:
        states = (mapping(status.fields["state"]) for status in cluster.statuses().values())
        return [state["last_backup_time"] for state in states]

    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "backup", "on", "nopass", "%R~*")
        client.execute_command("ACL", "SETUSER", "backup", "+kv.backup", "+kv.status", "+dbsize")
        login = f"--user backup --nodes {cluster.address(1)}"
        kvcluster(tmp_path, f"backup missing/file {login}", 3)
        with Path("/dev/full").open("wb") as full:
            command = [sys.executable, "-m", "kvcluster", "backup", "-", *login.split()]
            failed = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, check=False)
        assert b"No space left" in failed.stderr
        kvcluster(tmp_path, f"export rdb {login}")
        assert times() == [0, 0, 0]
        kvcluster(tmp_path, f"backup - {login}")
        assert max(times()) > 0
        client.config_set("last-backup-time", 0)
        began = int(time.time())
        kvcluster(tmp_path, f"backup take file {login}")
        client.flushall()
    recorded = max(times())
    assert began <= recorded <= time.time()
    for node in (1, 2, 3):
        cluster.kill(node)
    for node in (1, 2, 3):
        cluster.restart(node)
    cluster.wait_for(lambda: times() == [recorded] * 3, what="the backup time")


def test_compose_service_repeats_backups_and_deletes_old_ones(
    shared_cluster: LocalCluster, repository: Path, tmp_path: Path
) -> None:
    compose = yaml.safe_load((repository / "deploy/docker/redis/three-nodes.yaml").read_text())
    command = [word.replace("$$", "$") for word in compose["services"]["backup"]["command"]]
    with shared_cluster.client() as client:
        old = Path(backup_location(tmp_path, datetime(2020, 1, 1, tzinfo=UTC), cluster_id(client)))
    old.touch()
    env = os.environ | {
        "BACKUP_EVERY": "0.02min",
        "BACKUP_KEEP": "14d",
        "KVCLUSTER_NODES": shared_cluster.address(1),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    with subprocess.Popen(command, cwd=tmp_path, env=env, start_new_session=True) as service:
        try:
            shared_cluster.wait_for(lambda: not old.exists(), what="the old backup's deletion")
        finally:
            os.killpg(service.pid, signal.SIGKILL)
    assert len(list_backups(tmp_path)) >= 3
    assert admin.verify_backup(tmp_path).cluster in old.name


@pytest.mark.parametrize("hours", [-8, 5.5])
def test_listed_range_is_restorable_in_any_zone(
    shared_cluster: LocalCluster, tmp_path: Path, hours: float
) -> None:
    with shared_cluster.client() as client:
        admin.Archiver(client, tmp_path / "archive").step()
    start, _, listed_end, *_ = kvcluster(tmp_path, "backup list archive").split()
    end = datetime.fromisoformat(listed_end).astimezone(timezone(timedelta(hours=hours)))
    kvcluster(tmp_path, f"restore archive --data-dir start --at {start}")
    kvcluster(tmp_path, f"restore archive --data-dir end --at {end.isoformat()}")
    late = (end + timedelta(milliseconds=1)).isoformat()
    error = kvcluster(tmp_path, f"restore archive --data-dir late --at {late}", 2)
    assert f"ends at {listed_end}" in error
