"""Tests `kvcluster proxy` with a real HAProxy. The campaigns add dead hosts and real libraries."""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis

from kvcluster.admin import proxy
from kvcluster.cli import proxy as cli_proxy
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.fake_nodes import FakeDns, FakeNode
from tests.py.support.processes import HANG_SECONDS, kvcluster
from tests.py.support.proxy_rig import Rig, backend, node_of, with_dns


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
    assert int(re.findall(r"timeout connect (\d+)ms", text.partition("defaults")[0])[-1]) < 500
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


def test_full_proxy_refuses_clients_and_keeps_checking(rig: Rig) -> None:
    port = rig.start_proxy(max_connections=2)
    rig.wait_for_checks()  # The connection with which the rig awaited the start has ended.
    served = [rig.connect(port), rig.connect(port)]
    nodes = list(map(node_of, served))
    assert None not in nodes
    start = time.monotonic()
    assert {node_of(client) for client in [rig.connect(port) for _ in range(200)]} == {None}
    rig.wait_for_line(port, r"Refused 127\.1\.0\.1: the proxy has 2 connections")
    # Each of HAProxy's threads may log once in 10 seconds.
    assert rig.log(port).count("Refused") <= (os.cpu_count() or 1) * (
        2 + (time.monotonic() - start) // 10
    )
    rig.wait_for_checks()
    assert list(map(node_of, served)) == nodes
    served[0].close()
    wait_until(lambda: node_of(rig.connect(port)) == nodes[0], "a free place")


def test_long_outage_adds_the_nodes_that_cannot_be_checked(rig: Rig) -> None:
    checked, failed, blocked = rig.nodes
    failed.is_ready = False
    port = rig.start_proxy(
        [backend(checked), backend(failed), backend(blocked, http_port=rig.reserve_port())]
    )
    for node in (failed, blocked):
        rig.wait_for_line(port, f"kvcluster/127.0.0.1:{node.port} is DOWN")
    client = rig.connect(port)
    assert node_of(client) == checked.number

    start = time.monotonic()
    checked.is_ready = False
    rig.wait_for_line(port, f"kvcluster/127.0.0.1:{blocked.port} is UP")
    # The 10 seconds begin at HAProxy's last check before `start`, which a busy machine delays.
    assert time.monotonic() - start > 5
    rig.wait_for_checks([checked])
    assert node_of(client) == checked.number
    reached = {node_of(rig.connect(port, source)) for source in range(100, 160)}
    assert reached == {checked.number, blocked.number}


def test_wrong_client_port_is_reported(rig: Rig) -> None:
    good, wrong, status = rig.nodes[0], rig.reserve_port(), rig.reserve_port()
    port = rig.start_command(
        f"--nodes=127.0.0.1:{good.port},127.0.0.1:{wrong}",
        f"--http-port={good.http_port},{rig.nodes[1].http_port}",
        f"--status={status}",
    )
    assert f"the client port 127.0.0.1:{wrong} does not answer, but the HTTP" in rig.log(port)
    rig.wait_for_line(port, f"client_port/127.0.0.1:{wrong} is DOWN.*Connection refused")
    used = 'haproxy_backend_active_servers{proxy="kvcluster"} 1\n'
    wait_until(lambda: used in read_page(status, "metrics"), "the metric")
    assert f"127.0.0.1:{good.http_port}" in read_page(status, "")


def test_log_has_the_reason_for_a_change_and_no_connections(rig: Rig) -> None:
    port, node = rig.start_proxy(), rig.nodes[0]
    for client in rig.client_of_each_node(port):
        client.close()
    node.is_ready = False
    rig.wait_for_line(port, f'ready/127.0.0.1:{node.port} is DOWN.*503, info: "no leader"')
    rig.wait_for_line(port, f"kvcluster/127.0.0.1:{node.port} is DOWN.*about ready/127.0.0.1")
    lines = [line for line in rig.log(port).splitlines() if line[:1].isdigit()]
    assert all(re.match(r"\S+ (Server|backend) ", line) for line in lines), lines


def read_page(port: int, path: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/{path}", timeout=HANG_SECONDS) as page:
        return str(page.read().decode())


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
    assert "warning:" not in rig.log(port)


def test_command_warns_of_missing_http_ports_and_handles_signals(rig: Rig) -> None:
    port, node = rig.reserve_port(), rig.nodes[0]
    options = f"--nodes=127.0.0.1:{node.port}", f"--http-port={rig.reserve_port()}"
    command = sys.executable, "-m", "kvcluster", "proxy", f"--listen={port}", *options
    process = rig.start(port, *command)
    assert node_of(rig.connect(port)) == 0
    assert "warning: the HTTP port 127.0.0.1:" in rig.log(port)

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
        (("--nodes=10.0.0.1,10.0.0.1", "--http-port=1,2"), "two nodes have the same address"),
        (("--nodes=10.0.0.1", "--status=/run/status"), "invalid host"),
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
    assert "server fd00::1 [fd00::1]:7100" in text
    (tmp_path / "proxy.cfg").write_text(text)
    program = shutil.which("haproxy") or "/usr/sbin/haproxy"
    subprocess.run([program, "-c", "-f", tmp_path / "proxy.cfg"], check=True, capture_output=True)


@pytest.fixture
def zone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """The addresses by full name. `printer` is known from a source other than DNS."""
    addresses = {"kv2.b.test.": "10.0.0.2", "kv3.dc.a.test.": "10.0.0.3", "redis.": "10.0.0.4"}

    def look_up(name: str, *_: object) -> list[tuple[object, ...]]:
        names = name, f"{name}.a.test.", f"{name}.b.test.", f"{name}."
        known = {**addresses, "printer": "10.0.0.5"}
        for each in filter(known.__contains__, names):
            return [(0, 0, 0, "", (known[each], 0))]
        raise socket.gaierror

    (tmp_path / "hosts").write_text("fd00::1 kv1\n\n10.0.0.1 db kv1 # kv2\n")
    (tmp_path / "resolv.conf").write_text("nameserver 10.0.0.9\nsearch a.test b.test.\n")
    monkeypatch.setattr(proxy, "HOSTS_FILE", tmp_path / "hosts")
    monkeypatch.setattr(proxy, "RESOLVER_FILE", tmp_path / "resolv.conf")
    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    return addresses


@pytest.mark.usefixtures("zone")
@pytest.mark.parametrize(
    ("hosts", "expected"),
    [
        ("KV1 fd00::2 printer", "10.0.0.1 fd00::2 10.0.0.5"),
        ("kv2 kv3.dc kv2.b.test", "kv2.b.test kv3.dc.a.test kv2.b.test"),
        ("future.b.test future.", "future.b.test future."),
        ("kv2 future", "kv2.b.test future.b.test"),
        ("redis stopped", "redis stopped"),
        ("kv1 future", ""),
        ("kv1 kv2.b.test future", "10.0.0.1 kv2.b.test future"),
    ],
)
def test_names_are_made_resolvable_for_haproxy(hosts: str, expected: str) -> None:
    assert proxy.resolvable_hosts(hosts.split()) == (expected.split() or None)


def test_command_waits_until_dns_knows_a_short_name(
    zone: dict[str, str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(time, "sleep", lambda _: zone.update({"late.a.test.": "10.0.0.6"}))
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    cli_proxy.proxy(nodes="late,later", print_only=True)
    output = capsys.readouterr()
    assert "The proxy waits" in output.err
    assert "ipv4@late.a.test:9001" in output.out
    assert "ipv4@later.a.test:9001" in output.out
