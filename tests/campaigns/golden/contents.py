"""Describes the contents of a cluster in a form that can be stored as JSON and compared."""

import ast
import hashlib
import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

import redis

from kvcluster import LocalCluster, admin
from kvcluster.native.backup import BackupInfo
from tests.harness import ROOT

GOLDEN = ROOT / "tests" / "data" / "golden"
MAX_REPLY_CHARS = 200


@contextmanager
def connect(cluster: LocalCluster, port: int | None = None) -> Iterator[redis.Connection]:
    """Connects to `port` or node 1. Unlike a client, the connection does not convert replies."""
    connection = redis.Connection(
        host="127.0.0.1", port=port or cluster.port(1), protocol=2, socket_timeout=30
    )
    try:
        yield connection
    finally:
        connection.disconnect()


def run(connection: redis.Connection, line: str) -> Any:
    """Runs commands separated by "; " and returns the last reply. `<x*3>` stands for `xxx`."""
    for command in line.split("; "):
        words = shlex.split(command)
        connection.send_command(
            *(re.sub(r"<(\w)\*(\d+)>", lambda m: m[1] * int(m[2]), word) for word in words)
        )
        reply = connection.read_response()
    return reply


def read_contents(cluster: LocalCluster, queries: Iterable[str]) -> dict[str, str]:
    """Returns the reply to each query. A long reply is replaced by its digest."""
    replies = {}
    with connect(cluster) as connection:
        for query in queries:
            reply = repr(run(connection, f"SELECT 0; {query}"))
            if len(reply) > MAX_REPLY_CHARS:
                reply = f"sha256:{hashlib.sha256(reply.encode()).hexdigest()}"
            replies[query] = reply
    return replies


def expected_contents(cluster: LocalCluster, recorded: dict[str, str]) -> dict[str, str]:
    """Adapts recorded replies to the cluster. From feature level 3, a set of integers is sorted."""
    with cluster.client() as client:
        level = admin.upgrade_status(client).level
    return recorded | {
        query: repr(sorted(ast.literal_eval(reply), key=int))
        for query, reply in recorded.items()
        if level >= 3 and "SMEMBERS" in query and query.endswith(":integers")
    }


def wait_for_held_pops(cluster: LocalCluster) -> None:
    """Waits until the pending pops of the workload have been returned."""
    with connect(cluster) as connection:
        cluster.wait_for(
            lambda: run(connection, "EXISTS checkpoint:held wal:held") == 2,
            what="waiting for the held pops to be returned",
            timeout=30,
        )


def hashes(info: BackupInfo) -> dict[str, int | str]:
    names = ("index", "term", "keys", "sessions", "history", "state", "records")
    return {name: getattr(info, name) for name in names}
