"""Tests that the proxy stops cleanly when it is told to, and that nothing else stops it."""

import fcntl
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.harness.guide import Guide
from tests.harness.processes import anonymous_bytes, in_background, killed_on_exit
from tests.harness.resp import Connection, pack
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.proxy_rig import Proxy, Rig, node_of, options_for

pytestmark = pytest.mark.usefixtures("data_in_memory")


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[Rig]:
    with ExitStack() as stack:
        yield Rig(stack, tmp_path)


def start_node_and_proxy(start_cluster: StartCluster, rig: Rig) -> tuple[LocalCluster, Proxy]:
    cluster = start_cluster(nodes=1, options={"memory-bytes": 8 << 30})
    return cluster, rig.start(*rig.options_without_http(cluster.port(1)))


@pytest.mark.parametrize("cause", ["signal", "password"])
def test_connections_end_with_no_write_in_doubt(
    start_cluster: StartCluster, rig: Rig, cause: str
) -> None:
    cluster, proxy = start_node_and_proxy(start_cluster, rig)
    direct = rig.stack.enter_context(Connection(cluster.port(1)))
    direct.call(["ACL", "SETUSER", "app", "on", ">old", "~*", "+@all"])
    work = [[["INCR", "n"], ["RPUSH", "jobs", "job"]]] * 4 + [[["BLPOP", "jobs", "0"]]] * 4
    connections = [rig.stack.enter_context(Connection(proxy.port)) for _ in work]
    assert {each.call(["AUTH", "app", "old"]) for each in (direct, *connections)} == {b"OK"}
    idle = rig.stack.enter_context(Connection(proxy.port))
    idle.call(["AUTH", "app", "old"])
    answered: list[str] = []

    def repeat(connection: Connection, commands: list[list[str]], stop: threading.Event) -> None:
        with suppress(ConnectionError):
            while not stop.is_set():
                connection.pipeline(commands)
                answered.append(commands[0][0])

    workers = (partial(repeat, *each) for each in zip(connections, work, strict=True))
    with in_background(*workers) as tasks:
        wait_until(lambda: len(answered) > 100, "the clients' progress")
        if cause == "signal":
            proxy.process.terminate()
            assert proxy.process.wait(HANG_SECONDS) == 0
        else:
            direct.call(["ACL", "SETUSER", "app", ">new", "<old"])
        wait_until(lambda: all(task.done() for task in tasks), "the end of the connections")
    with pytest.raises(ConnectionError):
        idle.receive()
    assert direct.call(["PING"]) == b"PONG"

    # A very busy machine can exceed the two seconds, and the proxy must then say so.
    if "may have run" not in proxy.log():
        assert int(direct.call(["GET", "n"])) == answered.count("INCR")
        left = answered.count("INCR") - answered.count("BLPOP")
        assert direct.call(["LLEN", "jobs"]) == left


def test_stop_leaves_time_to_read_the_last_reply(rig: Rig) -> None:
    """Once the proxy has exited, ioredis fails to write, and resends what it has not read."""
    proxy = rig.start()
    client = proxy.connect()
    asked_at = time.monotonic()
    assert node_of(client) is not None
    proxy.process.terminate()
    assert proxy.process.wait(HANG_SECONDS) == 0
    assert time.monotonic() - asked_at >= 0.5


def test_signal_of_the_compose_file_waits_for_the_clients(rig: Rig) -> None:
    settings = Guide("docs/guides/three-hosts.md").block("Grow to three hosts", 4)
    proxy = rig.start()
    client = proxy.connect()
    assert node_of(client) is not None
    proxy.process.send_signal(signal.Signals[settings.partition("stop_signal:")[2].split()[0]])
    proxy.wait_for_line("serving until the clients have left")
    rig.wait_for_checks(count=4)
    with proxy.connect() as late:
        assert None not in (node_of(client), node_of(late))
    client.close()
    assert proxy.process.wait(HANG_SECONDS) == 0


def test_stalled_readers_are_slowed_down_before_any_is_closed(
    start_cluster: StartCluster, rig: Rig
) -> None:
    _, proxy = start_node_and_proxy(start_cluster, rig)
    other = rig.stack.enter_context(Connection(proxy.port))

    def stall(count: int, size: int) -> list[socket.socket]:
        assert other.call(["SET", "large", "v" * size]) == b"OK"
        readers = [proxy.connect() for _ in range(count)]
        for reader in readers:
            reader.sendall(pack([["GET", "large"]]))
        for reader in readers:
            with suppress(ConnectionError):
                reader.recv(1, socket.MSG_PEEK)
        assert other.call(["PING"]) == b"PONG"
        return readers

    readers = stall(16, 16_000_000)
    assert anonymous_bytes(proxy.process.pid) < 200 << 20
    assert proxy.metric("closed_connections_total") == 0
    with readers[-1].makefile("rb") as file:
        assert (file.readline(), file.read(16_000_000).count(b"v")) == (
            b"$16000000\r\n",
            16_000_000,
        )
    stall(600, 600_000)
    proxy.wait_for_line("closed a connection, because it held the most data")
    assert anonymous_bytes(proxy.process.pid) < 300 << 20


def test_memory_of_large_values_returns(start_cluster: StartCluster, rig: Rig) -> None:
    _, proxy = start_node_and_proxy(start_cluster, rig)
    client = rig.stack.enter_context(Connection(proxy.port))
    assert client.call(["PING"]) == b"PONG"
    limit = anonymous_bytes(proxy.process.pid) + (2 << 20)
    value = os.urandom(4_000_000).hex()
    assert client.call(["SET", "large", value]) == b"OK"
    assert client.pipeline([["GET", "large"]] * 3) == [value.encode()] * 3
    wait_until(lambda: anonymous_bytes(proxy.process.pid) < limit, "the return of the memory")


def test_full_log_pipe_loses_only_lines(rig: Rig) -> None:
    reader, writer = os.pipe()
    log = rig.stack.enter_context(os.fdopen(reader, "rb"))
    size = fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)
    os.write(writer, bytes(size))
    node, port = rig.nodes[0], rig.reserve_port()
    command = [find_binary("kv_proxy"), *options_for((node.port, node.http_port))]
    with killed_on_exit(subprocess.Popen([*command, f"--listen={port}"], stderr=writer)) as proxy:
        os.close(writer)
        rig.wait_for_checks([node], count=2)
        with socket.create_connection(("127.0.0.1", port), HANG_SECONDS) as client:
            assert node_of(client) == node.number
        log.read(size)
        proxy.terminate()
        assert b"log lines because the log output was blocked" in log.readline()


def test_lookup_without_a_thread_only_fails(rig: Rig) -> None:
    """A thread's stack has the size of the limit on stacks, which exceeds the address space."""
    node = rig.nodes[0]
    command = "prlimit", f"--stack={4 << 30}", f"--as={2 << 30}", find_binary("kv_proxy")
    nodes = f"--nodes=127.0.0.1:{node.port},localhost:{rig.nodes[1].port}"
    proxy = rig.start(nodes, f"--http-port={node.http_port}", command=command)
    proxy.wait_for_line(r"cannot resolve its name \(Resource temporarily unavailable\)")
    assert node_of(proxy.connect()) == node.number
