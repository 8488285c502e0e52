"""Runs the procedures in docs/runbooks/rotating-secrets.md under load."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from tests.harness.guide import Guide
from tests.harness.processes import in_background
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import wait_for_log

PAGE = Guide("docs/runbooks/rotating-secrets.md")
ADD_PASSWORD, REMOVE_PASSWORD = (PAGE.block("Rotate the password", step) for step in (1, 4))
PEER_STEPS = [PAGE.block("Rotate the peer secret", step) for step in (1, 2, 3)]
PEER_SECRET = "s" * 32


@pytest.fixture
def cluster(start_cluster: StartCluster, tmp_path: Path) -> LocalCluster:
    password, secret = tmp_path / "password", tmp_path / "peer-secret"
    for file, text in ((password, "old"), (secret, PEER_SECRET)):
        file.touch(0o600)
        file.write_text(text)
    return start_cluster(
        faults=False, options={"requirepass-file": str(password), "peer-secret-file": str(secret)}
    )


@contextmanager
def load(cluster: LocalCluster, password: str) -> Iterator[None]:
    """Logs in and writes in a loop. Every write must succeed exactly once."""

    def write(done: threading.Event) -> None:
        count = 0
        while count == 0 or not done.is_set():
            count += 1
            with cluster.client(password=password, timeout=30) as client:
                assert client.incr(f"count:{password}") == count

    with in_background(write):
        yield


def wait_for_all_logs(cluster: LocalCluster, message: str) -> None:
    for node in cluster.ids:
        wait_for_log(cluster, node, message)


def send_sighup(cluster: LocalCluster) -> None:
    for node in cluster.ids:
        os.kill(cluster.pid(node), signal.SIGHUP)


def accepts(cluster: LocalCluster, node: int, password: str | None) -> bool:
    connection = redis.Connection(port=cluster.port(node), password=password, protocol=3)
    try:
        connection.connect()
    except redis.AuthenticationError:
        return False
    connection.disconnect()
    return True


def test_password_rotates_without_a_restart(cluster: LocalCluster, tmp_path: Path) -> None:
    with cluster.node_client(1) as established:
        connection_id = established.client_id()
        established.execute_command("ACL", "SETUSER", "default", ">old")
        with load(cluster, "old"):
            subprocess.run(["bash", "-c", ADD_PASSWORD], cwd=tmp_path, check=True)
            wait_for_all_logs(cluster, "reloaded the password file: 2 passwords")
        old, new = (tmp_path / "password").read_text().strip().split("\nalso:")
        assert all(accepts(cluster, node, word) for node in cluster.ids for word in (old, new))
        with load(cluster, new):
            subprocess.run(["bash", "-c", REMOVE_PASSWORD], cwd=tmp_path, check=True)
            send_sighup(cluster)
            wait_for_all_logs(cluster, "reloaded the password file: 1 password")
        assert all(accepts(cluster, node, new) for node in cluster.ids)
        assert not any(accepts(cluster, node, old) for node in cluster.ids)
        assert established.client_id() == connection_id


def test_invalid_file_keeps_the_current_password(cluster: LocalCluster, tmp_path: Path) -> None:
    for command, reason in (
        (": > password", "the first line is empty"),
        ("cp peer-secret password", "must differ from the peer secret"),
        ("chmod 666 password", "world-writable"),
        ("rm password", "No such file"),
    ):
        subprocess.run(["bash", "-c", command], cwd=tmp_path, check=True)
        send_sighup(cluster)
        wait_for_all_logs(cluster, reason)
        assert [word for word in ("old", PEER_SECRET, None) if accepts(cluster, 1, word)] == ["old"]


def test_peer_secret_rotates_with_rolling_restarts(cluster: LocalCluster, tmp_path: Path) -> None:
    with load(cluster, "old"):
        for step in PEER_STEPS:
            subprocess.run(["bash", "-c", step], cwd=tmp_path, check=True)
            for node in cluster.ids:
                cluster.stop(node)
                cluster.restart(node)
                cluster.wait_for(
                    lambda: sum(status.ready for status in cluster.statuses().values()) == 3,
                    what="ready nodes",
                )
    [secret] = (tmp_path / "peer-secret").read_text().split()
    assert secret != PEER_SECRET
    cluster.assert_hashes_equal()
