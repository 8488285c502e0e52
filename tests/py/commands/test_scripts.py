"""Tests Lua scripts through the Python clients."""

import asyncio
from collections.abc import Iterator

import pytest
import redis

from kvcluster import Client, CommandError, LocalCluster
from tests.py.support.clusters import CALL_SECONDS
from tests.py.support.timing import cpu_seconds

INCR_SCRIPT = "return redis.call('incrby', KEYS[1], ARGV[1])"
GET_SCRIPT = "return redis.call('get', KEYS[1])"


@pytest.fixture
def kv(shared_cluster: LocalCluster) -> Iterator[Client]:
    """A client of a cluster with no keys and an empty script cache."""
    with shared_cluster.client() as client:
        client.flushall()
        client.script_flush()
        yield client


def is_cached(client: Client, sha1: str) -> bool:
    return client.script_exists(sha1) == [True]


def test_eval_passes_keys_and_arguments(kv: Client) -> None:
    reply = kv.eval("return {KEYS[1], ARGV[1], ARGV[2], #KEYS}", 1, "k", b"\xff\x00", 7)
    assert reply == [b"k", b"\xff\x00", b"7", 1]
    assert kv.eval("return nil", 0) is None


def test_script_error_is_command_error(kv: Client) -> None:
    with pytest.raises(CommandError, match="CUSTOM bad input") as raised:
        kv.eval("redis.call('set', 'k', 'v') return redis.error_reply('CUSTOM bad input')", 0)
    assert raised.value.code == "CUSTOM"
    assert raised.value.outcome == "applied"
    assert kv.get("k") == b"v"


def test_eval_ro_rejects_writes(kv: Client) -> None:
    kv.put("k", "v")
    assert kv.eval_ro(GET_SCRIPT, 1, "k") == b"v"
    with pytest.raises(CommandError, match="not allowed from read-only scripts"):
        kv.eval_ro(INCR_SCRIPT, 1, "n", 1)


def test_registered_script_is_loaded_on_demand(
    kv: Client,
) -> None:
    increment = kv.register_script(INCR_SCRIPT)
    assert not is_cached(kv, increment.sha)
    assert [increment(["n"], [1]), increment(["n"], [2])] == [1, 3]
    assert is_cached(kv, increment.sha)
    kv.script_flush()
    assert increment(["n"], [3]) == 6


def test_read_only_script_is_cached_only_by_script_load(kv: Client) -> None:
    kv.put("k", "v")
    sha1 = kv.register_script(GET_SCRIPT).sha
    assert kv.eval_ro(GET_SCRIPT, 1, "k") == b"v"
    assert not is_cached(kv, sha1)
    kv.script_load(GET_SCRIPT)
    assert kv.evalsha_ro(sha1, 1, "k") == b"v"


def test_failed_script_is_not_retried(kv: Client) -> None:
    fail = kv.register_script("redis.call('incr', KEYS[1]) error('injected')")
    for _ in range(2):
        with pytest.raises(CommandError, match="injected"):
            fail(["n"])
    assert kv.get("n") == b"2"


@pytest.mark.parametrize("transaction", [True, False])
def test_scripts_work_in_pipelines(kv: Client, transaction: bool) -> None:
    pipeline = kv.pipeline(transaction=transaction)
    pipeline.put("n", 40)
    kv.register_script(INCR_SCRIPT)(["n"], [2], client=pipeline)
    pipeline.eval_ro(GET_SCRIPT, 1, "n")
    assert pipeline.execute() == [True, 42, b"42"]


async def test_asyncio_scripts(kv: Client, shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        increment = client.register_script(INCR_SCRIPT)
        assert [await increment(["n"], [1]), await increment(["n"], [2])] == [1, 3]
        assert await client.eval_ro(GET_SCRIPT, 1, "n") == b"3"
        assert await client.evalsha_ro(await client.script_load(GET_SCRIPT), 1, "n") == b"3"
        with pytest.raises(CommandError, match="not an integer"):
            await increment(["n"], ["word"])


async def test_script_runs_exactly_once_during_failover(cluster: LocalCluster) -> None:
    # The calls open 200 connections at once, and an attempt waits for all of them.
    async with cluster.async_client(
        timeout=2 * CALL_SECONDS, attempt_timeout=CALL_SECONDS
    ) as client:
        increment = client.register_script(INCR_SCRIPT)
        await increment(["n"], [0])
        calls = [asyncio.ensure_future(increment(["n"], [1])) for _ in range(200)]
        await calls[0]
        await asyncio.to_thread(cluster.kill, cluster.wait_for_leader())
        assert sorted(await asyncio.gather(*calls)) == [*range(1, 201)]


def test_os_clock_advances_during_script(kv: Client) -> None:
    script = "local start = os.clock() while os.clock() - start < 0.01 do end return 1"
    assert kv.eval(script, 0) == 1


def test_blocking_commands_in_scripts_do_not_block(kv: Client) -> None:
    kv.rpush("jobs", "first")
    assert kv.eval("return #redis.call('blpop', 'jobs', 0)", 0) == 2
    assert kv.eval("return redis.call('blpop', 'jobs', 0)", 0) is None
    assert kv.eval("return redis.call('xread', 'block', 0, 'streams', 'events', '$')", 0) is None
    assert kv.eval("return redis.call('blmpop', 0, 1, 'jobs', 'left')", 0) is None


@pytest.mark.parametrize("transaction", [True, False])
def test_failed_script_is_applied_only_if_it_wrote(kv: Client, transaction: bool) -> None:
    pipeline = kv.pipeline(transaction=transaction)
    pipeline.eval("redis.call('incr', 'n') error('x')", 0)
    pipeline.eval("error('x')", 0)
    pipeline.eval_ro("error('x')", 0)
    outcomes = [error.outcome for error in pipeline.execute(raise_on_error=False)]
    assert outcomes == ["applied", "not applied", "not applied"]


@pytest.fixture
def redis_py(kv: Client, shared_cluster: LocalCluster) -> Iterator[redis.Redis]:
    """A redis-py client of the empty cluster. Afterwards all nodes must have the same data."""
    leader = shared_cluster.wait_for_leader()
    with shared_cluster.node_client(leader, socket_timeout=None) as client:
        # The default time limit must suffice on an idle machine, so it applies to the CPU time.
        setting = "max-execution-time-ms"
        default_ms = int(client.config_get(setting)[setting])
        client.config_set(setting, 600_000)
        start = cpu_seconds(shared_cluster, leader)
        yield client
        client.config_set(setting, default_ms)
        assert cpu_seconds(shared_cluster, leader) - start < default_ms / 1000
    shared_cluster.assert_hashes_equal()


def test_nondeterministic_script_keeps_replicas_consistent(redis_py: redis.Redis) -> None:
    script = """
        redis.call('set', 'address', tostring({}) .. math.random())
        redis.call('set', 'seen', redis.call('srandmember', 'set'))
        return redis.call('spop', 'set', 50)"""
    redis_py.sadd("set", *range(100))
    assert redis_py.smismember("set", redis_py.eval(script, 0)) == [0] * 50


def test_large_transaction_of_scripts(redis_py: redis.Redis) -> None:
    comment = "--" + "a long library " * 700
    sha1 = redis_py.script_load(f"{comment}\nreturn redis.call('rpush', KEYS[1], ARGV[1])")
    transaction = redis_py.pipeline()
    for job in range(5000):
        transaction.evalsha(sha1, 1, "jobs", job)
    assert transaction.execute() == [*range(1, 5001)]


def test_one_script_moves_backlog_of_due_jobs(redis_py: redis.Redis) -> None:
    script = """
        local due = redis.call('zrangebyscore', 'delayed', '-inf', 200)
        redis.call('zremrangebyrank', 'delayed', 0, #due - 1)
        for _, job in ipairs(due) do redis.call('rpush', 'queue', job) end
        return due"""
    due = {f'{{"id":{job},"data":"{"x" * 600}"}}': 100 for job in range(12_000)}
    redis_py.zadd("delayed", due | {"later": 9999})
    assert len(redis_py.eval(script, 0)) == redis_py.llen("queue") == 12_000
    assert redis_py.zrange("delayed", 0, -1) == [b"later"]


def test_script_reorders_member_around_large_members(redis_py: redis.Redis) -> None:
    redis_py.zadd("z", {"m" * (1 << 20) + end: 0 for end in "ab"})
    moves = ["-1", "n", "1", "n"] * 1900
    assert redis_py.eval("return redis.call('zadd', 'z', unpack(ARGV))", 0, *moves) == 1
