"""Tests signal handling, log rotation and a blocked log pipe."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from kvcluster import Client
from kvcluster.native.binaries import find_binary
from tests.campaigns.harness.processes import killed_on_exit

NONFATAL_SIGNALS = ["HUP", "USR1", "USR2", "PIPE", "ALRM", "VTALRM", "PROF", "IO", "WINCH", "CONT"]


def start_node(
    directory: Path, port: int, *flags: str, stderr: int | None = None
) -> subprocess.Popen[bytes]:
    command = [str(find_binary("kvstore")), "--port", str(port), "--data-dir", "data", *flags]
    return subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL, stderr=stderr)


def test_node_survives_nonfatal_signals(tmp_path: Path, reserved_port: int) -> None:
    with killed_on_exit(start_node(tmp_path, reserved_port, "--log-file", "log")) as node:
        with Client([f"127.0.0.1:{reserved_port}"], timeout=60) as client:
            client.put("before", "any")
            for number, name in enumerate(NONFATAL_SIGNALS):
                node.send_signal(signal.Signals[f"SIG{name}"])
                client.put("after", str(number))
        node.terminate()
        assert node.wait(30) == 0


def test_sighup_reopens_rotated_log(tmp_path: Path, reserved_port: int) -> None:
    log = tmp_path / "log"
    with killed_on_exit(start_node(tmp_path, reserved_port, "--log-file", "log")) as node:
        with Client([f"127.0.0.1:{reserved_port}"], timeout=60) as client:
            client.put("a", "1")
            log.rename(tmp_path / "log.1")
            node.send_signal(signal.SIGHUP)
            client.put("b", "2")
        node.terminate()
        assert node.wait(30) == 0
    assert "listening on" in (tmp_path / "log.1").read_text()
    assert "stopped" in log.read_text()


@pytest.mark.parametrize("flags", [(), ("--log-format", "json")])
def test_full_log_pipe_blocks_neither_requests_nor_shutdown(
    tmp_path: Path, reserved_port: int, flags: tuple[str, ...]
) -> None:
    read_fd, write_fd = os.pipe()
    node = start_node(tmp_path, reserved_port, "--log-level", "debug", *flags, stderr=write_fd)
    os.close(write_fd)
    try:
        with Client(
            [f"127.0.0.1:{reserved_port}"], timeout=60, exactly_once=False, attempt_timeout=60
        ) as client:
            for _ in range(20):  # Each write logs a line, which fills the pipe.
                pipeline = client.pipeline(transaction=False)
                for number in range(100):
                    pipeline.xadd("stream", {"number": str(number)})
                pipeline.execute()
            assert client.xlen("stream") == 2000
        node.terminate()
        assert node.wait(30) == 0
    finally:
        node.kill()
        node.wait()
        os.close(read_fd)
