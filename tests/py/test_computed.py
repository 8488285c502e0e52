"""Bitmaps, HyperLogLogs, places, SORT and LCS by the clients of the package, against real nodes."""

from collections.abc import Iterator

import pytest

from kvcluster import AsyncClient, Batch, Client, LocalCluster

SICILY = {"Palermo": (13.361389, 38.115556), "Catania": (15.087269, 37.502669)}


@pytest.fixture
def kv(calm_cluster: LocalCluster) -> Iterator[Client]:
    """A client of an empty store."""
    with calm_cluster.client() as client:
        client.execute("FLUSHALL")
        yield client


def test_bits_are_set_found_and_combined(kv: Client) -> None:
    assert [kv.setbit("a", 9), kv.getbit("a", 9)] == [False, True]
    assert [kv.bitpos("a", True), kv.bitpos("a", True, 10, in_bits=True)] == [9, None]
    assert kv.bitop("NOT", "b", "a") == 2
    assert [kv.bitcount("b"), kv.bitcount("b", 8, 10, in_bits=True)] == [15, 2]


def test_a_bit_field_may_refuse_to_overflow(kv: Client) -> None:
    assert kv.bitfield("a", ("SET", "u4", 0, 15), ("INCRBY", "u4", 0, 1), overflow="FAIL") == [
        0,
        None,
    ]
    assert kv.bitfield("a", ("GET", "i4", 0)) == [-1]


def test_different_elements_are_counted(kv: Client) -> None:
    assert [kv.pfadd("a", 1, 2), kv.pfadd("a", 2), kv.pfadd("b", 2, 3)] == [True, False, True]
    kv.pfmerge("c", "a", "b")
    assert [kv.pfcount("a"), kv.pfcount("a", "b"), kv.pfcount("c")] == [2, 3, 3]


def test_places_are_found_nearest_first(kv: Client) -> None:
    assert kv.geoadd("g", SICILY) == 2
    assert kv.geopos("g", "Palermo", "Rome") == [pytest.approx(SICILY["Palermo"]), None]
    assert kv.geohash("g", "Palermo", "Rome") == [b"sqc8b49rny0", None]
    assert kv.geodist("g", "Palermo", "Catania", unit="km") == 166.2742
    near, far = kv.geosearch("g", (15, 37), 200, unit="km")
    assert (near.member, near.distance, far.member) == (b"Catania", 56.4413, b"Palermo")
    assert kv.geosearchstore("h", "g", "Palermo", (400, 400), unit="km", count=1) == 1


def test_elements_are_sorted_by_other_keys(kv: Client) -> None:
    kv.rpush("l", 10, 9, 2)
    kv.hset("user/2", {"age": 40})
    assert [kv.sort("l", offset=1), kv.sort("l", alpha=True, count=1)] == [[b"9", b"10"], [b"10"]]
    assert kv.sort("l", by="user/*->age", get="user/*->age", reverse=True) == [b"40", None, None]


async def test_asyncio_has_the_same_methods(kv: Client, calm_cluster: LocalCluster) -> None:
    kv.execute("MSET", "a", "ohmytext", "b", "mynewtext")
    async with AsyncClient(calm_cluster.nodes) as client:
        assert await client.lcs("a", "b") == b"mytext"
        assert await client.transaction(Batch().pfadd("h", "a").pfcount("h")) == [True, 1]
