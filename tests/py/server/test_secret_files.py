"""The node, `kv_client` and `kvcluster` read a secret file by the same rules."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis

from kvcluster import Client, LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.native.node import Node
from tests.harness.commands import capture
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.processes import kvcluster
from tests.py.support.timing import wait_for_log

PASSWORD = "#1 horse: é"
REFUSED = [
    (b"Redis password:\nsecret\n", "there is a second line"),
    (b"A" * 64 + b"\nzQ==\n", "there is a second line"),
    (b"secret\r \rEOF", "there is a second line"),
    (b"also:new\n", "first line starts with 'also:'"),
    (b"secret\nalso:\n", "no secret follows"),
    (b"secret\nalso: new\n", "whitespace"),
    (b"secret \r\n", "whitespace"),
    (b"\tsecret", "whitespace"),
    ("secret\u00a0\n".encode(), "whitespace"),
    (b"secret\nalso:new" + b"\n" * 2000 + b"also:older", "third line"),
    ("secret\r\n".encode("utf-16"), "NUL byte"),
    (b"\nsecret", "first line is empty"),
    ("\ufeff".encode(), "first line is empty"),
]


def write(file: Path, content: bytes) -> str:
    temporary = file.with_suffix(".new")
    temporary.touch(0o600)
    temporary.write_bytes(content)
    return str(temporary.replace(file))


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    file = write(tmp_path_factory.mktemp("secret") / "password", f"\ufeff{PASSWORD}\r\n".encode())
    with PatientCluster(nodes=1, faults=False, options={"requirepass-file": file}) as cluster:
        yield cluster


@pytest.mark.parametrize(
    "form", ["{}", "{}\n \u00a0\n", "{}\r", "\ufeff{}\r\n", "{}\r\n\r\nalso:#a b\r\n"], ids=ascii
)
def test_every_program_reads_the_password(node: LocalCluster, tmp_path: Path, form: str) -> None:
    with redis.Redis(port=node.port(1), password=PASSWORD) as client:
        client.execute_command("ACL", "SETUSER", "app", "reset", "on", f">{PASSWORD}", "+@all")
    file = write(tmp_path / "password", form.format(PASSWORD).encode())
    flags = ("--nodes", node.address(1), "--user", "app", "--password-file", file)
    assert capture(find_binary("kv_client"), *flags, "ping").returncode == 0
    assert kvcluster("status", *flags).returncode == 0
    check = ("--check", "--data-dir", tmp_path, "--requirepass-file", file)
    assert capture(find_binary("kvstore"), *check).returncode == 0


@pytest.mark.parametrize(("content", "reason"), REFUSED, ids=range(len(REFUSED)))
def test_every_program_gives_the_reason(tmp_path: Path, content: bytes, reason: str) -> None:
    file = write(tmp_path / "file", content)
    for result in (
        capture(find_binary("kvstore"), "--check", "--requirepass-file", file),
        capture(find_binary("kvstore"), "--check", "--peer-secret-file", file),
        capture(find_binary("kv_client"), "--port", "1", "--password-file", file, "ping"),
        kvcluster("get", "k", "--port", "1", "--password-file", file),
    ):
        assert result.returncode == 2
        assert reason in " ".join(result.stderr.split())


def test_embedded_node_needs_the_prefix_too(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="password: there is a second line"):
        Node(1, data_dir=tmp_path, password="label\nsecret\n")
    with Node(1, data_dir=tmp_path, password="old\nalso:new\n") as node:
        for password in ("old", "new"):
            with Client([node.address], password=password) as client:
                assert client.set("k", "v")


def test_refused_reload_keeps_the_password(start_cluster: StartCluster, tmp_path: Path) -> None:
    options = {"requirepass-file": write(tmp_path / "password", b"old")}
    cluster = start_cluster(nodes=1, faults=False, options=options)
    write(tmp_path / "password", b"# note\nnew\n")
    os.kill(cluster.pid(1), signal.SIGHUP)
    wait_for_log(cluster, 1, "keeping the current one")
    with redis.Redis(port=cluster.port(1), password="old") as client:
        assert client.ping()
        with pytest.raises(redis.AuthenticationError):
            client.auth("# note")


def test_peers_agree_whichever_editor_saved_the_secret(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    forms = {1: "{}\n", 2: "\ufeff{}\r\n"}
    options = {
        node: {"peer-secret-file": write(tmp_path / str(node), form.format("s" * 32).encode())}
        for node, form in forms.items()
    }
    with start_cluster(nodes=2, faults=False, node_options=options).client() as client:
        assert client.set("k", "v")
