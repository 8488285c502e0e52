"""Retry behavior of both clients when a proxy drops a reply or delays a request."""

from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
import redis

from kvcluster import CommandError, LocalCluster, Timeout, WatchError
from kvcluster.client.directory import parse_address
from tests.py.support.both_clients import both_clients, maybe_await, using
from tests.py.support.lossy_proxy import LossyProxy, lossy_proxy

pytestmark = both_clients


def only_through(proxy: LossyProxy) -> dict[str, Any]:
    """Returns client options with which only the proxy's faults cause a retry."""
    return {"home": proxy.address, "timeout": 60, "attempt_timeout": 30}


@pytest.fixture
def direct(shared_cluster: LocalCluster) -> Iterator[redis.Redis]:
    with shared_cluster.node_client(1) as client:
        client.flushall()
        yield client


@pytest.fixture
def proxy(shared_cluster: LocalCluster, direct: redis.Redis) -> Iterator[LossyProxy]:
    with lossy_proxy(parse_address(shared_cluster.address(1))) as proxy:
        yield proxy


@pytest.fixture
async def kv(api: Any, proxy: LossyProxy) -> AsyncIterator[Any]:
    client = api.Client(proxy.address, health_check_interval=1e-9, **only_through(proxy))
    async with using(client):
        yield client


async def watched_increment(kv: Any) -> Any:
    pipeline = kv.pipeline()
    await maybe_await(pipeline.watch("guard"))
    pipeline.multi()
    return pipeline.incr("n").ping()


@pytest.mark.parametrize("name", ["INCR n", "incr n", b"Incr n"])
async def test_command_is_applied_once(kv: Any, proxy: LossyProxy, name: str | bytes) -> None:
    proxy.lose_reply(b"KV.ONCE")
    proxy.lose_reply(b"KV.ONCE")
    assert await maybe_await(kv.execute_command(name)) == 1
    assert await maybe_await(kv.get("n")) == b"1"


async def test_delayed_duplicate_is_not_applied(kv: Any, proxy: LossyProxy) -> None:
    proxy.delay_request(b"INCRBY")
    assert [await maybe_await(kv.incr("n")) for _ in range(2)] == [1, 2]
    proxy.deliver()
    assert await maybe_await(kv.get("n")) == b"2"


@pytest.mark.parametrize("atomic", [False, True])
async def test_pipeline_keeps_its_results(kv: Any, proxy: LossyProxy, atomic: bool) -> None:
    proxy.lose_reply(b"INCRBY")
    pipeline = kv.pipeline(atomic).incr("n").get("n").ping().incr("n").get("n")
    assert await maybe_await(pipeline.execute()) == [1, b"1", True, 2, b"2"]


async def test_retry_uses_selected_database(kv: Any, proxy: LossyProxy) -> None:
    proxy.delay_request(b"INCRBY")
    pipeline = kv.pipeline(False).select(1).incr("n").select(0).get("n")
    assert await maybe_await(pipeline.execute()) == [True, 1, True, None]
    proxy.deliver()


async def test_message_is_published_once(kv: Any, proxy: LossyProxy, direct: redis.Redis) -> None:
    with direct.pubsub() as subscriber:
        subscriber.subscribe("news")
        messages = subscriber.listen()
        next(messages)
        proxy.lose_reply(b"PUBLISH")
        for text in "ab":
            await maybe_await(kv.publish("news", text))
        assert [next(messages)["data"] for _ in range(2)] == [b"a", b"b"]


async def test_flushed_script_is_not_run_again(
    kv: Any, proxy: LossyProxy, direct: redis.Redis
) -> None:
    script = kv.register_script("return redis.call('incr', 'n')")
    assert await maybe_await(script()) == 1
    proxy.lose_reply(b"EVALSHA", then=direct.script_flush)
    assert await maybe_await(script()) == 2


async def test_failed_script_keeps_its_outcome(kv: Any, proxy: LossyProxy) -> None:
    proxy.lose_reply(b"EVAL")
    with pytest.raises(CommandError, match="boom") as raised:
        await maybe_await(kv.eval("redis.call('incr', 'n') error('boom')", 0))
    assert (raised.value.outcome, await maybe_await(kv.get("n"))) == ("applied", b"1")


@pytest.mark.parametrize("rule", ["-incrby", "resetpass"])
@pytest.mark.parametrize("atomic", [False, True])
async def test_rejected_retry_has_unknown_outcome(
    api: Any, proxy: LossyProxy, direct: redis.Redis, rule: str, atomic: bool
) -> None:
    direct.execute_command("ACL SETUSER app on >secret ~* +@all")
    proxy.lose_reply(b"INCRBY", then=lambda: direct.execute_command("ACL SETUSER app", rule))
    client = api.Client(proxy.address, username="app", password="secret", **only_through(proxy))
    async with using(client):
        with pytest.raises(Timeout):
            await maybe_await(client.pipeline(atomic).incr("n").execute())
    assert direct.get("n") == b"1"


async def test_watched_transaction_fetches_its_lost_reply(kv: Any, proxy: LossyProxy) -> None:
    pipeline = await watched_increment(kv)
    proxy.lose_reply(b"EXEC")
    proxy.lose_reply(b"ABORT")
    assert await maybe_await(pipeline.execute()) == [1, True]
    assert proxy.requests.count(b"INCRBY") == 1
    assert proxy.requests.count(b"EXEC") == 2  # The second ends the empty probe.


async def test_transaction_is_fenced_before_watch_error(kv: Any, proxy: LossyProxy) -> None:
    pipeline = await watched_increment(kv)
    proxy.delay_request(b"EXEC")
    with pytest.raises(WatchError):
        await maybe_await(pipeline.execute())
    proxy.deliver()
    assert await maybe_await(kv.get("n")) is None


@pytest.mark.parametrize("reconnect", [False, True])
async def test_exec_is_not_sent_after_watch_was_lost(
    kv: Any, proxy: LossyProxy, reconnect: bool
) -> None:
    pipeline = kv.pipeline()
    await maybe_await(pipeline.watch("guard"))
    await maybe_await(pipeline.connection.disconnect())
    if reconnect:
        await maybe_await(pipeline.watch("other"))
    pipeline.multi()
    with pytest.raises(WatchError):
        await maybe_await(pipeline.incr("n").execute())
    assert b"EXEC" not in proxy.requests


async def test_nothing_is_resent_without_sessions(api: Any, proxy: LossyProxy) -> None:
    async with using(api.Client(proxy.address, exactly_once=False, **only_through(proxy))) as kv:
        for pipeline in (kv.pipeline(False).incr("n"), await watched_increment(kv)):
            proxy.lose_reply(b"INCRBY")
            with pytest.raises(Timeout):
                await maybe_await(pipeline.execute(raise_on_error=False))
        assert await maybe_await(kv.get("n")) == b"2"


@pytest.mark.parametrize("pool_class", ["ConnectionPool", "BlockingConnectionPool"])
async def test_plain_pool_does_not_resend(api: Any, proxy: LossyProxy, pool_class: str) -> None:
    plain: Any = redis if issubclass(api.Client, redis.Redis) else redis.asyncio
    url = f"redis://{proxy.address}"
    pool = getattr(plain, pool_class).from_url(url, retry_on_error=[redis.ConnectionError])
    async with using(plain.Redis.from_pool(pool)) as other:
        await maybe_await(other.rpush("jobs", "a", "b"))  # The pool now has a plain connection.
        kv = api.Client(connection_pool=pool, **only_through(proxy))
        proxy.lose_reply(b"INCRBY")
        assert await maybe_await(kv.incr("n")) == 1
        proxy.lose_reply(b"BLPOP")
        with pytest.raises(Timeout):
            await maybe_await(kv.blpop("jobs", 1))
        assert await maybe_await(other.llen("jobs")) == 1


async def test_retried_xread_skips_no_entry(
    kv: Any, proxy: LossyProxy, direct: redis.Redis
) -> None:
    direct.xadd("s", {"f": "old"}, id="1-1")
    proxy.lose_reply(b"XREAD", then=lambda: direct.xadd("s", {"f": "new"}, id="2-1"))
    found = await maybe_await(kv.xread({"missing": "$", "s": "$"}, block=10))
    assert found == [[b"s", [(b"2-1", {b"f": b"new"})]]]


async def test_retried_read_does_not_see_later_write(kv: Any, proxy: LossyProxy) -> None:
    await maybe_await(kv.set("k", "v"))
    proxy.lose_reply(b"FLUSHDB")
    pipeline = kv.pipeline(False).get("k").keys().scan().dbsize().flushdb()
    assert await maybe_await(pipeline.execute()) == [b"v", [b"k"], (0, [b"k"]), 1, True]


async def test_writes_after_refused_multi_are_applied_once(
    api: Any, proxy: LossyProxy, direct: redis.Redis
) -> None:
    direct.execute_command("ACL SETUSER plain on >secret ~* +@read +@write")
    client = api.Client(proxy.address, username="plain", password="secret", **only_through(proxy))
    async with using(client):
        with pytest.raises(CommandError, match="multi") as raised:
            await maybe_await(client.pipeline().incr("n").execute())
        assert raised.value.outcome == "applied"
        proxy.lose_reply(b"INCRBY")
        with pytest.raises(Timeout):
            await maybe_await(client.pipeline().incr("n").execute())
        assert await maybe_await(client.incr("n")) == 3
    direct.acl_deluser("plain")
