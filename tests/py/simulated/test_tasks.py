"""Tests the tasks of a simulation, and the recipes in them."""

import fcntl
import queue
import signal
import socket
import sqlite3
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest
import redis

from kvcluster import SimulatedCluster, recipes
from kvcluster.testing import SimulationError, TaskKilled
from kvcluster.testing.simulated import scheduler


def test_seed_decides_the_order_of_tasks():
    def order(seed):
        with SimulatedCluster(seed=seed) as cluster:
            tasks = [cluster.spawn(cluster.client().incr, "n") for _ in range(3)]
            return tuple(task.result() for task in tasks)

    orders = [order(seed) for seed in range(8)]
    assert len(set(orders)) > 2
    assert order(3) == orders[3]


def test_result_raises_the_error_of_the_task(kv_sim):
    with pytest.raises(ZeroDivisionError):
        kv_sim.spawn(divmod, 1, 0).result()
    with pytest.raises(TimeoutError, match="sleep-2 still runs after 5 virtual seconds"):
        kv_sim.spawn(time.sleep, 10).result(timeout=5)


def test_only_an_exit_with_an_error_fails_a_task(kv_sim):
    assert kv_sim.spawn(sys.exit, 0).result() is None
    with pytest.raises(SystemExit):
        kv_sim.spawn(sys.exit, 1).result()


def test_error_that_nobody_reads_is_raised_at_the_end():
    with pytest.raises(ZeroDivisionError), SimulatedCluster(1) as cluster:
        cluster.spawn(divmod, 1, 0)
        cluster.sleep(1)


def test_pause_and_kill_include_the_threads_of_the_task(kv_sim):
    def count():
        client = redis.from_url(kv_sim.url)
        try:
            while client.incr("n"):
                time.sleep(1)
        finally:
            client.set("cleanup", 1)

    def process():
        threading.Thread(target=count).start()
        threading.Event().wait()

    client, task = kv_sim.client(), kv_sim.spawn(process)
    for action, expected in (
        (int, 3),
        (task.pause, 3),
        (task.resume, 6),
        (task.kill, 6),
        (task.restart, 9),
    ):
        action()
        kv_sim.sleep(2.5)
        assert client.mget("n", "cleanup") == [b"%d" % expected, None]
    task.kill()
    with pytest.raises(TaskKilled):
        task.result()


@pytest.mark.parametrize("kind", ["Lock", "RLock", "Condition", "Semaphore", "BoundedSemaphore"])
def test_killed_task_frees_its_lock_and_is_unwound_only_at_the_end(kind):
    def work():
        with lock:
            try:
                time.sleep(5)
            finally:
                cleanups.append(cluster.now)

    lock, cleanups = getattr(threading, kind)(), []
    with SimulatedCluster(1) as cluster:
        task = cluster.spawn(work)
        for _ in range(2):
            cluster.sleep(1)
            task.restart()
        task.result(timeout=6)
        assert len(cleanups) == 1
    assert len(cleanups) == 3
    assert lock.acquire(False)
    assert not ThreadPoolExecutor(1).submit(lock.acquire, False).result()


def test_killed_task_loses_its_file_lock_and_its_transaction(kv_sim, tmp_path):
    def work():
        database = sqlite3.connect(tmp_path / "data", timeout=0)
        with (tmp_path / "lock").open("w") as file, closing(database), database:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            database.execute("CREATE TABLE IF NOT EXISTS mails (number)")
            database.execute("INSERT INTO mails VALUES (1)")
            time.sleep(5)
            return database.execute("SELECT * FROM mails").fetchall()

    task = kv_sim.spawn(work)
    kv_sim.sleep(1)
    task.restart()
    assert task.result() == [(1,)]


def test_successor_can_use_the_queue_and_pool_of_a_killed_task(kv_sim):
    pool, items = ThreadPoolExecutor(1), queue.Queue()
    task = kv_sim.spawn(lambda: pool.submit(items.get).result())
    kv_sim.sleep(1)
    task.restart()
    kv_sim.sleep(1)
    items.put("item")
    assert task.result(timeout=1) == "item"
    pool.shutdown()


def test_thread_of_a_killed_task_counts_as_ended(kv_sim):
    thread = threading.Thread(target=time.sleep, args=[100])
    task = kv_sim.spawn(thread.start)
    kv_sim.sleep(1)
    task.kill()
    thread.join()
    assert not thread.is_alive()


def test_task_that_swallows_its_kill_still_ends():
    def stubborn():
        while True:
            try:
                time.sleep(1)
            except BaseException:
                continue

    with SimulatedCluster(1) as cluster:
        cluster.spawn(stubborn)
        cluster.sleep(1)
    assert SimulatedCluster.current is None


def test_endless_wait_names_the_threads():
    def worker():
        redis.from_url(cluster.url, socket_timeout=None).blpop("never")

    expected = r"(?s)not ended after 30 virtual seconds.*worker-1: .*blpop"
    with (
        pytest.raises(SimulationError, match=expected),
        SimulatedCluster(max_seconds=30) as cluster,
    ):
        cluster.spawn(worker).result()


def test_watchdog_names_a_task_that_spins(monkeypatch):
    def spin():
        monkeypatch.setattr(scheduler, "STUCK_SECONDS", 0.2)
        time.sleep(2)
        while True:
            pass

    with pytest.raises(SimulationError, match="spin-1 has run"), SimulatedCluster(1) as cluster:
        task = cluster.spawn(spin)
        cluster.sleep(1)
        task.result()


def test_watchdog_interrupts_a_test_that_waits_for_a_task_through_real_io(monkeypatch):
    monkeypatch.setattr(scheduler, "STUCK_SECONDS", 0.2)
    left, right = socket.socketpair()
    with (
        left,
        right,
        pytest.raises(SimulationError, match="test has run"),
        SimulatedCluster(1) as cluster,
    ):
        cluster.spawn(left.send, b"x")
        right.recv(1)


@pytest.mark.kv_seeds(10)
@pytest.mark.parametrize("kind", ["recipe", "redis-py"])
def test_locks_exclude_each_other_during_failovers(kv_sim, kind):
    holders = []

    def work():
        client = kv_sim.client()
        for _ in range(3):
            with recipes.Lock(client, "l", ttl=20) if kind == "recipe" else client.lock("l", 20):
                holders.append(1)
                time.sleep(0.1)
                assert len(holders) == holders.pop()

    kv_sim.inject_random_faults(["kill", "cut_power", "pause", "isolate", "lose_reply"])
    for task in [kv_sim.spawn(work) for _ in range(3)]:
        task.result()


@pytest.mark.kv_seeds(20)
def test_client_applies_each_write_once_under_all_faults(kv_sim):
    def work():
        client = kv_sim.client(timeout=60)
        return [client.incr("n") for _ in range(5)]

    kv_sim.inject_random_faults(max_faults=8)
    tasks = [kv_sim.spawn(work) for _ in range(3)]
    assert sorted(count for task in tasks for count in task.result()) == list(range(1, 16))
    kv_sim.recover()
    kv_sim.assert_hashes_equal()


def test_thread_from_the_cleanup_of_a_killed_task_does_not_run(kv_sim):
    ran = threading.Event()

    def work():
        try:
            time.sleep(5)
        finally:
            threading.Thread(target=ran.set).start()

    task = kv_sim.spawn(work)
    kv_sim.sleep(1)
    task.kill()
    assert not ran.wait(1)


def test_finalizers_of_a_task_that_has_ended_report_no_error(monkeypatch):
    def watch(seconds, owner):
        owner.pipeline = redis.from_url(cluster.url).pipeline()
        owner.pipeline.watch("k")  # Its finalizer sends UNWATCH.
        time.sleep(seconds)

    unraisable, local = [], threading.local()
    monkeypatch.setattr(sys, "unraisablehook", unraisable.append)
    with SimulatedCluster(1) as cluster:
        cluster.spawn(watch, 0, local)
        killed = cluster.spawn(lambda: watch(9, threading.local()))
        cluster.sleep(1)
        killed.kill()
        cluster.sleep(1)
    assert unraisable == []


def test_restart_does_not_hide_an_error():
    divisors = [1, 0]
    with pytest.raises(ZeroDivisionError), SimulatedCluster(1) as cluster:
        task = cluster.spawn(lambda: 1 / divisors.pop())
        cluster.sleep(1)
        task.restart()
        assert task.result() == 1


def test_function_whose_body_would_not_run_is_refused(kv_sim):
    async def coroutine():
        yield

    for function in (coroutine, lambda: (yield)):
        with pytest.raises(TypeError, match="without `yield`"):
            kv_sim.spawn(function)


def test_signal_handlers_and_alarms_of_a_task_have_no_effect(kv_sim):
    before = signal.getsignal(signal.SIGINT)
    assert kv_sim.spawn(signal.signal, signal.SIGINT, print).result() is signal.SIG_DFL
    assert kv_sim.spawn(signal.alarm, 0).result() == 0
    assert signal.getsignal(signal.SIGINT) is before


def test_interrupt_ends_a_task_that_spins(monkeypatch):
    handled = []

    def interrupt_once(*_):
        if not handled:
            handled.append(True)
            raise KeyboardInterrupt

    def spin():
        while True:  # Python misses a signal that arrives just before it waits for a lock.
            if not handled:
                signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    monkeypatch.setattr(scheduler, "STUCK_SECONDS", 3600)
    handler = signal.signal(signal.SIGUSR1, interrupt_once)
    try:
        with pytest.raises(KeyboardInterrupt), SimulatedCluster(1) as cluster:
            cluster.spawn(spin).result()
    finally:
        signal.signal(signal.SIGUSR1, handler)


def test_cluster_that_is_not_open_says_so():
    with SimulatedCluster(1) as closed:
        pass
    for cluster in (closed, SimulatedCluster(1)):
        for use in (cluster.wait_for_leader, partial(cluster.spawn, int)):
            with pytest.raises(ValueError, match="is not open"):
                use()
