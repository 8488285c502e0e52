"""This test suite on a system that refuses user namespaces."""

import os
import sys
from pathlib import Path

from tests.harness.commands import capture

TEST = "tests/py/cli/test_redis_password.py::test_single_node_follows_its_setting[2]"


def test_refusal_skips_a_test_except_in_a_full_run(repository: Path, tmp_path: Path) -> None:
    (tmp_path / "unshare").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "unshare").chmod(0o700)
    brief = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "COLUMNS": "200"}
    brief.pop("KVCLUSTER_FULL_TESTS", None)
    command = [sys.executable, "-m", "pytest", "-pno:cacheprovider", "--disable-plugin-autoload"]
    command += ["-pasyncio", "-ptimeout", TEST]

    result = capture(*command, cwd=repository, env=brief)
    assert result.returncode == 0, result.stdout + result.stderr
    assert f"SKIPPED {TEST}" in result.stdout
    assert result.stdout.count("sudo sysctl") == 1

    result = capture(*command, cwd=repository, env=brief | {"KVCLUSTER_FULL_TESTS": "1"})
    assert result.returncode == 1
    assert "sudo sysctl" in result.stdout
