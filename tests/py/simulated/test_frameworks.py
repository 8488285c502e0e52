"""Tests that FastAPI, saq and Celery run unchanged under faults, and that their failures replay.

KVCLUSTER_SEEDS=100 sets the number of seeds that must pass.
"""

import os
import re
import shlex
from pathlib import Path

import pytest

from tests.py.support.effort import sized
from tests.py.support.inner_pytest import run

pytest_plugins = ["pytester"]

SCENARIOS = Path(__file__).with_name("framework_scenarios.py").read_text()
SEEDS = int(os.environ.get("KVCLUSTER_SEEDS", sized(brief=3, full=10)))
pytestmark = pytest.mark.parametrize("framework", ["fastapi", "saq", "celery"])


def test_application_runs_under_faults(pytester, framework):
    result = run(pytester, SCENARIOS, "-k", f"{framework}[False]", f"--kv-seeds={SEEDS}")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines([f"*: {SEEDS} seeds passed with *"])


@pytest.mark.full
def test_failure_replays_in_a_new_process(pytester, monkeypatch, framework):
    monkeypatch.setenv("PYTHONHASHSEED", "0")
    search = run(pytester, SCENARIOS, "-k", f"{framework}[True]", "--kv-artifacts=search")
    search.stdout.fnmatch_lines(["E * assert (not True or *", "Seed * failed. It needs *"])
    search.stdout.no_fnmatch_line("*did not repeat*")
    command = re.search(r"^Replay it: \S+ pytest (.*)", search.stdout.str(), re.MULTILINE)[1]
    run(pytester, None, *shlex.split(command), "--kv-artifacts=replay").assert_outcomes(failed=1)
    first, second = (file.read_text() for file in pytester.path.glob("*/*/*/timeline.txt"))
    assert first == second
