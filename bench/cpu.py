"""Measures the CPU time of servers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.generators import Report
from bench.systems import Node
from bench.tables import rounded

_STORAGE_THREADS = ("wal-writer", "checkpointer")


@dataclass(frozen=True, slots=True)
class Sample:
    """One run. The CPU times are per operation.

    Attributes:
        loops_us: the time of each process's event loop, or of the busiest of several.
        processes_us: the time of all threads of each process.
    """

    report: Report
    loops_us: list[float]
    processes_us: list[float]


def _thread_times_ns(pid: int) -> Counter[tuple[str, str]]:
    """Returns the CPU time of each thread, by its ID and name."""
    times: Counter[tuple[str, str]] = Counter()
    for task in Path(f"/proc/{pid}/task").iterdir():
        name = (task / "comm").read_text().strip()
        times[task.name, name] = int((task / "schedstat").read_text().split()[0])
    return times


def _loop_ns(times: Counter[tuple[str, str]]) -> int:
    return max((ns for (_, name), ns in times.items() if name not in _STORAGE_THREADS), default=0)


def measure(
    nodes: Sequence[Node], load: Callable[[], Report], settle: Callable[[], None] = lambda: None
) -> Sample:
    """Runs the load. `settle` completes the work that the nodes have postponed."""
    settle()
    before = [_thread_times_ns(node.pid) for node in nodes]
    report = load()
    settle()
    used = [_thread_times_ns(node.pid) - then for node, then in zip(nodes, before, strict=True)]
    divisor = 1000 * report.operations
    loops = [_loop_ns(times) / divisor for times in used]
    return Sample(report, loops, [times.total() / divisor for times in used])


def median_rate(samples: Sequence[Sample]) -> str:
    return rounded(median(sample.report.per_second for sample in samples))


def relative_rates(ours: Sequence[Sample], theirs: Sequence[Sample]) -> list[float]:
    """Returns the ratio of the rates in each round."""
    return [a.report.per_second / b.report.per_second for a, b in zip(ours, theirs, strict=True)]


def relative_loops(ours: Sequence[Sample], theirs: Sequence[Sample]) -> list[float]:
    """Returns the ratio of the busiest event loops' CPU times in each round."""
    return [max(a.loops_us) / max(b.loops_us) for a, b in zip(ours, theirs, strict=True)]
