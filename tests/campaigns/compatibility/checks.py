"""Runs this project's own checks. All of them must pass.

size_checks.py runs commands on large values, job_libraries.py runs job queue libraries with many
jobs, and comparison.py compares random commands with current servers. A suite consists of parts,
which `--part` selects: one per command family or library.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable

from tests.campaigns.compatibility.outcomes import Outcome, PartResult
from tests.campaigns.compatibility.runner import Log
from tests.harness import HarnessError
from tests.harness.failures import FAILURES
from tests.harness.servers import ServerFactory, send_command

# A name, and a function that raises `HarnessError` or `OSError` if the check fails.
Check = tuple[str, Callable[[], object]]
# Returns the checks of one part, given (part, server port, scale). The scale multiplies the amount
# of test data: 1.0 is a full run.
CheckFactory = Callable[[str, int, float], Iterable[Check]]


class CheckError(HarnessError):
    """The server did not behave like Redis."""


def run_checks(
    make_checks: CheckFactory, part: str, start_server: ServerFactory, scale: float, log: Log
) -> PartResult:
    """Runs one part on an empty server. A check also fails if it causes an election."""
    total, failures = 0, []
    with start_server() as server:
        for name, check in make_checks(part, server.port, scale):
            total += 1
            start_time, term, result = time.monotonic(), _term(server.port), "ok"
            try:
                check()
                if _term(server.port) != term:
                    raise CheckError("unexpected leader election")
            except (*FAILURES, OSError) as error:
                failures.append(Outcome(f"{part}::{name}", "failed", str(error)))
                result = f"FAILED: {error}"
            log(f"{time.monotonic() - start_time:6.1f} s  {part}: {name}: {result}")
    return PartResult(part, total, tuple(failures))


def _term(port: int) -> list[bytes]:
    """The Raft term in `INFO`. Empty for Redis."""
    return re.findall(rb"^term:(\d+)", send_command(port, "INFO"), re.MULTILINE)
