"""Loads that could keep a node from serving its other clients."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from kvcluster import LocalCluster
from tests.harness.resp import pack
from tests.py.support.clusters import PatientCluster

Command = tuple[str | bytes | int, ...]
MIB = 1 << 20
LONG_KEY = "a" * 480

# Each command is expensive on the data of `node_with_expensive_data` if it is repeated this often.
EXPENSIVE_COMMANDS: list[tuple[Command, int]] = [
    (("KEYS", f"*{'a' * 400}b"), 3),
    (("KEYS", f"*[{'b' * 400}]"), 3),
    (("KEYS", "*nothing"), 30),
    (("SCAN", 0, "MATCH", "*nothing", "COUNT", 10_000), 100),
    (("SCAN", 0, "MATCH", "*nothing", "COUNT", 100), 3000),
    (("RANDOMKEY",), 10_000),
    (("MEMORY", "USAGE", "stream", "SAMPLES", 0), 300),
    (("XRANGE", "stream", "-", "+", "COUNT", 10_000), 5),
    (("BITCOUNT", "long1"), 100),
    (("STRLEN", "long1"), 3000),
    (("EXISTS", *["long1"] * 3000), 3),
    (("COPY", "long6", "copy", "REPLACE"), 30),
    (("INCRBYFLOAT", "float", f"{'1' * 4000}e-4900"), 1000),
    (("INFO",), 3000),
    (("COMMAND", "DOCS"), 100),
    (("CONFIG", "GET", *[f"*[{'b' * 1000}]"] * 1000), 10),
]


def each_command(table: list[tuple[Command, int]]) -> pytest.MarkDecorator:
    """Runs a test with the arguments `command` and `times` of each row."""
    names = [f"{command[0]!s} {str(command[-1])[:10]}" for command, _ in table]
    return pytest.mark.parametrize(("command", "times"), table, ids=names)


@contextmanager
def open_connections(port: int, count: int) -> Iterator[list[socket.socket]]:
    """Opens `count` connections."""
    with ExitStack() as stack:
        yield [
            stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=60))
            for _ in range(count)
        ]


def run_pipeline(port: int, commands: list[Command], *, transaction: bool) -> None:
    """Sends the commands as one pipeline and ignores the replies, including errors."""
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(pack([("MULTI",), *commands, ("EXEC",)] if transaction else commands))
        connection.sendall(b"PING marker\r\n")
        tail = b""
        while not tail.endswith(b"marker\r\n"):
            received = connection.recv(MIB)
            assert received, "the node closed the connection"
            tail = tail[-8:] + received


@contextmanager
def node_with_expensive_data(time_limit_ms: int) -> Iterator[LocalCluster]:
    """Starts a node with data that is expensive to process, part of it checkpointed."""
    with (
        PatientCluster(nodes=1, faults=False, options={"memtable-bytes": 8 * MIB}) as cluster,
        cluster.client() as client,
    ):
        for batch in range(10):
            keys = [f"{LONG_KEY}{number}" for number in range(5000 * batch, 5000 * (batch + 1))]
            client.mset(dict.fromkeys(keys, "v"))
            keys = [f"{batch}:{number}" for number in range(10_000)]
            client.mset(dict.fromkeys(keys, "v"))
        for number in range(20):
            client.put(f"long{number}", b"x" * 4 * MIB)
        run_pipeline(
            cluster.port(1), [("XADD", "stream", "*", "f", "v")] * 10_000, transaction=False
        )
        cluster.wait_for(lambda: cluster.info(1)["checkpoints"] != "0", what="a checkpoint")
        client.config_set("max-execution-time-ms", time_limit_ms)
        yield cluster
