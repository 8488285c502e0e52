"""Faults of the link that a proxy's clients share. The proxy has only one node, so it stays."""

import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.lossy_proxy import lossy_proxy
from tests.py.support.outages import ENDLESS, call_after_return, serve_without
from tests.py.support.proxy_rig import Rig

pytestmark = pytest.mark.usefixtures("data_in_memory")

# Exceeds a channel's window of 256 KiB. The rest fits into the proxy's socket, with the hang-up.
LARGE_VALUE = b"v" * 300_000
# Exceeds the half second after which a delayed write depends on its client.
SHORT_ABSENCE_MS = 800


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with ExitStack() as stack:
        yield Rig(stack, tmp_path)


@pytest.mark.parametrize("lost", ["request", "reply"])
def test_silent_link_is_replaced(start_cluster: StartCluster, rig: Rig, lost: str) -> None:
    """The silence stands for TCP's backoff after packet loss, or a firewall that forgets a flow."""
    cluster = start_cluster(nodes=1)
    path = rig.stack.enter_context(lossy_proxy(("127.0.0.1", cluster.port(1))))
    is_silent, has_test_ended = threading.Event(), threading.Event()
    rig.stack.callback(has_test_ended.set)

    def fall_silent(node: socket.socket, request: bytes) -> None:
        if lost == "reply":
            node.sendall(request)
            node.recv(1)
        is_silent.set()
        has_test_ended.wait()

    proxy = rig.start(*rig.options_without_http(path.server_address[1]))
    with Connection(proxy.port) as busy, Connection(proxy.port) as idle:
        assert busy.call(["SET", "n", "1"]) == idle.call(["CLIENT", "SETNAME", "kept"]) == b"OK"
        path.faults.append((b"INCR", fall_silent))
        busy.send([["INCR", "n"]])
        cluster.wait_for(is_silent.is_set, what="the request")
        assert busy.receive() == 2
        assert idle.pipeline([["CLIENT", "GETNAME"], ["GET", "n"]]) == [b"kept", b"2"]


def test_full_node_answers_probes(start_cluster: StartCluster, rig: Rig) -> None:
    cluster = start_cluster(nodes=1)
    with Connection(cluster.port(1)) as direct:
        assert direct.call(["CONFIG", "SET", "maxclients", "1"]) == b"OK"
        proxy = rig.start(*rig.options_without_http(cluster.port(1)))
        proxy.wait_for_metric("usable_nodes", 1)
        client = proxy.connect()
        client.sendall(b"PING\r\n")
        assert client.recv(100) == b"-ERR max number of clients reached\r\n"


def test_large_write_is_dropped_only_if_its_client_hung_up(
    start_cluster: StartCluster, rig: Rig
) -> None:
    """The hang-up waits in the proxy behind the part of the write that exceeds the window."""
    node = 2
    cluster = start_cluster(
        election_timeout_ms=(40_000, 50_000),  # Every absence counts as a short one.
        options=ENDLESS,
        node_options={1: {"primary": True}},
    )
    cluster.wait_for_convergence()
    proxy = rig.start(*rig.options_without_http(cluster.port(node)))
    with Connection(proxy.port) as patient:
        with Connection(proxy.port) as impatient:
            assert [each.call(["INCR", "n"]) for each in (patient, impatient)] == [1, 2]
            cluster.pause(node)
            impatient.send([["SET", "k", LARGE_VALUE]])
        patient.send([["APPEND", "awaited", LARGE_VALUE]])
        serve_without(cluster, node, SHORT_ABSENCE_MS, "SET", "k", "new")
        cluster.resume(node)
        assert patient.receive() == len(LARGE_VALUE)
        proxy.wait_for_metric("connections", 1)
    assert call_after_return(cluster, node, "GETRANGE", "k", "0", "9") == b"new"
