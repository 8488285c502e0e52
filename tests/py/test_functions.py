"""Functions, DUMP and RESTORE through the package's clients, against real nodes."""

import asyncio
from collections.abc import Iterator

import pytest

from kvcluster import AsyncClient, Client, CommandError, LocalCluster
from kvcluster.functions import Function, Library

COUNTERS = b"""#!lua name=counters
redis.register_function('add', function(keys, by) return redis.call('incrby', keys[1], by[1]) end)
redis.register_function{function_name = 'peek', description = 'reads', flags = {'no-writes'},
                        callback = function(keys) return redis.call('get', keys[1]) end}
"""


@pytest.fixture
def kv(calm_cluster: LocalCluster) -> Iterator[Client]:
    with calm_cluster.client() as client:
        client.execute("FLUSHALL")
        client.function_flush()
        assert client.function_load(COUNTERS) == "counters"
        yield client


def test_both_clients_call_functions(kv: Client, calm_cluster: LocalCluster) -> None:
    async def add() -> object:
        async with AsyncClient(calm_cluster.nodes) as client:
            return await client.fcall("add", ["n"], [3])

    assert kv.fcall("add", ["n"], [2]) == 2
    assert asyncio.run(add()) == 5
    assert kv.fcall("peek", ["n"], read_only=True) == b"5"


def test_a_deleted_library_comes_back_from_its_dump(kv: Client) -> None:
    payload = kv.function_dump()
    kv.function_delete("counters")
    assert kv.function_list() == []
    kv.function_restore(payload)
    functions = (
        Function("add", None, frozenset()),
        Function("peek", "reads", frozenset({"no-writes"})),
    )
    assert kv.function_list("c*", with_code=True) == [Library("counters", functions, COUNTERS)]


def test_restore_overwrites_a_key_only_when_asked_to(kv: Client) -> None:
    kv.sadd("source", "a", "b")
    kv.put("target", "old")
    payload = kv.dump("source")
    assert payload is not None
    with pytest.raises(CommandError) as raised:
        kv.restore("target", payload)
    assert raised.value.code == "BUSYKEY"
    kv.restore("target", payload, replace=True)
    assert kv.smembers("target") == {b"a", b"b"}
    assert kv.dump("missing") is None
