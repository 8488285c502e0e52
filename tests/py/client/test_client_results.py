"""Both clients return redis-py's results, and raise its errors with an outcome."""

import pickle
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
import redis.asyncio
from redis import exceptions
from redis.connection import PythonRespSerializer

from kvcluster import CommandError, KvError, LocalCluster
from tests.py.support.both_clients import both_clients, maybe_await, using

pytestmark = both_clients

# redis-py 7 rejects a bytearray.
BUFFER = bytearray(b"x") if redis.VERSION >= (8,) else b"x"

CALLS: list[Callable[[Any], Any]] = [
    lambda r: r.flushall(),
    lambda r: r.set("k", memoryview(b"1")),
    lambda r: r.set("k", 1.5, get=True),
    lambda r: r.mget([]),
    lambda r: r.hset("h", mapping={"f": "é", "g": BUFFER}),
    lambda r: r.hgetall("h"),
    lambda r: r.zadd("z", {"a": 1.5, "b": 2}),
    lambda r: r.zpopmax("z"),
    lambda r: r.bzpopmin("z", 1),
    lambda r: r.xgroup_create("s", "g", mkstream=True),
    lambda r: r.xadd("s", {"f": "v"}, id="1-1"),
    lambda r: r.xreadgroup("g", "c", {"s": ">"}),
    lambda r: r.script_load("return 1"),
    lambda r: r.eval("return {1, 'a', false}", 0),
    lambda r: r.execute_command("GET", "k", NEVER_DECODE=True),
    lambda r: r.ping(),
]


def plain_client(like: type, cluster: LocalCluster, **options: Any) -> Any:
    """Returns redis-py's client of the same kind. In version 7, the two kinds' messages differ."""
    if issubclass(like, redis.asyncio.Redis):
        return redis.asyncio.Redis.from_url(f"redis://{cluster.address(1)}", **options)
    client = cluster.node_client(1, **options)
    # With hiredis, version 7 bypasses its own checks of the arguments.
    packer = PythonRespSerializer(6000, client.get_encoder().encode)
    client.connection_pool.connection_kwargs["command_packer"] = packer
    return client


@pytest.fixture
async def kv(api: Any, shared_cluster: LocalCluster) -> AsyncIterator[Any]:
    async with using(api.Client(shared_cluster.nodes)) as client:
        await maybe_await(client.flushall())
        await maybe_await(client.set("word", "w"))
        yield client


@pytest.mark.parametrize(
    "options", [{}, {"protocol": 2}, {"protocol": 3, "decode_responses": True}]
)
async def test_results_match_redis_py(
    api: Any, shared_cluster: LocalCluster, options: dict[str, Any]
) -> None:
    async def results(client: Any) -> str:
        async with using(client):
            found = [await maybe_await(call(client)) for call in CALLS]
            for pipeline in client.pipeline(False), client.pipeline(True):
                for call in CALLS:
                    call(pipeline)
                found += await maybe_await(pipeline.execute())
        return repr(found)  # Distinguishes 1, 1.0 and True.

    expected = await results(plain_client(api.Client, shared_cluster, **options))
    assert await results(api.Client(shared_cluster.nodes, **options)) == expected


@pytest.mark.parametrize(
    ("call", "outcome"),
    [
        (lambda r: r.incr("word"), "not applied"),
        (lambda r: r.lpush("word", 1), "not applied"),
        (lambda r: r.execute_command("NOSUCH"), "not applied"),
        (lambda r: r.evalsha("0" * 40, 0), "not applied"),
        (lambda r: r.auth("wrong", "nobody"), "not applied"),
        (lambda r: r.set("k", None), "not applied"),
        (lambda r: r.eval("error('boom')", 0), "not applied"),
        (lambda r: r.eval("redis.call('incr', 'n') error('boom')", 0), "applied"),
        (lambda r: r.pipeline().eval("redis.call('incr', 'n') error('x')", 0).execute(), "applied"),
        (lambda r: r.pipeline().incr("n").incr("word").execute(), "applied"),
        (lambda r: r.pipeline().incr("n").execute_command("GET").execute(), "not applied"),
        (lambda r: r.pipeline(False).incr("word").incr("n").execute(), "applied"),
        (lambda r: r.pipeline(False).get("n").incr("word").execute(), "not applied"),
        (lambda r: r.pipeline(False).incr("n").set("k", None).execute(), "not applied"),
    ],
)
async def test_errors_match_redis_py(
    kv: Any, shared_cluster: LocalCluster, call: Callable[[Any], Any], outcome: str
) -> None:
    with pytest.raises(KvError) as raised:
        await maybe_await(call(kv))
    assert await maybe_await(kv.exists("n")) == (outcome == "applied")
    async with using(plain_client(type(kv), shared_cluster)) as plain:
        with pytest.raises(redis.RedisError) as expected:
            await maybe_await(call(plain))
    for error in raised.value, pickle.loads(pickle.dumps(raised.value)):
        assert (str(error), error.outcome) == (str(expected.value), outcome)
        assert isinstance(error, expected.type)


@pytest.mark.parametrize("code", ["NOSCRIPT", "TRYAGAIN", "LOADING", "NOSESSION", "OOM"])
@pytest.mark.parametrize("once", [True, False])
async def test_script_cannot_cause_its_own_retry(api: Any, kv: Any, code: str, once: bool) -> None:
    client = api.Client(connection_pool=kv.connection_pool, exactly_once=once)
    script = client.register_script("redis.call('incr', 'n') return {err = ARGV[1] .. ' x'}")
    with pytest.raises(CommandError) as raised:
        await maybe_await(script(args=[code]))
    assert raised.value.outcome == ("applied" if once else "unknown")
    assert await maybe_await(kv.get("n")) == b"1"


async def test_errors_inside_reply_cause_no_retry(api: Any, kv: Any) -> None:
    write = "redis.call('incr', 'n') "
    nested = await maybe_await(
        kv.eval(write + "return {{err = 'LOADING x'}, {err = 'MOVED x'}}", 0)
    )
    assert [str(error) for error in nested] == ["x", "x"]
    client = api.Client(connection_pool=kv.connection_pool, exactly_once=False)
    with pytest.raises(CommandError) as raised:
        await maybe_await(client.pipeline().eval(write + "return {err = 'LOADING x'}", 0).execute())
    assert (raised.value.outcome, await maybe_await(kv.get("n"))) == ("unknown", b"2")


async def test_info_in_transaction_with_decoded_replies(
    api: Any, shared_cluster: LocalCluster
) -> None:
    async with using(api.Client(shared_cluster.nodes, decode_responses=True)) as client:
        [info] = await maybe_await(client.pipeline().info("server").execute())
    assert "redis_version" in info


async def test_pipeline_error_has_result_of_each_command(kv: Any) -> None:
    with pytest.raises(CommandError) as raised:
        await maybe_await(
            kv.pipeline(False).incr("word").put("k", "v").cad("k", revision=1).execute()
        )
    failed, *others = raised.value.results
    assert (failed.outcome, others) == ("not applied", [True, False])


async def test_pool_exhaustion_reports_not_applied(api: Any, shared_cluster: LocalCluster) -> None:
    async with using(api.Client(shared_cluster.nodes, max_connections=1)) as kv, using(kv.client()):
        with pytest.raises(KvError) as raised:
            await maybe_await(kv.incr("n"))
    assert raised.value.outcome == "not applied"
    assert isinstance(raised.value, exceptions.MaxConnectionsError)


async def test_lock_monitor_and_node_client_work(kv: Any) -> None:
    async with using(kv.lock("lock", timeout=30)):
        assert not await maybe_await(kv.lock("lock").acquire(blocking=False))
    async with using(kv.node_client(kv.node)) as node, using(kv.monitor()) as monitor:
        await maybe_await(node.get("seen"))
        while (await maybe_await(monitor.next_command()))["command"] != "GET seen":
            pass
