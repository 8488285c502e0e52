"""Runs the examples in docs/course/requirements.md, and checks the committed report."""

import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.testing import CliRunner

from kvcluster.cli.app import app
from kvcluster.learn.demo.report import known_problems
from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT

COURSE = ROOT / "docs/course"
PAGE = (COURSE / "requirements.md").read_text()
FAILOVER, WEEK11, WEEK12, UPDATE_REPORT, CLUSTER, ALL_DEMOS, CHAT = (
    body for language, body in code_blocks(COURSE / "requirements.md") if language == "bash"
)
ACTIVATE = "source .venv/bin/activate\n"


@pytest.fixture
def checkout(data_in_memory: None) -> Iterator[Sandbox]:
    """A sandbox with the files that the gates read. Its nodes have the default timeouts."""
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory)
        (folder / "docs/course").mkdir(parents=True)
        for name in ("pyproject.toml", "demo", "docs/internals", "docs/roadmap.md"):
            (folder / name).symlink_to(ROOT / name)
        yield Sandbox(folder)


def section(page: str, title: str) -> str:
    return page.split(f"\n## {title}\n")[1].split("\n## ")[0]


@pytest.mark.parametrize(
    "script",
    [FAILOVER, *(pytest.param(script, marks=pytest.mark.full) for script in (ALL_DEMOS, CHAT))],
    ids=str.strip,
)
def test_demonstration_passes(script: str, checkout: Sandbox) -> None:
    assert re.search(r"^PASS: ", checkout.run(ACTIVATE + script), re.MULTILINE)


@pytest.mark.parametrize(("week", "script"), [(11, WEEK11), (12, WEEK12)], ids=["11", "12"])
def test_gate_passes_the_listed_checks(week: int, script: str, checkout: Sandbox) -> None:
    output, text = checkout.run(ACTIVATE + script), section(PAGE, f"Week {week} gate")
    listed = re.findall(r"^\| (\d\. .+?) \|", text, re.MULTILINE)
    assert len(listed) == 8
    assert re.findall(r"^(\d\. .+): PASS$", output, re.MULTILINE) == listed
    [tag] = re.findall(r"`(v0\.\S+)`", text)
    assert f"no tag {tag}: --no-tag was given" in output


def test_only_the_primary_serves(checkout: Sandbox) -> None:
    script = CLUSTER
    for offset in range(3):  # The sandbox replaces the default ports with free ones.
        script = script.replace(str(6379 + offset), str(9001 + offset))
    output = checkout.run_with_cluster(ACTIVATE + script)
    comments = re.findall(r" # (.+)", CLUSTER)
    assert len(comments) == 5
    replies = (
        re.escape(text).replace("6379", r"\d+").replace(r"\.\.\.", ".+") for text in comments
    )
    assert re.search("\n+".join(replies), output), output
    assert output.endswith("stopped nodes 1, 2 and 3\n")


def test_every_named_command_exists() -> None:
    named = set(re.findall(r"`kvcluster ([a-z ]+)`", PAGE))
    assert {"up", "demo recovery"} <= named
    for words in named:
        assert CliRunner().invoke(app, [*words.split(), "--help"]).exit_code == 0, words


def test_committed_report_has_the_form_that_the_gate_writes(checkout: Sandbox) -> None:
    def form(report: Path) -> list[str]:
        """Omits what depends on the run: the machine, the results and the next steps."""
        text = report.read_text().partition("\n- ")[0]
        text = re.sub(r".* UTC\. .*|All nodes ended at .*", "", text)
        return [re.sub(r"^(\|( \d* \|)?[^|]*\|).*", r"\1", line) for line in text.splitlines()]

    checkout.run(ACTIVATE + UPDATE_REPORT)
    assert form(COURSE / "report.md") == form(checkout.folder / "docs/course/report.md")


def test_committed_report_has_every_measurement() -> None:
    report = (COURSE / "report.md").read_text()
    _, _, *rows = section(report, "Measurements").strip().splitlines()
    assert len(rows) == 5
    assert [row for row in rows if not re.search(r" \| (median )?\d", row)] == []


def test_next_steps_of_the_committed_report_are_still_open() -> None:
    steps = known_problems((COURSE / "report.md").read_text())
    assert steps
    problems = known_problems((ROOT / "docs/roadmap.md").read_text())
    assert set(steps) <= set(problems), "update the report (see docs/course/requirements.md)"
