"""The `kvcluster` command against a cluster from `init` that requires client certificates."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from kvcluster import LocalCluster
from kvcluster.cli.app import app
from kvcluster.errors import CommandError, KvError, Unavailable
from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.processes import HANG_SECONDS


def run(command: str, *, code: int = 0, stdin: str = "") -> str:
    with patch.dict(os.environ):  # --cacert changes the environment.
        result = CliRunner().invoke(app, command, input=stdin, catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result.stdout


def roles(options: str = "", *, code: int = 0) -> dict[int, str]:
    nodes = json.loads(run(f"status --json {options}", code=code))["nodes"]
    return {node["id"]: node["role"] for node in nodes}


def leader() -> int:
    return int(run("leader --timeout 30s").split()[0])


class Nodes(ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.addresses: dict[int, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def reserve(self, node: int) -> str:
        port = ReservedPort()
        self.callback(port.release)
        if any(
            abs(int(other.split(":")[1]) - port.number) == 100 for other in self.addresses.values()
        ):
            return self.reserve(node)  # init would reject it as another node's HTTP port.
        self.addresses[node] = f"localhost:{port.number}"
        return self.addresses[node]

    def start(self, node: int, *flags: str) -> None:
        config = f"--config=kvcluster-config/node-{node}/node.toml"
        command = [str(find_binary("kvstore")), config, "--http-port=0", *flags]
        process = self.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.processes[node] = process
        self.callback(process.kill)
        assert process.stdout and process.stdout.readline()

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()


@pytest.fixture(autouse=True)
def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nodes]:
    monkeypatch.chdir(tmp_path)
    with Nodes() as nodes:
        run(f"init --client-certs {' '.join(map(nodes.reserve, (1, 2, 3)))}")
        for line in Path("kvcluster-config/node-1/client.env").read_text().splitlines():
            name, value = line.split("=")
            monkeypatch.setenv(name, value.replace("/etc/kvcluster", "kvcluster-config/node-1"))
        for node in nodes.addresses:
            nodes.start(node)
        run("status --wait 1m")
        yield nodes


def test_subcommands_connect_through_environment(shared_cluster: LocalCluster) -> None:
    run("put k v")
    assert run("repl", stdin="GET k\n") == '"v"\n'
    for command in ("member list", "upgrade status", "backup ./b", "export r", "del k", "import r"):
        run(command)
    assert run("get k") == "v\n"
    assert "1 difference" in run(f"diff {shared_cluster.address(1)}", code=1)


def test_client_keeps_system_cas_for_object_storage() -> None:
    before = dict(os.environ)
    assert CliRunner().invoke(app, "backup ./b").exit_code == 0
    assert os.environ == before


def test_flag_overrides_environment() -> None:
    with pytest.raises(CommandError, match=r"WRONGPASS|invalid username"):
        run("status --password-file kvcluster-config/node-1/peer-secret")


def test_local_cluster_ignores_environment() -> None:
    with pytest.raises(Unavailable, match="no cluster is running"):
        run("get k --dir local")
    assert run("repl --cluster 1", stdin="PING\n") == "PONG\n"


def test_error_names_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVCLUSTER_CACERT", "missing")
    with pytest.raises(ValueError, match="KVCLUSTER_CACERT missing cannot be read"):
        run("leader")


def test_client_certificate_is_required(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVCLUSTER_CERT", "")
    monkeypatch.setenv("KVCLUSTER_KEY", "")
    assert set(roles(code=1).values()) == {"unreachable"}
    assert "Use --cert and --key" in run("status", code=1)


def test_status_finds_all_members_from_one_alias(nodes: Nodes) -> None:
    alias = nodes.addresses[2].replace("localhost", "127.0.0.1")
    found = roles(f"--nodes {alias} --wait 1m")
    assert sorted(found.values()) == ["follower", "follower", "leader"]


def test_transfer_changes_leader(nodes: Nodes) -> None:
    target = leader() % 3 + 1
    run(f"transfer {target} --nodes {nodes.addresses[target]}")
    assert run("leader") == f"{target} {nodes.addresses[target]}\n"
    run("transfer")
    assert leader() != target
    with pytest.raises(ValueError, match="The members are 1, 2, 3"):
        run("transfer 9")


def test_failed_member_is_reported(nodes: Nodes) -> None:
    nodes.kill(old := leader())
    assert leader() != old
    assert roles()[old] == "unreachable"
    assert f"node {old}: " in run("status --wait 1ms", code=1)
    with pytest.raises(Unavailable, match="not connected"):
        run(f"transfer {old}")
    with pytest.raises((KvError, ValueError), match="majority"):
        run(f"recover kvcluster-config/node-{old}/data")
    nodes.start(old)
    run("status --wait 1m")


def test_transfer_to_paused_member_is_refused(nodes: Nodes) -> None:
    target = leader() % 3 + 1
    nodes.processes[target].send_signal(signal.SIGSTOP)
    assert roles("--timeout 5s")[target] == "unreachable"  # Exceeds two election timeouts.
    with pytest.raises(Unavailable, match=f"node {target} "):
        run(f"transfer {target} --timeout 1s")


def test_lost_quorum_is_reported(nodes: Nodes) -> None:
    first = leader()
    nodes.kill(first % 3 + 1)
    nodes.kill(first)
    # For up to two election timeouts, a login waits for a new leader.
    assert list(roles("--timeout 10s", code=1).values()).count("unreachable") == 2
    with pytest.raises(Unavailable, match="found no leader"):
        run("leader --timeout 100ms")


def test_added_node_replaces_member_after_renewal(nodes: Nodes) -> None:
    run("init --renew")
    run(f"init --add {nodes.reserve(4)}")
    nodes.start(4, "--replaces=3")
    options = f"--nodes {','.join(nodes.addresses.values())} --wait 1m"
    wait_until(lambda: list(roles(options)) == [1, 2, 4], "the replacement", timeout=HANG_SECONDS)


def test_named_user_adds_member(nodes: Nodes) -> None:
    run("repl", stdin="ACL SETUSER root on >secret ~* +@all\n")
    Path("root").write_text("secret")
    run(f"init --add {nodes.reserve(4)}")
    nodes.start(4, "--join=later")
    add = f"member add {nodes.addresses[4]} --user root --password-file root"
    with pytest.raises(ValueError, match="--node-password-file"):
        run(add)
    run(f"{add} --node-password-file kvcluster-config/node-4/password")
    assert list(roles()) == [1, 2, 3, 4]
