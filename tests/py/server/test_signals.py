"""Tests signal handling, log rotation and a blocked log pipe."""

import fcntl
import os
import re
import select
import signal
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster import Client
from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from tests.harness.processes import killed_on_exit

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


@pytest.mark.parametrize("flags", [(), ("--log-file", "/dev/stdout"), ("--log-file", "log")])
def test_other_output_does_not_overwrite_a_redirected_log(
    tmp_path: Path, flags: tuple[str, ...]
) -> None:
    with (tmp_path / "log").open("w") as log, socket.create_server(("127.0.0.1", 0)) as taken:
        command = [str(find_binary("kvstore")), "--port", str(taken.getsockname()[1]), *flags]
        assert subprocess.call(command, cwd=tmp_path, stdout=log, stderr=log) == 4
    first, *_, last = (tmp_path / "log").read_text().splitlines()
    assert re.match(r"\d{4}-\d\d-\d\dT", first)
    assert last.startswith("kvstore: ")


def test_ready_message_waits_for_a_leader_and_does_not_block_the_exit(
    tmp_path: Path, reserved_port: int
) -> None:
    other = ReservedPort()
    first = [str(find_binary("kvstore")), "--ready-message", "serving", "--data-dir", "first"]
    first += ["--port", str(reserved_port), "--peers", str(other.number)]
    read_fd, write_fd = os.pipe()
    with (
        os.fdopen(read_fd, "rb") as output,
        os.fdopen(write_fd, "wb", 0) as pipe,
        ExitStack() as stack,
    ):
        stack.callback(other.release)
        node = stack.enter_context(
            killed_on_exit(subprocess.Popen(first, cwd=tmp_path, stdout=pipe))
        )
        assert b" ready: " in output.readline()
        with Client([f"127.0.0.1:{reserved_port}"], timeout=60) as client:
            assert not client.status().ready
            assert not select.select([output], [], [], 0)[0]
            pipe.write(bytes(fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)))
            second = start_node(tmp_path, other.number, "--peers", str(reserved_port))
            stack.enter_context(killed_on_exit(second))
            client.put("key", "value")
        node.terminate()
        assert node.wait(30) == 0


@pytest.mark.parametrize("redirection", ["", "<&- >&- 2>&-"], ids=["full", "closed"])
def test_node_starts_and_stops_with_an_unusable_output(
    tmp_path: Path, reserved_port: int, redirection: str
) -> None:
    command = f'exec "$0" --port {reserved_port} --data-dir data {redirection}'
    read_fd, write_fd = os.pipe()
    with os.fdopen(read_fd, "rb"), os.fdopen(write_fd, "wb", 0) as pipe:
        pipe.write(bytes(fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)))
        argv = ["sh", "-c", command, str(find_binary("kvstore"))]
        with killed_on_exit(subprocess.Popen(argv, cwd=tmp_path, stdout=pipe)) as node:
            with Client([f"127.0.0.1:{reserved_port}"], timeout=60) as client:
                client.put("key", "value")
            node.terminate()
            assert node.wait(30) == 0
    assert b"ready" not in (tmp_path / "data" / "LOCK").read_bytes()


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
