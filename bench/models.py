"""Builds and runs the models of a network and a disk, which need no privileges."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from unittest.mock import patch

from kvcluster.testing.waiting import wait_until
from tests.harness import ROOT
from tests.harness.commands import run
from tests.harness.processes import Process, free_port


@cache
def compiled(name: str, directory: Path, *flags: str) -> Path:
    """Compiles bench/`name`.cpp into `directory`."""
    source, output = ROOT / "bench" / f"{name}.cpp", directory / name
    run("c++", "-std=c++20", "-O2", "-Wall", "-Wextra", "-Werror", source, *flags, "-o", output)
    return output


@contextmanager
def delayed(scratch: Path, target: int, round_trip_ms: float) -> Iterator[int]:
    """Provides a port that leads to the port `target`, with a longer round trip."""
    program = compiled("delay_line", scratch, "-pthread")
    with free_port() as port, Process(program, port, target, round(round_trip_ms * 500)) as line:

        def listens() -> bool:
            with socket.create_connection(("127.0.0.1", port)):
                return True

        wait_until(listens, "the delay line", retry_on=OSError, process=line.child)
        yield port


@contextmanager
def fixed_syncs(scratch: Path, sync_ms: float) -> Iterator[None]:
    """Makes each sync take `sync_ms` in the programs that start during the block."""
    library = compiled("fixed_sync", scratch, "-shared", "-fPIC")
    # A space is a separator in LD_PRELOAD, but not in LD_LIBRARY_PATH.
    search_path = ":".join(filter(None, [str(scratch), os.environ.get("LD_LIBRARY_PATH")]))
    with patch.dict(
        os.environ,
        LD_PRELOAD=library.name,
        LD_LIBRARY_PATH=search_path,
        FIXED_SYNC_US=str(round(sync_ms * 1000)),
    ):
        yield
