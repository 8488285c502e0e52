"""Tests the `./dev demo` setup: the Python sources and kvstore, without the native module."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kvcluster.native.binaries import BIN_DIR_VARIABLE, find_binary
from tests.harness.commands import capture


@pytest.fixture
def source_env(repository: Path) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if name != BIN_DIR_VARIABLE}
    return inherited | {"PYTHONPATH": str(repository / "python"), "PYTHONDONTWRITEBYTECODE": "1"}


def run(*args: str, env: dict[str, str], cwd: Path) -> subprocess.CompletedProcess[str]:
    return capture(sys.executable, *args, env=env, cwd=cwd)


@pytest.mark.usefixtures("data_in_memory")
def test_demo_requires_only_kvstore(source_env: dict[str, str], tmp_path: Path) -> None:
    (tmp_path / "kvstore").symlink_to(find_binary("kvstore"))
    env = source_env | {BIN_DIR_VARIABLE: str(tmp_path)}
    result = run("-m", "kvcluster", "demo", "failover", env=env, cwd=tmp_path)
    assert result.returncode == 0, result.stdout + result.stderr


def test_demo_reports_missing_module_before_its_first_step(
    source_env: dict[str, str], tmp_path: Path
) -> None:
    result = run("-m", "kvcluster", "demo", "concurrent", env=source_env, cwd=tmp_path)
    assert result.returncode == 1
    assert result.stdout.startswith("concurrent could not run: this needs the native module")


@pytest.mark.parametrize(
    "statement",
    ["from kvcluster import Node", "import kvcluster.native.raft", "import kvcluster.admin.backup"],
)
def test_import_error_suggests_dev_build(
    statement: str, source_env: dict[str, str], tmp_path: Path
) -> None:
    last_line = run("-c", statement, env=source_env, cwd=tmp_path).stderr.splitlines()[-1]
    assert last_line.startswith("ImportError: this needs the native module")
    assert "/dev build" in last_line


def test_cli_reports_missing_module_in_one_line(source_env: dict[str, str], tmp_path: Path) -> None:
    (tmp_path / "history").touch()
    result = run("-m", "kvcluster", "check", "history", env=source_env, cwd=tmp_path)
    assert result.returncode == 1
    [line] = result.stderr.splitlines()
    assert line.startswith("kvcluster: this needs the native module")
