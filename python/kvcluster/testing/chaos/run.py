"""Runs a chaos test from start to verdict."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from kvcluster.errors import KvError
from kvcluster.process.timeline import leaders_by_term, leaders_text, timeline_text
from kvcluster.testing.chaos.clients import Workload
from kvcluster.testing.chaos.faults import Injector
from kvcluster.testing.chaos.plan import Fault, Kind, generate_plan
from kvcluster.testing.chaos.report import Report
from kvcluster.testing.chaos.storage_checks import check_alarms, check_disk_usage, check_sync_order
from kvcluster.testing.chaos.verdict import (
    Check,
    check_availability_gaps,
    check_counters,
    check_linearizability,
    check_progress,
)
from kvcluster.testing.local_cluster import LocalCluster

_STEP_SECONDS = 0.02
_RECOVERY_TIMEOUT_SECONDS = 60.0
# Small limits trigger checkpoints, segment recycling, snapshots and backpressure within seconds.
NODE_OPTIONS = {
    "memtable-bytes": 256 * 1024,
    "wal-checkpoint-bytes": 256 * 1024,
    "retained-log-bytes": 64 * 1024,
    "wal-segment-bytes": 512 * 1024,
    "max-pipeline-depth": 8,
}


@dataclass(frozen=True, kw_only=True, slots=True)
class ChaosOptions:
    """The parameters of a chaos run.

    Attributes:
        seed: Random seed for faults and commands.
        seconds: Duration of the fault phase.
        nodes: Initial number of nodes.
        clients: Number of concurrent clients.
        interval_seconds: Mean interval between faults.
        kinds: The fault types to inject.
        artifacts: Directory for the logs, history, timeline and summary.
        bin_dir: Directory that contains `kvstore`. By default, `find_binary` locates it.
    """

    seed: int
    seconds: float
    nodes: int = 3
    clients: int = 8
    interval_seconds: float = 1.5
    kinds: Sequence[Kind] = tuple(Kind)
    artifacts: Path | None = None
    bin_dir: Path | None = None


@dataclass(frozen=True, slots=True)
class Progress:
    """Elapsed time, counts so far, and the fault or phase that just started."""

    seconds: float
    calls: int
    faults: int
    event: str


def run_chaos(
    options: ChaosOptions, on_progress: Callable[[Progress], None] = lambda _: None
) -> Report:
    """Runs a chaos test and returns its report. Violations are reported, not raised.

    Raises:
        KvError: The cluster did not start.
        ImportError: The native module is missing.
        OSError: The artifacts cannot be written.
    """
    # Fail early if the output is not writable or the checker is missing.
    if options.artifacts is not None:
        options.artifacts.mkdir(parents=True, exist_ok=True)
    check_linearizability([])
    plan = generate_plan(
        options.seed,
        options.seconds,
        options.nodes,
        interval_seconds=options.interval_seconds,
        kinds=options.kinds,
    )
    with LocalCluster(
        options.nodes,
        seed=options.seed,
        options=NODE_OPTIONS,
        bin_dir=options.bin_dir,
        keep_logs=options.artifacts,
    ) as cluster:
        workload = Workload(cluster.nodes, clients=options.clients, seed=options.seed)
        injector = Injector(cluster)
        report = Report(
            seed=options.seed,
            seconds=options.seconds,
            nodes=options.nodes,
            started_at=workload.started_at,
            wall_offset=time.time() - time.monotonic(),
        )
        workload.start()
        try:
            _execute_plan(cluster, plan, options.seconds, injector, workload, on_progress)
        finally:
            workload.stop()
        on_progress(
            Progress(options.seconds, len(workload.history), len(injector.injected), "checking")
        )
        report.checks += _check_recovery(cluster, injector, workload)
        injector.record_exits()
        report.calls = workload.history.operations()
        report.errors = workload.errors
        report.faults = injector.injected
        report.skipped = len(injector.skipped)
        report.anomalies = [*injector.anomalies, *workload.anomalies]
        report.timeline = cluster.timeline()
    report.checks += _check_report(report)
    if options.artifacts is not None:
        _save_artifacts(report, options.artifacts)
        workload.history.save(options.artifacts / "history.jsonl")
    return report


def _execute_plan(
    cluster: LocalCluster,
    plan: Sequence[Fault],
    seconds: float,
    injector: Injector,
    workload: Workload,
    on_progress: Callable[[Progress], None],
) -> None:
    pending = list(plan)
    while (now := time.monotonic() - workload.started_at) < seconds:
        event = ""
        while pending and pending[0].at <= now:
            fault = pending.pop(0)
            injector.begin(fault)
            event = fault.kind.value
        injector.step()
        workload.nodes = cluster.nodes
        on_progress(Progress(now, len(workload.history), len(injector.injected), event))
        time.sleep(_STEP_SECONDS)


def _check_recovery(cluster: LocalCluster, injector: Injector, workload: Workload) -> list[Check]:
    """Heals all faults and checks that the cluster recovers."""
    try:
        injector.heal_all()
        workload.nodes = cluster.nodes
        cluster.wait_for_leader(timeout=_RECOVERY_TIMEOUT_SECONDS)
        _wait_for_all(cluster)
        cluster.wait_for_convergence(timeout=_RECOVERY_TIMEOUT_SECONDS)
        failures = workload.exercise_each_node()
        keys_read, failed_reads = workload.read_all_keys()
        _wait_for_all(cluster)
        index = cluster.wait_for_convergence(timeout=_RECOVERY_TIMEOUT_SECONDS)
    except KvError as error:
        return [Check("the healed cluster converges", False, str(error))]
    checks = [
        Check("the healed cluster converges", True, f"all at index {index}"),
        Check(
            "every node replies to every command after recovery",
            not failures,
            "; ".join(failures) or f"{len(cluster.ids)} nodes",
        ),
        Check(
            "every key is readable after recovery",
            failed_reads == 0,
            f"{keys_read} read, {failed_reads} failed",
        ),
    ]
    try:
        state_hash = cluster.assert_hashes_equal(timeout=_RECOVERY_TIMEOUT_SECONDS)
        _wait_for_all(cluster)  # A node that stopped without an error was not compared.
        detail = f"{state_hash.keys} keys, state hash {state_hash.state[:16]}"
        checks.append(Check("checksums and state hashes match", True, detail))
        checks += [check_disk_usage(cluster), check_sync_order(cluster)]
    except KvError as error:
        checks.append(Check("checksums and state hashes match", False, str(error)))
    return checks


def _wait_for_all(cluster: LocalCluster) -> None:
    cluster.wait_for(
        lambda: len(cluster.statuses(timeout=0)) == len(cluster.ids),
        what="waiting for all nodes to respond",
        timeout=_RECOVERY_TIMEOUT_SECONDS,
    )


def _check_report(report: Report) -> list[Check]:
    by_term = leaders_by_term(report.timeline)
    conflicts = {term: nodes for term, nodes in by_term.items() if len(nodes) > 1}
    anomalies = f"{len(report.anomalies)} anomalies"
    return [
        check_progress(report.calls),
        check_availability_gaps([gap.seconds for gap in report.gaps()]),
        *check_linearizability(report.calls),
        check_counters(report.calls),
        Check(
            "at most one leader per term",
            not conflicts,
            f"{len(by_term)} terms; conflicts: {leaders_text(conflicts) or 'none'}",
        ),
        check_alarms(report.timeline, report.faults),
        Check("no unexpected exits or replies", not report.anomalies, anomalies),
    ]


def _save_artifacts(report: Report, directory: Path) -> None:
    (directory / "summary.txt").write_text(report.text() + "\n")
    text = timeline_text(report.timeline, report.wall_offset + report.started_at)
    (directory / "timeline.txt").write_text(text)
