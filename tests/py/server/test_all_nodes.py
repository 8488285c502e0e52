"""SLOWLOG and CONFIG SET cover all reachable nodes."""

from pathlib import Path
from typing import Any

import pytest
import redis

from kvcluster import LocalCluster
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster, wait_for_peers

LOG_ALL = {"slowlog-log-slower-than": 0, "slowlog-max-len": 10_000}


def call(cluster: LocalCluster, node: int, command: str) -> Any:
    with Connection(cluster.port(node), encoding="utf-8") as connection:
        return connection.call(command.split())


def timeouts(cluster: LocalCluster) -> list[str]:
    return [call(cluster, node, "CONFIG GET timeout")[1] for node in cluster.running]


@pytest.mark.parametrize("name", ["EVAL", "EVAL_RO"])
def test_slow_script_has_one_entry_on_every_node(start_cluster: StartCluster, name: str) -> None:
    cluster = start_cluster(faults=False, options={"max-execution-time-ms": 50})
    wait_for_peers(cluster)
    own, other = cluster.followers()
    script = [name, "while true do end", "0"]
    with Connection(cluster.port(own)) as job:
        job.pipeline([["CLIENT", "SETNAME", "job"], script])

    def entries(node: int) -> list[Any]:
        return [entry for entry in call(cluster, node, "SLOWLOG GET -1") if entry[3] == script]

    [[_, _, microseconds, _, *client]] = entries(own)
    assert microseconds >= 50_000
    assert client == [job.address, "job"]
    assert f"{name.lower()}:calls=1,usec={microseconds}," in call(cluster, own, "INFO commandstats")
    assert all(entries(node) == entries(own) for node in cluster.ids)
    assert call(cluster, other, "SLOWLOG LEN") >= 1
    assert call(cluster, other, "SLOWLOG RESET") == "OK"
    assert entries(own) == []


def test_member_that_misses_a_change_is_reported(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    wait_for_peers(cluster)
    assert call(cluster, 2, "CONFIG SET timeout 100") == "OK"
    assert "failed" in str(call(cluster, 2, "CONFIG SET timeout 5 maxclients none"))
    assert timeouts(cluster) == ["100"] * 3

    def is_reported() -> bool:
        return "idle-timeout-ms is 0 on node 3" in str(call(cluster, 1, "KV.STATUS"))

    cluster.kill(3)
    assert call(cluster, 1, "CONFIG SET timeout 200") == "OK"
    cluster.restart(3)
    wait_for_peers(cluster)
    cluster.wait_for(is_reported, what="the warning")
    assert timeouts(cluster) == ["200", "200", "0"]
    assert call(cluster, 1, "CONFIG SET timeout 200") == "OK"
    cluster.wait_for(lambda: not is_reported(), what="equal settings")


def test_other_nodes_need_the_permission_and_reveal_no_password(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    password = tmp_path / "password"
    password.write_text("sesame")
    cluster = start_cluster(faults=False, options={**LOG_ALL, "requirepass-file": str(password)})
    wait_for_peers(cluster)
    with cluster.node_client(1) as admin:
        admin.execute_command("ACL", "SETUSER", "app", "on", ">sesame", "+@all", "-@admin")
        admin.config_set("requirepass", "sesame")
        admin.config_set("timeout", 100, "requirepass", "sesame")
    with cluster.node_client(2, username="app") as app:
        for command in ("SLOWLOG GET", "SLOWLOG LEN", "SLOWLOG RESET", "CONFIG SET timeout 5"):
            with pytest.raises(redis.exceptions.NoPermissionError):
                app.execute_command(command)
    with cluster.node_client(3) as admin:
        assert admin.config_get("timeout") == {"timeout": "100"}
        commands = [entry["command"] for entry in admin.slowlog_get(-1)]
    assert b"CONFIG SET requirepass (redacted)" in commands
    assert "sesame" not in str(commands)
