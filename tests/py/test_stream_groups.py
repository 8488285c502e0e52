"""Ids by time and consumer groups, through the Python clients."""

import asyncio
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import StartCluster
from kvcluster import AsyncClient, Client, LocalCluster, StreamEntry
from kvcluster.collections.stream_groups import Claimed, GroupInfo


@pytest.fixture
def kv(calm_cluster: LocalCluster) -> Iterator[Client]:
    """A client of an empty store."""
    with calm_cluster.client() as client:
        client.execute("FLUSHALL")
        yield client


def test_a_consumer_waits_for_a_message(kv: Client, calm_cluster: LocalCluster) -> None:
    kv.xgroup_create("jobs", "g")
    assert kv.xreadgroup("g", "ann", {"jobs": ">"}, block=0.01) == {}

    def is_anybody_blocked() -> bool:
        return any(int(calm_cluster.info(node)["blocked_clients"]) for node in calm_cluster.ids)

    with ThreadPoolExecutor(1) as pool, calm_cluster.client() as worker:
        given = pool.submit(worker.xreadgroup, "g", "bob", {"jobs": ">"}, block=30)
        calm_cluster.wait_for(is_anybody_blocked, what="a waiting consumer", timeout=20)
        kv.xadd_with_id("jobs", {"n": 1}, "1-1")
    assert given.result() == {b"jobs": [StreamEntry("1-1", {b"n": b"1"})]}


def test_messages_are_found_by_their_ids(kv: Client) -> None:
    ids = [kv.xadd_with_id("log", {"n": n}) for n in range(4)]
    assert abs(int(ids[0].split("-")[0]) / 1000 - time.time()) < 60
    assert [entry.id for entry in kv.xrange("log", ids[1], ids[2])] == ids[1:3]
    assert kv.xread({"log": ids[2]}) == {b"log": [StreamEntry(ids[3], {b"n": b"3"})]}
    assert kv.xdel("log", ids[3], "1-1") == 1
    assert kv.xtrim("log", minid=ids[2]) == 2
    kv.xsetid("log", ids[2])
    assert kv.xinfo("log").last_id == ids[2]


def test_numbers_find_messages_whose_ids_end_in_zero(kv: Client) -> None:
    for number in (1, 2, 3):
        kv.xadd_with_id("old", {"n": number}, f"{number}-0")
    assert [entry.sequence for entry in kv.xrange("old", 2, 2)] == [2]
    assert [entry.sequence for entry in kv.xread({"old": 1})[b"old"]] == [2, 3]


def test_groups_and_consumers_come_and_go(kv: Client) -> None:
    kv.xgroup_create("jobs", "g")
    kv.xadd("jobs", {"n": 1})
    assert kv.xgroup_createconsumer("jobs", "g", "ann")
    assert kv.xreadgroup("g", "ann", {"jobs": ">"}, noack=True)
    kv.xgroup_setid("jobs", "g", "0")
    assert kv.xinfo_groups("jobs") == [GroupInfo(b"g", 1, 0, "0-0", 1)]
    assert kv.xreadgroup("g", "ann", {"jobs": ">"})
    kv.xdel("jobs", "0-1")
    assert kv.xreadgroup("g", "ann", {"jobs": "0"}) == {b"jobs": [StreamEntry("0-1", {})]}
    assert [(one.name, one.pending) for one in kv.xinfo_consumers("jobs", "g")] == [(b"ann", 1)]
    assert kv.xgroup_delconsumer("jobs", "g", "ann") == 1
    assert kv.xgroup_destroy("jobs", "g")


def test_pending_messages_survive_the_leader(start_cluster: StartCluster) -> None:
    async def work(cluster: LocalCluster) -> None:
        async with AsyncClient(nodes=cluster.nodes) as client:
            await client.xgroup_create("jobs", "g")
            for number in range(3):
                await client.xadd("jobs", {"n": number})
            taken = (await client.xreadgroup("g", "ann", {"jobs": ">"}, count=2))[b"jobs"]
            cluster.kill(cluster.wait_for_leader())
            assert await client.xclaim("jobs", "g", "bob", "0-1", min_idle=3600) == []
            claimed = await client.xautoclaim("jobs", "g", "bob", min_idle=0)
            assert claimed == Claimed("0-0", taken, [])
            assert await client.xack("jobs", "g", "0-1") == 1
            [left] = await client.xpending("jobs", "g")
            assert (left.id, left.consumer, left.deliveries) == ("0-2", b"bob", 2)

    asyncio.run(work(start_cluster(faults=False)))
