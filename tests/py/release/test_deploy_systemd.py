"""Runs the commands of kvstore.service. ./dev deploy-test runs the unit under systemd."""

import os
import re
import socket
import subprocess
from pathlib import Path

import pytest
from typer.testing import CliRunner

from kvcluster.cli.app import app
from kvcluster.native.binaries import find_binary


def unit_command(repository: Path, directive: str) -> list[str | Path]:
    unit = (repository / "deploy/systemd/kvstore.service").read_text()
    [line] = re.findall(rf"^{directive}=kvstore (.*)$", unit, re.MULTILINE)
    line = line.replace("/etc/kvcluster", "kvcluster-config/node-1").replace("/var/lib/", "")
    return [find_binary("kvstore"), *line.split(), "--port=0", "--http-port=0"]


@pytest.mark.parametrize("address", ["notify", "@kvcluster-test-{pid}"])
def test_node_notifies_systemd_and_stops_cleanly(
    repository: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, address: str
) -> None:
    address = address.format(pid=os.getpid())
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NOTIFY_SOCKET", address)
    assert CliRunner().invoke(app, "init 127.0.0.1").exit_code == 0
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(address.replace("@", "\0"))
        systemd.settimeout(60)
        with subprocess.Popen(unit_command(repository, "ExecStart")) as node:
            try:
                assert systemd.recv(64) == b"READY=1"
                subprocess.run(unit_command(repository, "ExecReload"), check=True)
            finally:
                node.terminate()
    assert node.returncode == 0


def test_unassigned_address_is_retried(
    repository: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert CliRunner().invoke(app, "init 203.0.113.77").exit_code == 0  # Reserved by RFC 5737.
    command = unit_command(repository, "ExecStart")
    node = subprocess.run(command, capture_output=True, text=True)
    assert "not currently assigned" in node.stderr
    unit = (repository / "deploy/systemd/kvstore.service").read_text()
    [fatal] = re.findall(r"^RestartPreventExitStatus=(.*)$", unit, re.MULTILINE)
    assert str(node.returncode) not in ["0", *fatal.split()]
