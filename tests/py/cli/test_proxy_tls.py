"""Tests a proxy that has a certificate, in front of real nodes."""

import random
import shutil
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import redis
from cryptography import x509
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster import LocalCluster
from kvcluster.certificates import Authority, Certificate
from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import in_background
from tests.py.support.clusters import PatientCluster
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.proxy_rig import Proxy, Rig, options_for

Flags = Mapping[str, str | int]
REFUSED = (ssl.SSLError, ConnectionError)


class Site:
    """A cluster with TLS, its CA and a foreign one, and the certificate of its proxies."""

    def __init__(self, rig: Rig) -> None:
        self.rig = rig
        self.authority = Authority(rig.directory / "ca")
        self.foreign = Authority(rig.directory / "foreign")
        self.certificate = self.authority.issue("proxy")
        self.mutual: Flags = {"tls-ca-file": str(self.authority.file)}
        self._ports: list[int] = []

    def start_nodes(self, *flags: Flags) -> LocalCluster:
        """Starts one node for each argument."""
        common = node_flags(self.authority.issue("node"))
        options = {node: {**common, **own} for node, own in enumerate(flags, 1)}
        cluster = PatientCluster(len(flags), faults=False, node_options=options)
        cluster.client_options |= self.authority.client_options(self.authority.issue("admin"))
        cluster.client_options["ssl_check_hostname"] = False
        self.rig.stack.enter_context(cluster)
        self._ports = [cluster.port(node) for node in options]
        return cluster

    def start_proxy(self, *options: str, command: Sequence[str | Path] = ()) -> Proxy:
        files = proxy_flags(self.certificate, self.authority.file)
        nodes = self.rig.options_without_http(*self._ports)
        proxy = self.rig.start(*nodes, *files, *options, command=command)
        proxy.wait_for_metric("usable_nodes", len(self._ports))
        return proxy

    def start_proxy_on_first_node(self) -> Proxy:
        while self.node_of(proxy := self.start_proxy()) != 1:  # It chooses at random.
            proxy.process.kill()
        return proxy

    def node_of(self, proxy: Proxy) -> int:
        used = int(proxy.wait_for_line(r"using node 127.0.0.1:(\d+)")[1])
        return self._ports.index(used) + 1

    def connect(self, proxy: Proxy, certificate: Certificate | None = None) -> ssl.SSLSocket:
        """Returns a connection that has been served."""
        context = self.authority.context(certificate)
        client = context.wrap_socket(proxy.connect(), server_hostname="localhost")
        ping(self.rig.stack.enter_context(client))
        return client

    def client(self, proxy: Proxy, certificate: Certificate | None = None) -> redis.Redis:
        """Returns a client that has one connection, and never retries."""
        options = self.authority.client_options(certificate)
        options |= {"retry": Retry(NoBackoff(), 0), "socket_timeout": HANG_SECONDS}
        client = redis.Redis("127.0.0.1", proxy.port, single_connection_client=True, **options)
        return self.rig.stack.enter_context(client)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(Rig(stack, tmp_path))


def node_flags(certificate: Certificate) -> Flags:
    return {"tls-cert-file": str(certificate.file), "tls-key-file": str(certificate.key)}


def proxy_flags(certificate: Certificate, authority: Path) -> list[str]:
    flags = {**node_flags(certificate), "tls-ca-file": authority}
    return [f"--{name}={value}" for name, value in flags.items()]


def ping(client: socket.socket) -> None:
    client.sendall(b"PING\r\n")
    if client.recv(100) != b"+PONG\r\n":
        raise ConnectionError("no reply")


def peer_of(client: ssl.SSLSocket) -> str:
    """Returns the name of the certificate that the client has seen."""
    certificate = x509.load_der_x509_certificate(client.getpeercert(binary_form=True) or b"")
    return certificate.subject.rfc4514_string().removeprefix("CN=")


def bundle(file: Path, *authorities: Authority) -> Path:
    file.write_text("".join(authority.file.read_text() for authority in authorities))
    return file


@pytest.mark.parametrize("is_mutual", [False, True])
def test_busy_clients_survive_a_killed_node_with_exact_counts(site: Site, is_mutual: bool) -> None:
    cluster = site.start_nodes(*[site.mutual if is_mutual else {}] * 3)
    proxy = site.start_proxy(command=(sys.executable, "-m", "kvcluster", "proxy"))
    certificate = site.authority.issue("alice", hosts=()) if is_mutual else None
    idle = [site.connect(proxy, certificate) for _ in range(100)]  # More than move at once.
    counts = [0] * 8

    def count(number: int, client: redis.Redis, stop: threading.Event) -> None:
        while not stop.is_set():
            assert client.incr(f"count:{number}") == counts[number] + 1
            counts[number] += 1

    def wait_for_writes() -> None:
        goal = max(counts) + 10
        wait_until(lambda: min(counts) > goal or any(task.done() for task in tasks), "writes")

    writers = [partial(count, n, site.client(proxy, certificate)) for n in range(len(counts))]
    with in_background(*writers) as tasks:
        wait_for_writes()
        cluster.kill(site.node_of(proxy))
        wait_for_writes()
    for client in idle:
        ping(client)
    stored = site.client(proxy, certificate).mget(f"count:{n}" for n in range(len(counts)))
    assert stored == [b"%d" % each for each in counts]
    assert proxy.metric("moves_total") > 0
    assert proxy.metric("closed_connections_total") == 0
    assert proxy.metric("unprotected_connections_total") == 0


@pytest.mark.parametrize(
    ("mode", "admitted"),
    [("yes", {"own"}), ("optional", {"own", "missing"}), ("no", {"own", "missing", "foreign"})],
)
def test_proxy_admits_the_same_clients_as_the_node(
    site: Site, mode: str, admitted: set[str]
) -> None:
    site.start_nodes({**site.mutual, "tls-auth-clients": mode})
    proxy = site.start_proxy()
    certificates = {
        "missing": None,
        "foreign": site.foreign.issue("bob"),
        "own": site.authority.issue("alice"),
    }
    for kind, certificate in certificates.items():
        if kind in admitted:
            assert peer_of(site.connect(proxy, certificate)) == "proxy"
        else:
            with pytest.raises(REFUSED):
                site.connect(proxy, certificate)
    proxy.wait_for_metric("connections", len(admitted))
    assert ("the client sent no certificate" in proxy.log()) == (mode == "yes")


def test_plaintext_stays_plaintext(site: Site) -> None:
    """The node answers the probes on a plaintext link, but refuses its channels."""
    site.start_nodes({})
    client = site.start_proxy().connect()
    client.sendall(b"PING\r\n")
    assert b"this node requires TLS" in client.recv(200)
    site.start_nodes({"tls": "optional"})
    ping(site.start_proxy().connect())


def test_proxy_with_more_authorities_does_not_widen_access(site: Site, tmp_path: Path) -> None:
    site.start_nodes(site.mutual)
    both = bundle(tmp_path / "both.pem", site.authority, site.foreign)
    proxy = site.start_proxy(f"--tls-ca-file={both}")
    with pytest.raises(REFUSED):
        site.connect(proxy, site.foreign.issue("bob"))
    assert peer_of(site.connect(proxy, site.authority.issue("alice"))) == "node"
    assert proxy.log().count("cannot verify clients as the node does") == 1


def test_order_of_the_authorities_does_not_matter(site: Site, tmp_path: Path) -> None:
    site.start_nodes({"tls-ca-file": str(bundle(tmp_path / "a", site.authority, site.foreign))})
    proxy = site.start_proxy(
        f"--tls-ca-file={bundle(tmp_path / 'b', site.foreign, site.authority)}"
    )
    assert peer_of(site.connect(proxy, site.foreign.issue("bob"))) == "proxy"


@pytest.mark.parametrize("reason", ["verifies clients differently", "is for another host"])
def test_connection_does_not_move_to_an_unsuitable_node(site: Site, reason: str) -> None:
    misnamed = node_flags(site.authority.issue("other", hosts=["other.example"]))
    cluster = site.start_nodes({}, *[site.mutual if "clients" in reason else misnamed] * 2)
    proxy = site.start_proxy_on_first_node()
    client = site.connect(proxy)
    assert peer_of(client) == "proxy"
    cluster.kill(1)
    with pytest.raises(REFUSED):
        ping(client)
    proxy.wait_for_line(f"closed a connection, because its TLS cannot continue on .*{reason}")


@pytest.mark.parametrize(
    "reason",
    [
        "the server certificate is for another host",
        "the server certificate is not signed by a trusted CA",
        "the server rejected the client certificate",
        "has expired or is not valid yet",
        "the proxy has no certificate",
        "it needs feature level 6",
    ],
)
def test_tls_passes_through_with_one_explanation(site: Site, reason: str) -> None:
    flags: Flags = {}
    options: list[str] = []
    if "another host" in reason:
        flags = node_flags(site.authority.issue("for localhost", hosts=["localhost"]))
    elif "trusted CA" in reason:
        options = [f"--tls-ca-file={site.foreign.file}"]
    elif "rejected" in reason:
        flags, site.certificate = site.mutual, site.foreign.issue("proxy")
    elif "expired" in reason:
        site.certificate = site.authority.issue("proxy", days=-1)
    elif "no certificate" in reason:
        options = ["--tls-cert-file", "", "--tls-key-file", "", "--tls-ca-file", ""]
    else:
        flags = {"newest-feature-level": 5}
    site.start_nodes(flags)
    proxy, alice = site.start_proxy(*options), site.authority.issue("alice")
    assert "proxy" not in [peer_of(site.connect(proxy, alice)) for _ in range(3)]
    assert proxy.metric("unprotected_connections_total") == 3
    assert proxy.log().count(reason) == 1, proxy.log()
    assert reason in proxy.get("/")[1]
    assert proxy.metric("certificate_expiring") == ("expired" in reason)
    assert ("`kvcluster init --renew`" in proxy.log()) == ("expired" in reason)


def test_absolute_name_of_a_node_is_verified(site: Site) -> None:
    cluster = site.start_nodes(node_flags(site.authority.issue("kv", hosts=["*.peers.test"])))
    hosts = "127.0.0.1 kv-0.peers.test kv-0.peers.test.\n"
    command = site.rig.with_files(hosts=hosts, nsswitch_conf="hosts: files\n")
    proxy = site.start_proxy(f"--nodes=kv-0.peers.test.:{cluster.port(1)}", command=command)
    assert peer_of(site.connect(proxy)) == "proxy"


def test_large_values_reach_a_slow_reader(site: Site) -> None:
    site.start_nodes({})
    proxy, value = site.start_proxy(), random.Random(0).randbytes(5 << 20)
    assert site.client(proxy).set("large", value)
    slow = site.connect(proxy)
    slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    slow.sendall(b"GET large\r\n" * 4 + b"QUIT\r\n")
    assert site.client(proxy).get("large") == value
    with slow.makefile("rb") as replies:
        assert replies.read() == b"$%d\r\n%b\r\n" % (len(value), value) * 4 + b"+OK\r\n"


def test_records_that_arrive_together_are_all_answered(site: Site) -> None:
    site.start_nodes({})
    client = site.connect(site.start_proxy())
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    for _ in range(200):
        client.sendall(b"PING\r\n")
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
    with client.makefile("rb") as replies:
        assert replies.read(7 * 200) == b"+PONG\r\n" * 200


def test_broken_and_unfinished_handshakes_are_closed(site: Site) -> None:
    site.start_nodes({})
    proxy = site.start_proxy()
    for start in (b"\x16", b"\x16\x03\x01\x00\x04junk"):
        proxy.connect().sendall(start)
    ping(site.connect(proxy))
    proxy.wait_for_metric("connections", 1)


def test_renewal_needs_no_restart(site: Site) -> None:
    site.start_nodes({})
    proxy = site.start_proxy()
    old = site.connect(proxy)
    renewed = site.authority.issue("renewed")
    shutil.copy(renewed.file, site.certificate.file)
    proxy.wait_for_line("keeping the current one: .*the key does not match")
    assert peer_of(site.connect(proxy)) == "proxy"
    shutil.copy(renewed.key, site.certificate.key)
    proxy.wait_for_line("reloaded the TLS certificate")
    assert peer_of(site.connect(proxy)) == "renewed"
    ping(old)


def test_proxy_follows_a_node_that_drops_an_authority(site: Site, tmp_path: Path) -> None:
    trusted = bundle(tmp_path / "trusted.pem", site.authority, site.foreign)
    site.start_nodes({"tls-ca-file": str(trusted)})
    proxy = site.start_proxy(f"--tls-ca-file={shutil.copy(trusted, tmp_path / 'outdated.pem')}")
    alice, bob = site.authority.issue("alice"), site.foreign.issue("bob")
    assert peer_of(site.connect(proxy, bob)) == "proxy"
    bundle(trusted, site.authority)
    wait_until(lambda: peer_of(site.connect(proxy, alice)) == "node", "the reload", interval=0.2)
    with pytest.raises(REFUSED):
        site.connect(proxy, bob)


@pytest.mark.parametrize(
    ("files", "error"),
    [
        ({"cert": "proxy.pem"}, "requires both --tls-cert-file FILE and --tls-key-file"),
        ({"ca": "ca.pem"}, "requires both --tls-cert-file FILE and --tls-key-file"),
        ({"cert": "absent", "key": "proxy.key"}, "absent: No such file"),
        ({"cert": "proxy.key", "key": "proxy.key"}, "proxy.key: no usable PEM certificate"),
        ({"cert": "proxy.pem", "key": "ca.key"}, "ca.key: the key does not match"),
        ({"cert": "proxy.pem", "key": "proxy.key", "ca": "ca.key"}, "ca.key: no PEM CA"),
    ],
)
def test_invalid_files(site: Site, files: dict[str, str], error: str) -> None:
    node = site.rig.nodes[0]
    command = [str(find_binary("kv_proxy")), *options_for((node.port, node.http_port))]
    command += [f"--listen={site.rig.reserve_port()}"]
    command += [f"--tls-{kind}-file={site.authority.directory / files[kind]}" for kind in files]
    result = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
    assert result.returncode == 2
    assert error in result.stderr
