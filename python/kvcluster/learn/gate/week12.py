"""`kvcluster gate week12`: acceptance checks for the failover demonstration."""

import re
from collections.abc import Callable

from kvcluster.learn.demo.failover import FailoverDemo
from kvcluster.learn.demo.script import require
from kvcluster.learn.gate.points import Gate, Verdict
from kvcluster.learn.source_tree import source_tree

_MAX_REPORT_LINES = 80  # one page


class Week12(Gate):
    """Verifies one run of the failover demonstration, its written plan and its report."""

    tag = "v0.12-cluster-demo"
    tag_message = "Week 12: Month 3 demo - full cluster"

    def run(self, on_verdict: Callable[[Verdict], None]) -> list[Verdict]:
        self._demo = FailoverDemo(self.evidence, measure_throughput=True)
        self._demo.run()
        return super().run(on_verdict)

    def points(self) -> dict[str, Callable[[], str]]:
        return {
            "Demo plan written": self._plan,
            "Writes to leader work": lambda: self._steps(2),
            "Leader kill triggers detection": lambda: self._steps(4),
            "New leader elected": lambda: self._steps(5),
            "Writes to new leader work": lambda: self._steps(6),
            "All data verified on all nodes": lambda: self._steps(8, 9),
            "State hashes match at every step": self._hashes,
            "Month 3 report written": self._report,
        }

    def _steps(self, *numbers: int) -> str:
        """Requires that these steps passed, and returns their observations."""
        results = self._demo.results
        for result in results[: max(numbers)]:
            require(result.passed, f"step {result.number} failed: {result.seen}")
        return "; ".join(results[number - 1].seen for number in numbers)

    def _plan(self) -> str:
        page = (source_tree() / "demo/failover.md").read_text()
        titles = re.findall(r"^## \d+\. (.+)$", page, re.MULTILINE)
        planned = [step.title for step in FailoverDemo.plan()]
        require(titles == planned, "the steps in demo/failover.md differ from the demonstration")
        require(page.count("```console") >= len(planned), "a step in the plan has no command")
        return f"demo/failover.md has {len(titles)} numbered steps with commands and output"

    def _hashes(self) -> str:
        comparisons = self._steps(3, 7, 10)
        keys = self._demo.hashes[-1].keys
        require(keys >= 100, f"the final hash covers only {keys} keys")
        return comparisons

    def _report(self) -> str:
        report = (self.evidence / "report.md").read_text()
        for part in ("## Architecture", "## Measurements", "election time", "## Next steps"):
            require(part in report, f"the report lacks {part!r}")
        require("\n- " in report.partition("## Next steps")[2], "the report lists no next step")
        lines = len(report.splitlines())
        require(lines <= _MAX_REPORT_LINES, f"the report has {lines} lines, more than one page")
        return f"report.md has {lines} lines with architecture, measurements and next steps"
