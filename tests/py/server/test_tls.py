"""Tests TLS between clients and nodes, using real certificates."""

import asyncio
import gc
import re
import resource
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.error import URLError
from urllib.request import urlopen

import pytest
import redis
from redis.cluster import RedisCluster

from kvcluster import Client, LocalCluster, Unavailable
from kvcluster.asyncio import Client as AsyncClient
from kvcluster.certificates import Authority, Certificate
from kvcluster.process.ports import ReservedPort
from tests.harness.commands import capture
from tests.py.support.both_clients import both_clients, maybe_await, using
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.effort import sized
from tests.py.support.processes import kvcluster
from tests.py.support.timing import SHORT_ELECTION_MS
from tests.py.support.tls_node import connect, dial, kv_client, single_node

pytestmark = pytest.mark.usefixtures("no_system_cas")

PEER_MAGIC = b"\x1bKVPEER"
CLIENT_COUNT = 40


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def certificate(authority: Authority) -> Certificate:
    """The nodes' certificate."""
    return authority.issue("node")


@pytest.fixture(scope="module")
def tls_cluster() -> Iterator[LocalCluster]:
    """Three shared nodes that require TLS and a peer secret."""
    with PatientCluster(faults=False, tls=True) as cluster:
        yield cluster


# --- Accepted clients ---


def test_redis_clients_over_tls(tls_cluster: LocalCluster) -> None:
    ca = str(tls_cluster.authority.file)
    for node in tls_cluster.ids:
        port = tls_cluster.port(node)
        args = ["redis-cli", "--tls", "--cacert", ca, "-p", str(port), "incr", "cli"]
        result = subprocess.run(args, capture_output=True, text=True, timeout=60)
        assert result.stdout == f"{node}\n", result.stderr
        with redis.Redis.from_url(f"rediss://127.0.0.1:{port}?ssl_ca_certs={ca}") as client:
            client.set("py", b"x" * 900_000 + b"%d" % node)
            value = client.get("py")
            assert isinstance(value, bytes)
            assert value[-2:] == b"x%d" % node


def test_kvcluster_clients_over_tls(tls_cluster: LocalCluster) -> None:
    with tls_cluster.client() as client:
        client.put("sync", "1")
        with client.watch_prefix("sync") as changes:
            client.put("sync", "2")
            assert next(changes).value == b"2"

    async def read() -> bytes | str | None:
        async with AsyncClient(
            tls_cluster.nodes, **tls_cluster.authority.client_options()
        ) as client:
            return await client.get("sync")

    assert asyncio.run(read()) == b"2"
    nodes = ("--nodes", ",".join(tls_cluster.nodes), "--cacert", tls_cluster.authority.file)
    assert kv_client(*nodes, "put", "tool", "y" * 100_000).returncode == 0
    assert kv_client(*nodes, "get", "tool").stdout == "y" * 100_000 + "\n"


@pytest.mark.parametrize(
    ("args", "stdin", "expected"),
    [
        (["put", "cli", "1"], "", "OK"),
        (["repl"], "SET repl 1\nGET repl\n", "1"),
        (["chat"], "Hello\n", "Hello"),
    ],
)
def test_command_line_tools_over_tls(
    tls_cluster: LocalCluster, args: list[str], stdin: str, expected: str
) -> None:
    connect_args = [
        "--nodes",
        ",".join(tls_cluster.nodes),
        "--cacert",
        str(tls_cluster.authority.file),
    ]
    result = kvcluster(*args, *connect_args, stdin=stdin)
    assert result.returncode == 0, result.stderr
    assert expected in result.stdout


def test_redis_benchmark_writes_large_values_over_tls(tls_cluster: LocalCluster) -> None:
    connect_args = "-p", tls_cluster.port(1), "--tls", "--cacert", tls_cluster.authority.file
    # A connection of redis-benchmark sends one such value per delayed TCP acknowledgment (40 ms).
    requests = sized(brief=200, full=1000)
    load = "-t", "set", "-n", requests, "-c", 20, "-d", 40_000
    result = capture("redis-benchmark", *connect_args, *load)
    assert result.returncode == 0, result.stderr
    assert f"{requests} requests completed" in result.stdout


def test_fan_out_larger_than_client_memory(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, tls=True, faults=False, options={"memory-bytes": 128 << 20})
    messages = [b"first", bytes(range(256)) * 24_000, *(b"%d" % n for n in range(50))]
    with cluster.node_client(1) as client, ExitStack() as stack:
        subscribers = [stack.enter_context(client.pubsub()) for _ in range(12)]
        for number, subscriber in enumerate(subscribers):
            subscriber.psubscribe(f"[c{number}]")
            assert subscriber.get_message(timeout=30)
        for message in messages:
            assert client.publish("c", message) == len(subscribers)
        for subscriber in subscribers:
            assert [subscriber.get_message(timeout=30)["data"] for _ in messages] == messages


def test_cluster_client_over_tls(start_cluster: StartCluster) -> None:
    cluster = start_cluster(tls=True, faults=False, options={"cluster-enabled": True})
    follower = cluster.followers()[0]
    ca = str(cluster.authority.file)
    client = RedisCluster("127.0.0.1", cluster.port(follower), ssl=True, ssl_ca_certs=ca)
    assert client.set("k", "v")
    assert client.get("k") == b"v"
    client.close()
    with cluster.client() as kv:
        assert kv.get("k") == b"v"


def test_metrics_over_https(tmp_path: Path, authority: Authority, certificate: Certificate) -> None:
    with single_node(tmp_path, certificate) as node:
        url = f"//127.0.0.1:{node.ports['http_port']}/metrics"
        with urlopen(f"https:{url}", timeout=30, context=authority.context()) as response:
            text = response.read().decode()
        [days_left] = re.findall(r"^kvcluster_tls_certificate_days_left (.*)$", text, re.MULTILINE)
        assert 29 <= int(days_left) <= 30
        with pytest.raises(URLError, match="400"):
            urlopen(f"http:{url}", timeout=30)


def stall_handshakes(
    stack: ExitStack, port: int, context: ssl.SSLContext, count: int
) -> list[socket.socket]:
    """Opens connections that stop after the node has answered their first handshake message."""
    outgoing = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="127.0.0.1").do_handshake()
    hello = outgoing.read()
    connections = []
    for _ in range(count):
        connections.append(stack.enter_context(socket.create_connection(("127.0.0.1", port))))
        connections[-1].sendall(hello)
    for connection in connections:
        assert connection.recv(1)
    return connections


def test_stalled_handshakes_on_http_port_do_not_lock_out_clients(
    tmp_path: Path, authority: Authority, certificate: Certificate
) -> None:
    """The HTTP port allows 64 handshakes, and the client port has 1,024 of its own."""
    context = authority.context()
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    with single_node(tmp_path, certificate) as node, ExitStack() as stack:
        http_port = node.ports["http_port"]
        # A handshake times out after 10 s, so a single slow client might not outlast the flood.
        for _ in range(11):
            [slow] = stall_handshakes(stack, node.ports["port"], context, 1)
            for _ in range(2):
                stall_handshakes(stack, http_port, context, 50)
            with dial(node.ports["port"], context) as connection:
                connection.sendall(b"PING\r\n")
                assert connection.recv(7) == b"+PONG\r\n"
            with pytest.raises(BlockingIOError):  # The connection is still open.
                while slow.recv(65536, socket.MSG_DONTWAIT):
                    pass
        with urlopen(f"https://127.0.0.1:{http_port}/metrics", timeout=30, context=context) as page:
            [failures] = re.findall(
                rb"^kvcluster_tls_handshake_failures_total (.*)$", page.read(), re.M
            )
        assert int(failures) > 1000


def test_optional_tls_accepts_plaintext_clients(
    tmp_path: Path, authority: Authority, certificate: Certificate
) -> None:
    with (
        single_node(tmp_path, certificate, "--tls", "optional") as node,
        Client([node.address]) as plaintext,
        Client([node.address], **authority.client_options()) as tls,
    ):
        plaintext.put("k", "v")
        assert tls.get("k") == b"v"


@pytest.mark.usefixtures("data_in_memory")
def test_concurrent_handshakes_cause_no_election(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False, tls=True, election_timeout_ms=SHORT_ELECTION_MS)
    term = cluster.status(1).term

    async def read() -> list[bytes | str | None]:
        clients = [
            cluster.async_client(timeout=60, attempt_timeout=30) for _ in range(CLIENT_COUNT)
        ]
        try:
            return await asyncio.gather(*(client.get("nothing") for client in clients))
        finally:
            await asyncio.gather(*(client.aclose() for client in clients))

    assert asyncio.run(read()) == [None] * CLIENT_COUNT
    assert cluster.status(1).term == term


# --- Rejected clients ---


def test_plaintext_client_gets_tls_required_error(tls_cluster: LocalCluster) -> None:
    with pytest.raises(Unavailable, match="requires TLS"):
        connect(tls_cluster.address(1))
    rejected = kv_client("--port", str(tls_cluster.port(1)), "get", "k")
    assert "requires TLS" in rejected.stderr
    with redis.Redis(port=tls_cluster.port(1)) as client, pytest.raises(redis.RedisError) as raised:
        client.get("k")
    assert "requires TLS" in str(raised.value)


def test_client_rejects_untrusted_ca(tls_cluster: LocalCluster, authority: Authority) -> None:
    with pytest.raises(Unavailable, match="certificate verify failed"):
        connect(tls_cluster.address(1), **authority.client_options())
    rejected = kv_client("--port", str(tls_cluster.port(1)), "--cacert", authority.file, "get", "k")
    assert rejected.returncode == 3
    assert "not signed by a trusted CA" in rejected.stderr


@both_clients
async def test_dead_node_does_not_hide_tls_error(
    api: Any, tls_cluster: LocalCluster, authority: Authority
) -> None:
    dead = ReservedPort()
    nodes = [*tls_cluster.nodes, f"127.0.0.1:{dead.number}"]
    async with using(api.Client(nodes, timeout=3, **authority.client_options())) as client:
        with pytest.raises(Unavailable, match="certificate verify failed"):
            await maybe_await(client.incr("n"))
    dead.release()


@both_clients
async def test_new_client_loads_the_cas_only_after_a_change(
    api: Any, tls_cluster: LocalCluster, authority: Authority, tmp_path: Path
) -> None:
    ca_file = tmp_path / "ca.pem"
    shutil.copy(tls_cluster.authority.file, ca_file)
    options = tls_cluster.client_options | {"ssl_ca_certs": str(ca_file)}
    with patch("ssl.create_default_context", wraps=ssl.create_default_context) as create:
        for _ in range(3):
            async with using(api.Client(tls_cluster.nodes, timeout=30, **options)) as client:
                assert await maybe_await(client.ping())
            del client
            gc.collect()
        make = tls_cluster.async_client if api.Client is AsyncClient else tls_cluster.client
        async with using(make(**options)) as client:
            assert await maybe_await(client.ping())
        assert create.call_count == 1
    shutil.copy(authority.file, ca_file)
    async with using(api.Client(tls_cluster.nodes, timeout=3, **options)) as client:
        with pytest.raises(Unavailable, match="certificate verify failed"):
            await maybe_await(client.ping())


def test_cacert_replaces_system_cas(
    tls_cluster: LocalCluster, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tls_cluster.authority.file))
    nodes = ",".join(tls_cluster.nodes)
    result = kvcluster("put", "k", "v", "--nodes", nodes, "--cacert", str(authority.file))
    assert result.returncode != 0
    assert "CERTIFICATE_VERIFY_FAILED" in result.stderr


# --- Peers ---


def test_client_certificate_does_not_authenticate_peer(
    start_cluster: StartCluster, peer_secret: dict[str, str]
) -> None:
    for flags in ({}, peer_secret):
        cluster = start_cluster(tls=True, faults=False, options=flags)
        trusted = cluster.authority.context(cluster.authority.issue("client"))
        with dial(cluster.port(1), trusted) as connection:
            connection.sendall(PEER_MAGIC + b"\r\n")
            assert connection.recv(1000).startswith(b"-ERR")  # The node treats it as a client.
    trusted.set_alpn_protocols(["kvcluster-peer"])
    with pytest.raises(ssl.SSLError), dial(cluster.port(1), trusted):
        pass
    cluster.kill(cluster.wait_for_leader())
    cluster.wait_for_leader()
    with cluster.client() as client:
        client.put("k", "v")
