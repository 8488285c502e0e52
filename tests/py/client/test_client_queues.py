"""Databases and blocking pops through the Python clients."""

import asyncio
import math
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kvcluster import Client, CommandError, LocalCluster, Timeout
from kvcluster.client.blocking import wait_seconds


def node_with_blocked_client(cluster: LocalCluster) -> int:
    def find_nodes() -> list[int]:
        return [node for node in cluster.running if cluster.info(node)["blocked_clients"] != "0"]

    return int(cluster.wait_for(find_nodes, what="a blocked client")[0])


@pytest.mark.parametrize(
    ("line", "seconds"),
    [
        ("blpop a b 1.5", 1.5),
        ("BLMPOP 0 1 a LEFT", math.inf),
        ("XREADGROUP GROUP block 5 NOACK BLOCK 20 STREAMS s >", 0.02),
        ("XREADGROUP GROUP g c CLAIM 9 COUNT 1 BLOCK 20 STREAMS s >", 0.02),
        ("XREAD STREAMS block 0", 0),
        ("BLPOP a -1", 0),
        ("BLPOP a nan", 0),
        ("BLMPOP", 0),
        ("LPOP a 5", 0),
    ],
)
def test_wait_seconds_parses_timeout(line: str, seconds: float) -> None:
    assert wait_seconds(line.split()) == seconds


def test_client_keeps_its_database_through_failover(cluster: LocalCluster, client: Client) -> None:
    with cluster.client(db=3) as db3, db3.watch_prefix() as changes:
        client.put("elsewhere", 0)
        db3.put("k", "v")
        assert next(changes).key == b"k"
        cluster.kill(cluster.wait_for_leader())
        assert (client.get("k"), db3.get("k")) == (None, b"v")
        assert (db3.move("k", 4), db3.move("k", 4)) == (True, False)
    client.swapdb(0, 4)
    assert client.mget("k", "elsewhere") == [b"v", None]


def test_wrong_database_is_rejected(shared_cluster: LocalCluster) -> None:
    with shared_cluster.client(db=16) as client, pytest.raises(CommandError, match="out of range"):
        client.put("k", "v")


@pytest.mark.parametrize("name", ["multi", "SUBSCRIBE", "MONITOR"])
def test_stateful_commands_require_dedicated_connection(
    shared_cluster: LocalCluster, name: str
) -> None:
    with (
        shared_cluster.client() as client,
        pytest.raises(CommandError, match="dedicated connection"),
    ):
        client.execute_command(name, 1)


def test_blocking_pop_may_exceed_client_timeout(shared_cluster: LocalCluster) -> None:
    with shared_cluster.client(timeout=2) as client:
        assert client.blpop("missing", timeout=2.2) is None


def test_pop_whose_node_dies_has_unknown_outcome(cluster: LocalCluster, client: Client) -> None:
    with ThreadPoolExecutor() as pool:
        popped = pool.submit(client.execute_command, "BLPOP", "jobs", 30)
        cluster.kill(node_with_blocked_client(cluster))
        assert isinstance(popped.exception(), Timeout)


async def test_task_waits_while_another_pushes(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client(db=2) as client, client.watch_prefix() as changes:
        popped = asyncio.ensure_future(client.blpop("jobs"))
        await asyncio.to_thread(node_with_blocked_client, shared_cluster)
        with shared_cluster.client(db=2) as other:
            other.rpush("jobs", "a")
        assert tuple(await popped or ()) == (b"jobs", b"a")
        assert (await anext(changes)).key == b"jobs"


def test_each_blocking_pop_returns_its_element(shared_cluster: LocalCluster) -> None:
    client: Any
    with shared_cluster.client(db=1, protocol=2) as client:
        client.rpush("l", *"abcde")
        client.zadd("z", {"low": 1, "middle": 2, "high": 2.5})
        assert client.blpop(["missing", "l"]) == (b"l", b"a")
        assert client.brpop("l") == (b"l", b"e")
        assert client.blmove("l", "mine", 0) == b"b"
        assert client.blmpop(0, 1, "l", direction="RIGHT", count=2) == [b"l", [b"d", b"c"]]
        assert client.bzpopmax("z") == (b"z", b"high", 2.5)
        assert client.bzpopmin("z") == (b"z", b"low", 1.0)
        assert client.bzmpop(0, 1, ["z"], max=True) == [b"z", [[b"middle", b"2"]]]
        assert client.bzpopmin("z", timeout=0.01) is None
        assert client.pipeline().blpop("l").execute() == [None]


async def test_blocked_tasks_do_not_starve_write(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client(db=3, attempt_timeout=15) as client:
        pops = [client.blpop("jobs", 60) for _ in range(100)]
        assert all(await asyncio.gather(*pops, client.rpush("jobs", *range(100))))
