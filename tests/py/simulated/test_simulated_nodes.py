"""Tests the faults that only a simulation has, and that its nodes behave like real ones."""

import pytest
import redis

from kvcluster import SimulatedCluster
from kvcluster.testing import FaultNotFired


def names(cluster):
    return {event.name for event in cluster.timeline()}


@pytest.mark.kv_seeds(10)
def test_power_cut_of_all_nodes_loses_no_acknowledged_write(kv_sim):
    def write():
        client = kv_sim.client()
        while True:
            acknowledged.append(client.incr("n"))

    acknowledged = []
    task = kv_sim.spawn(write)
    kv_sim.sleep(0.05)
    task.kill()
    for node in kv_sim.ids:
        kv_sim.cut_power(node)
    kv_sim.recover()
    assert int(kv_sim.client().get("n")) - acknowledged[-1] in (0, 1)


@pytest.mark.parametrize(
    ("fault", "error"), [("kill", redis.ConnectionError), ("cut_power", redis.TimeoutError)]
)
def test_only_a_machine_without_power_is_silent(kv_sim, fault, error):
    client = kv_sim.node_client(1, socket_timeout=1)
    client.ping()
    getattr(kv_sim, fault)(1)
    for _ in ("open connection", "new connection"):
        with pytest.raises(error):
            client.ping()
    kv_sim.sleep(60)
    assert kv_sim.running == [2, 3]
    kv_sim.restart(1)
    assert client.ping()


def test_paused_node_can_be_killed(kv_sim):
    client = kv_sim.node_client(1, socket_timeout=None)
    kv_sim.pause(1)
    task = kv_sim.spawn(client.ping)
    kv_sim.sleep(10)
    kv_sim.restart(1)
    with pytest.raises(redis.ConnectionError):
        task.result()
    assert kv_sim.assert_hashes_equal().nodes == [1, 2, 3]


def test_torn_write_is_discarded(kv_sim):
    victim = kv_sim.followers()[0]
    kv_sim.tear_write(victim)
    kv_sim.client().set("k", "v" * 2000)
    kv_sim.wait_for_exit(victim)
    kv_sim.restart(victim)
    assert kv_sim.assert_hashes_equal().keys == 1
    assert any(event.fields.get("torn_bytes") for event in kv_sim.timeline())


@pytest.mark.kv_seeds(10)
def test_corrupt_log_is_repaired(kv_sim):
    kv_sim.client().set("k", "v" * 2000)
    kv_sim.wait_for_convergence()
    kv_sim.corrupt_log(1)
    kv_sim.restart(1)
    assert kv_sim.assert_hashes_equal().keys == 1
    assert {"damaged", "repaired"} <= names(kv_sim)


def test_step_of_one_clock_expires_no_key(kv_sim):
    client = kv_sim.client()
    client.set("k", "v", ex=60)
    kv_sim.step_clock(kv_sim.wait_for_leader(), 3600)
    kv_sim.sleep(10)
    assert client.ttl("k") == 50


def test_large_values_and_endless_scripts_have_production_limits(kv_sim):
    client = redis.from_url(kv_sim.url, socket_timeout=60)
    client.set("k", b"v" * (5 << 20))
    assert len(client.get("k")) == 5 << 20
    with pytest.raises(redis.ResponseError, match="limit"):
        client.eval("while true do end", 0)


@pytest.mark.kv_nodes(5)
@pytest.mark.kv_options(options={"idle-timeout-ms": 5000}, node_options={4: {"priority": 9}})
def test_markers_choose_size_and_settings(kv_sim):
    assert kv_sim.ids == [1, 2, 3, 4, 5]
    assert kv_sim.wait_for_leader(among=[4])
    client = redis.from_url(kv_sim.url)
    first = client.client_id()
    kv_sim.sleep(11)
    assert client.client_id() != first


def test_delays_take_virtual_time(kv_sim):
    def duration():
        start = kv_sim.now
        client.incr("n")
        kv_sim.heal()
        return round(kv_sim.now - start, 2)

    client = redis.from_url(kv_sim.url)
    client.ping()
    kv_sim.delay(20)
    assert duration() == 0.04
    kv_sim.delay_connections(500)
    assert duration() == 0.5


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"nodes": 8}, "1 to 7 nodes"),
        ({"options": {"tls-cert-file": "x"}}, "--tls-cert-file is not simulated: use kv_cluster"),
        ({"options": {"lease-raeds": True}}, "lease-raeds"),
    ],
)
def test_invalid_arguments_are_named(arguments, message):
    with pytest.raises(ValueError, match=message):
        SimulatedCluster(**arguments)


def test_run_without_a_random_fault_says_so():
    with pytest.warns(FaultNotFired, match="no random fault"), SimulatedCluster() as cluster:
        cluster.inject_random_faults()


def test_timeline_keeps_the_order_within_one_instant(kv_sim):
    client = redis.from_url(kv_sim.url)
    client.get("n")
    kv_sim.step_clock(1, 1)
    kv_sim.on_command("GET").lose_request()
    with pytest.raises(redis.ConnectionError):
        client.get("n")
    text = kv_sim.timeline_text(full=False)
    lines = [line.split(maxsplit=1)[1].partition("  # ")[0] for line in text.splitlines()]
    assert lines[-3:] == [
        "** clock of node 1 stepped by +1 s",
        "test: GET n -> (no reply)",
        "** request GET n lost",
    ]
