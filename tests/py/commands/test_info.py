"""Tests the figures and commands that monitoring tools use."""

from collections.abc import Callable, Iterator

import pytest
import redis

from kvcluster import LocalCluster

# The fields behind the dashboards and alerts of redis_exporter.
DASHBOARD_FIELDS = """
blocked_clients connected_clients connected_slaves evicted_keys expired_keys keyspace_hits
keyspace_misses maxmemory mem_fragmentation_ratio total_net_input_bytes total_net_output_bytes
total_system_memory uptime_in_seconds used_memory used_memory_rss
"""


def connect(cluster: LocalCluster, node: int) -> redis.Redis:
    return redis.Redis.from_url(f"redis://{cluster.address(node)}")


@pytest.fixture
def leader(shared_cluster: LocalCluster) -> Iterator[redis.Redis]:
    with connect(shared_cluster, shared_cluster.wait_for_leader()) as client:
        client.flushall()
        client.config_resetstat()
        yield client


def test_dashboard_fields_exist(leader: redis.Redis) -> None:
    assert set(DASHBOARD_FIELDS.split()) - leader.info().keys() == set()
    assert leader.module_list() == []


def test_dataset_includes_checkpointed_data(leader: redis.Redis) -> None:
    leader.set("k", "v" * 100_000)
    leader.save()
    assert leader.info("memory")["used_memory_dataset"] >= 100_000


def test_traffic_is_counted(leader: redis.Redis) -> None:
    size = 1_000_000
    leader.set("k", bytes(size))
    for _ in range(3):
        leader.get("k")
    stats = leader.info("stats")
    assert size < stats["total_net_input_bytes"] < 1.1 * size
    assert 3 * size < stats["total_net_output_bytes"] < 3.1 * size
    assert 0 < stats["total_net_repl_input_bytes"] < size < stats["total_net_repl_output_bytes"]


def test_lookups_in_scripts_and_transactions_count_once(leader: redis.Redis) -> None:
    leader.eval("redis.call('GET', 'k') redis.call('SET', 'k', 1) redis.call('GET', 'k')", 0)
    transaction = leader.pipeline()
    transaction.incr("k")
    transaction.get("k")
    transaction.execute()
    stats = leader.info("stats")
    assert (stats["keyspace_hits"], stats["keyspace_misses"]) == (2, 1)


def test_only_lookups_that_return_data_are_counted(leader: redis.Redis) -> None:
    for command in "GETSET k 1", "GETEX k EX 99", "WATCH k", "MEMORY USAGE k", "GETDEL k":
        leader.execute_command(*command.split())
    stats = leader.info("stats")
    assert (stats["keyspace_hits"], stats["keyspace_misses"]) == (2, 1)


def test_errors_inside_exec_are_counted(leader: redis.Redis) -> None:
    transaction = leader.pipeline()
    transaction.set("k", 1)
    transaction.lpop("k")
    transaction.lpop("k")
    transaction.execute(raise_on_error=False)
    assert leader.info("errorstats") == {"errorstat_WRONGTYPE": {"count": 2}}


def test_memory_stats(leader: redis.Redis) -> None:
    leader.eval("redis.call('SET', 'k', 1)", 0)
    stats = leader.memory_stats()
    assert stats["keys.count"] == 1
    assert 0 < stats["lua.caches"] < stats["total.allocated"] <= stats["peak.allocated"]


def test_memory_section_counts_stored_scripts(leader: redis.Redis) -> None:
    leader.script_flush()
    before = leader.info("memory")["used_memory_scripts"]
    leader.script_load("return 1 --" + "x" * 100_000)
    assert 100_000 < leader.info("memory")["used_memory_scripts"] - before < 101_000
    leader.script_flush()
    assert leader.info("memory")["used_memory_scripts"] == before


def test_save_on_follower_includes_earlier_writes(shared_cluster: LocalCluster) -> None:
    with connect(shared_cluster, shared_cluster.wait_for_leader() % 3 + 1) as client:
        client.pipeline(transaction=False).set("k", 1).save().execute()
        info = client.info("persistence")
    assert info["rdb_saves"] > 0
    assert (info["rdb_changes_since_last_save"], info["rdb_bgsave_in_progress"]) == (0, 0)


def test_bgsave_advances_lastsave_without_writes(
    shared_cluster: LocalCluster, leader: redis.Redis
) -> None:
    leader.save()
    before = leader.lastsave()
    shared_cluster.wait_for(
        lambda: leader.bgsave() and leader.lastsave() != before, what="a later LASTSAVE"
    )


def test_restart_keeps_expiry_counts_and_changes_run_id(
    start_cluster: Callable[..., LocalCluster],
) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with connect(cluster, 1) as client:
        client.set("checkpointed", 1, ex=1000)
        client.save()
        client.set("logged", 1, ex=3000)
        run_id = client.info()["run_id"]
    cluster.kill(1)
    cluster.restart(1)
    with connect(cluster, cluster.wait_for_leader()) as client:
        client.set("persistent", 1)
        info = client.info()
    assert info["run_id"] != run_id
    assert (info["db0"]["keys"], info["db0"]["expires"]) == (3, 2)
    assert info["db0"]["avg_ttl"] == pytest.approx(2_000_000, abs=60_000)
