"""The running archiver: outages, gaps, restarts and its reports."""

import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import redis

from kvcluster import Client, LocalCluster, StorageError, admin
from kvcluster.admin import archiver as archiver_module
from kvcluster.admin.archive_catalog import Catalog
from kvcluster.admin.online_backup import take_backup
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import in_background
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import HANG_SECONDS, kvcluster

SHORT_LOG = {"retained-log-bytes": 1 << 20, "wal-checkpoint-bytes": 65_536}


@contextmanager
def running(
    client: Client, archive: Path, log: list[str], *, every: float = 0.1, **options: Any
) -> Iterator[Future[None]]:
    archiver = admin.Archiver(client, archive, log=log.append, **options)
    with in_background(partial(archiver.run, every=every)) as [run]:
        yield run


def wait_for_message(log: list[str], words: str) -> None:
    wait_until(lambda: any(words in line for line in log), what=words)


def compact_log(cluster: LocalCluster, client: Client, *, is_read: bool = False) -> None:
    """Writes until no node has the current entries. `is_read` waits for a reader in between."""
    index = client.status().commit_index
    while min(status.first_index for status in cluster.statuses().values()) <= index + 1:
        client.set("filler", "v" * 400_000)
        if is_read:
            client.config_resetstat()
            wait_until(lambda: log_reads(client) >= 2, what="a read of the log")


def log_reads(client: redis.Redis) -> int:
    return int(client.info("commandstats").get("cmdstat_kv.backup|log", {"calls": 0})["calls"])


def reported(client: Client, name: str) -> int:
    return int(client.config_get(name)[name] or 0)


@pytest.mark.parametrize("delay", ["interval", "base backup", "outage of the target"])
def test_log_is_read_during_a_delay(
    start_cluster: StartCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, delay: str
) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=SHORT_LOG)
    archive, away, log = tmp_path / "archive", tmp_path / "away", list[str]()
    taken, proceed = threading.Event(), threading.Event()

    def slow_backup(*arguments: Any, **options: Any) -> admin.BackupInfo:
        info = take_backup(*arguments, **options)
        taken.set()
        assert delay != "base backup" or proceed.wait(HANG_SECONDS)
        return info

    monkeypatch.setattr(archiver_module, "take_backup", slow_backup)
    every = 1000 if delay == "interval" else 0.1
    with cluster.client() as client, running(client, archive, log, every=every):
        assert taken.wait(HANG_SECONDS)
        if delay != "base backup":
            wait_for_message(log, "stored base backup 1")
        if delay == "outage of the target":
            archive.rename(away)
            wait_for_message(log, "storing the log failed")
        compact_log(cluster, client, is_read=True)
        client.set("last", 1)
        proceed.set()
        if delay == "outage of the target":
            away.rename(archive)
            wait_for_message(log, "storing the log works again")
    assert not [line for line in log if "gap" in line]
    assert [base.number for base in Catalog(archive).bases] == [1]
    assert admin.restore_archive(archive, tmp_path / "node").keys == 2


def test_archiver_survives_failover_and_outage(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(faults=False)
    archive, log = tmp_path / "archive", list[str]()
    with (
        cluster.client(timeout=30) as client,
        cluster.client(timeout=2) as own,
        running(own, archive, log, every=1000),
    ):
        wait_for_message(log, "stored base backup 1")
        cluster.kill(first := cluster.wait_for_leader())
        client.set("after the failover", 1)
        # The two clients may have failed over to different nodes, and each node has its own counts.
        first_survivor, second_survivor = map(cluster.node_client, cluster.running)
        with first_survivor as one, second_survivor as other:
            goal = log_reads(one) + log_reads(other) + 2
            wait_until(lambda: log_reads(one) + log_reads(other) >= goal, what="log reads")
        cluster.kill_all()
        wait_for_message(log, "reading the log failed")
        wait_until(lambda: Catalog(archive).logs, what="a log file")
        assert admin.restore_archive(archive, tmp_path / "during").keys == 1
        for node in {1, 2, 3} - {first}:
            cluster.restart(node)
        wait_for_message(log, "reading the log works again")
        client.set("after the outage", 1)
    assert len(admin.archive_ranges(archive)) == 1
    assert admin.restore_archive(archive, tmp_path / "after").keys == 2


def test_gap_is_reported_everywhere(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=SHORT_LOG)
    archive, log = tmp_path / "archive", list[str]()
    with cluster.client() as client, cluster.client(username="backup", password="p") as own:
        rules = "on >p +kv.backup +kv.status +dbsize %R~*"
        client.execute_command("ACL", "SETUSER", "backup", *rules.split())
        with running(own, archive, log):
            wait_until(lambda: reported(client, "last-archive-time"), what="a report")
        assert reported(client, "last-archive-gap-time") == 0
        client.set("lost", 1)
        lost = datetime.now(UTC)
        compact_log(cluster, client)
        with running(own, archive, log):
            wait_for_message(log, "stored base backup 2")
        assert reported(client, "last-archive-gap-time") > 0
    assert len([line for line in log if "has a gap" in line]) == 1
    before, gap, after = kvcluster("backup", "list", archive).stdout.splitlines()
    assert gap == f"gap between {before.split()[2]} and {after.split()[0]}"
    refused = kvcluster("restore", archive, "--at", lost.isoformat(), "--dir", tmp_path / "new")
    assert refused.returncode != 0
    assert gap in refused.stderr


def test_gap_is_reported_after_a_restart_without_a_new_base_backup(
    start_cluster: StartCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise StorageError("no space")

    cluster = start_cluster(nodes=1, faults=False, options=SHORT_LOG)
    with cluster.client() as client:
        admin.Archiver(client, tmp_path).step()
        compact_log(cluster, client)
        with monkeypatch.context() as patch:
            patch.setattr(archiver_module, "take_backup", fail)
            archiver = admin.Archiver(client, tmp_path)
            for number in range(2):
                client.set("k", number)
                with pytest.raises(StorageError):
                    archiver.step()
        assert kvcluster("backup", "list", tmp_path).stdout.endswith("and the next base backup\n")
        assert reported(client, "last-archive-gap-time") == 0
        admin.Archiver(client, tmp_path).step()
        assert reported(client, "last-archive-gap-time") > 0
    assert len(admin.archive_ranges(tmp_path)) == 2


def test_entries_that_the_leader_compacted_come_from_another_node(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(faults=False, options=SHORT_LOG)
    leader = cluster.wait_for_leader()
    keeper = leader % 3 + 1
    cluster.stop(keeper)
    cluster.restart(keeper, options={"retained-log-bytes": 1 << 30})
    cluster.wait_for_convergence()
    with cluster.client() as client:
        archiver = admin.Archiver(client, tmp_path)
        archiver.step()
        while cluster.status(leader).first_index <= archiver.last_index + 1:
            client.set("filler", "v" * 100_000)
            cluster.wait_for_convergence()
        archiver.step()
    assert len(Catalog(tmp_path).bases) == 1


def test_refused_report_does_not_stop_the_archiver(
    start_cluster: StartCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    log: list[str] = []
    monkeypatch.setattr(archiver_module, "record_backup", lambda own: own.execute_command("NONE"))
    with cluster.client() as client, running(client, tmp_path / "archive", log):
        wait_for_message(log, "reporting to the cluster failed")
        client.set("k", 1)
    assert admin.restore_archive(tmp_path / "archive", tmp_path / "node").keys == 1


def test_running_archiver_deletes_old_and_unfinished_files(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    leftovers = [tmp_path / ".backup-000900.x.part", tmp_path / f"log-{900:020}-{901:020}"]
    foreign = tmp_path / ".notes.x.part"
    for file in (*leftovers, foreign):
        file.touch()
    log: list[str] = []
    with shared_cluster.client() as client, running(client, tmp_path, log, backup_every=0, keep=0):
        wait_for_message(log, "stored base backup 3")
    assert not any(file.exists() for file in (*leftovers, tmp_path / "backup-000001"))
    assert foreign.exists()
    assert len(admin.archive_ranges(tmp_path)) == 1
