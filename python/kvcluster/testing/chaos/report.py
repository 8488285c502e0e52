"""The results of a chaos run."""

from __future__ import annotations

import itertools
import statistics
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from kvcluster.native.history import Operation, Outcome
from kvcluster.process.timeline import Event
from kvcluster.testing.chaos.faults import InjectedFault
from kvcluster.testing.chaos.verdict import Check, is_write


@dataclass(frozen=True, slots=True)
class Gap:
    """An interval without an acknowledged write, in seconds since the start of the run."""

    started_at: float
    seconds: float


@dataclass(slots=True)
class Report:
    """The calls, faults, events and check results of a run.

    Attributes:
        nodes: Initial number of nodes.
        started_at: Start time, from `time.monotonic`. Calls are timed with `time.monotonic_ns`.
        wall_offset: Seconds to add to a monotonic time to get an epoch time.
        errors: Number of failed calls by error.
        skipped: Number of faults that had no free target.
        anomalies: Node exits and replies that no injected fault explains.
    """

    seed: int
    seconds: float
    nodes: int
    started_at: float
    wall_offset: float
    calls: Sequence[Operation] = ()
    errors: Mapping[str, int] = field(default_factory=dict)
    faults: Sequence[InjectedFault] = ()
    skipped: int = 0
    anomalies: Sequence[str] = ()
    timeline: Sequence[Event] = ()
    checks: list[Check] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        return bool(self.checks) and all(check.passed for check in self.checks)

    def outcomes(self) -> Counter[str]:
        return Counter(call.outcome.value for call in self.calls)

    def faults_by_kind(self) -> Counter[str]:
        return Counter(injected.fault.kind.value for injected in self.faults)

    def acknowledged(self) -> list[tuple[float, float, bool]]:
        """Returns `(seconds since start, latency in ms, is write)` of each success, by time."""
        return sorted(
            (
                call.returned / 1e9 - self.started_at,
                (call.returned - call.invoked) / 1e6,
                is_write(call.actions),
            )
            for call in self.calls
            if call.outcome is Outcome.OK and call.returned is not None
        )

    def healthy_spans(self) -> list[tuple[float, float]]:
        """Returns the monotonic time intervals in which a majority was free of faults."""
        run_end = self.started_at + self.seconds
        edges = sorted(
            {self.started_at, run_end}
            | {fault.started_at for fault in self.faults}
            | {fault.ended_at for fault in self.faults if fault.ended_at is not None}
        )
        spans: list[tuple[float, float]] = []
        for start, end in itertools.pairwise(edges):
            active = [
                fault
                for fault in self.faults
                if fault.started_at < end and (fault.ended_at or run_end) > start
            ]
            affected = {node for fault in active for node in fault.nodes}
            has_majority = (self.nodes - len(affected)) * 2 > self.nodes
            if not has_majority or any(fault.breaks_quorum for fault in active) or start >= run_end:
                continue
            if spans and spans[-1][1] == start:
                spans[-1] = (spans[-1][0], end)
            else:
                spans.append((start, end))
        return spans

    def gaps(self) -> list[Gap]:
        """Returns the gaps between writes while a majority was healthy, longest first."""
        write_times = [self.started_at + at for at, _, writes in self.acknowledged() if writes]
        gaps = []
        for start, end in self.healthy_spans():
            times = [start, *(at for at in write_times if start < at <= end), end]
            gaps += [Gap(a - self.started_at, b - a) for a, b in itertools.pairwise(times)]
        return sorted(gaps, key=lambda gap: -gap.seconds)

    def text(self) -> str:
        """Returns a plain-text summary."""
        outcomes = self.outcomes()
        latencies = sorted(latency for _, latency, _ in self.acknowledged())
        healthy = sum(end - start for start, end in self.healthy_spans())
        lines = [
            f"seed {self.seed}, {self.nodes} nodes, {self.seconds:.0f} s",
            f"operations: {len(self.calls)}: "
            + ", ".join(f"{count} {name}" for name, count in sorted(outcomes.items())),
        ]
        if self.errors:
            errors = sorted(self.errors.items())
            lines.append("errors: " + ", ".join(f"{count} {name}" for name, count in errors))
        if latencies:
            lines.append(
                f"latency: p50 {statistics.median(latencies):.1f} ms, "
                f"p99 {latencies[int(len(latencies) * 0.99)]:.0f} ms, "
                f"max {latencies[-1]:.0f} ms"
            )
        kinds = ", ".join(
            f"{kind} {count}" for kind, count in sorted(self.faults_by_kind().items())
        )
        skipped = f"; {self.skipped} skipped (no free target)" if self.skipped else ""
        lines.append(f"faults: {len(self.faults)}: {kinds or 'none'}{skipped}")
        longest = ", ".join(
            f"{gap.seconds:.2f} s at {gap.started_at:.1f} s" for gap in self.gaps()[:3]
        )
        lines.append(
            f"a majority was healthy for {healthy:.0f} s; "
            f"longest write gaps in that time: {longest}"
        )
        lines += [f"anomaly: {message}" for message in self.anomalies]
        lines += [
            f"{'PASS' if check.passed else 'FAIL'}: {check.name}: {check.detail}"
            for check in self.checks
        ]
        lines.append("verdict: " + ("PASS" if self.passed else "FAIL"))
        return "\n".join(lines)
