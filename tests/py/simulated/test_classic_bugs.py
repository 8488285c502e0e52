"""Tests that untargeted faults find classic bugs, and do not fail their correct twins.

Each scenario takes an `App`, and has the bug unless `app.is_correct`. With KVCLUSTER_SEEDS=200,
every bug must also be found behind harmless commands, and every twin runs with 200 seeds.
"""

import asyncio
import os
import time
import uuid
from contextlib import asynccontextmanager
from dataclasses import dataclass

import pytest
import redis
import redis.asyncio
from redis.asyncio.retry import Retry as AsyncRetry
from redis.backoff import ConstantBackoff
from redis.retry import Retry

from kvcluster import SimulatedCluster
from kvcluster.testing import SimulationError, search_seeds
from tests.py.support.effort import sized

IS_COMPLETE = "KVCLUSTER_SEEDS" in os.environ
TWIN_SEEDS = int(os.environ.get("KVCLUSTER_SEEDS", sized(brief=5, full=15)))
HARMLESS = [
    *("GET a", "SET a 1", "HGETALL h", "HSET h f 1", "EXISTS a", "SADD s 1", "SMEMBERS s"),
    *("ZADD z 1 a", "TTL a", "MGET a b", "HGET h f", "EXPIRE a 900", "ZRANGE z 0 9", "DEL b"),
    *("SISMEMBER s 1", "LLEN l", "ZCARD z", "SCARD s", "HDEL h g", "TYPE a", "STRLEN a", "HLEN h"),
    *("HKEYS h", "HMGET h f", "ZSCORE z a", "ZRANK z a", "LRANGE l 0 9", "PTTL a", "SREM s 2"),
    "ZREM z b",
]
DECREMENT_ONCE = "if redis.call('SADD', KEYS[2], ARGV[1]) == 1 then redis.call('DECR', KEYS[1]) end"
SET_IF_LOCKED = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[2], ARGV[2])
return redis.call('DEL', KEYS[1])
"""
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end"


@dataclass
class App:
    cluster: SimulatedCluster
    is_correct: bool
    prelude: list[str]

    def connect(self):
        retry = Retry(ConstantBackoff(0.1), 100)
        client = redis.from_url(
            self.cluster.url, decode_responses=True, socket_timeout=2, retry=retry
        )
        for command in self.prelude:
            client.execute_command(*command.split())
        return client

    @asynccontextmanager
    async def connect_async(self):
        retry = AsyncRetry(ConstantBackoff(0.1), 100)
        async with redis.asyncio.from_url(
            self.cluster.url, decode_responses=True, socket_timeout=2, retry=retry
        ) as client:
            for command in self.prelude:
                await client.execute_command(*command.split())
            yield client

    def run(self, process, count=1):
        """Runs `process(number)` in restartable tasks under random faults."""
        self.cluster.inject_random_faults()
        for task in [self.cluster.spawn(process, n, restartable=True) for n in range(count)]:
            task.result()
        self.cluster.recover()

    @property
    def store(self):
        return self.cluster.client(decode_responses=True)


def retry_repeats_a_write(app):
    def buy(_):
        client = app.connect()
        if app.is_correct:
            client.eval(DECREMENT_ONCE, 2, "stock", "orders", "order-1")
        elif not client.sismember("orders", "order-1"):
            client.pipeline().decr("stock").sadd("orders", "order-1").execute()

    app.run(buy)
    assert app.store.get("stock") == "-1", "the bug"


def crash_before_the_acknowledgement_repeats_a_mail(app):
    mails = []

    def work(_):
        client = app.connect()
        while job := client.lindex("jobs", 0):
            if not (app.is_correct and job in mails):  # The mail service knows the job's ID.
                mails.append(job)
            client.lrem("jobs", 1, job)

    app.store.rpush("jobs", "a", "b")
    app.run(work)
    assert mails == ["a", "b"], "the bug"


def holder_of_an_expired_lock_loses_an_update(app):
    def sign(number):
        client = app.connect()
        while True:
            token = uuid.uuid4().hex
            while not client.set("lock", token, nx=True, px=1000):
                time.sleep(0.05)
            names = "".join(sorted({*(client.get("names") or ""), str(number)}))
            time.sleep(0.02)
            if not app.is_correct:
                client.set("names", names)
                return client.eval(UNLOCK, 1, "lock", token)
            if client.eval(SET_IF_LOCKED, 2, "lock", "names", token, names):
                return None

    app.run(sign, 3)
    assert app.store.get("names") == "012", "the bug"


def late_request_overwrites_a_newer_value(app):
    def report(_):
        client = app.connect()
        client.zadd("progress", {"job": 50}, gt=app.is_correct)
        client.zadd("progress", {"job": 100}, gt=app.is_correct)

    app.run(report)
    assert app.store.zscore("progress", "job") == 100, "the bug"


def client_without_a_timeout_hangs_on_a_dead_host(app):
    def read(_):
        app.connect().close()
        options = {"socket_timeout": 2 if app.is_correct else None}
        redis.from_url(app.cluster.url, retry=Retry(ConstantBackoff(0.1), 100), **options).get("a")

    try:
        app.run(read)
    except SimulationError as error:
        raise AssertionError("the bug") from error


def crash_leaves_a_counter_without_a_ttl(app):
    async def count(_):
        async with app.connect_async() as client:
            if app.is_correct:
                await client.pipeline().incr("hits").expire("hits", 900, nx=True).execute()
            elif await client.incr("hits") == 1:
                await client.expire("hits", 900)

    app.run(count)
    assert app.store.ttl("hits") > 0, "the bug"


def popped_job_is_lost(app):
    async def next_job(client):
        if not app.is_correct:
            return await client.lpop("jobs")
        await client.lmove("jobs", "mine")
        return await client.lindex("mine", 0)

    async def work(_):
        async with app.connect_async() as client:
            while job := await next_job(client):
                await client.sadd("done", job)
                await client.lrem("mine", 1, job)

    app.store.rpush("jobs", "a", "b")
    app.run(work)
    assert app.store.smembers("done") == {"a", "b"}, "the bug"


def release_deletes_the_lock_of_another_holder(app):
    async def hold(_):
        async with app.connect_async() as client:
            token = uuid.uuid4().hex
            while (start := time.time()) and not await client.set("lock", token, nx=True, px=1000):
                await asyncio.sleep(0.05)
            await asyncio.sleep(0.5)
            assert await client.get("lock") == token or time.time() > start + 0.99, "the bug"
            await (
                client.eval(UNLOCK, 1, "lock", token) if app.is_correct else client.delete("lock")
            )

    app.run(hold, 3)


def winner_of_a_claim_takes_itself_for_a_loser(app):
    winners = set()

    async def claim(client, name):
        if await client.set("claim", name, nx=True) or (
            app.is_correct and await client.get("claim") == name
        ):
            winners.add(name)

    async def serve(_):
        async with app.connect_async() as client:
            await asyncio.gather(claim(client, "ada"), claim(client, "bob"))

    app.run(serve)
    assert len(winners) == 1, "the bug"


def timeout_is_taken_for_a_failure(app):
    answers = []

    async def order(_):
        async with app.connect_async() as client:
            try:
                await asyncio.wait_for(client.sadd("orders", "order-1"), 1)
                answers.append("accepted")
            except TimeoutError:
                answers.append("unknown" if app.is_correct else "declined")

    app.run(order)
    assert answers != ["declined"] or not app.store.exists("orders"), "the bug"


SCENARIOS = [
    retry_repeats_a_write,
    crash_before_the_acknowledgement_repeats_a_mail,
    holder_of_an_expired_lock_loses_an_update,
    late_request_overwrites_a_newer_value,
    client_without_a_timeout_hangs_on_a_dead_host,
    crash_leaves_a_counter_without_a_ttl,
    popped_job_is_lost,
    release_deletes_the_lock_of_another_holder,
    winner_of_a_claim_takes_itself_for_a_loser,
    timeout_is_taken_for_a_failure,
]


def search(scenario, *, is_correct, prelude, seeds=200):
    def test(cluster):
        scenario(App(cluster, is_correct, prelude))

    return search_seeds(test, seeds, max_seconds=150)


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_bug_is_found(scenario):
    with pytest.raises(AssertionError, match=r"(?s)^the bug.*It needs \d"):
        search(scenario, is_correct=False, prelude=[])


@pytest.mark.parametrize("scenario", SCENARIOS if IS_COMPLETE else SCENARIOS[:2])
def test_bug_is_found_behind_harmless_commands(scenario):
    with pytest.raises(AssertionError, match=r"(?s)^the bug.*It needs \d"):
        search(scenario, is_correct=False, prelude=HARMLESS)


@pytest.mark.parametrize("prelude", [[], HARMLESS][: 1 + IS_COMPLETE], ids=len)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_correct_twin_passes(scenario, prelude):
    assert search(scenario, is_correct=True, prelude=prelude, seeds=TWIN_SEEDS).faults
