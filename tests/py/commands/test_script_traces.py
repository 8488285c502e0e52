"""MONITOR and CLIENT TRACKING see the commands inside scripts, even on a follower."""

from collections.abc import Iterator

import pytest

from kvcluster import LocalCluster
from tests.harness.resp import Connection

Connections = tuple[Connection, Connection]
READ = "return server.call('get', 'read')"


@pytest.fixture
def connections(shared_cluster: LocalCluster) -> Iterator[Connections]:
    leader = shared_cluster.wait_for_leader()
    port = shared_cluster.port(min(set(shared_cluster.ids) - {leader}))
    with Connection(port) as first, Connection(port) as second:
        library = f"#!lua name=traced\nserver.register_function('read', function() {READ} end)"
        assert first.call(["FUNCTION", "LOAD", "REPLACE", library]) == b"traced"
        first.call(["SET", "read", "old"])
        yield first, second


@pytest.mark.parametrize(
    "commands",
    [
        [["EVAL", READ, "1", "declared"]],
        [["EVAL_RO", READ, "1", "declared"]],
        [["FCALL", "read", "1", "declared"]],
        [["KV.ONCE", "tracking", "1", "EVAL", READ, "1", "declared"]],
        [["MULTI"], ["EVAL", READ, "1", "declared"], ["EXEC"]],
    ],
    ids=lambda commands: commands[0][0],
)
def test_only_keys_that_script_reads_are_tracked(
    connections: Connections, commands: list[list[str]]
) -> None:
    reader, writer = connections
    reader.call(["HELLO", "3"])
    reader.call(["CLIENT", "TRACKING", "ON"])
    assert [reader.call(command) for command in commands][-1] in (b"old", [b"old"])
    writer.call(["MSET", "declared", "new", "read", "new"])
    assert reader.receive() == [b"invalidate", [b"read"]]


def test_monitor_shows_commands_of_script(connections: Connections) -> None:
    monitor, client = connections
    monitor.call(["MONITOR"])
    script = "redis.call('select', 2) redis.call('set', 'k', 1) redis.call('echo', ARGV[1])"
    assert client.call(["EVAL", script, "0", "x" * 300_000]) is None
    assert b'"EVAL"' in monitor.receive()
    assert [monitor.receive().partition(b" ")[2] for _ in range(3)] == [
        b'[0 lua] "select" "2"',
        b'[2 lua] "set" "k" "1"',
        b'[0 lua] "... (1 more commands)"',
    ]


def test_saved_reply_does_not_expose_trace(connections: Connections) -> None:
    monitor, client = connections
    monitor.call(["MONITOR"])
    script = "redis.call('set', 'k', 1) return redis.error_reply('BAD input')"
    for command in (["EVAL", script, "0"], ["ABORT"]):
        reply = client.call(["KV.ONCE", "monitored", "1", *command])
        assert str(reply) == "SCRIPTFAILED applied=1 BAD input"
