"""Checks on disk usage, sync ordering and alarms after a chaos run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from kvcluster.errors import Timeout
from kvcluster.process.timeline import Event
from kvcluster.testing.chaos.faults import InjectedFault
from kvcluster.testing.chaos.plan import FILE_CORRUPTION
from kvcluster.testing.chaos.verdict import Check
from kvcluster.testing.disk_faults import Operation, SyncViolation, Unsynced
from kvcluster.testing.local_cluster import LocalCluster


@dataclass(frozen=True, slots=True)
class _Exemption:
    """Matches the fields of a `SyncViolation`. Files are shell patterns."""

    file: str
    kind: Unsynced | None = None
    operation: Operation = Operation.ANY
    target: str = "*"

    def covers(self, violation: SyncViolation) -> bool:
        return (
            fnmatchcase(violation.file, self.file)
            and self.kind in (None, violation.kind)
            and violation.operation in self.operation
            and fnmatchcase(violation.target, self.target)
        )


_SYNC_EXEMPTIONS = (
    # Recovery does not need caches, spares, locks or quarantined files.
    _Exemption("changes*"),
    _Exemption("spare-*"),
    _Exemption("lock.mdb"),
    _Exemption("damaged-*"),
    # An obsolete checkpoint is removed with one sync at the end.
    _Exemption("data.mdb", Unsynced.REMOVAL),
    _Exemption("closed", Unsynced.REMOVAL, Operation.REMOVE, "data.mdb"),
)
# Files that must be durable before another is renamed. Unrelated files may still be unsynced.
_DEPENDS_ON = {"CURRENT": "data.mdb"}
# Enough data to trigger several checkpoints and exceed the log's size limit.
_VALUES = 800
_VALUE_BYTES = 10_000
_KEYS = 20
_MAX_LOG_BYTES = 4 << 20
_MAX_DIRECTORY_BYTES = 12 << 20
_TIMEOUT_SECONDS = 30.0
_ALARMS = frozenset({"damaged", "diverged", "repair", "repair_hopeless"})


def check_disk_usage(cluster: LocalCluster) -> Check:
    """Checks that every node checkpoints and truncates its log. Raises `KvError` if writes fail."""
    name = "disk usage stays bounded"
    with cluster.client() as client:
        for number in range(_VALUES):
            client.put(f"filler{number % _KEYS}", b"b" * _VALUE_BYTES)
    last_index = cluster.wait_for_convergence(timeout=_TIMEOUT_SECONDS)
    problems: list[str] = []

    def bounded() -> bool:
        problems[:] = [
            message
            for node in cluster.ids
            if (message := _usage_problem(cluster, node, last_index))
        ]
        return not problems

    try:
        cluster.wait_for(bounded, what=name, timeout=_TIMEOUT_SECONDS)
    except Timeout:
        return Check(name, False, "; ".join(problems))
    return Check(name, True, f"after {_VALUES * _VALUE_BYTES >> 20} MiB more")


def _usage_problem(cluster: LocalCluster, node: int, last_index: int) -> str:
    info = cluster.info(node)
    log, index = int(info["wal_bytes"]), int(info["checkpoint_index"])
    directory = sum(
        file.stat().st_size for file in cluster.data_dir(node).rglob("*") if file.is_file()
    )
    if (
        index >= last_index - _VALUES // 2
        and log <= _MAX_LOG_BYTES
        and directory <= _MAX_DIRECTORY_BYTES
    ):
        return ""
    return (
        f"node {node} has {log} bytes of log, {directory} in total, and a checkpoint at {index} of "
        f"{last_index}"
    )


def check_alarms(timeline: Iterable[Event], faults: Sequence[InjectedFault]) -> Check:
    """Checks that only corrupted nodes raise alarms. New members may also start a repair."""
    corrupted = {
        node
        for injected in faults
        if injected.fault.kind in FILE_CORRUPTION
        for node in injected.nodes
    }
    joining: set[int] = set()
    alarms = []
    for event in timeline:
        if event.name == "added":
            joining.add(int(event.fields["peer"]))
        elif event.name == "repaired":
            joining.discard(event.node)
        elif event.name == "repair" and event.node in joining:
            continue
        elif event.name in _ALARMS and event.node not in corrupted:
            alarms.append(f"node {event.node}: {event.name}")
    return Check("no false alarms", not alarms, "; ".join(alarms) or f"{len(corrupted)} nodes")


def check_sync_order(cluster: LocalCluster) -> Check:
    """Checks that files were synced before a rename, and renames before they were relied on."""
    found = {each for node in cluster.ids for each in cluster.disk(node).sync_order_violations()}
    violations = sorted(str(each) for each in found if not is_exempt(each))
    return Check(
        "files are synced before they are renamed",
        not violations,
        "; ".join(violations) or "all files",
    )


def is_exempt(violation: SyncViolation) -> bool:
    """Returns whether a node recovers even if a power failure exposes the violation."""
    if violation.kind is Unsynced.OTHER_CONTENTS:
        return violation.file != _DEPENDS_ON.get(violation.target)
    return any(exemption.covers(violation) for exemption in _SYNC_EXEMPTIONS)
