"""Subcommands of CLIENT and COMMAND, on plain connections."""

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest
import redis
from redis._parsers import CommandsParser

from kvcluster import LocalCluster
from tests.harness.resp import Connection
from tests.py.support.clusters import PatientCluster

Connect = Callable[[], Any]


@pytest.fixture
def connect(shared_cluster: LocalCluster) -> Iterator[Connect]:
    """Opens RESP2 connections to one follower."""
    port = shared_cluster.port(shared_cluster.wait_for_leader() % 3 + 1)
    with ExitStack() as stack:

        def open_connection() -> Any:
            connection: Any = redis.Connection(
                host="127.0.0.1", port=port, socket_timeout=20, protocol=2
            )
            stack.callback(connection.disconnect)
            return connection

        yield open_connection


def request(connection: Any, *lines: str) -> Any:
    """Sends the commands and reads one reply."""
    for line in lines:
        connection.send_command(*line.split())
    return connection.read_response()


def test_commands_run_while_replies_are_off_or_skipped(connect: Connect) -> None:
    client = connect()
    assert request(client, "CLIENT REPLY OFF", "SET n 1", "NOSUCH", "CLIENT REPLY ON") == b"OK"
    assert request(client, "CLIENT REPLY SKIP", "INCR n", "INCR n") == 3


def follower_socket(cluster: LocalCluster) -> socket.socket:
    port = cluster.port(cluster.wait_for_leader() % 3 + 1)
    return socket.create_connection(("127.0.0.1", port), timeout=20)


def test_pipeline_finishes_after_half_close(shared_cluster: LocalCluster) -> None:
    with follower_socket(shared_cluster) as sender, sender.makefile("rb") as replies:
        sender.sendall(b"SET half-closed 1\r\nEXISTS half-closed\r\n" * 20)
        sender.shutdown(socket.SHUT_WR)
        assert replies.read() == b"+OK\r\n:1\r\n" * 20


def test_silent_pipeline_finishes_after_close(
    connect: Connect, shared_cluster: LocalCluster
) -> None:
    with follower_socket(shared_cluster) as sender:
        sender.sendall(b"CLIENT REPLY OFF\r\n" + b"INCR silent\r\nGET silent\r\n" * 20)
    reader = connect()
    shared_cluster.wait_for(lambda: request(reader, "GET silent") == b"20", what="all increments")


def test_client_unblock(connect: Connect, shared_cluster: LocalCluster) -> None:
    waiter, admin = connect(), connect()
    unblock = f"CLIENT UNBLOCK {request(waiter, 'CLIENT ID')} ERROR"
    assert request(admin, unblock) == 0
    waiter.send_command("BLPOP", "nothing", 0)
    shared_cluster.wait_for(lambda: request(admin, unblock), what="a blocked client")
    with pytest.raises(redis.ResponseError, match="UNBLOCKED"):
        waiter.read_response()


def test_write_pause_allows_reads(connect: Connect) -> None:
    writer, admin = connect(), connect()
    request(admin, "CLIENT PAUSE 60000 WRITE")
    assert request(writer, "GET paused", "SET paused v") is None
    assert [request(admin, "GET paused") for _ in range(20)] == [None] * 20
    request(admin, "CLIENT UNPAUSE")
    assert writer.read_response() == b"OK"


@pytest.mark.parametrize(
    "lines",
    [
        ["CLIENT TRACKING ON REDIRECT {} BCAST PREFIX ye"],
        ["CLIENT TRACKING ON REDIRECT {} OPTOUT", "CLIENT CACHING NO", "GET no", "GET yes"],
        ["CLIENT TRACKING ON REDIRECT {} OPTOUT", "CLIENT CACHING NO", "PING", "GET yes"],
    ],
)
def test_tracking_redirects_invalidations(connect: Connect, lines: list[str]) -> None:
    listener, reader = connect(), connect()
    listener_id = request(listener, "CLIENT ID")
    request(listener, "SUBSCRIBE __redis__:invalidate")
    for line in lines:
        request(reader, line.format(listener_id))
    assert request(reader, "CLIENT GETREDIR") == listener_id
    request(connect(), "MSET no 1 yes 1")
    assert listener.read_response() == [b"message", b"__redis__:invalidate", [b"yes"]]


def test_info_does_not_count_a_client_that_has_quit() -> None:
    with (
        PatientCluster(nodes=1, faults=False) as cluster,
        cluster.client() as observer,
        Connection(cluster.port(1)) as client,
    ):

        def counts() -> list[int]:
            info = observer.info("clients")
            return [info[f"{kind}_clients"] for kind in ("tracking", "watching", "pubsub")]

        client.pipeline([["CLIENT", "TRACKING", "ON"], ["WATCH", "k"], ["SUBSCRIBE", "c"]])
        assert counts() == [1, 1, 1]
        client.call(["QUIT"])
        assert counts() == [0, 0, 0]


def test_commands_are_listed_by_pattern_and_category(connect: Connect) -> None:
    client = connect()
    assert request(client, "COMMAND LIST FILTERBY PATTERN client|unp*") == [b"client|unpause"]
    assert request(client, "COMMAND LIST FILTERBY ACLCAT hyperloglog") == [
        b"pfadd",
        b"pfcount",
        b"pfmerge",
    ]


def test_key_specs_resolve_keys_without_round_trip(shared_cluster: LocalCluster) -> None:
    with shared_cluster.node_client(1) as client:
        parser = CommandsParser(client)
    keys_of: Any = parser.get_keys
    assert keys_of(None, "ZUNIONSTORE", "out", 2, "a", "b", "WEIGHTS", 2, 3) == ["out", "a", "b"]
    assert keys_of(None, "BZMPOP", 0, 1, "a", "MIN") == ["a"]
    assert keys_of(None, "EVAL", "return 1", 0, "argument") == []
    assert keys_of(None, "PUBLISH", "channel", "text") == ["channel"]


def test_substr_is_getrange(connect: Connect) -> None:
    assert request(connect(), "SET digits 0123456789") == b"OK"
    assert request(connect(), "SUBSTR digits 3 -2") == b"345678"


def test_key_spec_of_xread_has_keyword(connect: Connect) -> None:
    ((spec,),) = [info[8] for info in request(connect(), "COMMAND INFO XREAD")]
    assert spec[3] == [b"type", b"keyword", b"spec", [b"keyword", b"STREAMS", b"startfrom", 1]]
    assert spec[5] == [b"type", b"range", b"spec", [b"lastkey", -1, b"keystep", 1, b"limit", 2]]


def test_reset_keeps_library_name(connect: Connect) -> None:
    connection = connect()
    request(connection, "CLIENT SETINFO lib-name example")
    request(connection, "RESET")
    assert b" lib-name=example " in request(connection, "CLIENT INFO")
