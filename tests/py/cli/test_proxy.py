"""Tests the proxy with fake nodes. The campaigns add dead hosts and real libraries."""

import os
import random
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from queue import Queue

import pytest
import redis

from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.fake_nodes import FakeNode
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.proxy_rig import Proxy, Rig, node_of, options_for

COMMAND = sys.executable, "-m", "kvcluster", "proxy"


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with ExitStack() as stack:
        yield Rig(stack, tmp_path)


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)


def test_node_loses_its_clients_only_while_another_is_ready(rig: Rig) -> None:
    proxy = rig.start_on(rig.nodes[0])
    clients = [proxy.connect() for _ in range(30)]
    assert set(map(node_of, clients)) == {0}
    for node in rig.nodes:
        node.is_ready = False
    rig.wait_for_checks()
    assert (node_of(clients[0]), node_of(clients[-1])) == (0, 0)
    assert (proxy.get("/readyz")[0], proxy.get("/livez")[0]) == (503, 200)

    rig.nodes[1].is_ready = True
    proxy.wait_for_metric("closed_connections_total", 30)
    assert set(map(node_of, clients)) == {None}
    rig.nodes[0].is_ready = True
    proxy.wait_for_metric("usable_nodes", 2)
    assert {node_of(proxy.connect()) for _ in range(30)} == {1}
    assert (proxy.metric("moves_total"), proxy.get("/readyz")[0]) == (1, 200)


def test_stopping_node_still_answers_its_clients(rig: Rig) -> None:
    proxy = rig.start_on(rig.nodes[0])
    client = proxy.connect()
    assert node_of(client) == 0
    rig.nodes[0].stop_listening()
    assert node_of(proxy.connect()) in (1, 2)
    assert node_of(client) == 0
    wait_until(lambda: node_of(client) is None, "the end of the grace period")


def test_proxies_choose_different_nodes(rig: Rig) -> None:
    first = node_of(rig.start().connect())
    assert any(node_of(rig.start().connect()) not in (first, None) for _ in range(30))


def test_silent_node_is_skipped_and_an_abandoned_write_is_dropped(rig: Rig) -> None:
    healthy, checked = rig.nodes[:2]
    silent = rig.stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
    healthy.is_ready = False
    ports = (healthy.port, healthy.http_port), (silent.getsockname()[1], checked.http_port)
    proxy = rig.start(*options_for(*ports))
    checked.answer_in_background(rig.stack.enter_context(silent.accept()[0]))
    # This takes the only place in the queue, so the kernel ignores the others.
    rig.stack.enter_context(socket.create_connection(silent.getsockname()))
    proxy.wait_for_line(f"using node 127.0.0.1:{ports[1][0]}")
    with proxy.connect() as impatient:
        impatient.sendall(b"late")
    patient = proxy.connect()
    proxy.wait_for_metric("connections_total", 2)
    healthy.is_ready, checked.is_ready = True, False
    assert node_of(patient) == healthy.number
    proxy.wait_for_metric("connections", 1)
    assert healthy.received == b"?"


def test_full_proxy_refuses_clients_and_keeps_checking(rig: Rig) -> None:
    proxy = rig.start_on(rig.nodes[0], "--max-connections=2")
    served = [proxy.connect(), proxy.connect()]
    start = time.monotonic()
    assert {node_of(client) for client in [proxy.connect() for _ in range(200)]} == {None}
    proxy.wait_for_line("refused a client: the proxy has 2 connections. Raise --max-connections")
    assert proxy.log().count("refused a client") <= 1 + (time.monotonic() - start) // 10
    assert proxy.metric("refused_connections_total") == 200
    assert "The proxy is full" in proxy.get("/")[1]
    rig.wait_for_checks(count=2)
    assert list(map(node_of, served)) == [0, 0]
    served[0].close()
    wait_until(lambda: node_of(proxy.connect()) == 0, "a free place")


@pytest.mark.parametrize(("hard_limit", "connections"), [(1000, 300), (412, 100)])
def test_file_limit_is_raised_or_reported(rig: Rig, hard_limit: int, connections: int) -> None:
    command = "prlimit", f"--nofile=64:{hard_limit}", find_binary("kv_proxy")
    proxy = rig.start("--max-connections=300", command=command)
    assert proxy.metric("max_connections") == connections
    assert ("open files allows only" in proxy.log()) == (connections < 300)
    assert None not in [node_of(proxy.connect()) for _ in range(100)]
    assert proxy.get("/livez")[0] == 200


def test_old_node_is_checked_by_http_until_it_is_upgraded(rig: Rig) -> None:
    old, new = rig.nodes[:2]
    old.is_old = True
    proxy = rig.start_on(old)
    client = proxy.connect()
    rig.wait_for_checks([new])
    assert (node_of(client), proxy.metric("usable_nodes")) == (old.number, 3)
    old.is_ready = False
    proxy.wait_for_line(rf"instead of 127.0.0.1:{old.port}, .*not ready \(no leader\)")
    old.stop_http()
    old.is_old, old.is_ready = False, True
    proxy.wait_for_metric("usable_nodes", 3)


def test_wrong_client_port_is_reported(rig: Rig) -> None:
    good, wrong = rig.nodes[0], rig.reserve_port()
    proxy = rig.start(*options_for((good.port, good.http_port), (wrong, rig.nodes[1].http_port)))
    proxy.wait_for_line(f"the client port 127.0.0.1:{wrong} does not answer")
    proxy.wait_for_line(f"node 127.0.0.1:{wrong} is not usable: .*Connection refused")
    assert node_of(proxy.connect()) == good.number
    assert proxy.metric("usable_nodes") == 1
    assert proxy.metric(f'node_usable{{node="127.0.0.1:{wrong}"}}') == 0
    assert proxy.metric(f'node_in_use{{node="127.0.0.1:{good.port}"}}') == 1
    assert f"uses node 127.0.0.1:{good.port}.\nThe proxy leaves connections" in proxy.get("/")[1]


def test_log_has_the_reason_as_text_and_no_connections(rig: Rig) -> None:
    proxy, node = rig.start(), rig.nodes[0]
    wait_until(lambda: proxy.log().count(" is ready") == 3, "the first checks")
    assert node_of(proxy.connect()) is not None
    before = proxy.wait_for_line("warning: connections are only passed through").string
    for _ in range(5):
        with proxy.connect() as client:
            assert node_of(client) is not None
    rig.wait_for_checks(count=2)
    assert proxy.log() == before
    node.reason, node.is_ready = b"no \x1b[2Jleader\rforged", False
    reason = "not usable: it is not ready (no ?[2Jleader)"
    proxy.wait_for_line(f"node 127.0.0.1:{node.port} is {re.escape(reason)}$")
    assert reason in proxy.get("/")[1]


def connect_both_ends(rig: Rig) -> tuple[Proxy, socket.socket, socket.socket]:
    """Returns a proxy, a client, and the node's end of that client's connection."""
    fake = rig.nodes[0]
    fake.clients = Queue()
    proxy = rig.start(*options_for((fake.port, fake.http_port)))
    client = proxy.connect()
    client.sendall(b"?")
    node = rig.stack.enter_context(fake.clients.get(timeout=HANG_SECONDS))
    node.settimeout(HANG_SECONDS)
    assert node.recv(1) == b"?"
    return proxy, client, node


def fill(sender: socket.socket) -> bytes:
    """Sends until the connection accepts nothing more, and returns what was sent."""
    block, sent = random.randbytes(100_003), bytearray()
    while select.select([], [sender], [], 0.2)[1]:
        sent += block[: sender.send(block)]
        assert len(sent) < 100 << 20, "the proxy does not slow down the sender"
    return bytes(sent)


def read_all(receiver: socket.socket) -> bytes:
    with receiver.makefile("rb") as file:
        return file.read()


def test_slow_readers_get_everything_before_a_half_close(rig: Rig) -> None:
    proxy, client, node = connect_both_ends(rig)
    requests, replies = fill(client), fill(node)
    client.shutdown(socket.SHUT_WR)
    assert read_all(node) == requests
    with ThreadPoolExecutor() as pool:
        received = pool.submit(read_all, client)
        node.sendall(b"last")
        node.close()
        assert received.result() == replies + b"last"
    proxy.wait_for_metric("connections", 0)
    assert proxy.metric("closed_connections_total") == 0


def test_client_that_sends_and_closes_is_served(rig: Rig) -> None:
    proxy = rig.start()
    for _ in range(20):
        with proxy.connect() as client:
            client.sendall(b"w")
    wait_until(lambda: sum(len(node.received) for node in rig.nodes) == 20, "the writes")
    proxy.wait_for_metric("connections", 0)


@pytest.mark.parametrize("is_blocked", [False, True])
@pytest.mark.parametrize("by_client", [False, True])
def test_reset_is_passed_on(rig: Rig, by_client: bool, is_blocked: bool) -> None:
    proxy, client, node = connect_both_ends(rig)
    closing, other = (client, node) if by_client else (node, client)
    if is_blocked:
        fill(client)
    closing.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    closing.close()
    poll = select.poll()
    poll.register(other, select.POLLRDHUP)
    assert poll.poll(HANG_SECONDS * 1000)
    proxy.wait_for_metric("connections", 0)


def test_proxy_follows_a_name_and_outlasts_its_absence(rig: Rig) -> None:
    old, hosts = rig.nodes[0], rig.directory / "hosts"
    new = FakeNode(rig.stack, 7, "127.0.0.2", (old.port, old.http_port))
    command = rig.with_files(hosts="", nsswitch_conf="hosts: files\n")
    nodes = f"--nodes=kv1:{old.port},kv2.test:{old.port}"
    proxy = rig.start(nodes, f"--http-port={old.http_port}", command=command)
    proxy.wait_for_line("warning: cannot resolve kv1")
    assert node_of(proxy.connect()) is None
    hosts.write_text("::1 kv1\n127.0.0.1 kv1\n")
    proxy.wait_for_line(f"using node kv1:{old.port}")
    client = proxy.connect()

    hosts.write_text("")
    rig.wait_for_checks([old], count=25)  # The proxy looks the name up every two seconds.
    assert (node_of(client), node_of(proxy.connect())) == (0, 0)
    hosts.write_text("127.0.0.2 kv1\n")
    wait_until(lambda: node_of(proxy.connect()) == new.number, "the new address", interval=0.2)


def test_hanging_lookup_delays_nothing_else(rig: Rig) -> None:
    node, hosts = rig.nodes[0], rig.directory / "hosts"
    command = rig.with_files(hosts="", nsswitch_conf="hosts: files\n")
    hosts.unlink()
    os.mkfifo(hosts)  # Opening a pipe without a writer hangs.
    nodes = f"--nodes=127.0.0.1:{node.port},kv2:{node.port}"
    proxy = rig.start(nodes, f"--http-port={node.http_port}", command=command)
    assert node_of(proxy.connect()) == node.number
    proxy.wait_for_line(r"node kv2:\d+ is not usable: cannot resolve its name \(timed out\)")
    proxy.process.terminate()
    assert proxy.process.wait(HANG_SECONDS) == 0


def test_ipv6_listener_and_nodes_from_the_environment(rig: Rig) -> None:
    node = rig.nodes[0]
    nodes = f"--nodes=[::ffff:127.0.0.1]:{node.port}", f"--http-port={node.http_port}"
    assert node_of(rig.start(*nodes, host="[::1]").connect("::1")) == node.number
    result = run("env", "KVCLUSTER_NODES=[::1]:9001, ::1", find_binary("kv_proxy"))
    assert "two nodes have the same address" in result.stderr


def test_tls_passes_through_to_a_real_cluster(rig: Rig, start_cluster: StartCluster) -> None:
    cluster = start_cluster(tls=True)
    proxy = rig.start(*rig.options_without_http(*map(cluster.port, cluster.ids)))
    proxy.wait_for_metric("usable_nodes", 3)
    authority = str(cluster.authority.file)
    with redis.Redis("127.0.0.1", proxy.port, ssl=True, ssl_ca_certs=authority) as client:
        wait_until(lambda: client.set("k", "v"), "a write", retry_on=redis.RedisError)
        used = int(client.client_info()["laddr"].rpartition(":")[2])
        [node] = [node for node in cluster.ids if cluster.port(node) == used]
        cluster.pause(node)
        assert wait_until(lambda: client.get("k"), "a read", retry_on=redis.RedisError) == b"v"
        cluster.resume(node)
    [warning] = re.findall("warning: .*", proxy.log())
    assert "TLS connections are only passed through" in warning


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_command_serves_an_old_node_without_http_and_handles_signals(rig: Rig, stop: int) -> None:
    rig.nodes[0].is_old = True
    options = rig.options_without_http(rig.nodes[0].port)
    proxy = rig.start(*options, command=COMMAND)
    client = proxy.connect()
    assert node_of(client) == 0
    assert "not usable: it rejects probes (it may run version 0.8.0" in proxy.log()

    second = run(find_binary("kv_proxy"), f"--listen={proxy.port}", *options)
    assert second.returncode == 1
    assert "is in use by another process" in second.stderr

    proxy.process.send_signal(signal.SIGHUP)
    assert node_of(client) == 0
    proxy.process.send_signal(stop)
    assert proxy.process.wait(HANG_SECONDS) == 0
    with pytest.raises(ConnectionRefusedError):
        proxy.connect()


def test_proxy_fails_without_its_address(rig: Rig) -> None:
    """This host lacks the address (RFC 5737)."""
    options = options_for((rig.nodes[0].port, rig.nodes[0].http_port))
    result = run(find_binary("kv_proxy"), "--listen=192.0.2.1", *options)
    assert "cannot use --listen: the address 192.0.2.1 is not" in result.stderr


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ((), "the nodes are missing"),
        (("--nodes=127.0.0.1:1,127.0.0.1:2", "--http-port=3"), "same HTTP address"),
        (("--nodes=127.0.0.1,127.0.0.2", "--http-port=1,2,3"), "one for each of the 2 nodes"),
        (("--nodes=127.0.0.1,127.0.0.1", "--http-port=1,2"), "two nodes have the same address"),
        (("--nodes=127.0.0.1", "--status=/run/status"), "invalid host"),
        (("--nodes=127.0.0.1", "--http-port=65600"), "invalid HTTP ports 65600"),
        (("--nodes=127.0.0.1:0",), "invalid address"),
        (("--nodes=127.0.0.010",), "invalid host"),
        (("--nodes=redis://:secret@localhost",), "instead of a URL"),
        (("--nodes=127.0.0.1", "--listen=7000:7000"), "invalid host '7000'"),
        (("--nodes=127.0.0.1 backup.",), "invalid host"),
        (("--nodes=127.0.0.1", "--listen=/run/redis.sock"), "invalid host"),
        (("--nodes=127.0.0.1", "--max-connections=0"), "--max-connections"),
    ],
)
def test_invalid_options(options: tuple[str, ...], error: str) -> None:
    result = run("env", "-u", "KVCLUSTER_NODES", find_binary("kv_proxy"), *options)
    assert (result.returncode, result.stdout) == (2, "")
    assert error in result.stderr
