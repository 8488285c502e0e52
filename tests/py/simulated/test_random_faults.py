"""Tests where a search puts its faults, which failures it notices, and what it reports."""

import asyncio
import contextlib
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
import redis.asyncio
from redis.backoff import ConstantBackoff
from redis.retry import Retry

from kvcluster import SimulatedCluster
from kvcluster.testing import FaultNotFired, search_seeds
from kvcluster.testing.simulated.coverage import Coverage, Plan
from kvcluster.testing.simulated.random_faults import _WEIGHTS, KINDS


def connect(cluster):
    return redis.from_url(cluster.url, socket_timeout=1, retry=Retry(ConstantBackoff(0.1), 100))


def test_every_kind_hits_every_place_and_replays_by_its_name():
    runs = []

    def work(cluster):
        client = connect(cluster)
        client.set("a", 1)
        client.set("a", 2)
        time.sleep(0.01)

    def test(cluster):
        cluster.inject_random_faults()
        cluster.spawn(work, cluster, restartable=True).result()
        cluster.recover()
        runs.append((cluster.seed, list(cluster.random_faults), cluster.trace_hash))

    coverage = search_seeds(test, 20)
    assert coverage.gaps() == []
    assert re.fullmatch(r"20 seeds passed with \d+ faults; 0 of 2 places never hit", repr(coverage))
    assert {name.partition(":")[2] for _, names, _ in runs for name in names} == set(KINDS)
    for run in runs[1:21]:
        with SimulatedCluster(seed=run[0], only_faults=run[1]) as cluster:
            test(cluster)
        assert runs[-1] == run


def test_place_in_an_error_handler_is_hit():
    def test(cluster):
        client = redis.from_url(cluster.url)
        cluster.inject_random_faults(["lose_request"])
        try:
            client.get("a")
        except redis.ConnectionError:
            client.incr("errors")

    with pytest.raises(redis.ConnectionError, match=r"0\.INCRBY\.1:lose_request"):
        search_seeds(test, 5)


def test_commands_after_one_whose_error_ends_the_test_are_hit():
    def test(cluster):
        client = redis.from_url(cluster.url)
        cluster.inject_random_faults(["lose_request"])
        with contextlib.suppress(redis.ConnectionError):
            for command in ("GET", "TTL", "TYPE", "EXISTS", "STRLEN", "LLEN"):
                client.execute_command(command, "a")

    assert search_seeds(test, 6, nodes=1).never_hit == []


def test_each_place_of_a_long_test_gets_the_main_kinds_without_an_earlier_fault():
    places, coverage, openings = range(33), Coverage(), set()
    coverage._add_survey(dict.fromkeys(places, 1))
    for seed in range(200):
        plan = Plan(coverage, seed, max_faults=4)
        faults = [(place, plan.choose(place, 1, _WEIGHTS)) for place in places]
        openings.add(next(each for each in faults if each[1]))
    assert openings >= {(place, kind) for place in places for kind in KINDS[:4]}


def test_lost_reply_waits_for_the_poll_that_succeeds():
    def test(cluster):
        client = connect(cluster)
        threading.Timer(1, cluster.node_client(1).rpush, ["jobs", "job"]).start()
        cluster.inject_random_faults(["lose_reply"], max_faults=1)
        assert any(time.sleep(0.05) or client.lpop("jobs") for _ in range(30))

    with pytest.raises(AssertionError, match="Seed 1 failed"):
        search_seeds(test, 1, nodes=1)


def test_place_of_a_coroutine_is_the_line_that_awaits_it():
    async def test(cluster):
        cluster.inject_random_faults(max_faults=0)
        async with redis.asyncio.from_url(cluster.url, socket_timeout=1) as client:
            await client.get("a")
            await asyncio.gather(client.get("a"), client.ttl("a"))
            await asyncio.wait_for(client.get("a"), 1)

    with pytest.warns(FaultNotFired):
        places = search_seeds(test, 1).never_hit
    first = test.__code__.co_firstlineno
    lines = sorted((each.line.number - first, each.command) for each in places)
    assert lines == [(3, "GET"), (4, "GET"), (4, "TTL"), (5, "GET")]


def test_unknown_kind_in_a_replay_is_refused():
    with pytest.raises(ValueError, match="choose from lose_reply"):
        SimulatedCluster(only_faults=["1.GET.1:loose_reply"])


def in_thread(function):
    threading.Thread(target=function).start()


def in_pool(function):
    with ThreadPoolExecutor() as pool:
        return pool.submit(function)


def in_coroutine(function):
    async def call():
        function()

    async def main():
        await asyncio.wait([task := asyncio.create_task(call())])
        return task

    return asyncio.run(main())


def in_callback(function):
    async def main():
        asyncio.get_running_loop().call_soon(function)
        await asyncio.sleep(1)

    asyncio.run(main())


@pytest.mark.parametrize("start", [in_thread, in_pool, in_coroutine, in_callback])
def test_assertion_that_nobody_reads_fails_its_seed(start):
    kept = []

    def test(cluster):
        def check():
            assert cluster.seed != 2

        kept.append(start(check))
        cluster.sleep(1)

    with pytest.raises(
        AssertionError, match=r"SimulatedCluster\(nodes=1, seed=2, only_faults=\[\]"
    ):
        search_seeds(test, 3, nodes=1)


def test_assertion_that_a_future_has_passed_on_is_left_to_the_test(kv_sim):
    with pytest.raises(pytest.fail.Exception):
        in_pool(pytest.fail).result()


def test_report_folds_polls_and_follows_the_key_that_was_hit(kv_sim):
    def poll():
        client = connect(kv_sim)
        while not client.zrangebyscore("due", 0, time.time()):
            time.sleep(0.001)

    def log():
        client = connect(kv_sim)
        while client.incr("lines"):
            time.sleep(0.005)

    kv_sim.spawn(poll)
    kv_sim.spawn(log)
    kv_sim.on_command("DECR").hold_reply(2)
    connect(kv_sim).decr("stock")
    kv_sim.spawn(connect(kv_sim).get, "stock")
    kv_sim.sleep(0.5)
    text = kv_sim.timeline_text(full=False)
    pytest.LineMatcher(text.splitlines()).fnmatch_lines(
        [
            "*test: DECRBY stock 1 -> (no reply) but executed  # test_random_faults.py:*",
            "*test: DECRBY stock 1 -> -2  # *",
            "*get-3: GET stock -> -2",
        ]
    )
    assert len(text.splitlines()) < 30


def test_report_shows_a_poll_once(kv_sim):
    client = connect(kv_sim)
    for _ in range(50):
        client.zrangebyscore("due", 0, time.time())
        client.get("stop")
    text = kv_sim.timeline_text(full=False)
    assert text.count("(50 times until") == text.count("test: ") == 2
