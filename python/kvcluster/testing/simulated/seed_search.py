"""Runs a test with many seeds, and reduces the faults of the first one that fails."""

from __future__ import annotations

import asyncio
import inspect
import os
import traceback
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from kvcluster.testing.command_faults import FaultNotFired
from kvcluster.testing.simulated.cluster import SimulatedCluster
from kvcluster.testing.simulated.coverage import Coverage
from kvcluster.text.wording import format_count


@dataclass(slots=True)
class Run:
    """One run of a test.

    Attributes:
        only: Names its random faults. Otherwise the search or the seed chooses them.
        is_reported: False for the runs of a search, which precede the reported one.
        failure: The exception, or pytest's report.
        failed_at: Tells this failure from a different one.
    """

    seed: int
    only: list[str] | None = None
    is_reported: bool = True
    is_skipped: bool = False
    cluster: SimulatedCluster | None = None
    failure: Any = None
    failed_at: object = None

    @property
    def faults(self) -> dict[str, str]:
        return {} if self.cluster is None else self.cluster.random_faults

    @property
    def has_random_faults(self) -> bool:
        """Whether the test has asked for them."""
        return self.cluster is not None and self.cluster._random_faults.was_started

    @property
    def commands(self) -> list[str]:
        sent = [] if self.cluster is None else self.cluster._connections.sent
        return [f"{each.sender.name}: {each.command}" for each in sent]


class Search(ABC):
    """The runs of one test.

    Attributes:
        run: The run in progress.
        failed: The failing run with the fewest faults, if the search has found one.
    """

    def __init__(self, run: Run) -> None:
        self.run = run
        self.failed: Run | None = None
        self.coverage = Coverage()

    def new_cluster(self, **arguments: Any) -> SimulatedCluster:
        """Returns the cluster for the run in progress."""
        run = self.run
        arguments |= {"seed": run.seed, "only_faults": run.only}
        cluster = run.cluster = SimulatedCluster(**arguments)
        cluster._needs_random_fault = run.is_reported and not self.coverage.seeds
        if not run.is_reported and run.only is None:
            cluster._random_faults.coverage = self.coverage
        return cluster

    def try_seeds(self, seeds: range) -> None:
        """Leaves the run to report in `run`, which is the failing one or the last one."""
        last = survey = self._try(seeds[0], [])  # It finds the places, without random faults.
        if survey.cluster is not None:
            self.coverage._add_survey(survey.cluster._random_faults.uses)
        for seed in seeds:
            is_repeated = survey.has_random_faults and survey.failure is None
            run = self._try(seed) if seed != survey.seed or is_repeated else survey
            if run.failure is not None:
                last = self.failed = self._reduce(run)
                break
            if run.cluster is None:  # The test was skipped.
                break
            if not run.is_skipped:
                last, faults = run, run.cluster._random_faults
                self.coverage.seeds += 1
                self.coverage.faults += run.cluster._fault_count()
                hits = [(each.sent.place, each.kind) for each in faults.injected.values()]
                self.coverage._add_places(faults.uses, hits)
        self.run = Run(last.seed, list(last.faults))

    def check_coverage(self) -> None:
        """Warns if the test has asked for random faults, and no seed had a fault."""
        if self.run.has_random_faults and not self.coverage.faults:
            warnings.warn(FaultNotFired(repr(self.coverage)), stacklevel=3)

    def explain(self) -> list[str]:
        """Describes the failure of the reported run, or else that of the search."""
        run = self.failed if self.failed is not None and self.run.failure is None else self.run
        lines = [f"Seed {run.seed} failed."]
        if self.failed is not None and run.faults:
            lines[0] += f" It needs {format_count(len(run.faults), 'fault')}:"
        if run.cluster is not None and not run.cluster._fault_count():
            lines[0] += " No fault was injected."
        lines += [f"  {name}: {fault}" for name, fault in run.faults.items()]
        lines.append(f"Replay it: {self._replay_command(run)}")
        if os.environ.get("PYTHONHASHSEED", "random") == "random":
            lines.append(
                "PYTHONHASHSEED was not set, so the replay may differ if the application iterates "
                "over a set. Set PYTHONHASHSEED=0 to rule that out."
            )
        if self.failed is not None and (difference := _difference(self.failed, self.run)):
            lines.append(
                f"The same seed did not repeat the run: {difference}. The test depends on "
                "something that is not simulated, such as a global variable, a file or a thread "
                "from outside the test."
            )
        return lines

    @abstractmethod
    def execute(self) -> None:
        """Runs the test, and records the outcome in `run`."""

    @abstractmethod
    def _replay_command(self, run: Run) -> str: ...

    def _try(self, seed: int, only: list[str] | None = None) -> Run:
        self.run = Run(seed, only, is_reported=False)
        self.execute()
        return self.run

    def _reduce(self, failed: Run) -> Run:
        for name in failed.faults:
            if name in failed.faults:
                run = self._try(failed.seed, [each for each in failed.faults if each != name])
                if run.failure is not None and run.failed_at == failed.failed_at:
                    failed = run
        return failed


class _FunctionSearch(Search):
    def __init__(self, test: Callable[[SimulatedCluster], object], options: dict[str, Any]) -> None:
        super().__init__(Run(0))
        self._test, self._options = test, options

    def execute(self) -> None:
        cluster = self.new_cluster(**self._options)
        try:
            with cluster:
                if inspect.iscoroutine(result := self._test(cluster)):
                    cluster.spawn(asyncio.run, result).result()  # A notebook has a running loop.
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # This includes SimulationError.
            self.run.failure = error
            self.run.failed_at = traceback.extract_tb(error.__traceback__)[-1][:2]

    def _replay_command(self, run: Run) -> str:
        options = {**self._options, "seed": run.seed, "only_faults": list(run.faults)}
        arguments = ", ".join(f"{name}={value!r}" for name, value in options.items())
        return f"SimulatedCluster({arguments})"


def search_seeds(
    test: Callable[[SimulatedCluster], object],
    seeds: int = 200,
    *,
    first_seed: int = 1,
    **options: Any,
) -> Coverage:
    """Calls `test(cluster)` with a new cluster for each seed, like the marker `kv_seeds`.

    It raises the first failure. The notes of that exception have the timeline, the faults that it
    needs and the cluster that replays it.

    Args:
        options: Further arguments for `SimulatedCluster`.
    """
    if seeds < 1:
        raise ValueError(f"a search needs at least one seed, not {seeds}")
    search = _FunctionSearch(test, options)
    search.try_seeds(range(first_seed, first_seed + seeds))
    search.execute()
    if error := search.run.failure or (search.failed and search.failed.failure):
        error.add_note("\n".join(search.explain()))
        raise error
    search.check_coverage()
    return search.coverage


def _difference(first: Run, second: Run) -> str | None:
    for number, (old, new) in enumerate(zip(first.commands, second.commands, strict=False), 1):
        if old != new:
            return f"command {number} was `{old}`, and then `{new}`"
    return None if second.failure is not None else "it failed, and then it passed"
