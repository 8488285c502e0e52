"""Tests the faults and waits that both kinds of cluster have."""

import inspect

import pytest
import redis

from kvcluster import LocalCluster, SimulatedCluster, Unavailable
from kvcluster.testing import FaultNotFired
from kvcluster.testing.disk_faults import Operation, When
from tests.py.support.clusters import CALL_SECONDS

NEED_PROCESSES = {"arrivals", "data_dir", "directory", "disk", "log", "pid", "shorten_writes"}


def test_simulated_cluster_has_every_method_that_needs_no_process():
    def names(kind):
        return {name for name, _ in inspect.getmembers(kind) if not name.startswith("_")}

    assert names(LocalCluster) - names(SimulatedCluster) == NEED_PROCESSES


@pytest.mark.parametrize("fault", ["kill", "stop", "pause", "isolate", "hang_disk", "break_disk"])
def test_writes_continue_without_the_leader(any_cluster, fault):
    with any_cluster.client(timeout=CALL_SECONDS) as client:
        assert client.incr("n") == 1
        leader = any_cluster.wait_for_leader()
        getattr(any_cluster, fault)(leader)
        assert client.incr("n") == 2
        any_cluster.wait_for_leader(among=set(any_cluster.ids) - {leader})
    any_cluster.recover()
    assert any_cluster.assert_hashes_equal().nodes == [1, 2, 3]
    assert "became_leader" in {event.name for event in any_cluster.timeline()}


@pytest.mark.parametrize("fault", ["kill", "stop", "pause", "isolate"])
def test_connection_through_the_proxy_outlasts_its_node(any_cluster, fault):
    proxy = any_cluster.proxy()
    with proxy.client(retry=None, socket_timeout=CALL_SECONDS, db=3) as client:
        assert client.incr("n") == 1
        getattr(any_cluster, fault)(failed := proxy.node())
        assert client.incr("n") == 2
    assert proxy.node() != failed


def test_exit_codes(any_cluster):
    assert any_cluster.stop(1) == 0
    any_cluster.kill(2)
    assert [any_cluster.exit_code(node) for node in any_cluster.ids] == [0, -9, None]
    assert any_cluster.running == [3]
    with pytest.raises(Unavailable, match="node 2 is not running"):
        any_cluster.status(2)


def test_data_survives_the_loss_of_all_nodes(any_cluster):
    with any_cluster.client(timeout=CALL_SECONDS) as client:
        client.set("k", "v")
        any_cluster.kill_all()
        any_cluster.recover()
        assert client.get("k") == b"v"


def test_minority_falls_behind_until_healed(any_cluster):
    behind = any_cluster.followers()[0]
    any_cluster.partition([behind])
    with redis.from_url(any_cluster.url) as client:
        client.set("k", "v")
    assert any_cluster.local_range(behind) == []
    any_cluster.heal()
    any_cluster.wait_for_convergence()
    assert len(any_cluster.local_range(behind)) == 1


def test_degraded_links_lose_no_write(any_cluster):
    with any_cluster.client(timeout=CALL_SECONDS) as client:
        for name, value in {"delay": 5, "drop": 0.02, "corrupt": 0.02, "bandwidth": 1e5}.items():
            getattr(any_cluster, name)(value)
            for _ in range(10):
                client.incr("n")
        any_cluster.heal()
        assert client.get("n") == b"40"
    any_cluster.assert_hashes_equal()


def test_url_connection_closes_with_its_node(any_cluster):
    with redis.from_url(any_cluster.url) as client, client.pubsub() as subscriber:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=CALL_SECONDS)["type"] == "subscribe"
        any_cluster.pause(any_cluster.wait_for_leader())
        with pytest.raises(redis.ConnectionError):
            subscriber.get_message(timeout=CALL_SECONDS)
        assert client.incr("n") == 1


def test_silenced_connection_times_out(any_cluster):
    with redis.from_url(any_cluster.url, socket_timeout=2) as client:
        client.ping()
        any_cluster.silence_connections()
        with pytest.raises(redis.TimeoutError):
            client.incr("n")
        any_cluster.heal()
        assert client.get("n") is None


def test_crash_at_a_torn_write_loses_nothing(any_cluster):
    victim = any_cluster.followers()[0]
    any_cluster.crash_at(victim, 2, operations=Operation.WRITE, file="segment-*", when=When.TORN)
    with any_cluster.client(timeout=CALL_SECONDS) as client:
        any_cluster.wait_for(
            lambda: client.incr("n") and victim not in any_cluster.running, what=""
        )
    assert any_cluster.exit_code(victim) == -9
    assert any_cluster.disk_counters(victim).by_kind[Operation.WRITE] >= 2
    any_cluster.restart(victim)
    assert any_cluster.assert_hashes_equal().nodes == [1, 2, 3]


def test_disk_fault_that_never_fires_is_reported(any_cluster):
    any_cluster.break_disk(1, file="wal*")
    with pytest.warns(FaultNotFired, match="SYNC operations on the files 'wal.' of node 1"):
        any_cluster.recover()


def test_full_disks_refuse_writes_until_freed(any_cluster):
    def is_refused():
        try:
            client.append("k", "v")
        except redis.ResponseError:
            return True
        return False

    with any_cluster.client(timeout=CALL_SECONDS) as client:
        for node in any_cluster.ids:
            any_cluster.fill_disk(node, free_bytes=8 << 20)
        any_cluster.wait_for(is_refused, what="a refusal")
        for node in any_cluster.ids:
            any_cluster.free_disk(node)
        any_cluster.wait_for(lambda: not is_refused(), what="a write")


def test_member_is_replaced(any_cluster):
    with any_cluster.client(timeout=CALL_SECONDS) as client:
        client.set("k", "v")
    assert any_cluster.add_node(replaces=1) == 4
    any_cluster.remove_node(2)
    assert [member.id for member in any_cluster.members()] == any_cluster.ids == [3, 4]
    assert any_cluster.assert_hashes_equal().keys == 1


def test_settings_reach_the_nodes(cluster_type, tmp_path):
    (tmp_path / "password").write_text("p@ss\n")
    options = {"requirepass-file": str(tmp_path / "password"), "databases": 2}
    with cluster_type(1, options=options) as cluster, redis.from_url(cluster.url) as client:
        assert client.config_get("databases") == {"databases": "2"}
        with (
            pytest.raises(redis.AuthenticationError),
            redis.from_url(cluster.url.replace("p%40", "pa")) as other,
        ):
            other.ping()


@pytest.mark.parametrize("fault", ["kill", "stop"])
def test_pool_notices_the_exit_of_a_node_before_its_next_command(any_cluster, fault):
    with any_cluster.node_client(1, socket_timeout=CALL_SECONDS) as client:
        client.ping()
        getattr(any_cluster, fault)(1)
        with pytest.raises(redis.ConnectionError, match="refused"):
            client.ping()


def test_fault_that_would_have_no_effect_is_refused(any_cluster):
    for inject, message in (
        (lambda: any_cluster.cut(1, 1), "no link from node 1 to node 1"),
        (lambda: any_cluster.cut(1, 5), "no link from node 1 to node 5"),
        (lambda: any_cluster.delay(9, links=[(5, 1)]), "no link from node 5 to node 1"),
        (lambda: any_cluster.ring([1, 2, 5]), "no link from node 1 to node 5"),
        (lambda: any_cluster.slow_disk(1, -1), "not be negative"),
        (lambda: any_cluster.fill_disk(1, free_bytes=-1), "not be negative"),
    ):
        with pytest.raises(ValueError, match=message):
            inject()
