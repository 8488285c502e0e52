"""Records executed jobs in a file, so that the count does not depend on the store."""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Mapping, Set
from dataclasses import dataclass
from pathlib import Path

FILE = "ran.txt"
# The environment variable with the duration of a job. A worker's threads take turns, so that the
# duration limits the rate of every library alike.
JOB_SECONDS = "JOB_SECONDS"
_working = threading.Lock()


def record(job: int) -> None:
    """The job function. Appends the job number to a file in the worker's directory."""
    with _working:
        threading.Event().wait(float(os.environ.get(JOB_SECONDS, "0")))  # simulates the work
    with Path(FILE).open("a") as file:
        file.write(f"{job}\n")


@dataclass(frozen=True, slots=True)
class Tally:
    """Job counts of one library."""

    acknowledged: int
    never_ran: list[int]
    ran_again: int
    worker_exits: int = 0


def tally(folder: Path, acknowledged: Set[int]) -> Tally:
    """Compares the acknowledged jobs with those that ran in `folder`."""
    file = folder / FILE
    runs = Counter(map(int, file.read_text().split("\n")[:-1] if file.exists() else []))
    duplicated = sum(count > 1 for count in runs.values())
    return Tally(len(acknowledged), sorted(acknowledged - runs.keys()), duplicated)


def total_lost(tallies: Mapping[str, Tally]) -> int:
    """Returns the number of lost jobs across all libraries."""
    return sum(len(each.never_ran) for each in tallies.values())
