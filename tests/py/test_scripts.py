"""Lua scripts by the clients of the package, against real nodes."""

import asyncio
from collections.abc import Iterator

import pytest
import redis

from kvcluster import AsyncClient, Batch, Client, CommandError, LocalCluster

COUNT = "return redis.call('incrby', KEYS[1], ARGV[1])"
READ = "return redis.call('get', KEYS[1])"


@pytest.fixture
def kv(calm_cluster: LocalCluster) -> Iterator[Client]:
    """A client of a cluster that holds no key and knows no script."""
    with calm_cluster.client() as client:
        client.execute("FLUSHALL")
        client.execute("SCRIPT", "FLUSH")
        yield client


def is_known(client: Client, sha1: str) -> bool:
    return bool(client.execute("SCRIPT", "EXISTS", sha1) == [1])


def test_a_script_gets_its_keys_and_arguments_and_returns_a_value(kv: Client) -> None:
    told = kv.eval("return {KEYS[1], ARGV[1], ARGV[2], #KEYS}", ["k"], [b"\xff\x00", 7])
    assert told == [b"k", b"\xff\x00", b"7", 1]
    assert kv.eval("return nil") is None


def test_an_error_of_a_script_is_one_of_the_command(kv: Client) -> None:
    with pytest.raises(CommandError, match="MINE it is wrong") as raised:
        kv.eval(
            "redis.call('set', KEYS[1], 'v') return redis.error_reply('MINE it is wrong')", ["k"]
        )
    assert raised.value.code == "MINE"
    assert raised.value.outcome == "unknown"
    assert kv.get("k") == b"v"


def test_a_script_that_only_reads_may_not_write(kv: Client) -> None:
    kv.put("k", "v")
    assert kv.eval(READ, ["k"], read_only=True) == b"v"
    with pytest.raises(CommandError, match="not allowed from read-only scripts"):
        kv.eval(COUNT, ["n"], [1], read_only=True)


def test_one_key_is_no_list_of_keys(kv: Client) -> None:
    with pytest.raises(TypeError, match="a list of keys"):
        kv.eval(READ, "key")


def test_a_registered_script_sends_its_text_only_when_the_cluster_does_not_know_it(
    kv: Client,
) -> None:
    count = kv.register_script(COUNT)
    assert not is_known(kv, count.sha1)
    assert [count(["n"], [1]), count(["n"], [2])] == [1, 3]
    assert is_known(kv, count.sha1)
    kv.execute("SCRIPT", "FLUSH")
    assert count(["n"], [3]) == 6


def test_a_registered_script_that_only_reads_is_known_or_not(kv: Client) -> None:
    kv.put("k", "v")
    read = kv.register_script(READ, read_only=True)
    assert [read(["k"]), read(["k"])] == [b"v", b"v"]
    assert not is_known(kv, read.sha1)
    kv.execute("SCRIPT", "LOAD", READ)
    assert kv.register_script(READ, read_only=True)(["k"]) == b"v"


def test_an_error_of_a_registered_script_is_raised_and_nothing_sent_again(kv: Client) -> None:
    fail = kv.register_script("redis.call('incr', KEYS[1]) error('it failed')")
    for _ in range(2):
        with pytest.raises(CommandError, match="it failed"):
            fail(["n"])
    assert kv.get("n") == b"2"


def test_scripts_stand_in_transactions_and_pipelines(kv: Client) -> None:
    count = kv.register_script(COUNT)
    batch = Batch().put("n", 40).eval(count.text, ["n"], [2]).eval(READ, ["n"], read_only=True)
    assert kv.transaction(batch) == [True, 42, b"42"]
    assert kv.pipeline(batch) == [True, 42, b"42"]


async def test_asyncio_scripts_do_the_same(kv: Client, calm_cluster: LocalCluster) -> None:
    async with AsyncClient(calm_cluster.nodes) as client:
        count = client.register_script(COUNT)
        assert [await count(["n"], [1]), await count(["n"], [2])] == [1, 3]
        read = client.register_script(READ, read_only=True)
        assert [await read(["n"]), await read(["n"])] == [b"3", b"3"]
        assert await client.eval(READ, ["n"], read_only=True) == b"3"
        with pytest.raises(CommandError, match="not an integer"):
            await count(["n"], ["word"])


async def test_a_script_runs_once_over_a_killed_leader(cluster: LocalCluster) -> None:
    async with cluster.async_client(timeout=20) as client:
        count = client.register_script(COUNT)
        await count(["n"], [0])
        calls = [asyncio.ensure_future(count(["n"], [1])) for _ in range(200)]
        await calls[0]
        await asyncio.to_thread(cluster.kill, cluster.wait_for_leader())
        assert sorted(await asyncio.gather(*calls)) == [*range(1, 201)]


def test_a_script_cannot_call_the_blocking_pops_that_redis_refuses(kv: Client) -> None:
    with pytest.raises(CommandError, match="not allowed from script"):
        kv.eval("return redis.call('blpop', 'jobs', 0)")
    assert kv.eval("return redis.call('blmpop', 0, 1, 'jobs', 'left')") is None


def test_only_a_failed_script_that_may_write_has_an_unknown_outcome(kv: Client) -> None:
    batch = Batch().eval("error('x')").eval("error('x')", read_only=True)
    assert [error.outcome for error in kv.transaction(batch)] == ["unknown", "not applied"]


@pytest.fixture
def plain(kv: Client, calm_cluster: LocalCluster) -> Iterator[redis.Redis]:
    """A redis-py client of the empty cluster. Afterwards all nodes must have the same data."""
    port = calm_cluster.port(calm_cluster.wait_for_leader())
    with redis.Redis(port=port, socket_timeout=60) as client:
        yield client
    calm_cluster.assert_hashes_equal()


def test_nondeterministic_scripts_leave_all_nodes_equal(plain: redis.Redis) -> None:
    script = """
        redis.call('set', 'address', tostring({}) .. math.random())
        redis.call('set', 'seen', redis.call('srandmember', 'set'))
        return redis.call('spop', 'set', 50)"""
    plain.sadd("set", *range(100))
    assert plain.smismember("set", plain.eval(script, 0)) == [0] * 50


def test_a_transaction_of_scripts_stores_a_whole_batch(plain: redis.Redis) -> None:
    comment = "--" + "a long library " * 700
    sha1 = plain.script_load(f"{comment}\nreturn redis.call('rpush', KEYS[1], ARGV[1])")
    transaction = plain.pipeline()
    for job in range(5000):
        transaction.evalsha(sha1, 1, "jobs", job)
    assert transaction.execute() == [*range(1, 5001)]


def test_one_script_moves_a_backlog_of_due_jobs(plain: redis.Redis) -> None:
    script = """
        local due = redis.call('zrangebyscore', 'delayed', '-inf', 200)
        redis.call('zremrangebyrank', 'delayed', 0, #due - 1)
        for _, job in ipairs(due) do redis.call('rpush', 'queue', job) end
        return due"""
    due = {f'{{"id":{job},"data":"{"x" * 600}"}}': 100 for job in range(12_000)}
    plain.zadd("delayed", due | {"later": 9999})
    assert len(plain.eval(script, 0)) == plain.llen("queue") == 12_000
    assert plain.zrange("delayed", 0, -1) == [b"later"]


def test_a_script_moves_a_member_around_two_long_ones(plain: redis.Redis) -> None:
    plain.zadd("z", {"m" * (1 << 20) + end: 0 for end in "ab"})
    moves = ["-1", "n", "1", "n"] * 1900
    assert plain.eval("return redis.call('zadd', 'z', unpack(ARGV))", 0, *moves) == 1
