"""Pipelines take few round trips and bounded memory, on the leader and on a follower."""

import socket
from collections.abc import Iterator

import pytest
import redis

from kvcluster import LocalCluster
from tests.harness.resp import pack
from tests.py.support.clusters import PatientCluster

VALUE = b"v" * 1_000_000


@pytest.fixture(scope="module")
def small_nodes() -> Iterator[LocalCluster]:
    """Nodes whose clients may use far less memory than the replies in these tests."""
    options = {"memory-bytes": "512MiB", "max-request-memory-bytes": "32MiB"}
    with PatientCluster(options=options) as cluster:
        with cluster.client() as client:
            client.mset({"long": VALUE, "short": "v" * 1000})
            client.rpush("list", *["v" * 100] * 200)
        yield cluster


@pytest.fixture(params=["leader", "follower"])
def port(small_nodes: LocalCluster, request: pytest.FixtureRequest) -> int:
    leader = small_nodes.wait_for_leader()
    follower = next(node for node in small_nodes.ids if node != leader)
    return small_nodes.port(leader if request.param == "leader" else follower)


def count_until_marker(connection: socket.socket) -> int:
    """Returns the number of bytes up to the reply to `PING marker`."""
    total, tail = 0, b""
    while tail != b"marker\r\n":
        received = connection.recv(1 << 20)
        assert received, f"disconnected after {total} bytes"
        total += len(received)
        tail = (tail + received[-8:])[-8:]
    return total - len(b"$6\r\nmarker\r\n")


@pytest.mark.parametrize("last", [[], [["SET", "k", "v"]]])
def test_steady_reader_of_large_replies_stays_connected(port: int, last: list[list[str]]) -> None:
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        # Small replies first, so that the node cannot predict what follows.
        connection.sendall(pack([["GET", "short"]] * 2000 + [["PING", "marker"]]))
        count_until_marker(connection)
        connection.sendall(pack([["GET", "long"]] * 1000 + last + [["PING", "marker"]]))
        assert count_until_marker(connection) // len(VALUE) == 1000


def test_client_may_send_whole_pipeline_before_it_reads(port: int) -> None:
    """The paused reads fill the pipeline, and the later commands exceed the socket buffers."""
    commands = [["GET", "long"]] * 100 + [["EXISTS", "x" * 500]] * 40_000
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        connection.sendall(pack([*commands, ["PING", "marker"]]))
        assert count_until_marker(connection) // len(VALUE) == 100


@pytest.mark.parametrize(
    "commands",
    [
        [["LRANGE", "list", 0, -1]],
        [["MULTI"], ["LRANGE", "list", 0, 0], ["EXEC"]],
        [["INCR", "n"], ["LRANGE", "list", 0, 0]],
        [["LMOVE", "list", "list", "LEFT", "RIGHT"], ["GET", "short"]],
    ],
)
def test_commands_of_pipeline_share_event_loop_iterations(
    port: int, commands: list[list[str | int]]
) -> None:
    with (
        redis.Redis(port=port) as observer,
        socket.create_connection(("127.0.0.1", port), timeout=60) as connection,
    ):
        before = observer.info("stats")["eventloop_cycles"]
        connection.sendall(pack(commands * 1000 + [["PING", "marker"]]))
        count_until_marker(connection)
        assert observer.info("stats")["eventloop_cycles"] - before < 500
