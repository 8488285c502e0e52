"""The load by which the node of a package is optimized (cmake/train.sh)."""

from __future__ import annotations

import signal
import subprocess
from pathlib import Path

from kvcluster.binaries import find_binary


def train(repository: Path, programs: Path, directory: Path) -> subprocess.CompletedProcess[str]:
    """Ends only when all nodes have: they hold its standard error open."""
    command = ["sh", str(repository / "cmake" / "train.sh"), str(programs), "5000"]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


def test_every_load_is_answered_and_nothing_is_left(repository: Path, tmp_path: Path) -> None:
    done = train(repository, Path(find_binary("kvstore")).parent, tmp_path)
    assert done.returncode == 0, done.stderr
    assert not list(tmp_path.iterdir())


def test_a_node_that_does_not_start_is_told(repository: Path, tmp_path: Path) -> None:
    done = train(repository, tmp_path, tmp_path)
    assert done.returncode != 0
    assert "node 1 did not start" in done.stderr
    assert not list(tmp_path.iterdir())


def test_a_node_that_ends_badly_spoils_the_profile(repository: Path, tmp_path: Path) -> None:
    programs = {
        "kvstore": f'echo $$ >pid; exec "{find_binary("kvstore")}" "$@"',
        "kv_bench": 'kill -KILL "$(cat pid)"; : >"$0"',  # once: it is empty afterwards
    }
    for name, line in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{line}\n")
        (tmp_path / name).chmod(0o700)
    assert train(repository, tmp_path, tmp_path).returncode == 128 + signal.SIGKILL
