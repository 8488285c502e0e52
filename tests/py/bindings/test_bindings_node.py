"""In-process nodes: elections, replication, lifecycle and errors."""

import os
import signal
import socket
import subprocess
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import astuple
from pathlib import Path
from urllib.request import urlopen

import pytest

from kvcluster import Client, NodeStatus
from kvcluster.errors import StorageError, Unavailable
from kvcluster.native.node import Node
from kvcluster.native.state import StateMachine
from kvcluster.native.wal import Wal
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import capture
from tests.py.support.clusters import ELECTION_TIMEOUT_MS
from tests.py.support.processes import HANG_SECONDS, forked_child


def wait_for(node: Node, condition: Callable[[], bool], what: str) -> None:
    """Also fails if `node` stops."""

    def poll() -> bool:
        holds = condition()
        assert holds or not node.wait(timeout_ms=0), f"node {node.id} has stopped"
        return holds

    wait_until(poll, what, timeout=HANG_SECONDS)


def is_leader(node: Node) -> bool:
    return node.running and node.status().is_leader


def wait_for_leader(nodes: list[Node]) -> Node:
    """Waits for a leader and returns the one with the highest term."""
    running_node = next(node for node in nodes if node.running)
    wait_for(running_node, lambda: any(map(is_leader, nodes)), "a leader")
    return max(filter(is_leader, nodes), key=lambda node: node.status().term)


def converged(nodes: list[Node], *, keys: int) -> bool:
    digests = {node.hash() for node in nodes}
    return len(digests) == 1 and digests.pop().keys == keys


@pytest.fixture
def three_nodes(tmp_path: Path) -> Iterator[list[Node]]:
    """Three running nodes of one cluster."""
    with ExitStack() as stack:
        ports = {id: ReservedPort() for id in (1, 2, 3)}
        for port in ports.values():
            stack.callback(port.release)
        nodes = [
            Node(
                id,
                data_dir=tmp_path / f"node-{id}",
                port=ports[id].number,
                election_timeout_ms=ELECTION_TIMEOUT_MS,
                peers={peer: ("127.0.0.1", port.number) for peer, port in ports.items()},
            )
            for id in ports
        ]
        for node in nodes:
            stack.enter_context(node)
        yield nodes


@pytest.fixture
def single_node(tmp_path: Path) -> Iterator[Node]:
    """The leader of a single-node cluster."""
    with Node(1, data_dir=tmp_path / "data", http_port=0) as node:
        wait_for(node, lambda: is_leader(node), "a leader")
        yield node


def test_election_replication_and_rejoin(three_nodes: list[Node]) -> None:
    first = wait_for_leader(three_nodes)
    with Client(nodes=[node.address for node in three_nodes], timeout=HANG_SECONDS) as client:
        for number in range(20):
            client.put(f"key-{number}", f"value-{number}")
        wait_for(first, lambda: converged(three_nodes, keys=20), "20 keys on all nodes")

        first.stop()
        assert not first.running
        others = [node for node in three_nodes if node is not first]
        second = wait_for_leader(others)
        assert second.status().term > 1
        for number in range(20, 40):
            client.put(f"key-{number}", f"value-{number}")

        first.start()
        wait_for(second, lambda: converged(three_nodes, keys=40), "40 keys on all nodes")
        assert client.get("key-3") == b"value-3"
        assert client.get("key-33") == b"value-33"
    assert [member["id"] for member in second.status().fields["members"]] == [1, 2, 3]


def test_node_reports_its_status(single_node: Node) -> None:
    status = single_node.status()
    assert isinstance(status, NodeStatus)
    assert (status.id, status.phase, status.role) == (1, "serving", "leader")
    assert status.term >= 1
    assert len(status.fields["cluster_id"]) == 32
    assert isinstance(single_node.why(), str)
    assert single_node.failed is None
    assert single_node.peer_port == single_node.port
    assert repr(single_node).startswith("<Node 1 running ")


def test_node_reports_the_same_as_its_client(single_node: Node) -> None:
    with Client([single_node.address], timeout=HANG_SECONDS) as client:
        # Enough data that the node reports progress while it computes the hash.
        client.mset({f"key-{number}": bytes(100_000) for number in range(50)})
        # A stalled disk can start a new term between two calls.
        wait_for(single_node, lambda: single_node.status() == client.status(), "equal statuses")
        wait_for(single_node, lambda: single_node.hash() == client.hash(), "equal checksums")
        _, state, keys = client.execute_command("KV.HASH", "FULL")
    assert (single_node.full_hash().state, single_node.full_hash().keys) == (state.decode(), keys)
    assert keys == 50


def test_node_without_a_cluster_has_a_status_but_no_state_hash(tmp_path: Path) -> None:
    with Node(1, data_dir=tmp_path, join="later") as node:
        assert (node.status().phase, node.status().is_leader) == ("bootstrapping", False)
        with pytest.raises(Unavailable, match="no data yet"):
            node.full_hash()


@pytest.mark.parametrize("query", [Node.status, Node.full_hash])
def test_query_during_a_stop_returns_or_raises_unavailable(
    single_node: Node, query: Callable[[Node], object]
) -> None:
    def query_until_stopped() -> None:
        while True:
            query(single_node)

    with ThreadPoolExecutor() as pool:
        queries = [pool.submit(query_until_stopped) for _ in range(4)]
        single_node.stop()
        assert {type(each.exception()) for each in queries} == {Unavailable}


def test_own_entry_in_peers_is_ignored(tmp_path: Path) -> None:
    with Node(1, data_dir=tmp_path, peers={1: ("127.0.0.1", 9)}) as node:
        wait_for(node, lambda: is_leader(node), "a leader")
        (member,) = node.status().fields["members"]
        assert member["peer_address"] == node.address


def test_node_uses_its_advertised_address(tmp_path: Path) -> None:
    with Node(1, data_dir=tmp_path, advertise="localhost") as node:
        assert node.address == f"localhost:{node.port}"
        wait_for(node, lambda: is_leader(node), "a leader")
        (member,) = node.status().fields["members"]
        assert member["client_address"] == node.address


def test_http_health_check(single_node: Node) -> None:
    with urlopen(
        f"http://127.0.0.1:{single_node.http_port}/healthz", timeout=HANG_SECONDS
    ) as response:
        assert response.status == 200


def test_leadership_transfer(three_nodes: list[Node]) -> None:
    first = wait_for_leader(three_nodes)
    wait_for(
        first,
        lambda: all(node.status().leader == first.id for node in three_nodes),
        "followers of the leader",
    )
    target = next(node for node in three_nodes if node is not first)
    first.transfer_leadership(to=target.id)
    wait_for(first, lambda: is_leader(target), "the successor")


def test_acknowledged_writes_survive_kill(single_node: Node) -> None:
    with Client(nodes=[single_node.address]) as client:
        client.put("key", "value")
    single_node.kill()
    single_node.start()
    wait_for(single_node, lambda: is_leader(single_node), "a leader")
    with Client(nodes=[single_node.address]) as client:
        assert client.get("key") == b"value"


def test_wal_replay_reproduces_digests(single_node: Node) -> None:
    with Client(nodes=[single_node.address]) as client:
        for number in range(10):
            client.put(f"key-{number}", number)
    checksums, state_hash = single_node.hash(), single_node.full_hash()
    single_node.stop()
    state = StateMachine()
    with Wal.open(single_node.data_dir) as wal:
        for entry in wal.recovered.entries[: checksums.index]:
            state.apply_entry(entry)
    digests = state.digests()
    assert (digests.index, digests.history.hex(), digests.state.hex(), digests.keys) == astuple(
        checksums
    )
    assert state.full_hash().state == state_hash.state


def test_wal_is_locked_while_node_runs(single_node: Node) -> None:
    with pytest.raises(Unavailable, match="held by a running process"):
        Wal.open(single_node.data_dir, node=1)


def test_directory_in_use_is_rejected(single_node: Node) -> None:
    with pytest.raises(Unavailable, match=str(os.getpid())):
        Node(1, data_dir=single_node.data_dir).start()


def test_port_in_use_is_rejected(single_node: Node, tmp_path: Path) -> None:
    with pytest.raises(Unavailable, match=str(single_node.port)):
        Node(2, data_dir=tmp_path / "other", port=single_node.port).start()


def test_directory_of_another_node_is_rejected(single_node: Node) -> None:
    single_node.stop()
    with pytest.raises(StorageError, match="node 1"):
        Node(2, data_dir=single_node.data_dir).start()


def test_second_start_fails(single_node: Node) -> None:
    with pytest.raises(RuntimeError, match="already started"):
        single_node.start()


def test_stopped_node_has_no_status(single_node: Node) -> None:
    single_node.stop()
    single_node.stop()
    assert single_node.failed is None
    with pytest.raises(Unavailable, match="is not running"):
        single_node.status()
    with pytest.raises(Unavailable, match="is not running"):
        _ = single_node.port


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"id": 0}, "node ID"),
        ({"election_timeout_ms": (300, 150)}, "election timeout"),
        ({"heartbeat_ms": 200}, "heartbeat"),
        ({"peers": {2: ("127.0.0.1", 0)}}, "port"),
        ({"host": "0.0.0.0"}, "password"),
        ({"host": "0.0.0.0", "password": "secret"}, "advertise"),
    ],
)
def test_invalid_options_are_rejected(
    tmp_path: Path, options: dict[str, object], message: str
) -> None:
    arguments: dict[str, object] = {"id": 1, "data_dir": tmp_path, **options}
    with pytest.raises(ValueError, match=message):
        Node(**arguments).start()  # type: ignore[arg-type]


def test_port_out_of_range_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(TypeError):
        Node(1, data_dir=tmp_path, port=65536)


def test_wait_releases_gil(single_node: Node) -> None:
    stopper = threading.Thread(target=single_node.stop)
    stopper.start()
    assert single_node.wait(timeout_ms=HANG_SECONDS * 1000)
    stopper.join()
    assert not single_node.running
    assert single_node.wait()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSEGV])
def test_only_crash_of_host_program_forces_full_check(tmp_path: Path, number: int) -> None:
    program = f"""
import faulthandler, signal
from kvcluster.native.node import Node
with Node(1, data_dir={str(tmp_path / "data")!r}):
    faulthandler.enable()
    signal.raise_signal({int(number)})
"""
    ended = subprocess.run([sys.executable, "-c", program], check=False, timeout=HANG_SECONDS)
    assert ended.returncode == -number
    assert (tmp_path / "data/checkpoint-1/closed").exists() == (number == signal.SIGKILL)


def test_wait_times_out(single_node: Node) -> None:
    assert not single_node.wait(timeout_ms=1)


def test_forked_child_cannot_use_node(single_node: Node) -> None:
    read_fd, write_fd = os.pipe()
    with warnings.catch_warnings():
        # Python 3.12 and later warn about fork() in a multithreaded process.
        warnings.simplefilter("ignore", DeprecationWarning)
        child = os.fork()
    if child == 0:
        try:
            single_node.status()
            message = b"no error"
        except RuntimeError as error:
            message = str(error).encode()
        except BaseException as other:
            message = repr(other).encode()
        os.write(write_fd, message)
        os._exit(0)
    os.close(write_fd)
    with os.fdopen(read_fd, "rb") as pipe:
        message = pipe.read()
    os.waitpid(child, 0)
    assert b"forked" in message
    assert b"spawn" in message
    assert is_leader(single_node)


def test_restart_with_live_forked_child(single_node: Node) -> None:
    with forked_child():
        port = single_node.port
        single_node.stop()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port), timeout=5).close()
        single_node.start()
        wait_for(single_node, lambda: is_leader(single_node), "a leader")


# Runs in a subprocess, because RLIMIT_FSIZE makes all file writes of a process fail.
DISK_FAILURE_SCRIPT = """
import resource, sys
from kvcluster import Client, KvError, NodeFailed
from kvcluster.native.node import Node

node = Node(1, data_dir=sys.argv[1], log_level="off").start()
while not node.status().is_leader:
    node.wait(timeout_ms=5)
resource.setrlimit(resource.RLIMIT_FSIZE, (1, resource.RLIM_INFINITY))
try:
    with Client(nodes=[node.address], timeout=2) as client:
        client.put("key", "value")
except KvError as error:
    print("put:", type(error).__name__)
def poll():
    node.wait(timeout_ms=0)
for attempt in (node.wait, poll, node.status, node.stop):
    try:
        attempt()
    except NodeFailed as failure:
        print(f"{attempt.__name__}:", failure)
print("running:", node.running)
"""


def test_disk_failure_stops_node_with_reason(tmp_path: Path) -> None:
    result = capture(
        sys.executable, "-c", DISK_FAILURE_SCRIPT, tmp_path / "data", timeout=HANG_SECONDS
    )
    assert result.returncode == 0, result.stderr
    put, wait, poll, status, stop, running = result.stdout.splitlines()
    assert put.split()[1] in {"Timeout", "StorageError", "Unavailable"}
    outputs = ((wait, "wait"), (poll, "poll"), (status, "status"), (stop, "stop"))
    for line, name in outputs:
        assert line.startswith(f"{name}: node 1: ")
        assert "File too large" in line
    assert running == "running: False"


def test_interpreter_exits_cleanly_with_running_node(tmp_path: Path) -> None:
    script = "import sys; from kvcluster import Node; n = Node(1, data_dir=sys.argv[1]).start()"
    result = capture(sys.executable, "-c", script, tmp_path / "data", timeout=HANG_SECONDS)
    assert (result.returncode, result.stderr) == (0, "")
