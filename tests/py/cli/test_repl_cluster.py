"""Tests the shell's fault injection and membership commands on a local cluster."""

import os
import signal
from pathlib import Path

from kvcluster.testing import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.shell_driver import ShellDriver


def test_kill_and_restart_leader(managed: ShellDriver) -> None:
    managed.run("SET k before")
    killed = managed.run("kill leader")
    node = killed.split()[1]
    assert "is the leader in term" in killed
    assert managed.run("SET k after") == "OK"
    assert "down" in managed.run("status")
    assert "is not running" in managed.run_failing(f"kill {node}")
    assert "1 of 3 did not respond" in managed.run("hash")
    assert "restarted" in managed.run(f"restart {node}")
    assert "equal at index" in managed.run("hash")
    assert managed.run("GET k") == '"after"'


def test_add_and_remove_node(managed: ShellDriver) -> None:
    managed.run("SET k before")
    assert "node 4 joined as a voter" in managed.run("add")
    assert "has left the cluster" in managed.run("remove leader")
    assert "is the leader in term" in managed.run(
        "partition 4 | " + " ".join(other_nodes(managed, 4))
    )
    assert "is the leader in term" in managed.run("heal")
    assert "equal at index" in managed.run("hash")
    assert managed.run("GET k") == '"before"'


def other_nodes(repl: ShellDriver, node: int) -> list[str]:
    return [str(other) for other in repl.cluster.ids if other != node]


def test_partition_and_heal(managed: ShellDriver) -> None:
    managed.run("transfer 1")
    output = managed.run("partition 1 | 2 3")
    assert "node 1 is the leader" not in output
    assert "is the leader in term" in output
    assert managed.run("SET k in-partition") == "OK"
    assert "no majority" in managed.run("partition 1 | 2 | 3")
    assert "is the leader in term" in managed.run("heal")
    assert "equal at index" in managed.run("hash")
    assert managed.run("GET k") == '"in-partition"'


def test_pause_and_resume(managed: ShellDriver) -> None:
    assert "paused with SIGSTOP" in managed.run("pause 2")
    assert "paused" in managed.run("status")
    assert "already paused" in managed.run_failing("pause 2")
    assert managed.run("SET k v") == "OK"
    assert "resumed" in managed.run("resume 2")
    assert "is not paused" in managed.run_failing("resume 2")
    assert "equal at index" in managed.run("hash")


def test_kv_why_works_without_quorum(managed: ShellDriver) -> None:
    managed.run("kill leader")
    assert "no majority" in managed.run("kill leader")
    managed.cluster.wait_for(
        lambda: "votes" in managed.run("KV.WHY"), what="waiting for a candidate"
    )
    assert "no leader" in managed.run_failing("status")


def test_password_authentication(start_cluster: StartCluster, tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.touch(mode=0o600)
    file.write_text("open sesame\n")
    repl = ShellDriver(start_cluster(faults=False, options={"requirepass-file": str(file)}))
    assert "type AUTH password" in repl.run_failing("SET k v")
    assert "WRONGPASS" in repl.run_failing("AUTH wrong")
    assert repl.run('AUTH "open sesame"') == "OK"
    assert repl.run("SET k v") == "OK"
    repl.router.close()


def test_nodes_are_isolated_from_terminal_signals(managed: ShellDriver) -> None:
    cluster = managed.cluster
    sessions = {os.getsid(cluster.pid(node)) for node in cluster.ids}
    assert len(sessions) == 3
    assert os.getsid(0) not in sessions


def test_node_that_was_killed_from_outside_can_be_removed(managed: ShellDriver) -> None:
    os.kill(managed.cluster.pid(2), signal.SIGKILL)
    wait_until(lambda: 2 not in managed.cluster.running, "the exit")
    assert "node 2 has left the cluster" in managed.run("remove 2")
