"""Tests time-based stream ids and consumer groups through the Python clients."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from kvcluster import Client, LocalCluster
from kvcluster.client.replies import text
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import cpu_seconds


def test_consumer_waits_for_message(kv: Client, shared_cluster: LocalCluster) -> None:
    kv.xgroup_create("jobs", "g", mkstream=True)
    assert kv.xreadgroup("g", "ann", {"jobs": ">"}, block=10) == []

    def has_blocked_client() -> bool:
        return any(int(shared_cluster.info(node)["blocked_clients"]) for node in shared_cluster.ids)

    with shared_cluster.client() as worker, ThreadPoolExecutor(1) as pool:
        read = pool.submit(worker.xreadgroup, "g", "bob", {"jobs": ">"}, block=30_000)
        shared_cluster.wait_for(has_blocked_client, what="a waiting consumer")
        kv.xadd("jobs", {"n": 1}, "1-1")
    assert read.result() == [[b"jobs", [(b"1-1", {b"n": b"1"})]]]


def test_blocked_read_creates_consumer(kv: Client) -> None:
    kv.xgroup_create("jobs", "g", mkstream=True)
    assert kv.xreadgroup("g", "ann", {"jobs": ">"}, block=10) == []
    [consumer] = kv.xinfo_consumers("jobs", "g")
    assert (consumer["name"], consumer["inactive"]) == (b"ann", -1)


def test_claim_takes_longest_idle_entries_before_new_ones(
    kv: Client, shared_cluster: LocalCluster
) -> None:
    kv.xgroup_create("jobs", "g", mkstream=True)
    ids = [kv.xadd("jobs", {"n": n}) for n in range(6)]
    kv.xreadgroup("g", "ann", {"jobs": ">"}, count=4)
    for hours, entry in enumerate(ids[:4]):
        kv.xclaim("jobs", "g", "ann", 0, [entry], idle=hours * 3_600_000, justid=True)
    kv.xdel("jobs", ids[3])
    read = "XREADGROUP GROUP g bob COUNT 3 CLAIM 3600000 STREAMS jobs >"
    with Connection(shared_cluster.port(1)) as bob:
        [[_, entries]] = bob.call(read.split())
    found = [(entry, idle_ms // 3_600_000, count) for entry, _, idle_ms, count in entries]
    assert found == [(ids[2], 2, 1), (ids[1], 1, 1), (ids[4], 0, 0)]


def test_blocked_claim_wakes_when_an_entry_becomes_idle(
    kv: Client, shared_cluster: LocalCluster
) -> None:
    """Two consumers wait on each node. None acknowledges, so the entry visits all of them."""
    kv.xgroup_create("jobs", "g", mkstream=True)
    nodes = list(shared_cluster.ids) * 2

    def consume(node: int) -> tuple[int, bool]:
        with Connection(shared_cluster.port(node)) as worker:
            read = f"XREADGROUP GROUP g {worker.address} BLOCK 0 CLAIM 150 STREAMS jobs >"
            [[_, [[_, _, idle_ms, deliveries]]]] = worker.call(read.split())
        return deliveries, idle_ms >= 150

    with ThreadPoolExecutor(len(nodes)) as pool:
        results = pool.map(consume, nodes)
        shared_cluster.wait_for(
            lambda: len(kv.xinfo_consumers("jobs", "g")) == len(nodes), what="consumers"
        )
        kv.xadd("jobs", {"n": 1})
    assert sorted(results) == [(n, n > 0) for n in range(len(nodes))]


def test_blocked_claim_times_out_before_an_entry_becomes_idle(kv: Client) -> None:
    kv.xgroup_create("jobs", "g", mkstream=True)
    kv.xadd("jobs", {"n": 1})
    kv.xreadgroup("g", "ann", {"jobs": ">"})
    assert kv.xreadgroup("g", "bob", {"jobs": ">"}, block=50, claim_min_idle_time=3_600_000) == []


def test_claim_does_not_scan_the_pending_entries(start_cluster: StartCluster) -> None:
    """Ten thousand scans would cost hundreds of times as much as adding the entries."""
    fill = "for i = 1, 50000 do redis.call('XADD', 'jobs', '*', 'n', i) end"
    claim = """local reply
    for i = 1, 10000 do
        reply = redis.call('XREADGROUP', 'GROUP', 'g', 'bob', 'COUNT', 1, 'CLAIM', 0,
                           'STREAMS', 'jobs', '>')
    end
    return reply[1][2][1][2][2]"""
    cluster = start_cluster(nodes=1, options={"max-execution-time-ms": 60_000})
    with Connection(cluster.port(1), timeout=120) as node:
        node.call(["XGROUP", "CREATE", "jobs", "g", "0", "MKSTREAM"])
        node.call(["EVAL", fill, "0"])
        node.call(["XREADGROUP", "GROUP", "g", "ann", "STREAMS", "jobs", ">"])
        node.call(["XTRIM", "jobs", "MAXLEN", "30000"])
        setup = cpu_seconds(cluster)
        assert node.call(["EVAL", claim, "0"]) == b"30000"
        assert cpu_seconds(cluster) - setup < 10 * setup


def test_first_claim_beyond_the_memory_limit_changes_nothing(start_cluster: StartCluster) -> None:
    """The first CLAIM indexes all pending entries. It succeeds after most are acknowledged."""
    deliver = """for i = ARGV[1] + 1, ARGV[1] + 2000 do redis.call('XADD', 'jobs', i, 'n', i) end
    redis.call('XREADGROUP', 'GROUP', 'g', 'ann', 'STREAMS', 'jobs', '>')"""
    batches = range(0, 60_000, 2000)
    cluster = start_cluster(nodes=1, options={"max-request-memory-bytes": 4 << 20})
    with cluster.node_client(1) as node:
        node.xgroup_create("jobs", "g", mkstream=True)
        for first in batches:
            node.eval(deliver, 0, first)
        groups = node.xinfo_groups("jobs")
        with pytest.raises(redis.ResponseError, match="max-request-memory-bytes"):
            node.xreadgroup("g", "bob", {"jobs": ">"}, count=1, claim_min_idle_time=0)
        assert node.xinfo_groups("jobs") == groups
        for first in batches[:-1]:
            node.xack("jobs", "g", *range(first + 1, first + 2001))
        node.xreadgroup("g", "bob", {"jobs": ">"}, count=1, claim_min_idle_time=0)
        [claimed] = node.xpending_range("jobs", "g", "-", "+", 10, "bob")
        assert claimed["message_id"] == b"58001-0"


def test_time_based_ids(kv: Client) -> None:
    ids = [kv.xadd("log", {"n": n}) for n in range(4)]
    assert abs(int(text(ids[0]).split("-")[0]) / 1000 - time.time()) < 60
    assert kv.xrange("log", ids[1], ids[2]) == [(ids[1], {b"n": b"1"}), (ids[2], {b"n": b"2"})]
    assert kv.xread({"log": ids[2]}) == [[b"log", [(ids[3], {b"n": b"3"})]]]
    assert kv.xdel("log", ids[3], "1-1") == 1
    assert kv.xtrim("log", minid=ids[2], approximate=False) == 2
    kv.execute_command("XSETID", "log", ids[2])
    assert kv.xinfo_stream("log")["last-generated-id"] == ids[2]


def test_group_and_consumer_lifecycle(kv: Client) -> None:
    kv.xgroup_create("jobs", "g", mkstream=True)
    kv.xadd("jobs", {"n": 1}, "0-*")
    assert kv.xgroup_createconsumer("jobs", "g", "ann")
    assert kv.xreadgroup("g", "ann", {"jobs": ">"}, noack=True)
    kv.xgroup_setid("jobs", "g", "0")
    [group] = kv.xinfo_groups("jobs")
    fields = "name", "consumers", "pending", "last-delivered-id", "lag"
    assert [group[field] for field in fields] == [b"g", 1, 0, b"0-0", 1]
    assert kv.xreadgroup("g", "ann", {"jobs": ">"})
    kv.xdel("jobs", "0-1")
    assert kv.xreadgroup("g", "ann", {"jobs": "0"}) == [[b"jobs", [(b"0-1", {})]]]
    [consumer] = kv.xinfo_consumers("jobs", "g")
    assert (consumer["name"], consumer["pending"]) == (b"ann", 1)
    assert kv.xgroup_delconsumer("jobs", "g", "ann") == 1
    assert kv.xgroup_destroy("jobs", "g")


async def test_pending_messages_survive_failover(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    async with cluster.async_client() as client:
        await client.xgroup_create("jobs", "g", mkstream=True)
        for number in range(3):
            await client.xadd("jobs", {"n": number}, "0-*")
        delivered = [(b"0-1", {b"n": b"0"}), (b"0-2", {b"n": b"1"})]
        assert await client.xreadgroup("g", "ann", {"jobs": ">"}, count=2) == [[b"jobs", delivered]]
        cluster.kill(cluster.wait_for_leader())
        assert await client.xclaim("jobs", "g", "bob", 3_600_000, ["0-1"]) == []
        assert await client.xautoclaim("jobs", "g", "bob", 0) == [b"0-0", delivered, []]
        assert await client.xack("jobs", "g", "0-1") == 1
        [pending] = await client.xpending_range("jobs", "g", "-", "+", 10)
        assert (pending["message_id"], pending["consumer"]) == (b"0-2", b"bob")
        assert pending["times_delivered"] == 2
