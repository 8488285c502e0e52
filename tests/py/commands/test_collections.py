"""Hashes, lists, sets and sorted sets through the Python clients."""

import asyncio
import itertools
import math
from typing import Any

import pytest
import redis

from kvcluster import Client, CommandError, LocalCluster
from tests.py.support.clusters import CALL_SECONDS


def test_hash_commands(kv: Client) -> None:
    assert kv.hset("ada", mapping={"name": "Ada", "born": 1815}) == 2
    assert kv.hset("ada", mapping={"born": 1815, b"\xff": b"\x00"}) == 1
    assert [kv.hsetnx("ada", "name", "x"), kv.hsetnx("ada", "title", "Countess")] == [False, True]
    assert [kv.hget("ada", "name"), kv.hget("ada", "none")] == [b"Ada", None]
    assert kv.hmget("ada", ["born", "none", "title"]) == [b"1815", None, b"Countess"]
    assert kv.hdel("ada", "title", "none") == 1
    assert kv.hgetall("ada") == {b"name": b"Ada", b"born": b"1815", b"\xff": b"\x00"}
    assert sorted(kv.hkeys("ada")) == [b"born", b"name", b"\xff"]
    assert [kv.hexists("ada", "name"), kv.hexists("ada", "title"), kv.hlen("ada")] == [
        *(True, False, 3)
    ]


def test_hash_increments(kv: Client) -> None:
    assert [kv.hincrby("h", "n"), kv.hincrby("h", "n", -5)] == [1, -4]
    assert kv.hincrbyfloat("h", "n", 0.5) == -3.5
    with pytest.raises(CommandError, match="not an integer"):
        kv.hincrby("h", "n")


def test_list_push_pop_and_range(kv: Client) -> None:
    assert [kv.rpush("l", "c", "d"), kv.lpush("l", "b", "a")] == [2, 4]
    assert kv.lrange("l", 0, -1) == [b"a", b"b", b"c", b"d"]
    assert kv.lrange("l", 1, -2) == [b"b", b"c"]
    assert [kv.lindex("l", -1), kv.lindex("l", 9), kv.llen("l")] == [b"d", None, 4]
    assert [kv.lpop("l"), kv.rpop("l")] == [b"a", b"d"]
    assert [kv.lpop("l", 0), kv.rpop("l", 5)] == [[], [b"c", b"b"]]
    assert [kv.lpop("l"), kv.lpop("l", 2), kv.exists("l")] == [None, None, 0]


def test_lset_lrem_ltrim_and_lmove(kv: Client) -> None:
    kv.rpush("l", "x", "a", "x", "b", "x")
    kv.lset("l", 1, "A")
    assert kv.lrem("l", -2, "x") == 2
    assert kv.lrange("l", 0, -1) == [b"x", b"A", b"b"]
    kv.ltrim("l", 1, -1)
    assert [kv.lmove("l", "m"), kv.lmove("l", "m", "RIGHT", "LEFT")] == [b"A", b"b"]
    assert kv.lmove("l", "m") is None
    assert kv.lrange("m", 0, -1) == [b"b", b"A"]
    with pytest.raises(CommandError, match="index out of range"):
        kv.lset("m", 7, "x")


def test_set_commands(kv: Client) -> None:
    assert kv.sadd("s", "a", "b", "a", 3) == 3
    assert kv.smembers("s") == {b"a", b"b", b"3"}
    assert [kv.sismember("s", "3"), kv.sismember("s", "c"), kv.scard("s")] == [True, False, 3]
    assert [kv.srem("s", "a", "c"), kv.smove("s", "t", "b"), kv.smove("s", "t", "b")] == [
        *(1, True, False)
    ]
    assert kv.srandmember("s") == b"3"
    assert kv.srandmember("s", -2) == [b"3", b"3"]
    assert [kv.spop("s"), kv.spop("t", 5)] == [b"3", [b"b"]]
    assert [kv.spop("s"), kv.spop("s", 5), kv.srandmember("s"), kv.smembers("s")] == [
        *(None, [], None, set())
    ]


def test_sinter_sunion_and_sdiff(kv: Client) -> None:
    kv.sadd("s", "a", "b")
    kv.sadd("t", "b", "c")
    assert kv.sinter(["s", "t"]) == {b"b"}
    assert kv.sunion(["s", "t", "none"]) == {b"a", b"b", b"c"}
    assert kv.sdiff(["s", "t"]) == {b"a"}


def test_sorted_set_commands(kv: Client) -> None:
    assert kv.zadd("z", {"c": 3, "a": 0.1, "b": 1e20, "d": -math.inf}) == 4
    assert kv.zrange("z", 0, -1) == [b"d", b"a", b"c", b"b"]
    assert kv.zrange("z", 1, 2, withscores=True) == [(b"a", 0.1), (b"c", 3.0)]
    assert kv.zrange("z", 0, 1, desc=True) == [b"b", b"c"]
    assert [kv.zscore("z", "a"), kv.zscore("z", "none"), kv.zcard("z")] == [0.1, None, 4]
    assert [kv.zrank("z", "a"), kv.zrevrank("z", "a"), kv.zrank("z", "x")] == [1, 2, None]
    assert kv.zincrby("z", 0.25, "a") == 0.35
    assert kv.zrem("z", "d", "x") == 1
    assert kv.zpopmin("z") == [(b"a", 0.35)]
    assert kv.zpopmax("z", 5) == [(b"b", 1e20), (b"c", 3.0)]
    assert kv.zpopmin("z") == []


def test_score_ranges(kv: Client) -> None:
    kv.zadd("z", {name: score for score, name in enumerate("abcdef")})
    assert kv.zrangebyscore("z", 1, "(4") == [b"b", b"c", b"d"]
    assert kv.zrevrangebyscore("z", 3, 1, withscores=True) == [(b"d", 3), (b"c", 2), (b"b", 1)]
    assert kv.zrangebyscore("z", "-inf", math.inf, start=4, num=-1) == [b"e", b"f"]
    assert kv.zrangebyscore("z", 0, 5, start=1, num=2) == [b"b", b"c"]
    assert kv.zrangebyscore("z", 0, 5, start=0, num=0) == []
    assert [kv.zcount("z", "-inf", "+inf"), kv.zcount("z", 2.5, 4)] == [6, 2]
    assert kv.zremrangebyscore("z", 1, "+inf") == 5
    assert kv.zrange("z", 0, -1) == [b"a"]


def test_zadd_conditions(kv: Client) -> None:
    kv.zadd("z", {"a": 5})
    assert kv.zadd("z", {"a": 1, "b": 1}, nx=True) == 1
    assert kv.zadd("z", {"a": 6, "c": 1}, xx=True, ch=True) == 1
    assert kv.zadd("z", {"a": 2, "b": 2}, gt=True, ch=True) == 1
    assert kv.zadd("z", {"a": 3, "b": 3}, lt=True, ch=True) == 1
    assert kv.zrange("z", 0, -1, withscores=True) == [(b"b", 2.0), (b"a", 3.0)]
    with pytest.raises(CommandError, match="not compatible"):
        kv.execute_command("ZADD", "z", "NX", "GT", 1, "a")


def test_wrong_type_error(kv: Client) -> None:
    kv.put("k", "v")
    kv.sadd("s", "a")
    for call in (lambda: kv.hget("k", "f"), lambda: kv.lpush("s", "x"), lambda: kv.get("s")):
        with pytest.raises(CommandError) as raised:
            call()
        assert raised.value.code == "WRONGTYPE"


def test_member_that_cannot_be_encoded_is_rejected(kv: Client) -> None:
    wrong: Any = None
    with pytest.raises(redis.DataError):
        kv.sadd("s", wrong)


@pytest.mark.parametrize("transaction", [True, False])
def test_collections_work_in_pipelines(kv: Client, transaction: bool) -> None:
    pipeline = kv.pipeline(transaction=transaction)
    pipeline.hset("h", "n", "1")
    pipeline.hgetall("h")
    pipeline.rpush("l", "a", "b")
    pipeline.lpop("l", 5)
    pipeline.put("k", "v")
    pipeline.sadd("s", "m")
    pipeline.smembers("s")
    pipeline.zadd("z", {"a": 1.5})
    pipeline.zrange("z", 0, -1, withscores=True)
    pipeline.lpop("k")
    pipeline.zpopmin("z")
    results = pipeline.execute(raise_on_error=False)
    assert isinstance(results.pop(9), CommandError)
    scored = [(b"a", 1.5)]
    assert results == [1, {b"n": b"1"}, 2, [b"a", b"b"], True, 1, {b"m"}, 1, scored, scored]


def test_watch_reports_which_collection_changed(kv: Client) -> None:
    with kv.watch_prefix("c:") as changes:
        kv.hset("c:h", mapping={"f": 1})
        kv.rpush("c:l", "a")
        kv.sadd("c:s", "a")
        kv.zadd("c:z", {"a": 1})
        kv.spop("c:s")
        seen = [(change.kind, change.key, change.value) for change in itertools.islice(changes, 5)]
    assert seen == [
        ("change", b"c:h", b"hash"),
        ("change", b"c:l", b"list"),
        ("change", b"c:s", b"set"),
        ("change", b"c:z", b"zset"),
        ("delete", b"c:s", None),
    ]


async def test_asyncio_client(kv: Client, shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        assert await client.hset("h", mapping={"a": 1}) == 1
        assert await client.hgetall("h") == {b"a": b"1"}
        assert await client.rpush("l", "a", "b") == 2
        assert [await client.lpop("l"), await client.lpop("l", 2)] == [b"a", [b"b"]]
        assert await client.zadd("z", {"a": 1}) == 1
        assert await client.zrange("z", 0, -1, withscores=True) == [(b"a", 1.0)]
        pipeline = client.pipeline()
        pipeline.sadd("s", "a")
        pipeline.smembers("s")
        assert await pipeline.execute() == [1, {b"a"}]


async def test_pops_are_exactly_once_across_failover(cluster: LocalCluster) -> None:
    # The calls open 200 connections at once, and an attempt waits for all of them.
    async with cluster.async_client(
        timeout=2 * CALL_SECONDS, attempt_timeout=CALL_SECONDS
    ) as client:
        await client.rpush("jobs", *range(200))
        pops = [asyncio.ensure_future(client.lpop("jobs")) for _ in range(200)]
        await pops[0]
        await asyncio.to_thread(cluster.kill, cluster.wait_for_leader())
        assert set(await asyncio.gather(*pops)) == {b"%d" % job for job in range(200)}
        assert await client.llen("jobs") == 0
