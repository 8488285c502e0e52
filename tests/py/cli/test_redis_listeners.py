"""A node listens where Redis would, and the image's health check and commands reach it there."""

import shlex
import shutil
import signal
import stat
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis

from kvcluster.certificates import Authority
from kvcluster.cli.redis_server.listeners import listener_flags
from kvcluster.cli.redis_server.settings import interpret
from kvcluster.cli.redis_server.syntax import parse_options
from tests.py.support.machine import COMMAND, REMOTE, Machine, stop
from tests.py.support.processes import HANG_SECONDS

KEYS = "--tls-cert-file node.pem --tls-key-file node.key"
TLS = f"--tls-port 7000 {KEYS} --tls-ca-cert-file ca.pem"
SOCKET = "--port 0 --unixsocket socket"


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        monkeypatch.setenv("KVCLUSTER_IN_IMAGE", "1")
        Authority(directory).issue("node", hosts=[REMOTE])
        yield Machine(directory, cleanup)


def exit_code(machine: Machine, options: str) -> int:
    return machine.spawn([*COMMAND, *shlex.split(options)]).wait(HANG_SECONDS)


@pytest.mark.parametrize(
    ("options", "ports"),
    [
        ("--bind ::", "[::]:6379"),  # ss shows a socket for both families as *.
        ("--bind 127.0.0.1 0.0.0.0 ::", "0.0.0.0:6379 [::]:6379"),
        (f"--bind -203.0.113.1 ::1 {REMOTE}", f"[::1]:6379 {REMOTE}:6379"),
        (f"--bind * {TLS}", "0.0.0.0:6379 0.0.0.0:7000"),
        (f"--port 0 {TLS}", "0.0.0.0:7000 [::]:7000"),
        ("--bind '' --unixsocket socket", ""),
        (SOCKET, ""),
    ],
)
def test_node_opens_only_its_ports(machine: Machine, options: str, ports: str) -> None:
    machine.start(options)
    assert machine.ports() == set(ports.split())


def test_host_of_kvstore_keeps_both_families(machine: Machine) -> None:
    machine.start(KVSTORE_HOST="::")
    assert machine.ports() == {"*:6379"}


@pytest.mark.parametrize(
    ("bind", "host"),
    [
        (f"-203.0.113.1 -{REMOTE}", REMOTE),
        (f"127.0.0.1 -{REMOTE}", REMOTE),
        ("-203.0.113.1 ::1 127.0.0.1", "127.0.0.1"),
    ],
)
def test_node_advertises_an_address_that_it_has(machine: Machine, bind: str, host: str) -> None:
    machine.start(f"--bind {bind}")
    assert machine.cli(f"-h {host} kv.nodes") == f"{host}\n6379"


def test_recover_does_not_take_a_socket_for_a_host(machine: Machine) -> None:
    stop(machine.start(f"--port 0 --unixsocket {'s' * 64}"))  # Too long for a label in DNS.
    assert "next: " in machine.kvcluster("recover kvcluster --data-dir new --yes")


def test_only_optional_addresses_may_be_missing(machine: Machine) -> None:
    machine.run("ip", "address", "del", "::1/128", "dev", "lo")
    for bind in ("127.0.0.1 203.0.113.1", "-::1"):
        assert exit_code(machine, f"--bind {bind}") == 4
    machine.start("--bind 127.0.0.1 ::1")
    assert machine.ports() == {"127.0.0.1:6379"}


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("--port 0", "not listen anywhere"),
        (f"--bind '' {TLS}", "not listen anywhere"),
        ("--tls-port 1", "needs tls-cert-file"),
        (f"--tls-port 1 {KEYS}", "Set tls-ca-cert-file"),
        (f"{TLS} --tls-ca-cert-dir a", "tls-ca-cert-dir is not"),
        (f"{TLS} --tls-key-file-pass a", "Decrypt"),
        (f"{TLS} --tls-auth-clients-user CN", "AUTH"),
        (f"{TLS} --tls-protocols TLSv1.3", "must include"),
        (f"{SOCKET} --unixsocketgroup a", "setgid"),
    ],
)
def test_settings_that_cannot_hold_stop_the_start(options: str, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        listener_flags(interpret(parse_options(shlex.split(options))).values, lambda _: "")


def test_socket_file_is_replaced_only_if_stale_and_removed_at_exit(machine: Machine) -> None:
    file = machine.directory / "socket"
    file.write_text("data")
    assert exit_code(machine, SOCKET) == 2
    file.unlink()
    node = machine.start(f"{SOCKET} --unixsocketperm 760")
    assert stat.filemode(file.stat().st_mode) == "srwxrw----"
    (machine.directory / "other").mkdir()
    assert exit_code(machine, "--dir other --unixsocket ../socket") == 4
    assert machine.cli("-s socket set k v") == "OK"
    node.kill()
    node.wait()
    node = machine.start(SOCKET)
    assert machine.cli("-s socket get k") == "v"
    assert machine.cli("-s socket config get port tls-port") == "port\n0\ntls-port\n0"
    assert "tcp_port:0" in machine.cli("-s socket info server")
    stop(node)
    assert not file.exists()


def test_listeners_share_protected_mode_and_the_limit_of_clients(machine: Machine) -> None:
    machine.start(f"--unixsocket socket --protected-mode yes {TLS} --tls-auth-clients no")
    assert " laddr=[::1]:6379 " in machine.cli("-h ::1 client info")
    assert "DENIED" in machine.cli(f"-h {REMOTE} -p 7000 --tls --cacert ca.pem ping")
    path = str(machine.directory / "socket")
    with redis.Redis(unix_socket_path=path) as client:
        info = client.client_info()
        assert (info["addr"], info["laddr"], info["flags"]) == (f"{path}:0", f"{path}:0", "U")
        assert machine.cli(f"client kill laddr {path}:0") == "1"
    with redis.Redis(unix_socket_path=path) as client:
        client.config_set("maxclients", 1)
        assert "max number of clients" in machine.cli("ping")


@pytest.mark.parametrize(
    ("option", "admitted"),
    [
        ("", [True, False, False]),
        ("--tls-auth-clients optional", [True, True, False]),
        ("--tls-auth-clients no", [True, True, True]),
    ],
)
def test_tls_port_checks_certificates(machine: Machine, option: str, admitted: list[bool]) -> None:
    Authority(machine.directory / "other").issue("untrusted", directory=machine.directory)
    machine.start(f"{TLS} {option}")
    logins = ("--cert node.pem --key node.key", "", "--cert untrusted.pem --key untrusted.key")
    replies = [machine.cli(f"-p 7000 --tls --cacert ca.pem {login} ping") for login in logins]
    assert [reply == "PONG" for reply in replies] == admitted
    assert "requires TLS" in machine.cli("-p 7000 ping")
    assert machine.cli("ping") == "PONG"


def test_certificate_has_no_effect_without_a_tls_port(machine: Machine) -> None:
    machine.start(f"{TLS} --tls-port 0", KVSTORE_TLS_PORT="7000")
    assert machine.cli("config get tls-port") == "tls-port\n0"


def test_first_load_needs_no_network(machine: Machine, repository: Path) -> None:
    shutil.copy(repository / "tests/fuzz/corpus/rdb_file/redis-7.4", machine.directory / "dump.rdb")
    assert machine.run("ip", "link", "set", "lo", "down") == ""
    machine.start(SOCKET)
    assert int(machine.cli("-s socket dbsize")) > 0


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(SOCKET, marks=pytest.mark.full),
        f"--port 0 {TLS}",
        pytest.param("--bind ::", marks=pytest.mark.full),
    ],
)
def test_health_check_and_commands_follow(machine: Machine, repository: Path, options: str) -> None:
    # The node's certificate is useless to a client, because it has another CA and another name.
    Authority(machine.directory / "other").issue("node", hosts=["a"], directory=machine.directory)
    node = machine.start(f"{options} --requirepass x", KVSTORE_ADVERTISE=REMOTE)
    machine.kvcluster("put k v")
    assert "leader" in machine.kvcluster("status").lower()
    assert "1 key" in machine.kvcluster("backup my.kvbackup")
    assert "1 key" in machine.kvcluster("export my.rdb")
    check = [str(repository / "deploy/docker/healthcheck.sh")]
    assert machine.spawn(check).wait(HANG_SECONDS) == 0
    assert "handshake" not in machine.log()
    node.send_signal(signal.SIGSTOP)
    assert machine.spawn(check).wait(HANG_SECONDS) == 1


@pytest.mark.parametrize(
    ("options", "variables"),
    [
        (f"--port 0 {TLS}", {}),
        ("", {"KVSTORE_TLS_CERT_FILE": "node.pem", "KVSTORE_TLS_KEY_FILE": "node.key"}),
    ],
)
def test_health_check_sees_a_waiting_node_that_requires_tls(
    machine: Machine, repository: Path, options: str, variables: dict[str, str]
) -> None:
    peer = {"KVSTORE_PEER_SECRET_FILE": machine.secret("peer", 0o600), "KVSTORE_ADVERTISE": REMOTE}
    machine.start(f"{options} --requirepass x", KVSTORE_JOIN=f"{REMOTE}:1", **peer, **variables)
    assert "waits to join" in machine.run(str(repository / "deploy/docker/healthcheck.sh"))


def test_node_with_only_a_socket_grows_through_tls_ports(machine: Machine) -> None:
    node = machine.start(SOCKET)
    assert machine.cli("-s socket set k v") == "OK"
    stop(node)
    peer = {"KVSTORE_PEER_SECRET_FILE": machine.secret("peer", 0o600), "KVSTORE_ADVERTISE": REMOTE}
    options = f"--port 0 {TLS} --requirepass x"
    machine.start(options, **peer)
    (private,) = machine.temporary.glob("*.sock")
    assert stat.filemode(private.stat().st_mode) == "srwx------"
    (machine.directory / "2").mkdir()
    for name in ("ca.pem", "node.pem", "node.key"):
        shutil.copy(machine.directory / name, machine.directory / "2")
    join = {"KVSTORE_ID": "2", "KVSTORE_JOIN": f"{REMOTE}:7000"}
    machine.start(f"{options} --dir 2 --tls-port 7001", **peer, **join)
    login = "-p 7001 --tls --cacert ca.pem --cert node.pem --key node.key -a x"
    machine.await_reply(f"{login} get k", "v")
    machine.wait_for(
        lambda: {"leader", "follower"} <= set(machine.kvcluster("status").split()), "both roles"
    )
