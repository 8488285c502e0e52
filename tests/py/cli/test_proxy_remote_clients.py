"""A node on the proxy's machine treats the proxy's remote clients as remote."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvcluster.certificates import Authority
from kvcluster.native.binaries import find_binary
from tests.py.support.machine import REMOTE, Machine

REMOTE_IPV6 = "2001:db8::1"


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        machine = Machine(tmp_path, cleanup)
        machine.run("ip", "address", "add", f"{REMOTE_IPV6}/64", "dev", "lo", "nodad")
        yield machine


def start_proxy(machine: Machine, node: str) -> None:
    machine.spawn([str(find_binary("kv_proxy")), f"--nodes={node}", "--listen=[::]:7000"])
    machine.await_log("using node")


@pytest.mark.parametrize("level", ["6", "5"], ids=["stream", "passed through"])
@pytest.mark.parametrize(
    "options", ["--bind 127.0.0.1 --protected-mode no", "--protected-mode yes"]
)
def test_remote_client_needs_a_password(machine: Machine, options: str, level: str) -> None:
    machine.start(options, KVSTORE_NEWEST_FEATURE_LEVEL=level)
    start_proxy(machine, "127.0.0.1:6379")

    def remote_replies() -> set[str]:
        commands = (f"-h {host} -p 7000 get k" for host in (REMOTE, REMOTE_IPV6))
        return {machine.cli(command).split()[0] for command in commands}

    assert machine.cli("-p 7000 set k v") == "OK"
    assert remote_replies() == {"DENIED"}
    assert machine.cli("acl setuser default >secret") == "OK"
    for host in REMOTE, REMOTE_IPV6:
        assert machine.cli(f"-h {host} -p 7000 -a secret get k") == "v"
    assert machine.cli("-a secret acl setuser default nopass") == "OK"
    assert remote_replies() == {"DENIED"}


def test_remote_node_needs_the_peer_secret(machine: Machine) -> None:
    kvstore = str(find_binary("kvstore"))
    machine.spawn([kvstore, "--id=1", "--port=9001", "--data-dir=one", "--newest-feature-level=5"])
    machine.await_reply("-p 9001 set k v", "OK")
    start_proxy(machine, "127.0.0.1:9001")  # At that level, it passes connections through.
    machine.spawn([kvstore, "--id=2", "--port=9002", "--data-dir=two", f"--join={REMOTE}:7000"])
    machine.await_log("this cluster requires peer authentication")


def test_node_that_admits_everybody_does_so_through_the_proxy(machine: Machine) -> None:
    machine.start("--protected-mode no")
    start_proxy(machine, "127.0.0.1:6379")
    assert machine.cli(f"-h {REMOTE} -p 7000 ping") == "PONG"


@pytest.mark.parametrize("node", ["0.0.0.0", "[::ffff:127.0.0.1]", "[::1]"])
def test_every_spelling_of_loopback_refuses_tls_clients(machine: Machine, node: str) -> None:
    Authority(machine.directory).issue("node", hosts=[REMOTE])
    tls = "--tls-cert-file node.pem --tls-key-file node.key --tls-auth-clients no"
    machine.start(f"--bind 127.0.0.1 ::1 --protected-mode no --port 0 --tls-port 6379 {tls}")
    start_proxy(machine, f"{node}:6379")
    ping = "-p 7000 --tls --insecure ping"
    assert machine.cli(ping) == "PONG"
    assert machine.cli(f"-h {REMOTE_IPV6} {ping}").startswith("DENIED")
    if node == "[::1]":
        assert "PONG" not in machine.cli(f"-h {REMOTE} {ping}")
        machine.await_log("could not tell that it is remote")
    else:
        assert machine.cli(f"-h {REMOTE} {ping}").startswith("DENIED")
