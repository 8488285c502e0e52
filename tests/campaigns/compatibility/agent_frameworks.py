"""Runs agent frameworks that keep their conversations in the cluster while leaders are killed.

Each program in `conversations/` passes one framework to `conversations/scenarios.py`. It runs in
its own process, because the frameworks are not installed in the project's environment.
"""

from __future__ import annotations

from pathlib import Path

from tests.campaigns.compatibility.conversations.scenarios import SCENARIOS
from tests.campaigns.compatibility.outcomes import PartResult, compare, read_outcomes
from tests.campaigns.compatibility.runner import Log
from tests.harness.commands import run
from tests.harness.packages import command_for, install_python

_PROGRAMS = Path(__file__).resolve().parent / "conversations"
# docs/guides/connecting.md names the versions of the frameworks.
_REQUIREMENTS = (
    "openai-agents[redis]==0.30.0",
    "redis==8.2.1",
    "langgraph==1.3.6",
    "langgraph-checkpoint-aws[valkey]==1.3.2",
    "valkey==6.2.0",
)

FRAMEWORKS = {"openai-agents": "redis_session.py", "langgraph": "valkey_saver.py"}


def run_framework(name: str, work_dir: Path, log: Log) -> PartResult:
    versions = "-".join(each.partition("==")[2] for each in _REQUIREMENTS)
    packages = install_python(work_dir / f"agents-{versions}", *_REQUIREMENTS)
    program = command_for(_PROGRAMS / FRAMEWORKS[name], packages)
    outcomes = read_outcomes(run(*program, name, timeout=1800))
    for outcome in outcomes:
        log(f"{outcome.name}: {outcome.result}: {outcome.message}")
    return compare(name, [f"{name}::{title}" for title in SCENARIOS], outcomes)
