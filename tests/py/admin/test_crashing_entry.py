"""Diagnosing and skipping a log entry that crashes every node."""

import re
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from kvcluster.native.raft import Entry, HardState
from kvcluster.native.wal import Wal
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.processes import kvcluster


@dataclass(frozen=True)
class Crashed:
    cluster: LocalCluster
    index: int

    @property
    def directories(self) -> list[Path]:
        return [self.cluster.data_dir(node) for node in self.cluster.ids]

    @property
    def report(self) -> str:
        return f"crashed with SIGABRT while applying entry {self.index} (command set, user alice)"


def append_crashing_entry(directories: list[Path]) -> int:
    """Appends a committed SET that fails a KV_CHECK, then an INCR. Returns the index of the SET.

    Both are copies of real entries. The SET is truncated, as if its encoder had a bug.
    """
    with Wal.open(directories[0]) as wal:
        entries, last = wal.recovered.entries, wal.last
    put = next(entry for entry in entries if b"poison" in entry.payload)
    incr = next(entry for entry in entries if b"counter" in entry.payload)
    for directory in directories:
        with Wal.open(directory) as wal:
            term = wal.hard_state.current_term + 1
            wal.append(
                entries=[
                    *(entry for entry in entries if entry.index > wal.last.index),
                    Entry(term, last.index + 1, put.kind, put.payload.partition(b"poison")[0]),
                    Entry(term, last.index + 2, incr.kind, incr.payload),
                ],
                hard_state=HardState(term, 0, last.index + 2),
                truncate_from=last.index + 1 if wal.last.index > last.index else None,
            )
            wal.sync()
    return last.index + 1


@pytest.fixture(scope="module")
def crashed() -> Iterator[Crashed]:
    with PatientCluster(faults=False) as cluster:
        with cluster.client() as client:
            client.execute_command("ACL", "SETUSER", "alice", "on", ">secret", "~*", "&*", "+@all")
        with cluster.client(username="alice", password="secret", exactly_once=False) as client:
            client.put("key", "poison")
            client.incr("counter")
        cluster.wait_for_convergence()
        cluster.kill_all()
        index = append_crashing_entry([cluster.data_dir(node) for node in cluster.ids])
        yield Crashed(cluster, index)


def test_last_log_line_names_entry_at_every_restart(crashed: Crashed) -> None:
    cluster = crashed.cluster
    for node in (*cluster.ids, 1):
        cluster.restart(node)
        assert cluster.wait_for_exit(node) == -signal.SIGABRT
        assert crashed.report in cluster.log(node).read_text().splitlines()[-1]


def test_recover_names_entry_that_crashes_it_too(crashed: Crashed, tmp_path: Path) -> None:
    result = kvcluster("recover", *crashed.directories, "--data-dir", tmp_path / "new", "--yes")
    assert result.returncode != 0
    assert crashed.report in result.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("option", "lost", "counter"), [("--skip", 1, b"2"), ("--stop-before", 2, b"1")]
)
def test_recover_omits_entry_and_lists_what_is_lost(
    crashed: Crashed,
    start_cluster: StartCluster,
    tmp_path: Path,
    option: str,
    lost: int,
    counter: bytes,
) -> None:
    target = ("--data-dir", tmp_path / "node-1", "--id", 1, "--yes")
    result = kvcluster("recover", *crashed.directories, option, crashed.index, *target)
    assert result.returncode == 0, result.stderr
    assert re.search(rf"set +alice +1 +{crashed.index} ", result.stdout)
    assert result.stdout.count(" alice ") == lost
    with start_cluster(directory=tmp_path, faults=False).client() as client:
        assert client.get("counter") == counter


def test_crashed_node_is_backed_up_without_entry(
    crashed: Crashed, start_cluster: StartCluster, tmp_path: Path
) -> None:
    file = tmp_path / "backup"
    result = kvcluster(
        "backup", file, "--data-dir", crashed.directories[0], "--skip", crashed.index
    )
    assert result.returncode == 0, result.stderr
    assert "These entries are omitted" in result.stderr
    with start_cluster(nodes=1, backup=file, faults=False).client() as client:
        assert client.get("counter") == b"2"


@pytest.mark.parametrize("option", ["--skip", "--stop-before"])
@pytest.mark.parametrize(("index", "error"), [(1, "already part of"), (10**9, "has no entry")])
def test_only_unapplied_entries_can_be_omitted(
    crashed: Crashed, option: str, index: int, error: str
) -> None:
    result = kvcluster("recover", *crashed.directories, option, index)
    assert result.returncode != 0
    assert error in result.stderr
