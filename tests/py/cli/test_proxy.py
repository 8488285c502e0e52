"""Tests `kvcluster proxy` with a real HAProxy. The campaigns add dead hosts and real libraries."""

import re
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
import redis

from kvcluster.admin import proxy
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.fake_nodes import FakeDns, FakeNode
from tests.py.support.processes import HANG_SECONDS, kvcluster

# The proxy closes the connections of a node after five failed checks.
ENOUGH_CHECKS = 8


class Rig:
    """Owns the fake nodes, the proxies and the connections of a test."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack = stack
        self.directory = directory
        self.nodes = [FakeNode(stack, number) for number in range(3)]

    def reserve_port(self) -> int:
        port = ReservedPort()
        self.stack.callback(port.release)
        return port.number

    def start(self, port: int, *command: str | Path) -> subprocess.Popen[bytes]:
        log = self.directory / f"{port}.log"
        output = self.stack.enter_context(log.open("w"))
        process = self.stack.enter_context(subprocess.Popen(command, stdout=output, stderr=output))
        self.stack.callback(process.terminate)

        def accepts() -> bool:
            with socket.create_connection(("127.0.0.1", port), source_address=("127.9.9.9", 0)):
                return True

        wait_until(accepts, "the proxy", retry_on=OSError, process=process, logs=[log])
        return process

    def start_command(self, *options: str) -> int:
        port = self.reserve_port()
        self.start(port, sys.executable, "-m", "kvcluster", "proxy", f"--listen={port}", *options)
        return port

    def start_configuration(self, text: str, port: int) -> None:
        file = self.directory / f"{port}.cfg"
        file.write_text(text)
        self.start(port, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", file)

    def start_proxy(self, max_connections: int = 400) -> int:
        port = self.reserve_port()
        backends = [proxy.Backend("127.0.0.1", node.port, node.http_port) for node in self.nodes]
        text = proxy.configuration(backends, ("127.0.0.1", port), max_connections)
        self.start_configuration(text, port)
        return port

    def connect(self, port: int, source: int = 1) -> socket.socket:
        address = ("127.0.0.1", port)
        client = socket.create_connection(address, HANG_SECONDS, (f"127.1.0.{source}", 0))
        return self.stack.enter_context(client)

    def client_of_each_node(self, port: int) -> list[socket.socket]:
        clients: dict[int | None, socket.socket] = {}
        for source in range(1, 91):
            client = self.connect(port, source)
            clients.setdefault(node_of(client), client)
            if len(clients) == len(self.nodes):
                break
        return [clients[node.number] for node in self.nodes]

    def wait_for_checks(self, nodes: Sequence[FakeNode] = ()) -> None:
        goals = {node: node.checks + ENOUGH_CHECKS for node in nodes or self.nodes}
        wait_until(lambda: all(node.checks >= goals[node] for node in goals), "health checks")


def node_of(client: socket.socket) -> int | None:
    """Returns None if the connection has been closed."""
    with suppress(ConnectionError):
        client.sendall(b"?")
        return next(iter(client.recv(1)), None)
    return None


def with_dns(text: str, dns: FakeDns) -> str:
    """Makes a configuration ask only `dns`."""
    text = text.replace("parse-resolv-conf", f"nameserver test 127.0.0.1:{dns.port}")
    return text.replace("libc,none", "none")


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with ExitStack() as stack:
        yield Rig(stack, tmp_path)


def test_node_loses_its_clients_only_while_another_is_ready(rig: Rig) -> None:
    port = rig.start_proxy()
    clients = rig.client_of_each_node(port)
    for node in rig.nodes:
        node.is_ready = False
    rig.wait_for_checks()
    assert list(map(node_of, clients)) == [0, 1, 2]

    rig.nodes[1].is_ready = rig.nodes[2].is_ready = True
    wait_until(lambda: node_of(clients[0]) is None, "the close")
    assert list(map(node_of, clients)) == [None, 1, 2]

    # A later election must not send clients to the node that has already failed.
    rig.nodes[1].is_ready = rig.nodes[2].is_ready = False
    rig.wait_for_checks()
    assert {node_of(rig.connect(port, source)) for source in range(100, 140)} == {1, 2}


def test_client_address_stays_on_one_node(rig: Rig) -> None:
    port = rig.start_proxy()
    burst = [rig.connect(port) for _ in range(30)]
    [first] = set(map(node_of, burst))
    assert first is not None
    rig.nodes[first].is_ready = False
    wait_until(lambda: node_of(burst[0]) is None, "the close")
    [second] = set(map(node_of, [rig.connect(port) for _ in range(30)]))
    assert second not in (first, None)

    rig.nodes[first].is_ready = True
    sources = iter(range(2, 255))
    wait_until(
        lambda: node_of(rig.connect(port, next(sources))) == first, "its return", interval=0.3
    )
    assert node_of(rig.connect(port)) == second


def test_write_for_a_silent_node_moves_on_within_half_a_second(rig: Rig) -> None:
    """After a longer delay, its client may have sent newer writes on another connection."""
    port, healthy = rig.reserve_port(), rig.nodes[0]
    # The kernel ignores further connection requests while the only place in the queue is taken.
    silent = rig.stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
    rig.stack.enter_context(socket.create_connection(silent.getsockname()))
    backends = [
        proxy.Backend("127.0.0.1", healthy.port, healthy.http_port),
        proxy.Backend("127.0.0.1", silent.getsockname()[1], rig.nodes[1].http_port),
    ]
    text = proxy.configuration(backends, ("127.0.0.1", port))
    # A busy machine would distort a measurement of the delay.
    assert int(re.findall(r"timeout connect (\d+)ms", text.partition("listen ready")[0])[-1]) < 500
    rig.start_configuration(text, port)
    clients = [rig.connect(port, source) for source in range(1, 41)]
    assert set(map(node_of, clients)) == {healthy.number}


def test_proxies_choose_different_nodes_for_the_same_address(rig: Rig) -> None:
    chosen: set[int | None] = set()
    for _ in range(30):
        chosen.add(node_of(rig.connect(rig.start_proxy())))
        if len(chosen) > 1:
            break
    assert len(chosen - {None}) > 1


def test_clients_at_the_limit_do_not_starve_the_health_checks(rig: Rig) -> None:
    port = rig.start_proxy(max_connections=2)
    served = [rig.connect(port), rig.connect(port)]
    nodes = list(map(node_of, served))
    waiting = [rig.connect(port) for _ in range(2)]
    rig.wait_for_checks()
    assert list(map(node_of, served)) == nodes != [None, None]
    waiting[0].sendall(b"?")
    with pytest.raises(BlockingIOError):
        waiting[0].setblocking(False)
        waiting[0].recv(1)
    for client in served:
        client.close()
    assert node_of(waiting[1]) == nodes[0]


def test_proxy_follows_a_name_and_outlasts_a_failure_of_dns(rig: Rig) -> None:
    dns, port, old = FakeDns(rig.stack), rig.reserve_port(), rig.nodes[0]
    new = FakeNode(rig.stack, 7, "127.0.0.2", (old.port, old.http_port))
    dns.addresses["kv1.test"] = "127.0.0.1"
    backends = [proxy.Backend(name, old.port, old.http_port) for name in ("kv1.test.", "kv2.test")]
    text = proxy.configuration(backends, ("127.0.0.1", port))
    # By default, HAProxy forgets an address after 30 seconds of any of these failures.
    assert set(re.findall(r"hold (\w+) 24d", text)) == {"nx", "other", "refused", "timeout"}
    rig.start_configuration(with_dns(text, dns), port)
    wait_until(lambda: node_of(rig.connect(port)) == 0, "the first address", interval=0.2)
    client = rig.connect(port)

    dns.error_code, dns.addresses = FakeDns.SERVER_FAILURE, {}
    rig.wait_for_checks([old])
    assert (node_of(client), node_of(rig.connect(port))) == (0, 0)
    dns.addresses["kv1.test"] = "127.0.0.2"
    wait_until(lambda: node_of(rig.connect(port)) == new.number, "the new address", interval=0.2)


def test_nodes_can_share_a_host_name(rig: Rig) -> None:
    dns, port = FakeDns(rig.stack), rig.reserve_port()
    dns.addresses["box.test"] = "127.0.0.1"
    backends = [proxy.Backend("box.test", node.port, node.http_port) for node in rig.nodes]
    rig.start_configuration(with_dns(proxy.configuration(backends, ("127.0.0.1", port)), dns), port)
    rig.wait_for_checks()
    assert list(map(node_of, rig.client_of_each_node(port))) == [0, 1, 2]


def test_tls_passes_through_to_a_real_cluster(rig: Rig, start_cluster: StartCluster) -> None:
    http = {node: rig.reserve_port() for node in (1, 2, 3)}
    options = {node: {"http-port": port} for node, port in http.items()}
    cluster = start_cluster(tls=True, node_options=options)
    ports = ",".join(map(str, http.values()))
    port = rig.start_command(f"--nodes={','.join(cluster.nodes)}", f"--http-port={ports}")
    authority = str(cluster.authority.file)
    with redis.Redis("127.0.0.1", port, ssl=True, ssl_ca_certs=authority) as client:
        wait_until(lambda: client.set("k", "v"), "a write", retry_on=redis.RedisError)
        used = int(client.client_info()["laddr"].rpartition(":")[2])
        [node] = [node for node in cluster.ids if cluster.port(node) == used]
        cluster.pause(node)
        assert wait_until(lambda: client.get("k"), "a read", retry_on=redis.RedisError) == b"v"
        cluster.resume(node)
    assert "warning: no node" not in (rig.directory / f"{port}.log").read_text()


def test_command_warns_of_missing_http_ports_and_handles_signals(rig: Rig) -> None:
    port, node = rig.reserve_port(), rig.nodes[0]
    options = f"--nodes=127.0.0.1:{node.port}", f"--http-port={rig.reserve_port()}"
    command = sys.executable, "-m", "kvcluster", "proxy", f"--listen={port}", *options
    process = rig.start(port, *command)
    assert node_of(rig.connect(port)) == 0
    assert "no node answers on its HTTP port" in (rig.directory / f"{port}.log").read_text()

    second = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
    assert second.returncode != 0
    assert "Address already in use" in second.stderr

    client = rig.connect(port)
    assert node_of(client) == 0
    process.send_signal(signal.SIGHUP)
    wait_until(lambda: node_of(client) is None, "the old process to close its connection")
    assert node_of(rig.connect(port)) == 0

    process.send_signal(signal.SIGTERM)
    process.wait(HANG_SECONDS)
    with pytest.raises(ConnectionRefusedError):
        rig.connect(port)


def test_command_warns_if_it_exposes_a_local_node(rig: Rig) -> None:
    """HAProxy then fails, because this host lacks the address (RFC 5737)."""
    node = rig.nodes[0]
    options = f"--nodes=127.0.0.1:{node.port}", f"--http-port={node.http_port}"
    command = sys.executable, "-m", "kvcluster", "proxy", "--listen=192.0.2.1", *options
    result = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
    assert "protected mode does not stop them" in result.stderr


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ((), "the nodes are missing"),
        (("--nodes=10.0.0.1,10.0.0.1",), "same HTTP address"),
        (("--nodes=10.0.0.1,10.0.0.2", "--http-port=1,2,3"), "one for each of the 2 nodes"),
        (("--nodes=10.0.0.1:65500",), "invalid HTTP ports 65600"),
        (("--nodes=10.0.0.1", "--listen=7000:7000"), "invalid host '7000'"),
        (("--nodes=10.0.0.1 backup.",), "invalid host"),
        (("--nodes=10.0.0.1", "--listen=/run/redis.sock"), "invalid host"),
    ],
)
def test_invalid_options(
    options: tuple[str, ...], error: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("KVCLUSTER_NODES", raising=False)
    result = kvcluster("proxy", "--print", *options)
    assert (result.returncode, result.stdout) == (2, "")
    assert error in result.stderr


def test_haproxy_accepts_ipv6_addresses(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("KVCLUSTER_NODES", "[fd00::1]:7000,fd00::2")
    text = kvcluster("proxy", "--print", "--listen=[::1]:6380").stdout
    assert "server node1 [fd00::1]:7100" in text
    (tmp_path / "proxy.cfg").write_text(text)
    program = shutil.which("haproxy") or "/usr/sbin/haproxy"
    subprocess.run([program, "-c", "-f", tmp_path / "proxy.cfg"], check=True, capture_output=True)


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("KV1", "10.0.0.1"),
        ("kv2", "kv2.example.com"),
        ("alias.example.com", "alias.example.com"),
        ("unknown", None),
    ],
)
def test_names_are_made_resolvable_for_haproxy(
    host: str, expected: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def look_up(name: str, *_: object, **__: object) -> list[tuple[object, ...]]:
        if name == "unknown":
            raise socket.gaierror
        return [(0, 0, 0, "kv2.example.com", ())]

    (tmp_path / "hosts").write_text("fd00::1 kv1\n\n10.0.0.1 db kv1 # kv2\n")
    monkeypatch.setattr(proxy, "HOSTS_FILE", tmp_path / "hosts")
    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    assert proxy.resolvable_host(host) == expected
