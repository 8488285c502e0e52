"""`kvcluster demo`, `kvcluster gate` and `kvcluster report`."""

import re
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Column, Table
from rich.text import Text

from kvcluster.admin.safe_path import check_no_links
from kvcluster.cli import Exit, show
from kvcluster.cli.backup_options import Force, check_overwrite
from kvcluster.cli.help_format import PlainGroup, PlainUsage
from kvcluster.cli.repl import run_on_temporary_cluster
from kvcluster.errors import KvError
from kvcluster.learn.demo.catalog import DEMOS
from kvcluster.learn.demo.failover import FailoverDemo
from kvcluster.learn.demo.script import Demo, StepResult, new_evidence_directory
from kvcluster.learn.gate.points import Verdict, create_tag
from kvcluster.learn.gate.week11 import Week11
from kvcluster.learn.gate.week12 import Week12
from kvcluster.learn.source_tree import source_tree

app = typer.Typer(
    cls=PlainGroup, help="Run a demonstration on a temporary cluster.", no_args_is_help=True
)

_DEFAULT_REPORT = Path("report.md")
_INDENT = len("   expected: ")
_LONG_HASH = re.compile(r"\b([0-9a-f]{16})[0-9a-f]{48}\b")
_SUGGESTIONS = """\
Three temporary nodes are running. Try these commands:

  put greeting hello
  get greeting
  status                 show each node's role and state
  kill leader            the other nodes elect a new leader
  get greeting           the value is still there
  restart {leader}              restart the killed node, which then catches up
  hash                   compare the state of all nodes
"""

Evidence = Annotated[
    Path | None,
    typer.Option(
        metavar="DIR", help="Directory for logs and results. [default: evidence/NAME-TIME]"
    ),
]
PlanOnly = Annotated[bool, typer.Option("--plan", help="Print the steps without running them.")]


def _register(demo_class: type[Demo]) -> None:
    @app.command(
        demo_class.name,
        help=demo_class.__doc__,
        epilog="Exits with 1 if a step fails.",
        cls=PlainUsage,
    )
    def command(evidence: Evidence = None, plan: PlanOnly = False) -> None:
        if _plan_only(plan, evidence):
            _print_plan(demo_class)
            return
        demo = _run(demo_class(_directory(evidence, demo_class.name)))
        show.line(f"evidence: {demo.evidence}")
        if not demo.passed:
            show.line(f"FAIL: the {demo.name} demonstration")
            raise typer.Exit(Exit.FAILED)
        show.prose(f"PASS: {demo.proves}", indent=6)


for _demo_class in DEMOS:
    _register(_demo_class)


@app.command(cls=PlainUsage)
def interactive() -> None:
    """Open a shell on three temporary nodes and suggest commands to try. Ctrl-D exits."""
    run_on_temporary_cluster(3, banner=_SUGGESTIONS)


@app.command("all", cls=PlainUsage)
def run_all(evidence: Evidence = None, plan: PlanOnly = False) -> None:
    """Run every scripted demonstration and print a summary. Exits with 1 if any fails."""
    if _plan_only(plan, evidence):
        for demo_class in DEMOS:
            show.line(f"{demo_class.name}:")
            _print_plan(demo_class)
        return
    directory = _directory(evidence, "all")
    headings = ("demonstration", "steps", "seconds", "verdict")
    summary = Table(*(Column(heading, no_wrap=True) for heading in headings), "checks that")
    passed = 0
    for demo_class in DEMOS:
        show.line(f"--- {demo_class.name} ---")
        demo = _run(demo_class(directory / demo_class.name))
        steps = f"{sum(result.passed for result in demo.results)} of {len(demo.plan())}"
        summary.add_row(demo.name, steps, f"{demo.seconds:.1f}", _mark(demo.passed), demo.proves)
        passed += demo.passed
    show.console().print(summary)
    show.line(f"evidence: {directory}")
    if passed < len(DEMOS):
        show.line(f"FAIL: {passed} of {len(DEMOS)} demonstrations pass")
        raise typer.Exit(Exit.FAILED)
    show.line(f"PASS: all {passed} demonstrations")


class Week(StrEnum):
    """A project milestone with acceptance checks (a gate)."""

    WEEK11 = "week11"
    WEEK12 = "week12"


def gate(
    week: Annotated[Week, typer.Argument(help="Milestone to check.")],
    evidence: Evidence = None,
    tag: Annotated[bool, typer.Option(help="Tag the commit if all checks pass.")] = True,
) -> None:
    """Run the acceptance checks of a project milestone, and create its Git tag if they pass.

    There are two milestones: week11 checks leader election and idempotent writes, and week12
    checks a complete failover and its report.

    Prints PASS or FAIL and the evidence for each check. Run it in the project's source tree.
    """
    project = source_tree()
    gate_class = Week11 if week is Week.WEEK11 else Week12
    checklist = gate_class(_directory(evidence, f"gate-{week}"))
    verdicts = checklist.run(_print_verdict)
    show.line(f"evidence: {checklist.evidence}")
    passed = sum(verdict.passed for verdict in verdicts)
    if passed < len(verdicts):
        show.line(f"no tag {checklist.tag}: a point failed")
        show.line(f"FAIL: {week}, {passed} of {len(verdicts)} points pass")
        raise typer.Exit(Exit.FAILED)
    if tag:
        show.line(create_tag(project, checklist.tag, checklist.tag_message))
    else:
        show.line(f"no tag {checklist.tag}: --no-tag was given")
    show.line(f"PASS: {week}, all {passed} points")


def report(
    output: Annotated[Path, typer.Option(metavar="FILE", help="File to write.")] = _DEFAULT_REPORT,
    evidence: Evidence = None,
    force: Force = False,
) -> None:
    """Run the failover demonstration and a benchmark, and write a one-page report."""
    if output == _DEFAULT_REPORT:  # Another user may have prepared the working directory.
        check_no_links(output)
    check_overwrite(output, force)
    output.parent.mkdir(parents=True, exist_ok=True)
    output.touch()  # Fail early if the file is not writable.
    demo = FailoverDemo(_directory(evidence, "report"), measure_throughput=True)
    demo.run(_print_step)
    output.write_text(demo.report())
    show.line(f"report: {output}; evidence: {demo.evidence}")
    if not demo.passed:
        raise typer.Exit(Exit.FAILED)


def _run(demo: Demo) -> Demo:
    try:
        demo.run(_print_step)
    except (KvError, ImportError) as error:
        show.line(f"{demo.name} could not run: {error}")
    return demo


def _plan_only(plan: bool, evidence: Path | None) -> bool:
    if plan and evidence is not None:
        raise ValueError("--plan only prints the steps and cannot be used with --evidence")
    return plan


def _directory(evidence: Path | None, name: str) -> Path:
    if evidence is None:
        return new_evidence_directory(name)
    evidence.mkdir(parents=True, exist_ok=True)
    return evidence


def _mark(passed: bool) -> Text:
    return Text("PASS", "green") if passed else Text("FAIL", "bold red")


def _print_plan(demo_class: type[Demo]) -> None:
    for number, step in enumerate(demo_class.plan(), start=1):
        show.prose(f"{number}. {step.title}", indent=3)
        show.prose(f"   expected: {step.expected}", indent=_INDENT)


def _print_step(result: StepResult) -> None:
    title, *details, _ = result.lines()
    show.prose(title, indent=3)
    for line in details:
        show.prose(_LONG_HASH.sub(r"\1...", line), indent=_INDENT)
    show.console().print(Text.assemble("   ", _mark(result.passed)))


def _print_verdict(verdict: Verdict) -> None:
    heading = Text.assemble(f"{verdict.number}. {verdict.title}: ", _mark(verdict.passed))
    show.console().print(heading, soft_wrap=True)
    show.prose(f"   {verdict.evidence}", indent=3)
