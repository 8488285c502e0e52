"""Tests streams through the Python clients: sequence numbers, blocking reads and failover."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from kvcluster import Client, CommandError, LocalCluster
from tests.py.support.clusters import CALL_SECONDS

Entry = tuple[bytes, dict[bytes, bytes]]


def append(client: Client, *numbers: int) -> None:
    """Appends messages, and checks that the server assigns these sequence numbers."""
    for number in numbers:
        assert client.xadd("room", {"n": number}, "0-*") == b"0-%d" % number


def entries(*numbers: int) -> list[Entry]:
    """Returns the entries that `append` creates."""
    return [(b"0-%d" % number, {b"n": b"%d" % number}) for number in numbers]


def follow(client: Client, count: int) -> list[Entry]:
    """Reads the first `count` entries as they arrive."""
    received: list[Entry] = []
    while len(received) < count:
        reply = client.xread({"room": received[-1][0] if received else 0}, block=20_000)
        assert isinstance(reply, list)
        received += reply[0][1]
    return received


def test_sequence_numbers_are_contiguous(kv: Client) -> None:
    append(kv, 1, 2, 3)
    assert kv.xlen("room") == 3
    assert kv.xrange("room", "0-2") == entries(2, 3)
    assert kv.xrevrange("room", count=2) == entries(3, 2)
    assert kv.xrange("room", "0-5") == []


def test_explicit_id_is_accepted_once(kv: Client) -> None:
    assert kv.xadd("room", {"a": "b"}, "0-1") == b"0-1"
    with pytest.raises(CommandError, match="equal or smaller"):
        kv.xadd("room", {"a": "b"}, "0-1")


def test_maxlen_trims_oldest_entries(kv: Client) -> None:
    for number in range(1, 6):
        kv.xadd("room", {"n": number}, "0-*", maxlen=2, approximate=False)
    assert kv.xrange("room") == entries(4, 5)
    info = kv.xinfo_stream("room")
    assert (info["last-generated-id"], info["length"]) == (b"0-5", 2)


def test_nonblocking_read_returns_newer_entries(kv: Client) -> None:
    assert kv.xread({"room": 0}) == []
    append(kv, 1, 2)
    assert kv.xread({"room": "0-1", "other": 0}) == [[b"room", entries(2)]]
    assert kv.xread({"room": "$"}) == []


def test_blocking_read_times_out(kv: Client) -> None:
    start = time.monotonic()
    assert kv.xread({"room": "$"}, block=200) == []
    assert time.monotonic() - start >= 0.2


def test_read_may_block_longer_than_client_timeout(shared_cluster: LocalCluster) -> None:
    with shared_cluster.client(timeout=2) as client:
        assert client.xread({"silent": 0}, block=2500) == []


def test_message_wakes_blocked_reader(kv: Client, shared_cluster: LocalCluster) -> None:
    with shared_cluster.client() as other, ThreadPoolExecutor(1) as pool:
        received = pool.submit(follow, other, 3)
        append(kv, 1, 2, 3)
    assert received.result() == entries(1, 2, 3)


def test_blocking_past_attempt_timeout_misses_no_entry(
    kv: Client, shared_cluster: LocalCluster
) -> None:
    with shared_cluster.client(attempt_timeout=0.2) as other, ThreadPoolExecutor(1) as pool:
        read = pool.submit(other.xread, {"silent": "$", "room": 0}, block=0)
        try:
            start = time.monotonic()
            assert kv.xread({"silent": 0}, block=700) == []
            assert time.monotonic() - start >= 0.7
        finally:
            append(kv, 1)
    assert read.result() == [[b"room", entries(1)]]


@pytest.mark.parametrize("transaction", [True, False])
def test_pipeline_appends_messages(kv: Client, transaction: bool) -> None:
    pipeline = kv.pipeline(transaction=transaction)
    pipeline.xadd("room", {"n": 1}, "0-*")
    pipeline.xadd("room", {"n": 2}, "0-*", maxlen=1, approximate=False)
    pipeline.put("k", "v")
    assert pipeline.execute() == [b"0-1", b"0-2", True]
    assert kv.xrange("room") == entries(2)


def test_stream_and_string_commands_check_type(kv: Client) -> None:
    kv.xadd("room", {"n": 1})
    with pytest.raises(CommandError, match="WRONGTYPE"):
        kv.get("room")
    kv.put("k", "v")
    with pytest.raises(CommandError, match="WRONGTYPE"):
        kv.xadd("k", {"n": 1})
    assert kv.type("room") == b"stream"


@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py_parses_stream_replies(shared_cluster: LocalCluster, protocol: int) -> None:
    host, port = shared_cluster.nodes[1].rsplit(":", 1)
    with redis.Redis(host=host, port=int(port), protocol=protocol, decode_responses=True) as r:
        r.flushall()
        assert r.xadd("room", {"a": "1"}, "0-*") == "0-1"
        assert r.xadd("room", {"a": "2"}, "0-*", maxlen=10) == "0-2"
        assert r.xlen("room") == 2
        assert r.xrange("room") == [("0-1", {"a": "1"}), ("0-2", {"a": "2"})]
        assert r.xrevrange("room", count=1) == [("0-2", {"a": "2"})]
        read = r.xread({"room": "0-1"}, block=10)
        pairs = list(read.items()) if isinstance(read, dict) else read
        assert pairs[0][0] == "room"
        assert "0-2" in str(pairs[0][1])
        assert r.xread({"room": "$"}, block=10) in ([], {}, None)
        assert r.xinfo_stream("room")["length"] == 2
        assert r.xtrim("room", maxlen=1, approximate=False) == 1
        assert list(r.scan_iter(_type="stream")) == ["room"]


def test_follower_reader_survives_failover(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    others = [node for number, node in enumerate(cluster.nodes, 1) if number != leader]
    with (
        cluster.client() as writer,
        Client(others[:1], timeout=CALL_SECONDS) as reader,
        ThreadPoolExecutor(1) as pool,
    ):
        received = pool.submit(follow, reader, 40)
        append(writer, *range(1, 21))
        cluster.kill(leader)
        append(writer, *range(21, 41))
    assert received.result() == entries(*range(1, 41))


async def test_asyncio_client_reads_and_waits(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        await client.delete("room")
        assert await client.xadd("room", {"n": 1}, "0-*") == b"0-1"
        waiting = asyncio.ensure_future(client.xread({"room": "$"}, count=1, block=20_000))
        number = 1
        while not waiting.done():  # The read may block at any time, so keep appending.
            number += 1
            assert await client.xadd("room", {"n": number}, "0-*") == b"0-%d" % number
        assert await waiting in [[[b"room", entries(n)]] for n in range(2, number + 1)]
        assert await client.xlen("room") == number
        assert await client.xrange("room", "0-1", "0-2") == entries(1, 2)
        assert (await client.xinfo_stream("room"))["last-generated-id"] == b"0-%d" % number
