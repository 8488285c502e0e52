"""The search of the marker `kv_seeds`.

The runs of the search are not reported. pytest then runs the test once more as usual, with the
failing seed or the last one. Every run has new fixtures and its own timeout.
"""

from __future__ import annotations

import os
import shlex

import pytest
from _pytest.runner import runtestprotocol

from kvcluster.testing.simulated.seed_search import Run, Search


class PytestSearch(Search):
    def __init__(self, item: pytest.Item, run: Run) -> None:
        super().__init__(run)
        self._item = item

    def execute(self) -> None:
        self._item.config.hook.pytest_runtest_protocol(item=self._item, nextitem=self._item.parent)

    def run_unreported(self) -> bool:
        """Implements `pytest_runtest_protocol` for a run of the search."""
        item = self._item
        # With its parent as the next item, only the test's own fixtures end.
        for report in runtestprotocol(item, log=False, nextitem=item.parent):  # type: ignore[arg-type]
            self.on_report(report, has_raised=False)  # Another plugin may have changed it since.
        item._report_sections.clear()
        if vars(item).pop("_instance", None) is not None:  # A method gets a new `self`.
            vars(item)["_obj"] = None
        return True

    def conclude(self) -> str | None:
        """Summarizes a search in which all seeds have passed."""
        if not self.run.is_reported or self.failed is not None or not self.coverage.seeds:
            return None
        self.check_coverage()
        if self._item.config.getoption("--kv-places"):
            return "\n  ".join([repr(self.coverage), *self.coverage.gaps()])
        return repr(self.coverage) + " (--kv-places lists them)" * bool(self.coverage.never_hit)

    def on_report(self, report: pytest.TestReport, *, has_raised: bool) -> list[str]:
        """Records the result of a phase. Returns the lines that explain a failure."""
        run = self.run
        run.is_skipped |= report.skipped
        if (has_raised or _is_failure(report)) and run.failure is None:
            crash = getattr(report.longrepr, "reprcrash", None)
            run.failure, run.failed_at = report, crash and (crash.path, crash.lineno)
        elif not run.is_reported or run.failure is not None:
            return []
        elif (earlier := self.failed and self.failed.failure) and earlier.when == report.when:
            report.outcome, report.longrepr = "failed", earlier.longrepr  # The test is flaky.
        else:
            return []
        if not run.is_reported:
            return []
        # An exception in the call has the timeline as a note.
        if run.cluster is None or (report.when != "teardown" and has_raised) or not run.failure:
            return self.explain()
        return ["".join(run.cluster._report()), *self.explain()]

    def _replay_command(self, run: Run) -> str:
        hash_seed = os.environ.get("PYTHONHASHSEED", "random")
        words = [] if hash_seed == "random" else [f"PYTHONHASHSEED={hash_seed}"]
        file = os.path.relpath(self._item.path, self._item.config.invocation_params.dir)
        words += ["pytest", f"{file}::{self._item.nodeid.partition('::')[2]}"]
        words.append(f"--kv-seed={run.seed}")
        if run.has_random_faults:
            words.append(f"--kv-faults={','.join(run.faults) or 'none'}")
        return shlex.join(words)


def _is_failure(report: pytest.TestReport) -> bool:
    """Whether the test has failed, as expected or not. A plugin can fail it without raising."""
    if report.skipped:
        return hasattr(report, "wasxfail")
    return report.failed and not str(report.longrepr).startswith("[XPASS(strict)]")
