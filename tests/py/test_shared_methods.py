"""Methods give the same by `Client`, by `AsyncClient` and in a `Batch`, against real nodes."""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any, assert_type

import pytest

from kvcluster import Batch, Client, CommandError, LocalCluster

SCRIPT = "return 1"
SHA1 = hashlib.sha1(SCRIPT.encode()).hexdigest()
LATER = 9_000_000_000.5
NAMES = {b"n%d" % number: number for number in range(600)}

CALLS: list[tuple[Callable[[Any], Any], object]] = [
    (lambda kv: kv.type("z"), "zset"),
    (lambda kv: kv.type("none"), None),
    (lambda kv: kv.object_encoding("h"), "listpack"),
    (lambda kv: kv.object_encoding("none"), None),
    (lambda kv: kv.keys("l*"), [b"l", b"lex"]),
    (lambda kv: kv.scan(type="zset", match="l*", count=100), (0, [b"lex"])),
    (lambda kv: kv.hscan("h"), (0, [(b"f", b"value")])),
    (lambda kv: kv.sscan("s", match="a"), (0, [b"a"])),
    (lambda kv: kv.zscan("z", match="a"), (0, [(b"a", 1.5)])),
    (lambda kv: kv.hvals("h"), [b"value"]),
    (lambda kv: kv.hstrlen("h", "f"), 5),
    (lambda kv: kv.hrandfield("h"), b"f"),
    (lambda kv: kv.hrandfield("h", -2), [b"f", b"f"]),
    (lambda kv: kv.lpos("l", "a"), 0),
    (lambda kv: kv.lpos("l", "b", maxlen=1), None),
    (lambda kv: kv.lpos("l", "a", 0, rank=-1), [2, 0]),
    (lambda kv: kv.lpos("none", "a", 1), []),
    (lambda kv: kv.smismember("s", "a", "x"), [True, False]),
    (lambda kv: kv.sintercard("s", "s"), 2),
    (lambda kv: kv.sintercard("s", "s", limit=1), 1),
    (lambda kv: kv.zmscore("z", "a", "none"), [1.5, None]),
    (lambda kv: kv.zrandmember("none"), None),
    (lambda kv: kv.zrandmember("one", 5), [b"a"]),
    (lambda kv: kv.zlexcount("lex", "(a"), 2),
    (lambda kv: kv.zrangebylex("lex", "-", "[b"), [b"a", b"b"]),
    (lambda kv: kv.zrangebylex("lex", "-", "+", reverse=True, offset=1, count=1), [b"b"]),
    (lambda kv: kv.zunion("z", "one", weights=[1, 10]), [b"x", b"a"]),
    (lambda kv: kv.zinter("z", "one", aggregate="MIN", with_scores=True), [(b"a", 1.0)]),
    (lambda kv: kv.zdiff("z", "one"), [b"x"]),
    (lambda kv: kv.zdiff("z", "one", with_scores=True), [(b"x", 3.0)]),
    (lambda kv: kv.zintercard("z", "lex"), 1),
    (lambda kv: kv.expire("h", 60), True),
    (lambda kv: kv.expireat("h", LATER), True),
    (lambda kv: kv.expiretime("h"), LATER),
    (lambda kv: kv.persist("h"), True),
    (lambda kv: kv.expiretime("h"), None),
    (lambda kv: kv.ttl("h"), None),
    (lambda kv: kv.script_load(SCRIPT), SHA1),
    (lambda kv: kv.script_exists(SHA1, "0" * 40), [True, False]),
    (lambda kv: kv.script_flush(), None),
    (lambda kv: kv.script_exists(SHA1), [False]),
    (lambda kv: kv.dbsize(), 6),
    (lambda kv: kv.flushdb(), None),
    (lambda kv: kv.randomkey(), None),
    (lambda kv: kv.put("only", 1), True),
    (lambda kv: kv.randomkey(), b"only"),
    (lambda kv: kv.flushall(), None),
    (lambda kv: kv.exists("only"), 0),
]


@pytest.fixture
def kv(calm_cluster: LocalCluster) -> Iterator[Client]:
    """A client of an empty store."""
    with calm_cluster.client() as client:
        client.flushall()
        yield client


@pytest.mark.parametrize("way", ["client", "asyncio", "pipeline", "transaction"])
async def test_each_call_gives_its_value(kv: Client, calm_cluster: LocalCluster, way: str) -> None:
    kv.pipeline(Batch().hset("h", {"f": "value"}).rpush("l", *"aba").sadd("s", *"ab"))
    kv.zadd("z", {"a": 1.5, "x": 3})
    kv.zadd("one", {"a": 1})
    kv.zadd("lex", dict.fromkeys("abc", 0))
    if way == "client":
        values = [call(kv) for call, _ in CALLS]
    elif way == "asyncio":
        async with calm_cluster.async_client() as client:
            values = [await call(client) for call, _ in CALLS]
    else:
        batch = Batch()
        for call, _ in CALLS:
            call(batch)
        values = getattr(kv, way)(batch)
    # By their text, since 1 == 1.0 == True.
    assert list(map(repr, values)) == [repr(value) for _, value in CALLS]


async def test_iterators_yield_all_pages(kv: Client, calm_cluster: LocalCluster) -> None:
    kv.pipeline(Batch().hset("h", NAMES).sadd("s", *NAMES).zadd("z", NAMES))
    kv.mset(NAMES)
    fields = {name: b"%d" % number for name, number in NAMES.items()}
    assert 0 not in (kv.scan()[0], kv.hscan("h")[0], kv.sscan("s")[0], kv.zscan("z")[0])
    assert set(assert_type(kv.scan_iter(type="string"), Iterator[bytes])) == {*NAMES}
    assert dict(kv.hscan_iter("h", count=50)) == fields
    assert set(kv.sscan_iter("s", match="n599")) == {b"n599"}
    assert dict(assert_type(kv.zscan_iter("z"), Iterator[tuple[bytes, float]])) == NAMES
    async with calm_cluster.async_client() as client:
        assert [key async for key in client.scan_iter(type="zset")] == [b"z"]
        assert {name: value async for name, value in client.hscan_iter("h")} == fields
        assert {name async for name in client.sscan_iter("s")} == {*NAMES}
        assert {name: score async for name, score in client.zscan_iter("z")} == NAMES
    assert list(kv.hscan_iter("none")) == []
    with pytest.raises(CommandError, match="WRONGTYPE"):
        next(kv.hscan_iter("s"))


def test_an_iterator_goes_on_over_a_killed_leader(cluster: LocalCluster) -> None:
    with cluster.client(timeout=20) as client:
        client.sadd("s", *NAMES)
        members = client.sscan_iter("s", count=50)
        first = next(members)
        cluster.kill(cluster.wait_for_leader())
        assert {first, *members} == {*NAMES}


def test_a_batch_cannot_iterate() -> None:
    batch: Any = Batch()
    with pytest.raises(TypeError, match="cannot follow a cursor"):
        batch.scan_iter()
