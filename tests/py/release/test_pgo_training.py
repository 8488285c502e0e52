"""Tests the training workload of the profile-guided build (cmake/train.sh)."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from kvcluster.native.binaries import find_binary

pytestmark = pytest.mark.full


def train(repository: Path, programs: Path, directory: Path) -> subprocess.CompletedProcess[str]:
    """Returns after all nodes have exited, because they hold the script's stderr open."""
    command = ["sh", str(repository / "cmake" / "train.sh"), str(programs), "5000"]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


def test_training_succeeds_and_cleans_up(repository: Path, tmp_path: Path) -> None:
    result = train(repository, Path(find_binary("kvstore")).parent, tmp_path)
    assert result.returncode == 0, result.stderr
    assert not list(tmp_path.iterdir())


def test_startup_failure_is_reported(repository: Path, tmp_path: Path) -> None:
    result = train(repository, tmp_path, tmp_path)
    assert result.returncode != 0
    assert "node 1 did not start" in result.stderr
    assert not list(tmp_path.iterdir())


def test_node_crash_fails_training(
    repository: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    programs = {
        "kvstore": f'echo $$ >pid; exec "{find_binary("kvstore")}" "$@"',
        "kv_proxy": f'exec "{find_binary("kv_proxy")}" "$@"',
        # Truncates itself to run only once.
        "redis-benchmark": 'kill -KILL "$(cat pid)"; : >"$0"',
    }
    for name, line in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{line}\n")
        (tmp_path / name).chmod(0o700)
    assert train(repository, tmp_path, tmp_path).returncode == 128 + signal.SIGKILL


def test_build_warns_and_continues_without_profile(repository: Path, tmp_path: Path) -> None:
    stale = tmp_path / "cpp" / "unit.gcda"
    stale.parent.mkdir()
    stale.touch()
    training_dir = tmp_path / "training"  # Contains no binaries.
    training_dir.mkdir()
    script = str(repository / "cmake" / "ProfileGuided.cmake")
    command = ["cmake", f"-DTRAINING_DIR={training_dir}", f"-DBINARY_DIR={tmp_path}", "-P", script]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert "node 1 did not start" in result.stderr
    assert "produced no profile" in result.stderr
    assert (tmp_path / "profiled.hpp").exists(), "every layer includes this header"
    assert not stale.exists()
    assert not list(training_dir.iterdir()), "the next build must retry the training"
