"""Startup errors produce a one-line message and a specific exit code."""

import os
import shutil
import signal
import socket
import subprocess
from functools import partial
from pathlib import Path

import pytest

from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import capture, extract
from tests.harness.processes import killed_on_exit
from tests.py.support.clusters import StartCluster

EXIT_USAGE = 2
EXIT_STORAGE = 3
EXIT_IN_USE = 4


def run(name: str, *args: str, folder: Path) -> subprocess.CompletedProcess[str]:
    """Runs a program that is expected to exit on its own."""
    return capture(find_binary(name), *args, timeout=30, cwd=folder)


def assert_one_line_error(
    result: subprocess.CompletedProcess[str], code: int, message: str
) -> None:
    assert result.returncode == code, (result.returncode, result.stdout, result.stderr)
    lines = result.stderr.strip().splitlines()
    assert len(lines) == 1, result.stderr
    assert message in lines[0]


NODE_ARGS = ("--id", "1", "--port", "0")


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (("--frobnicate",), "frobnicate"),
        (("--id", "0", "--port", "0"), "--id"),
        (("--id", "x", "--port", "0"), "--id"),
        (("--id", "1", "--port", "65536"), "--port"),
        (("--id", "1", "--port", "-1"), "--port"),
        (("--id", "1", "--port", "9001", "--peers", "9002,x"), "peers"),
        (("--id", "1", "--port", "9001", "--peers", "9001,9002"), "9001"),
        (("--id", "1", "--port", "9001", "--peers", "9002,9002"), "9002"),
        (("--id", "3", "--port", "9001", "--peers", "9002,9003"), "@"),
        (("--id", "1", "--port", "9001", "--peers", "1@127.0.0.1:9002,3@127.0.0.1:9003"), "1"),
        ((*NODE_ARGS, "--election-timeout-ms", "300-150"), "election-timeout"),
        ((*NODE_ARGS, "--election-timeout-ms", "fast"), "election-timeout"),
        ((*NODE_ARGS, "--heartbeat-ms", "500"), "heartbeat"),
        ((*NODE_ARGS, "--follower-mode", "maybe"), "follower-mode"),
        ((*NODE_ARGS, "--log-level", "loud"), "log-level"),
        ((*NODE_ARGS, "--log-format", "xml"), "log-format"),
        ((*NODE_ARGS, "--host", "0.0.0.0"), "requirepass"),
        ((*NODE_ARGS, "--requirepass-file", "missing.txt"), "missing.txt"),
        ((*NODE_ARGS, "--config", "missing.toml"), "missing.toml"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
def test_kvstore_rejects_invalid_arguments(
    args: tuple[str, ...], message: str, tmp_path: Path
) -> None:
    assert_one_line_error(run("kvstore", *args, folder=tmp_path), EXIT_USAGE, message)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("args", "code", "message"),
    [
        ((), EXIT_USAGE, "subcommand"),
        (("--port", "9001"), EXIT_USAGE, "subcommand"),
        (("get", "k"), EXIT_USAGE, "--port"),
        (("--port", "0", "get", "k"), EXIT_USAGE, "--port"),
        (("--port", "70000", "get", "k"), EXIT_USAGE, "--port"),
        (("--port", "9001", "frobnicate"), EXIT_USAGE, "frobnicate"),
        (("--port", "9001", "put", "k"), EXIT_USAGE, "value"),
        (("--port", "9001", "--seq", "1", "put", "k", "v"), EXIT_USAGE, "--client-id"),
        (
            ("--port", "9001", "--client-id", "c", "--seq", "0", "put", "k", "v"),
            EXIT_USAGE,
            "--seq",
        ),
        (("--port", "9001", "--client-id", "c", "--seq", "1", "get", "k"), EXIT_USAGE, "writes"),
        (("--nodes", "127.0.0.1:x", "get", "k"), EXIT_USAGE, "127.0.0.1"),
        (("--port", "9001", "--password-file", "missing", "get", "k"), EXIT_USAGE, "missing"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
def test_kv_client_rejects_invalid_arguments(
    args: tuple[str, ...], code: int, message: str, tmp_path: Path
) -> None:
    assert_one_line_error(run("kv_client", *args, folder=tmp_path), code, message)


def test_kv_client_reports_connection_refused(tmp_path: Path) -> None:
    unused = ReservedPort()
    result = run("kv_client", "--port", str(unused.number), "put", "k", "v", folder=tmp_path)
    unused.release()
    assert_one_line_error(result, 3, "Connection refused")


@pytest.mark.parametrize("name", ["kvstore", "kv_client", "election_test"])
def test_help_describes_program(name: str, tmp_path: Path) -> None:
    result = run(name, "--help", folder=tmp_path)
    assert result.returncode == 0
    assert name in result.stdout
    assert len(result.stdout.splitlines()) > 5


def test_port_in_use_is_reported(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = str(listener.getsockname()[1])
        result = run("kvstore", "--id", "1", "--port", port, folder=tmp_path)
    assert result.returncode == EXIT_IN_USE, result.stderr
    assert port in result.stderr
    assert "in use" in result.stderr


def test_data_directory_in_use_is_rejected(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=1)
    args = ("--id", "1", "--port", "0", "--data-dir", str(cluster.data_dir(1)))
    result = run("kvstore", *args, folder=tmp_path)
    assert result.returncode == EXIT_IN_USE, (result.returncode, result.stderr)
    assert str(cluster.data_dir(1)) in result.stderr
    assert cluster.status(1).role == "leader"


def test_sigterm_during_startup_exits_cleanly(tmp_path: Path) -> None:
    log = tmp_path / "log"
    os.mkfifo(log)  # Opening a FIFO for writing blocks until it has a reader.
    command = [
        str(find_binary("kvstore")),
        *NODE_ARGS,
        "--data-dir",
        "data",
        "--log-file",
        str(log),
    ]
    with killed_on_exit(subprocess.Popen(command, cwd=tmp_path)) as node:
        is_blocked = partial(is_signal_blocked, node.pid, signal.SIGTERM)
        wait_until(is_blocked, "the node to block SIGTERM", process=node)
        node.terminate()
        assert node.wait(timeout=10) == 0


def is_signal_blocked(pid: int, number: signal.Signals) -> bool:
    """Returns whether the signal is in the process's signal mask."""
    status = Path(f"/proc/{pid}/status").read_text()
    blocked = next(line.split()[1] for line in status.splitlines() if line.startswith("SigBlk"))
    return bool(int(blocked, 16) >> (number - 1) & 1)


def test_data_directory_of_another_node_is_rejected(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(nodes=1)
    cluster.stop(1)
    args = ("--id", "2", "--port", "0", "--data-dir", str(cluster.data_dir(1)))
    result = run("kvstore", *args, folder=tmp_path)
    assert result.returncode == EXIT_STORAGE, (result.returncode, result.stderr)
    assert "node 1" in result.stderr


def test_log_of_another_directory_is_rejected(start_cluster: StartCluster, tmp_path: Path) -> None:
    own, other = start_cluster(nodes=1), start_cluster(nodes=1)
    own.stop(1)
    other.stop(1)
    shutil.copytree(other.data_dir(1) / "wal", own.data_dir(1) / "wal", dirs_exist_ok=True)
    result = run("kvstore", *NODE_ARGS, "--data-dir", str(own.data_dir(1)), folder=tmp_path)
    assert_one_line_error(result, EXIT_STORAGE, "was written in another data directory")
    assert "members.md#a-dead-node" in result.stderr


def test_limit_on_virtual_memory_is_named(tmp_path: Path) -> None:
    command = ("prlimit", f"--as={8 << 30}", find_binary("kvstore"), *NODE_ARGS)
    result = capture(*command, timeout=30, cwd=tmp_path)
    assert_one_line_error(result, EXIT_STORAGE, "ulimit -v")


def test_inaccessible_data_directory_names_the_user(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir(mode=0o500)
    unprivileged = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    command = (*unprivileged, find_binary("kvstore"), *NODE_ARGS, "--data-dir", "data")
    result = capture(*command, timeout=30, cwd=tmp_path)
    assert_one_line_error(result, EXIT_STORAGE, f"User {os.geteuid()} must own this path")


def test_wiped_node_is_rejected_if_replacement_is_disabled(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(options={"replace-lost-disk-seconds": 0})
    wiped = cluster.followers()[0]
    with cluster.client() as client:
        client.put("k", "v")
        cluster.kill(wiped)
        cluster.data_dir(wiped).rename(cluster.directory / "lost")
        cluster.restart(wiped)
        cluster.wait_for(
            lambda: any(
                (event.name, event.node) == ("peer_refused", wiped)
                and "different data directory" in event.message
                for event in cluster.timeline()
            ),
            what="rejection of the wiped node",
        )
        client.put("k", "w")
        assert client.get("k") == b"w"
    assert cluster.status(wiped).phase == "bootstrapping"


def test_mid_log_corruption_fails_without_truncation(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(nodes=1, options={"wal-segment-bytes": 1 << 20})
    with cluster.client() as client:
        for number in range(50):
            client.put(f"k{number}", "v" * 100)
    cluster.kill(1)
    segment = min(cluster.data_dir(1).rglob("segment-*"))
    content = bytearray(segment.read_bytes())
    content[content.index(b"k25")] ^= 0xFF
    segment.write_bytes(content)
    args = ("--id", "1", "--port", "0", "--data-dir", str(cluster.data_dir(1)))
    result = run("kvstore", *args, folder=tmp_path)
    assert result.returncode == EXIT_STORAGE, (result.returncode, result.stderr)
    assert segment.name in result.stderr
    assert segment.read_bytes() == bytes(content)


def test_directory_in_old_format_is_rejected(repository: Path, tmp_path: Path) -> None:
    data = tmp_path / "old"
    extract(repository / "tests" / "data" / "format-2.tar.xz", data)
    files = [path for path in data.rglob("*") if path.is_file() and path.name != "LOCK"]
    before = [path.read_bytes() for path in files]
    result = run("kvstore", *NODE_ARGS, "--data-dir", str(data), folder=tmp_path)
    assert_one_line_error(result, EXIT_STORAGE, "the data directory has format 2")
    assert [path.read_bytes() for path in files] == before
