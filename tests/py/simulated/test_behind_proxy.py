"""Tests plain redis-py behind the proxy of a simulated cluster."""

import pytest
import redis

from kvcluster import SimulatedCluster

NODE_FAULTS = ["kill", "cut_power", "pause", "isolate"]


def count_and_pop(cluster):
    """Returns the counter, and the jobs that three workers with default retries have received."""
    proxy = cluster.proxy()

    def work():
        client = proxy.client(socket_timeout=None)
        return [(client.incr("n"), client.lpop("jobs"))[1] for _ in range(5)]

    proxy.client().rpush("jobs", *range(15))
    cluster.inject_random_faults(NODE_FAULTS)
    jobs = [job for task in [cluster.spawn(work) for _ in range(3)] for job in task.result()]
    cluster.recover()
    return int(proxy.client().get("n")), sorted(map(int, jobs))


@pytest.mark.kv_seeds(30)
def test_each_write_is_applied_once(kv_sim):
    assert count_and_pop(kv_sim) == (15, list(range(15)))


def test_seed_replays_a_run_behind_the_proxy():
    def trace(seed):
        with SimulatedCluster(seed=seed) as cluster:
            count_and_pop(cluster)
            return cluster.trace_hash, cluster.timeline_text()

    assert trace(3) == trace(3) != trace(4)
    assert "INCRBY n" in trace(3)[1]


def test_blocked_worker_outlasts_a_restart_of_all_nodes(kv_sim):
    client = kv_sim.proxy().client(socket_timeout=None, retry=None)
    client.client_setname("worker")
    task = kv_sim.spawn(client.blpop, "jobs", 0)
    kv_sim.sleep(1)
    for node in kv_sim.ids:
        kv_sim.stop(node)
    kv_sim.recover()
    kv_sim.client().rpush("jobs", "job")
    assert task.result() == (b"jobs", b"job")
    assert client.client_getname() == "worker"


def test_wrong_password_in_a_short_outage_disturbs_no_subscriber(kv_sim):
    proxy = kv_sim.proxy()
    subscriber = proxy.client(retry=None).pubsub()
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=1)["type"] == "subscribe"
    stranger = proxy.client(retry=None, socket_timeout=None)
    stranger.ping()
    for node in kv_sim.ids:
        kv_sim.isolate(node)
    kv_sim.sleep(0.5)
    login = kv_sim.spawn(pytest.raises, redis.AuthenticationError, stranger.auth, "x", "nobody")
    kv_sim.sleep(1.5)
    kv_sim.recover()
    proxy.client().publish("news", "hello")
    assert subscriber.get_message(timeout=1)["data"] == b"hello"
    login.result()
