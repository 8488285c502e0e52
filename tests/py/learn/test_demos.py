"""The demonstrations and their commands."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, ClassVar

import pytest
from typer.testing import CliRunner

from kvcluster.cli.app import app
from kvcluster.learn.demo import concurrent
from kvcluster.learn.demo.basic import BasicDemo
from kvcluster.learn.demo.catalog import DEMOS
from kvcluster.learn.demo.chat import ChatDemo
from kvcluster.learn.demo.script import Demo, StepResult, start_nodes, step


class Passing(Demo):
    name, proves = "passing", "the nodes start"
    start = start_nodes


class Failing(Demo):
    name, proves = "failing", "nothing"
    start = start_nodes

    @step("Lose a key", "the key exists")
    def lose(self) -> str:
        self.write({b"lost": b"1"})
        self.client.delete("lost")
        return self.check_replicas()

    unreached = start_nodes


class Misconfigured(Demo):
    name, proves = "misconfigured", "nothing"
    cluster_options: ClassVar = {"options": {"no-such-option": 1}}
    start = start_nodes


def lines_with_reprs(text: str) -> list[str]:
    """Returns the lines that contain the repr of a Python value."""
    pattern = re.compile(r"""\{\d+: |[\[(]\d+, |\[\d+\]|[\[({ ]b'|\w+\(\w+=""")
    return [line for line in text.splitlines() if pattern.search(line)]


@pytest.mark.parametrize(
    "demo_class",
    [pytest.param(demo, marks=pytest.mark.full) if demo is ChatDemo else demo for demo in DEMOS],
)
@pytest.mark.usefixtures("data_in_memory")
def test_demo_passes_and_writes_result_files(demo_class: type[Demo], tmp_path: Path) -> None:
    results: list[StepResult] = []
    demo = demo_class(tmp_path)
    demo.run(results.append)
    assert demo.passed, results[-1]
    assert [result.title for result in results] == [planned.title for planned in demo.plan()]
    assert len(json.loads((tmp_path / "steps.json").read_text())) == len(results)
    for name in ("node-1.log", "node-2.log", "node-3.log", "timeline.txt", "transcript.txt"):
        assert (tmp_path / name).stat().st_size > 0, name
    assert lines_with_reprs((tmp_path / "transcript.txt").read_text()) == []
    assert lines_with_reprs((tmp_path / "timeline.txt").read_text()) == []


def test_a_demo_stops_at_the_first_failed_step(tmp_path: Path) -> None:
    demo = Failing(tmp_path)
    demo.run()
    assert not demo.passed
    assert [result.passed for result in demo.results] == [True, False]
    assert (tmp_path / "transcript.txt").read_text().endswith("keys, such as lost\n   FAIL\n")


@pytest.mark.timeout(60)
def test_an_interrupt_releases_clients_that_wait_at_the_barrier(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    submit = ThreadPoolExecutor.submit
    submitted: list[Any] = []

    def interrupted(pool: ThreadPoolExecutor, *work: Any) -> Any:
        if len(submitted) == concurrent.CLIENTS // 2:
            raise KeyboardInterrupt
        submitted.append(work)
        return submit(pool, *work)

    monkeypatch.setattr(ThreadPoolExecutor, "submit", interrupted)
    with pytest.raises(KeyboardInterrupt):
        concurrent.run_concurrently(str)


@pytest.mark.parametrize(
    ("first", "exit_code", "detail", "verdict"),
    [
        (Passing, 0, "1 of 1", "PASS: all 2 demonstrations"),
        (Failing, 1, "1 of 3", "FAIL: 1 of 2 demonstrations pass"),
        (Misconfigured, 1, "misconfigured could not run: node", "FAIL: 1 of 2 demonstrations pass"),
    ],
)
def test_all_runs_every_demo_and_prints_one_verdict(
    first: type[Demo],
    exit_code: int,
    detail: str,
    verdict: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvcluster.cli.demo.DEMOS", [first, Passing])
    result = CliRunner().invoke(app, ["demo", "all", "--evidence", str(tmp_path)])
    assert result.exit_code == exit_code
    assert detail in result.stdout
    assert result.stdout.splitlines()[-1] == verdict


def test_a_failed_demo_exits_with_1(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(BasicDemo, "use_leader", Failing.lose)
    result = CliRunner().invoke(app, ["demo", "basic", "--evidence", str(tmp_path)])
    assert result.exit_code == 1
    assert result.stdout.splitlines()[-1] == "FAIL: the basic demonstration"


def test_plan_option_prints_the_steps() -> None:
    for demo in DEMOS:
        name, plan = demo.name, demo.plan()
        result = CliRunner().invoke(app, ["demo", name, "--plan"])
        assert result.exit_code == 0
        assert f"{len(plan)}. {plan[-1].title}" in result.stdout


def test_default_report_path_rejects_a_symlink(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("report.md").symlink_to("victim")
    assert "symbolic link" in str(CliRunner().invoke(app, ["report"]).exception)
    assert not Path("victim").exists()
