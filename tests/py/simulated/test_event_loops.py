"""Tests asyncio in a simulation."""

import asyncio
import gc
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

import anyio
import pytest
import redis.asyncio
import uvloop
import valkey.asyncio

from kvcluster import SimulatedCluster
from kvcluster.testing import SimulationError, TaskKilled

REAL_TIME = 1_750_000_000


async def increment(url, times=1):
    async with redis.asyncio.from_url(url) as client:
        return [await client.incr("n") for _ in range(times)]


@pytest.mark.parametrize("run", [lambda main: asyncio.run(main()), anyio.run])
def test_loop_runs_in_virtual_time(kv_sim, run):
    async def main():
        await anyio.sleep(100)
        await asyncio.to_thread(time.sleep, 100)
        await anyio.to_thread.run_sync(time.sleep, 100)
        return await increment(kv_sim.url)

    assert run(main) == [1]
    assert 300 < kv_sim.now < 301


async def test_async_test_survives_a_failover_with_our_client(kv_sim):
    async with kv_sim.async_client() as client:
        await client.incr("n")
        kv_sim.cut_power(kv_sim.wait_for_leader())
        await asyncio.sleep(100)
        assert await client.incr("n") == 2


async def test_connecting_does_not_block_the_loop(kv_sim):
    kv_sim.cut_power(1)
    kv_sim.kill(2)
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(*kv_sim.address(2).split(":"))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(asyncio.open_connection(*kv_sim.address(1).split(":")), 3)
    assert 3 < kv_sim.now < 4


async def test_loop_that_is_never_idle_lets_time_pass(kv_sim):
    task = asyncio.create_task(increment(kv_sim.url))
    while not task.done():
        await asyncio.sleep(0)


async def test_equal_sleeps_end_in_order_and_never_early(kv_sim):
    async def sleep(number):
        for _ in range(20):
            start = time.time()
            await asyncio.sleep(0.1)
            assert time.time() - start >= 0.1
        ended.append(number)

    ended = []
    await asyncio.gather(*map(sleep, range(20)))
    assert ended == list(range(20))


def test_coroutine_task_is_paused_killed_and_restarted(kv_sim):
    async def count():
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, print)
        async with redis.asyncio.from_url(kv_sim.url) as client:
            try:
                while await client.incr("n"):
                    await asyncio.sleep(1)
            finally:
                await client.set("cleanup", 1)

    client, task = kv_sim.client(), kv_sim.spawn(count)
    for action, expected in ((int, 3), (task.pause, 3), (task.resume, 6), (task.restart, 9)):
        action()
        kv_sim.sleep(2.5)
        assert client.mget("n", "cleanup") == [b"%d" % expected, None]
    task.kill()
    with pytest.raises(TaskKilled):
        task.result()


@pytest.mark.parametrize("kind", [asyncio.Lock, asyncio.Semaphore])
def test_successor_gets_the_asyncio_lock_of_a_killed_task(kv_sim, kind):
    async def hold():
        async with lock:
            await asyncio.sleep(5)

    async def main():
        await asyncio.gather(hold(), hold())

    lock, task = kind(), kv_sim.spawn(main)
    kv_sim.sleep(1)
    task.restart()
    task.result(timeout=11)


def test_killed_loop_leaves_nothing_behind(caplog):
    async def work(client):
        try:
            await client.blpop("never")
        finally:
            await asyncio.sleep(1)
            ended.append(client)

    async def main():
        client = redis.asyncio.from_url(cluster.url)
        await asyncio.gather(work(client), work(client), anyio.to_thread.run_sync(time.sleep, 9))

    ended, threads = [], set(threading.enumerate())
    with SimulatedCluster(1) as cluster:
        tasks = [cluster.spawn(main) for _ in range(2)]
        cluster.sleep(1)
        tasks[0].kill()
        cluster.sleep(1)
    gc.collect()  # A warning would fail the test.
    assert not ended
    assert not caplog.records
    assert set(threading.enumerate()) <= threads


def test_order_of_coroutines_does_not_depend_on_addresses():
    async def wait(number, order):
        try:
            await asyncio.sleep(number % 2 * 100)
        finally:
            order.append(number)

    async def main(order):
        for each in asyncio.as_completed([wait(2 * number, order) for number in range(20)]):
            await each
        for task in {asyncio.create_task(wait(1, order), name=str(n)) for n in range(20)}:
            order.append(task.get_name())
        async with anyio.create_task_group() as group:
            for number in range(20):
                group.start_soon(wait, 2 * number + 1, order)
            await asyncio.sleep(1)
            group.cancel_scope.cancel()

    orders = [[], [], []]
    for order in orders:
        with SimulatedCluster(1):
            asyncio.run(main(order))
    assert orders[0] == orders[1] == orders[2]


async def test_loop_that_was_running_keeps_real_time():
    loop = asyncio.get_running_loop()
    start = loop.time()
    with SimulatedCluster(1) as cluster:
        now = cluster.now
        await asyncio.sleep(0.001)
        assert await asyncio.to_thread(time.time) > REAL_TIME
        assert cluster.now == now
        assert start < loop.time() != time.monotonic()
        with pytest.raises(SimulationError, match=r"spawn.*kv_cluster"):
            await increment(cluster.url)
        assert cluster.spawn(increment, cluster.url).result() == [1]


def test_loop_and_client_that_outlive_a_cluster_reach_the_next():
    client = redis.asyncio.from_url("redis://kvcluster.invalid")
    with asyncio.Runner() as runner:
        for _ in range(2):
            with SimulatedCluster(1):
                assert runner.run(client.incr("n")) == 1
            assert runner.run(asyncio.to_thread(time.time)) > REAL_TIME
        runner.run(client.aclose())


@pytest.mark.parametrize("library", [redis.asyncio, valkey.asyncio], ids=["redis", "valkey"])
def test_global_client_serves_every_seed_like_a_new_one(library):
    def connect():
        url = "redis://kvcluster.invalid"
        pool = library.BlockingConnectionPool.from_url(url, max_connections=2)
        return library.Redis.from_pool(pool)

    async def count(client):
        return await asyncio.gather(*(client.incr("n") for _ in range(3)))

    runs, client = [], connect()
    for _ in range(2):
        with SimulatedCluster(1) as cluster:
            runs.append((asyncio.run(count(client)), cluster.trace_hash))
    asyncio.run(client.aclose())
    assert runs[0] == runs[1]


def test_other_kind_of_loop_is_pointed_to_kv_cluster(kv_sim):
    loop = uvloop.new_event_loop()
    with pytest.raises(SimulationError, match=r"uvloop.*kv_cluster"):
        loop.run_forever()
    loop.close()


async def read_from_real_socket():
    left, right = socket.socketpair()
    with left, subprocess.Popen([sys.executable, "-c", "print(1)"], stdout=left):
        reader, writer = await asyncio.open_connection(sock=right)
        assert await reader.readline() == b"1\n"
        writer.close()


async def wait_for_process():
    assert await (await asyncio.create_subprocess_exec(sys.executable, "-c", "")).wait() == 0


async def use_process_pool():
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        assert await asyncio.get_running_loop().run_in_executor(pool, abs, -1) == 1


@pytest.mark.parametrize("use", [read_from_real_socket, wait_for_process, use_process_pool])
def test_real_io_works_and_is_reported(use):
    with pytest.raises(KeyError, match="may not replay"), SimulatedCluster(1) as cluster:
        start = time.clock_gettime(time.CLOCK_BOOTTIME) - cluster.now
        cluster.spawn(use).result()
        assert cluster.now < time.clock_gettime(time.CLOCK_BOOTTIME) - start + 0.1
        raise KeyError


def test_endless_wait_names_the_coroutines():
    async def worker():
        await asyncio.Event().wait()

    line = r"worker-1: .*await asyncio.Event"
    with pytest.raises(SimulationError, match=line), SimulatedCluster(1, max_seconds=5) as cluster:
        cluster.spawn(worker).result()
