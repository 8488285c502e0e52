"""Completes a history, and checks it with main.go."""

import json
import subprocess
from collections import Counter
from contextlib import closing
from dataclasses import asdict
from functools import partial
from pathlib import Path

from kvcluster import LocalCluster
from kvcluster.testing.chaos.verdict import Check
from tests.campaigns.porcupine.workload import Client, History
from tests.harness.packages import tool

_SOURCES = Path(__file__).resolve().parent


def build_checker(directory: Path) -> None:
    tool("go", "test", ".", cwd=_SOURCES)
    tool("go", "build", "-o", directory / "check", ".", cwd=_SOURCES)


def read_all_keys(cluster: LocalCluster, history: History, client: Client, timeout: float) -> None:
    with closing(client):
        for call in history.final_reads():
            read = partial(client.perform, call)
            cluster.wait_for(read, what=f"reading {call.group}", timeout=timeout)


def check_history(history: History, directory: Path) -> list[Check]:
    """Saves the history in `directory`, and checks it. Requires: `build_checker(directory)`."""
    text = "".join(json.dumps(asdict(call)) + "\n" for call in history.calls)
    (directory / "history.jsonl").write_text(text)
    argv = [directory / "check", directory / "violation.html"]
    output = subprocess.check_output(argv, input=text, text=True)
    verdicts = dict(line.split() for line in output.splitlines())
    checks = []
    for name, prefix in (("registers", "register-"), ("lists", "lists-")):
        groups = {call.group for call in history.calls if call.group.startswith(prefix)}
        counts = Counter(verdicts[group] for group in groups)
        detail = f"{counts['Ok']} groups ok, {counts['Illegal']} illegal, "
        detail += f"{counts['Unknown']} timed out"
        checks.append(Check(f"{name} are linearizable", set(counts) == {"Ok"}, detail))
    return checks


def report(checks: list[Check]) -> int:
    """Prints the checks, and returns the exit code."""
    for check in checks:
        print(f"{'ok' if check.passed else 'FAILED':6}  {check.name}: {check.detail}")
    return 0 if all(check.passed for check in checks) else 1
