"""Runs `kvcluster lab` as a child process."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.py.support.repository import ROOT

# Drawing the charts stalls the link proxy, which must not cause an election. A write must
# outlast an outage that a slow browser ends.
PATIENT_COMMAND = """
from unittest.mock import patch
from kvcluster.cli import main
from tests.py.support import clusters, processes
clusters.CALL_SECONDS = 3 * processes.HANG_SECONDS
with patch("kvcluster.learn.lab.serve.LocalCluster", clusters.PatientCluster):
    main()
"""


class LabProcess:
    """A running `kvcluster lab`."""

    def __init__(self, directory: Path, *flags: str) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-c", PATIENT_COMMAND, "lab", *flags],
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "TMPDIR": str(directory)},
        )
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line.startswith("lab: http://127.0.0.1:"):
            self.process.kill()
            pytest.fail(f"the lab failed to start: {line}{self.process.communicate()[1]}")
        self.address = line.split()[1]

    def children(self, word: str) -> list[int]:
        """Returns the PIDs of the lab's children that have `word` in their command line."""
        pids = []
        for task in Path(f"/proc/{self.process.pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # An idle thread has ended.
                pids += map(int, (task / "children").read_text().split())
        return [pid for pid in pids if word in Path(f"/proc/{pid}/cmdline").read_text()]

    def interrupt(self) -> tuple[int, str]:
        """Sends SIGINT and returns the exit code and the remaining output."""
        self.process.send_signal(signal.SIGINT)
        output, _ = self.process.communicate()
        return self.process.returncode, output


@contextmanager
def running_lab(directory: Path, *flags: str) -> Iterator[LabProcess]:
    started = LabProcess(directory, *flags)
    try:
        yield started
    finally:
        if started.process.poll() is None:
            started.interrupt()
