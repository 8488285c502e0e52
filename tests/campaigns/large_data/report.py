"""The measurements of each step, the verdict on them, and their tables."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from kvcluster.text.tables import markdown_table

MAX_GAP_SECONDS = 5


@dataclass
class Usage:
    """The major page faults of a node's event loop, and the node's peak sizes."""

    faults: int | None = None
    anonymous_bytes: int = 0
    file_bytes: int = 0


@dataclass
class Step:
    name: str
    kills_leader: bool = False
    seconds: float = 0
    operations: int = 0
    deleted: int = 0
    latencies: list[float] = field(default_factory=list)
    gap_seconds: float | None = None  # None in a step without writes
    elections: int = 0
    oom_kills: int = 0
    nodes: dict[int, Usage] = field(default_factory=dict)
    _counts: Counter[str] = field(default_factory=Counter)
    _examples: dict[str, str] = field(default_factory=dict)

    def record_gap(self, seconds: float) -> None:
        self.gap_seconds = max(self.gap_seconds or 0, seconds)

    def fail(self, kind: str, detail: str) -> None:
        """Counts a failure. Only the first one of each kind keeps its detail."""
        self._counts[kind] += 1
        self._examples.setdefault(kind, detail)

    def failures(self) -> list[str]:
        found = [
            f"{kind} ({self._counts[kind]:,}): {detail}"
            for kind, detail in self._examples.copy().items()
        ]
        if self.oom_kills:
            found.append(f"processes killed for their memory: {self.oom_kills}")
        if not self.kills_leader:
            if self.elections:
                found.append(f"elections without a fault: {self.elections}")
            if (gap := self.gap_seconds or 0) >= MAX_GAP_SECONDS:
                found.append(f"writes stopped for {gap:.1f} s (limit {MAX_GAP_SECONDS} s)")
        return [f"{self.name}: {failure}" for failure in found]

    def client_figures(self) -> dict[str, str]:
        times = sorted(self.latencies)
        return {
            "Seconds": f"{self.seconds:.1f}",
            "Operations/s": f"{self.operations / self.seconds:,.0f}" if times else "-",
            "Longest gap, s": "-" if self.gap_seconds is None else f"{self.gap_seconds:.2f}",
            "p99, ms": f"{times[len(times) * 99 // 100] * 1000:,.0f}" if times else "-",
            "Slowest, ms": f"{times[-1] * 1000:,.0f}" if times else "-",
            "Elections": str(self.elections),
        }

    def node_figures(self) -> dict[str, str]:
        usages = self.nodes.values()
        columns = {
            "Nodes": [str(node) for node in self.nodes],
            "Major faults": ["-" if each.faults is None else f"{each.faults:,}" for each in usages],
            "Memory, MiB": [str(each.anonymous_bytes >> 20) for each in usages],
            "File, GB": [f"{each.file_bytes / 1e9:.2f}" for each in usages],
        }
        return {heading: " / ".join(cells) for heading, cells in columns.items()}


def step_table(steps: Sequence[Step], figures: Callable[[Step], dict[str, str]]) -> str:
    """Returns a Markdown table with the figures of each step."""
    headings = figures(steps[0])
    rows = [(step.name, *figures(step).values()) for step in steps]
    return "\n".join(markdown_table(("Step", *headings), rows, numeric_columns=len(headings)))


def describe_peaks(steps: Sequence[Step]) -> str:
    usages = [usage for step in steps for usage in step.nodes.values()]
    memory = max((each.anonymous_bytes for each in usages), default=0)
    file = max((each.file_bytes for each in usages), default=0)
    return (
        f"A node's anonymous memory peaked at {memory >> 20} MiB, and its data file at "
        f"{file / 1e9:.2f} GB."
    )
