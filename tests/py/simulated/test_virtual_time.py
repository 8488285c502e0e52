"""Tests what a simulation replaces, and what it leaves alone."""

import abc
import datetime
import gc
import http.server
import importlib
import os
import queue
import random
import subprocess
import sys
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from multiprocessing.pool import ThreadPool
from time import monotonic as imported_monotonic

import anyio.to_thread
import pytest
import redis
from freezegun import freeze_time

from kvcluster import LocalCluster, SimulatedCluster
from kvcluster.testing import SimulationError

START = 1_700_000_000
OLDER_LOCKS = [threading.Lock(), threading.RLock(), threading.Semaphore(), threading.Condition()]


def test_all_clocks_follow_virtual_time(kv_sim):
    before = imported_monotonic(), time.perf_counter()
    time.sleep(60)
    assert (imported_monotonic() - 60, time.perf_counter() - 60) == pytest.approx(before)
    assert time.time() == pytest.approx(START + kv_sim.now, abs=1e-5)
    assert datetime.datetime.now(datetime.UTC).timestamp() == pytest.approx(time.time(), abs=1e-5)
    assert datetime.date.today().year == time.gmtime().tm_year == 2023
    assert time.strftime("%Y") == time.ctime()[-4:] == "2023"
    assert kv_sim.client().time()[0] == int(time.time())


def test_keys_expire_in_virtual_time(kv_sim):
    client = redis.from_url(kv_sim.url)
    client.set("k", "v", ex=60)
    kv_sim.sleep(59)
    assert client.get("k") == b"v"
    kv_sim.sleep(2)
    assert client.get("k") is None


def test_loops_that_never_sleep_let_time_pass(kv_sim):
    end = time.time() + 0.01
    while time.time() < end:
        pass
    subscriber = redis.from_url(kv_sim.url).pubsub()
    subscriber.subscribe("news")
    while subscriber.get_message() is None:
        pass
    assert kv_sim.now < 1


def test_seed_decides_all_randomness():
    def draw(seed):
        with SimulatedCluster(1, seed=seed):
            ids = uuid.uuid1(), uuid.uuid4()
            return os.urandom(8), random.random(), random.Random().random(), *ids

    assert draw(1) == draw(1)
    assert not set(draw(1)) & set(draw(2))


@pytest.mark.parametrize("lock", OLDER_LOCKS, ids=["Lock", "RLock", "Semaphore", "Condition"])
def test_lock_from_before_the_simulation_waits_in_virtual_time(kv_sim, lock):
    def hold():
        with lock:
            time.sleep(10)

    for task in [kv_sim.spawn(hold) for _ in range(3)]:
        task.result()
    assert 30 < kv_sim.now < 31


@pytest.mark.parametrize("kind", [queue.Queue, queue.SimpleQueue])
def test_queues_and_timers_wait_in_virtual_time(kv_sim, kind):
    items = kind()
    threading.Timer(20, items.put, ["late"]).start()
    with pytest.raises(queue.Empty):
        items.get(timeout=10)
    assert items.get() == "late"
    assert 20 < kv_sim.now < 21


def test_thread_pool_is_simulated(kv_sim):
    client = redis.from_url(kv_sim.url)
    with ThreadPoolExecutor(4) as pool:
        counts = pool.map(lambda _: time.sleep(5) or client.incr("n"), range(8))
        assert sorted(counts) == list(range(1, 9))
    assert 10 < kv_sim.now < 11


def test_older_thread_keeps_real_time_and_cannot_connect():
    def use():
        is_open.wait()
        seen.append(time.time())
        with pytest.raises(SimulationError):
            redis.from_url(cluster.url).ping()

    seen, is_open, older = [], threading.Event(), threading.Thread(target=use)
    older.start()
    with pytest.raises(SimulationError, match="only threads"), SimulatedCluster(1) as cluster:
        is_open.set()
        older.join()
    assert seen[0] > START + 10**6


def test_shared_pools_serve_simulated_and_real_tests_in_turn():
    def read_clocks():
        return pool.submit(time.time).result(), anyio.run(anyio.to_thread.run_sync, time.time)

    with ThreadPoolExecutor(1) as pool:
        for _ in range(2):
            with SimulatedCluster(1):
                assert max(read_clocks()) < START + 10
            assert min(read_clocks()) > START + 10**6


def test_wait_never_measures_shorter_than_asked(kv_sim):
    for wait in (time.sleep, threading.Event().wait):
        for seconds in (0.001, 0.1, 0.3, 0.7) * 10:
            wall, monotonic = time.time(), time.monotonic()
            wait(seconds)
            assert min(time.time() - wall, time.monotonic() - monotonic) >= seconds


MODULE = """
import os, random, threading, time
values = os.urandom(8), random.random(), random.Random()
time.sleep(0.001)
threading.Thread(target=int).start()
"""


def test_import_does_not_change_the_run(tmp_path, monkeypatch):
    def run():
        with SimulatedCluster(1) as cluster:
            importlib.import_module("imported_in_a_simulation")
            task = cluster.spawn(time.time)
            return os.urandom(8), random.random(), task.name, task.result()

    (tmp_path / "imported_in_a_simulation.py").write_text(MODULE)
    monkeypatch.syspath_prepend(tmp_path)
    assert run() == run()


def test_pool_of_real_threads_passes_the_error_on():
    with pytest.raises(SimulationError, match="use kv_cluster"), SimulatedCluster(1) as cluster:
        with ThreadPool(1) as pool:
            for use in (redis.from_url(cluster.url).ping, partial(cluster.kill, 1)):
                with pytest.raises(RuntimeError, match="multiprocessing"):
                    pool.apply_async(use).get(60)
        assert cluster.running == [1]


FORK = """
import os, sys, time, redis
from kvcluster import SimulatedCluster

with SimulatedCluster() as cluster:
    cluster.spawn(time.sleep, 1)
    if os.fork() == 0:
        ping = redis.from_url(cluster.url).ping
        for use in (ping, cluster.kill_all, cluster.lose_next_reply, lambda: cluster.hang_disk(1)):
            try:
                use()
            except RuntimeError as error:
                print("kv_cluster" in str(error))
        sys.exit(0)
    print(os.wait()[1], *cluster.running)
"""


def test_forked_child_that_uses_the_cluster_can_exit_and_fails_its_parent():
    result = subprocess.run([sys.executable, "-c", FORK], text=True, capture_output=True)
    assert result.stdout.splitlines() == ["True"] * 4 + ["0 1 2 3"]
    assert result.returncode == 1
    assert "SimpleWorker" in result.stderr


def test_other_io_is_left_alone(kv_sim):
    subprocess.run([sys.executable, "-c", "import time; time.sleep(0.2)"], check=True, timeout=60)
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        with pytest.raises(urllib.error.HTTPError, match="501") as raised:
            urllib.request.urlopen(f"http://127.0.0.1:{server.server_port}")
        raised.value.close()
        server.shutdown()
        thread.join()


def test_real_cluster_stays_reachable(shared_cluster, kv_sim):
    with redis.Redis(port=shared_cluster.port(1)) as real:
        assert real.time()[0] > START + 10**6


def test_real_cluster_is_not_controlled_in_virtual_time(shared_cluster, kv_sim):
    for use in (shared_cluster.wait_for_leader, shared_cluster.heal, LocalCluster().start):
        with pytest.raises(RuntimeError, match="needs real time"):
            use()


def test_cluster_works_while_freezegun_stops_the_clock():
    with freeze_time("2020-01-01"), SimulatedCluster() as cluster:
        cluster.kill(cluster.wait_for_leader())
        assert redis.from_url(cluster.url).incr("n") == 1
        assert datetime.date.today().year == 2020


@pytest.mark.parametrize("error", [None, KeyError, KeyboardInterrupt])
def test_everything_is_restored(error):
    def patched():
        names = "asyncio concurrent importlib kombu anyio redis signal socket ssl threading uuid"
        modules = [each for name, each in loaded.items() if name.split(".")[0] in names.split()]
        members = [each for module in modules for each in vars(module).values()]
        owners = [*modules, sys, *(each for each in members if type(each) in (type, abc.ABCMeta))]
        functions = [[each for each in vars(owner).values() if callable(each)] for owner in owners]
        return functions, gc.isenabled(), random.getstate(), set(threading.enumerate()) - threads

    loaded, threads = dict(sys.modules), set(threading.enumerate())
    before = patched()
    try:
        with SimulatedCluster() as cluster:
            cluster.spawn(time.sleep, 100)
            cluster.sleep(1)
            if error:
                raise error
    except (KeyError, KeyboardInterrupt):
        pass
    assert patched() == before
    assert time.time() > START + 10**6


@pytest.mark.parametrize("has_one_connection", [False, True])
def test_client_that_outlives_a_cluster_reaches_the_next(has_one_connection):
    with SimulatedCluster(1) as cluster:
        client = redis.from_url(cluster.url, single_connection_client=has_one_connection)
    for _ in range(2):
        with SimulatedCluster(1):
            assert client.incr("n") == 1


def test_only_one_cluster_is_open(kv_sim):
    with pytest.raises(ValueError, match="while no other one is open"):
        SimulatedCluster().start()


def test_cluster_starts_while_a_clock_is_mocked(monkeypatch):
    monkeypatch.setattr(time, "monotonic", lambda: 5.0)
    with SimulatedCluster(1) as cluster:
        assert imported_monotonic() == pytest.approx(1000 + cluster.now)


def test_threads_run_after_a_patch_that_outlasts_the_cluster():
    start = threading.Thread.start
    with SimulatedCluster(1):
        leftover = threading.Thread.start
    assert threading.Thread.start is start
    ran = threading.Event()
    leftover(threading.Thread(target=ran.set))
    assert ran.wait(60)


def test_rlock_of_an_older_thread_is_awaited_in_real_time():
    lock, is_held, is_wanted = threading.RLock(), threading.Event(), threading.Event()

    def hold():
        with lock:
            is_held.set()
            is_wanted.wait()
            time.sleep(0.2)

    threading.Thread(target=hold).start()
    is_held.wait()
    with SimulatedCluster(1) as cluster:
        is_wanted.set()
        with lock:
            assert cluster.now < 1
