"""Checks on disk usage, sync ordering and alarms after a chaos run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from kvcluster.errors import Timeout
from kvcluster.process.timeline import Event
from kvcluster.testing.chaos.faults import InjectedFault
from kvcluster.testing.chaos.plan import FILE_CORRUPTION
from kvcluster.testing.chaos.verdict import Check
from kvcluster.testing.local_cluster import LocalCluster

# Files that recovery does not need: caches, spares, quarantined files and obsolete checkpoints.
_SYNC_EXEMPT = (
    "changes",
    "spare-",
    "lock.mdb",
    "damaged-",
    "data.mdb was removed",
    "closed was removed, but its directory was not synced before the removal of data.mdb",
)
# Files that must be durable before another is renamed. Unrelated files may still be unsynced.
_DEPENDS_ON = {"CURRENT": "data.mdb"}
_EARLY_RENAME = " was named before a sync of "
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
    messages = {
        message for node in cluster.ids for message in cluster.disk(node).sync_order_violations()
    }
    violations = sorted(filter(_is_violation, messages))
    return Check(
        "files are synced before they are renamed",
        not violations,
        "; ".join(violations) or "all files",
    )


def _is_violation(message: str) -> bool:
    name, too_early, unsynced = message.partition(_EARLY_RENAME)
    if too_early and unsynced not in ("it", _DEPENDS_ON.get(name)):
        return False
    return not message.startswith(_SYNC_EXEMPT)
