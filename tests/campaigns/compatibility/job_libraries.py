"""Runs job libraries with large backlogs.

Each program in `libraries/` takes a port, a number of jobs and the name of a scenario. It verifies
the result itself, because these libraries ignore some errors.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from tests.campaigns.compatibility.checks import Check
from tests.harness.commands import run
from tests.harness.packages import command_for, install_python

_PROGRAMS = Path(__file__).resolve().parent / "libraries"
_TIMEOUT_SECONDS = 300

# For each library: its program, and the number of jobs in each scenario.
LIBRARIES = {
    "bullmq": ("bullmq_jobs.mjs", {"flow": 1_000, "drain": 100_000, "clean": 100_000}),
    "bull": ("bull_jobs.mjs", {"addBulk": 5_000}),
    "laravel": ("laravel_jobs.php", {"due": 60_000}),
    "rq": ("rq_jobs.py", {"expired": 25_000}),
    "arq": ("arq_jobs.py", {"enqueue": 20_000}),
    "celery": ("celery_jobs.py", {"group": 10_500}),
}


def library_checks(work_dir: Path, part: str, port: int, scale: float) -> Iterator[Check]:
    """Yields the checks of one library. Installs packages under `work_dir`."""
    program, scenarios = LIBRARIES[part]
    # arq requires an older redis-py.
    paths = [install_python(work_dir / part, part)] if part == "arq" else []
    command = command_for(_PROGRAMS / program, *paths)
    for scenario, full_size in scenarios.items():
        jobs = max(int(full_size * scale), 1)
        check = partial(run, *command, port, jobs, scenario, timeout=_TIMEOUT_SECONDS)
        yield f"{scenario}, {jobs:,} jobs", check
