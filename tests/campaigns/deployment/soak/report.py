"""The result of a soak test and the checks that it must pass."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product

from kvcluster.text.tables import table
from kvcluster.text.wording import by_node, format_count
from tests.campaigns.deployment.soak.usage import RESOURCES, Sample
from tests.harness.jobs.ledger import Tally

_MAX_GROWTH = 1.5
_MAX_LISTED_JOBS = 20


@dataclass(frozen=True, slots=True)
class Report:
    duration_s: float
    faults: dict[str, int]
    tallies: dict[str, Tally]
    hashes: dict[int, str]
    samples: list[Sample]

    def failures(self) -> Iterator[str]:
        """Yields a message for each failed check."""
        for library, tally in self.tallies.items():
            if lost := tally.never_ran:
                yield f"{library} lost {format_count(len(lost), 'job')}: {lost[:_MAX_LISTED_JOBS]}"
        if len(set(self.hashes.values())) != 1:
            yield f"the hashes differ: {by_node(self.hashes)}"
        for (resource, node), (_, second, _, last) in self._peaks().items():
            if not (second and last):
                yield f"node {node}: {resource} has no samples in the second or last quarter"
            elif last > _MAX_GROWTH * second:
                yield f"node {node}: {resource} grew from {second} to {last} (limit {_MAX_GROWTH}x)"

    def __str__(self) -> str:
        jobs = [
            (library, tally.acknowledged, len(tally.never_ran), tally.ran_again)
            for library, tally in self.tallies.items()
        ]
        peaks = [(*key, *values) for key, values in self._peaks().items()]
        sections = [
            table(("fault", "count"), sorted(self.faults.items())),
            table(("library", "acknowledged", "lost", "duplicated"), jobs),
            table(("peak", "node", "Q1", "Q2", "Q3", "Q4"), peaks),
            [f"Hashes: {by_node(self.hashes)}"],
        ]
        return "\n\n".join("\n".join(lines) for lines in sections)

    def _peaks(self) -> dict[tuple[str, int], list[int]]:
        """Returns the peak in each quarter, by resource and node."""
        peaks = {key: [0] * 4 for key in product(RESOURCES, self.hashes)}
        for sample in self.samples:
            quarter = min(int(4 * sample.elapsed_s / self.duration_s), 3)
            for resource, value in sample.usage.items():
                row = peaks[resource, sample.node]
                row[quarter] = max(row[quarter], value)
        return peaks
