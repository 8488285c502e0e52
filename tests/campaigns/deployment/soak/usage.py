"""Samples the memory, disk space and file descriptors of each node."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.harness.processes import Process, anonymous_bytes, in_background

RESOURCES = ("memory (KiB)", "disk (KiB)", "file descriptors")
_INTERVAL_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class Sample:
    elapsed_s: float
    node: int
    usage: dict[str, int]


def measure(pid: int, data_dir: Path) -> dict[str, int]:
    """Returns the use of each resource. Memory excludes mapped files, which count as disk."""
    memory_kib = anonymous_bytes(pid) // 1024
    disk_kib = sum(file.stat().st_blocks for file in data_dir.rglob("*")) // 2
    descriptors = len(list(Path(f"/proc/{pid}/fd").iterdir()))
    return dict(zip(RESOURCES, (memory_kib, disk_kib, descriptors), strict=True))


@contextmanager
def sampling(nodes: Mapping[int, Process]) -> Iterator[list[Sample]]:
    """Yields a list that receives samples of the running nodes until the block ends."""
    samples: list[Sample] = []
    start = time.monotonic()

    def run(stop: threading.Event) -> None:
        while not stop.wait(_INTERVAL_SECONDS):
            for node, process in nodes.items():
                # The node can be killed, or delete a file, during the measurement.
                with suppress(OSError, IndexError):
                    if pid := process.pid:
                        usage = measure(pid, process.cwd / "data")
                        samples.append(Sample(time.monotonic() - start, node, usage))

    with in_background(run):
        yield samples
