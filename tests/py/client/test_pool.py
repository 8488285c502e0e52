"""Pools and sessions across forks, event loops and rebuilt clients."""

import asyncio
import gc
import pickle
import sys
from contextlib import closing

import pytest
import redis

from kvcluster import Client, ConnectionPool, LocalCluster
from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.replies import mapping
from tests.harness.commands import capture

FORK = """
import os, sys
from kvcluster import Client

client = Client(sys.argv[1:])
client.delete("forks")
client.incr("forks")
children = []
for _ in range(4):
    child = os.fork()
    if child == 0:
        try:
            for _ in range(5):
                client.incr("forks")
        finally:
            os._exit(0)
    children.append(child)
for child in children:
    os.waitpid(child, 0)
print(client.incr("forks"))
client.close()
"""

FORK_BETWEEN_LOOPS = """
import asyncio, gc, os, sys
from kvcluster.asyncio import Client as AsyncClient

async def connect():
    return AsyncClient(sys.argv[1:], timeout=20.0, attempt_timeout=20.0)

with asyncio.Runner() as runner:
    client = runner.run(connect())
    runner.run(client.delete("forks"))
    runner.run(client.incr("forks"))
    child = os.fork()
    if child == 0:
        try:
            asyncio.run(client.incr("forks"))
            gc.collect()
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    print(runner.run(client.incr("forks")))
    runner.run(client.aclose())
"""


def test_forked_processes_do_not_share_sessions(shared_cluster: LocalCluster) -> None:
    result = capture(sys.executable, "-W", "ignore", "-c", FORK, *shared_cluster.nodes)
    assert (result.stdout, result.stderr) == ("22\n", "")


def test_fork_preserves_parent_asyncio_connections(
    shared_cluster: LocalCluster,
) -> None:
    result = capture(
        sys.executable, "-W", "ignore", "-c", FORK_BETWEEN_LOOPS, *shared_cluster.nodes
    )
    assert (result.stdout, result.stderr) == ("3\n", "")


# The first loop leaves a connection open, which causes a warning.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_asyncio_client_works_in_second_event_loop(shared_cluster: LocalCluster) -> None:
    client = AsyncClient(shared_cluster.nodes)

    async def incr_and_close() -> int:
        async with client:
            return await client.incr("loops")

    first = asyncio.run(client.execute_command("INCR", "loops"))
    assert asyncio.run(incr_and_close()) == first + 1
    gc.collect()


def test_pickled_connection_class_keeps_addresses(shared_cluster: LocalCluster) -> None:
    with shared_cluster.client() as client:
        client.incr("copies")
        copied = pickle.loads(pickle.dumps(client.connection_pool.connection_class))
        with closing(redis.ConnectionPool(connection_class=copied)) as pool:
            rebuilt = Client(connection_pool=pool)
            assert rebuilt.nodes == client.nodes
            assert [rebuilt.incr("copies"), client.incr("copies")] == [2, 3]


def test_short_lived_clients_reuse_session(shared_cluster: LocalCluster) -> None:
    with closing(ConnectionPool(shared_cluster.nodes)) as pool:
        counts = set()
        for _ in range(10):
            with Client(connection_pool=pool) as client:
                client.incr("requests")
                counts.add(mapping(client.status().fields["state"])["sessions"])
    assert len(counts) == 1
