"""SLOWLOG and LATENCY on real nodes, as redis-py reads them."""

import redis

from conftest import StartCluster

# Some milliseconds of work.
BUSY = "for i = 1, 1000000 do end"


def test_a_long_script_shows_as_a_command_and_as_a_turn(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    with redis.Redis(port=cluster.port(1)) as client:
        client.config_set("slowlog-log-slower-than", 1000, "latency-monitor-threshold", 1)
        client.eval(BUSY, 0)
        durations = {entry["command"]: entry["duration"] for entry in client.slowlog_get()}
        assert 1000 <= durations[f"EVAL {BUSY} 0".encode()] < 20_000_000
        assert {b"command", b"turn"} <= {event[0] for event in client.latency_latest()}
        assert client.info("commandstats")["cmdstat_eval"]["calls"] == 1


def test_a_slow_disk_shows_as_syncs_of_the_log(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    with redis.Redis(port=cluster.port(1)) as client:
        client.config_set("latency-monitor-threshold", 20)
        cluster.slow_disk(1, 20)
        client.set("k", "v")
        assert client.latency_history("wal-sync")[-1][1] >= 20
        assert client.slowlog_get()[0]["command"] == b"set ... (arguments not kept)"
