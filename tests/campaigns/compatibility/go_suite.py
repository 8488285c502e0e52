"""Runs the tests of one Go file, and records those that use the server.

    python -m tests.campaigns.compatibility.go_suite FILE PORT OUTCOMES PROGRAM [FLAG...]

Run it from the module's directory. PROGRAM is the test binary of the file's package. Each test
runs in a separate process, so that a panic does not abort the others.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.campaigns.compatibility.outcomes import Result, outcome_line
from tests.harness.servers import send_command

_TEST = re.compile(r"^func (Test\w*)\(\w+ \*testing\.T\)", re.MULTILINE)
_FAILURE = re.compile(r"^\s*(?:\w+\.go:\d+|panic): .*?(?=^--- |\Z)", re.MULTILINE | re.DOTALL)
_CONNECTIONS = re.compile(rb"total_connections_received:(\d+)")


def result_of(output: str, code: int, *, used_server: bool) -> tuple[Result, str]:
    """Derives a test's result and reason from its output and exit code."""
    failure = _FAILURE.search(output)
    reason = (failure[0] if failure else output).strip()
    if code != 0:
        return "failed", reason
    if re.search(r"^--- SKIP", output, re.MULTILINE):
        return "left_out", reason
    return ("passed", "") if used_server else ("left_out", "does not use the server")


def _connections(port: int) -> int:
    """Returns the number of connections that the server has accepted, including this one."""
    match = _CONNECTIONS.search(send_command(port, "INFO stats"))
    return int(match[1]) if match else 0


def main(source: Path, port: int, outcomes: Path, program: Sequence[str]) -> None:
    with outcomes.open("a", buffering=1) as file:
        for test in _TEST.findall(source.read_text()):
            name = f"{source}::{test}"
            file.write(outcome_line("begun", name))
            before = _connections(port)
            process = subprocess.run(
                [*program, "-test.v", f"-test.run=^{test}$"],
                cwd=source.parent,
                capture_output=True,
                text=True,
                errors="replace",
            )
            used_server = _connections(port) > before + 1
            result, reason = result_of(
                process.stdout + process.stderr, process.returncode, used_server=used_server
            )
            file.write(outcome_line(result, name, reason))


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3]), sys.argv[4:])
