"""Runs a test with many seeds, and reduces the faults of the first one that fails.

The runs of the search are not reported. pytest then runs the test once more as usual, with the
failing seed or the last one. Every run has new fixtures and its own timeout.
"""

from __future__ import annotations

import os
import shlex
import warnings
from dataclasses import dataclass, field

import pytest
from _pytest.runner import runtestprotocol

from kvcluster.testing.command_faults import FaultNotFired
from kvcluster.testing.simulated.cluster import SimulatedCluster
from kvcluster.text.wording import format_count


@dataclass(slots=True)
class Run:
    """One run of a test. `only` names its random faults, which are otherwise drawn."""

    seed: int
    only: list[str] | None = None
    is_reported: bool = True
    cluster: SimulatedCluster | None = None
    failure: pytest.TestReport | None = None

    @property
    def faults(self) -> dict[str, str]:
        return {} if self.cluster is None else self.cluster.random_faults

    @property
    def commands(self) -> list[str]:
        sent = [] if self.cluster is None else self.cluster._connections.sent
        return [f"{each.sender.name}: {each.command}" for each in sent]


@dataclass(slots=True)
class Search:
    """The runs of one test.

    Attributes:
        run: The run in progress.
        failed: The failing run with the fewest faults, if the search has found one.
        fault_counts: The number of faults of each seed that has passed.
    """

    item: pytest.Item
    run: Run
    failed: Run | None = None
    fault_counts: list[int] = field(default_factory=list)
    _drawn: int = 0

    def try_seeds(self, count: int) -> None:
        """Leaves the run that pytest should report in `run`."""
        for seed in range(1, count + 1):
            if self._try(seed).failure is not None:
                self._reduce()
                return
            if self.run.cluster is None:  # The test was skipped.
                break
            self.fault_counts.append(self.run.cluster._fault_count())
        self.run = Run(self.run.seed)

    def run_unreported(self) -> bool:
        """Implements `pytest_runtest_protocol` for a run of the search."""
        # With its parent as the next item, only the test's own fixtures end.
        runtestprotocol(self.item, log=False, nextitem=self.item.parent)  # type: ignore[arg-type]
        self.item._report_sections.clear()
        if vars(self.item).pop("_instance", None) is not None:  # A method gets a new `self`.
            vars(self.item)["_obj"] = None
        return True

    def conclude(self) -> str | None:
        """Summarizes a search in which all seeds have passed. Warns if no random fault fired."""
        if not self.run.is_reported or self.run.cluster is None or self.failed is not None:
            return None
        if not self.fault_counts:
            return None
        seeds, faults = format_count(len(self.fault_counts), "seed"), sum(self.fault_counts)
        if faults:
            idle = self.fault_counts.count(0)
            return f"{seeds} passed with {format_count(faults, 'fault')}; {idle} had no fault"
        summary = f"{seeds} passed, but no fault was injected"
        if self.run.cluster._random_faults.was_started:
            warnings.warn(FaultNotFired(summary), stacklevel=1)
        return summary

    def on_report(self, report: pytest.TestReport, *, has_failed: bool) -> list[str]:
        """Records the result of a phase. Returns the lines that explain a failure."""
        if has_failed and self.run.failure is None:
            self.run.failure = report
        elif not self.run.is_reported or self.run.failure is not None:
            return []
        elif (earlier := self.failed and self.failed.failure) and earlier.when == report.when:
            report.outcome, report.longrepr = "failed", earlier.longrepr  # The test is flaky.
        else:
            return []
        return self._explain() if self.run.is_reported else []

    def _explain(self) -> list[str]:
        run = self.failed if self.failed is not None and self.run.failure is None else self.run
        lines = [f"Seed {run.seed} failed."]
        if self.failed is not None and run.faults:
            lines[0] += f" It needs {len(run.faults)} of its {format_count(self._drawn, 'fault')}:"
        if run.cluster is not None and not run.cluster._fault_count():
            lines[0] += " No fault was injected."
        lines += [f"  {name}: {fault}" for name, fault in run.faults.items()]
        if run.cluster is not None and run.failure is not None and run.failure.when == "teardown":
            lines.append("".join(run.cluster._report()))  # The closed cluster has added no note.
        lines.append(f"Replay it: {self._replay_command(run)}")
        if os.environ.get("PYTHONHASHSEED", "random") == "random":
            lines.append(
                "PYTHONHASHSEED was not set, so the replay may differ if the application iterates "
                "over a set. Run pytest with PYTHONHASHSEED=0 to rule that out."
            )
        if self.failed is not None and (difference := _difference(self.failed, self.run)):
            lines.append(
                f"The same seed did not repeat the run: {difference}. The test depends on "
                "something that is not simulated, such as a global variable, a file or a thread "
                "from outside the test."
            )
        return lines

    def _try(self, seed: int, only: list[str] | None = None) -> Run:
        self.run = Run(seed, only, is_reported=False)
        self.item.config.hook.pytest_runtest_protocol(item=self.item, nextitem=self.item.parent)
        return self.run

    def _reduce(self) -> None:
        self.failed, self._drawn = self.run, len(self.run.faults)
        for name in self.failed.faults:
            if name in self.failed.faults:
                rest = [each for each in self.failed.faults if each != name]
                if _fails_alike(self._try(self.failed.seed, rest), self.failed):
                    self.failed = self.run
        self.run = Run(self.failed.seed, self.failed.only)

    def _replay_command(self, run: Run) -> str:
        hash_seed = os.environ.get("PYTHONHASHSEED", "random")
        words = [] if hash_seed == "random" else [f"PYTHONHASHSEED={hash_seed}"]
        file = os.path.relpath(self.item.path, self.item.config.invocation_params.dir)
        words += ["pytest", f"{file}::{self.item.nodeid.partition('::')[2]}"]
        words.append(f"--kv-seed={run.seed}")
        if run.only is not None:
            words.append(f"--kv-faults={','.join(run.only) or 'none'}")
        return shlex.join(words)


def _fails_alike(run: Run, failed: Run) -> bool:
    """Compares the places at which the runs have failed."""

    def place(report: pytest.TestReport | None) -> object:
        crash = getattr(report and report.longrepr, "reprcrash", None)
        return crash and (crash.path, crash.lineno)

    return run.failure is not None and place(run.failure) == place(failed.failure)


def _difference(first: Run, second: Run) -> str | None:
    for number, (old, new) in enumerate(zip(first.commands, second.commands, strict=False), 1):
        if old != new:
            return f"command {number} was `{old}`, and then `{new}`"
    return None if second.failure is not None else "it failed, and then it passed"
