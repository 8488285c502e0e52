"""Crashes a node before, during and after each disk operation.

After a restart, the node must have every acknowledged write and no other data. Unsynced data
survives a process crash, so these tests cover torn writes and incomplete files. Power loss is
simulated elsewhere.
"""

import secrets
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest

from kvcluster import Client, KvError, LocalCluster
from kvcluster.testing.disk_faults import Operation, When
from tests.py.support.clusters import PatientCluster
from tests.py.support.effort import sized

pytestmark = pytest.mark.usefixtures("data_in_memory")

# With these sizes, a few dozen writes cause checkpoints and recycle WAL segments.
SMALL_SIZES = {
    "memtable-bytes": 64 * 1024,
    "wal-checkpoint-bytes": 64 * 1024,
    "wal-segment-bytes": 128 * 1024,
    "retained-log-bytes": 16 * 1024,
}


def single_node_cluster() -> LocalCluster:
    """Returns a single-node cluster with a short election timeout."""
    return PatientCluster(1, options=SMALL_SIZES, election_timeout_ms=(20, 40), heartbeat_ms=5)


@dataclass
class WriteLog:
    """The acknowledged writes of a client, and the writes with an unknown outcome."""

    acknowledged: dict[str, bytes] = field(default_factory=dict)
    unknown: dict[str, list[bytes]] = field(default_factory=dict)

    def write(self, client: Client, key: str) -> bool:
        """Returns whether the write was acknowledged."""
        value = secrets.token_hex(1500).encode()
        try:
            client.put(key, value)
        except KvError:
            self.unknown.setdefault(key, []).append(value)
            return False
        self.acknowledged[key] = value
        self.unknown.pop(key, None)
        return True

    def check(self, found: dict[str, bytes], context: str) -> None:
        for key, value in self.acknowledged.items():
            allowed = [value, *self.unknown.get(key, [])]
            assert found.get(key) in allowed, f"{context}: {key} lost its acknowledged value"
        unexpected = found.keys() - self.acknowledged.keys() - self.unknown.keys()
        assert not unexpected, f"{context}: {unexpected} were never written"


def started_or_crashed(cluster: LocalCluster, node: int) -> bool:
    return cluster.exit_code(node) is not None or cluster.leader() is not None


def run_workload(cluster: LocalCluster, written: WriteLog, writes: int = 60) -> None:
    """Starts node 1 and writes to it. The node may crash at any time."""
    cluster.restart(1)
    cluster.wait_for(lambda: started_or_crashed(cluster, 1), what="startup")
    with Client(cluster.nodes, timeout=0.3, attempt_timeout=0.3, exactly_once=False) as client:
        for number in range(writes):
            if cluster.exit_code(1) is not None:
                return
            written.write(client, f"k{number % 10}")


def records(cluster: LocalCluster, node: int) -> dict[str, bytes]:
    return {record.key.decode(): record.value for record in cluster.local_range(node)}


def crash_points(last: int, sample: int, exhaustive: bool) -> Iterator[tuple[int, When]]:
    """Yields all crash points up to operation `last`, or about `sample` evenly spaced ones."""
    candidates = [(number, when) for number in range(1, last + 1) for when in When]
    if exhaustive or len(candidates) <= sample:
        yield from candidates
        return
    # A stride that is coprime to len(When) covers every value of When.
    stride = len(candidates) // sample
    stride += 1 if stride % len(When) == 0 else 0
    yield from candidates[::stride]


@pytest.fixture
def all_points(pytestconfig: pytest.Config) -> bool:
    return bool(pytestconfig.getoption("--all-crash-points"))


@pytest.mark.timeout(3600)
def test_crash_at_any_operation_keeps_acknowledged_writes(
    all_points: bool,
) -> None:
    with single_node_cluster() as cluster:
        written = WriteLog()
        before = cluster.disk_counters(1).operations
        run_workload(cluster, written)
        operations = cluster.disk_counters(1).operations - before
        assert operations > 100, "expected writes, syncs, checkpoints and segment rotation"
        crashes = 0
        sample = sized(brief=16, full=40)
        for number, when in crash_points(operations, sample, all_points):
            cluster.crash_at(1, number, when=when)
            run_workload(cluster, written)
            crashes += cluster.exit_code(1) is not None
            cluster.heal_disk(1)
            cluster.restart(1)
            cluster.wait_for_leader()
            written.check(records(cluster, 1), f"operation {number}, {when.name}")
        assert crashes > sample * 5 // 8


@pytest.mark.timeout(3600)
def test_crash_during_first_start_is_recoverable(all_points: bool) -> None:
    with single_node_cluster() as cluster, cluster.client() as client:
        operations = cluster.disk_counters(1).operations
        assert operations > 20
        for number, when in crash_points(operations, 15, all_points):
            cluster.kill(1)
            shutil.rmtree(cluster.data_dir(1))
            cluster.data_dir(1).mkdir()
            cluster.crash_at(1, number, when=when)
            cluster.restart(1)
            cluster.wait_for(lambda: started_or_crashed(cluster, 1), what="startup")
            cluster.heal_disk(1)
            cluster.restart(1)
            cluster.wait_for_leader()
            client.put("k", f"{number} {when.name}")


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("kinds", [Operation.WRITE, Operation.RENAME | Operation.DIRECTORY_SYNC])
def test_crash_during_snapshot_install_is_recoverable(all_points: bool, kinds: Operation) -> None:
    with PatientCluster(3, options=SMALL_SIZES) as cluster, cluster.client() as client:
        written = WriteLog()
        sample = range(1, 40) if all_points else (1, 3, 6, 12)
        for number in sample:
            lagging = cluster.followers()[0]
            cluster.kill(lagging)
            for count in range(60):
                assert written.write(client, f"k{count % 10}")
            when = list(When)[number % len(When)]
            cluster.crash_at(lagging, number, operations=kinds, when=when)
            cluster.restart(lagging)
            wait_for_crash_or_catch_up(cluster, lagging)
            cluster.heal_disk(lagging)
            if cluster.exit_code(lagging) is not None:
                cluster.restart(lagging)
            cluster.wait_for_convergence()
            cluster.assert_hashes_equal()
            written.check(records(cluster, lagging), f"operation {number}, {when.name}")
        events = {event.name for event in cluster.timeline()}
        assert "snapshot_installed" in events


def wait_for_crash_or_catch_up(cluster: LocalCluster, node: int) -> None:
    cluster.wait_for(
        lambda: cluster.exit_code(node) is not None or caught_up(cluster, node),
        what="a crash or catch-up",
    )


def caught_up(cluster: LocalCluster, node: int) -> bool:
    statuses = cluster.statuses()
    newest = max((status.commit_index for status in statuses.values()), default=0)
    return node in statuses and statuses[node].applied_index >= newest > 0
