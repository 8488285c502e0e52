"""A node that dies by itself fails the test, unless the test expects that exit."""

import os
import signal
from collections.abc import Callable

import pytest

from kvcluster import LocalCluster, NodeFailed
from kvcluster.testing import wait_until
from kvcluster.testing.disk_faults import EXIT_STORAGE, Operation
from tests.py.support.clusters import PatientCluster, StartCluster


def wait_until_down(cluster: LocalCluster, node: int) -> None:
    """Unlike `wait_for_exit`, this does not declare the exit as expected."""
    wait_until(lambda: node not in cluster.running, "the exit")


def crash(cluster: LocalCluster, node: int, number: int = signal.SIGABRT) -> None:
    os.kill(cluster.pid(node), number)
    wait_until_down(cluster, node)


def fail_at_start(cluster: LocalCluster, node: int) -> None:
    cluster.restart(node, options={"frobnicate": 1})
    wait_until_down(cluster, node)


def crash_beside_disk_fault(cluster: LocalCluster, node: int) -> None:
    cluster.break_disk(node, file="no-such-file")
    crash(cluster, node)
    cluster.heal_disk(node)


# Each fault, and a part of its report.
FAULTS: dict[str, tuple[Callable[[LocalCluster, int], None], str]] = {
    "abort": (crash, "exit code -6 (Aborted)"),
    "foreign kill": (lambda cluster, node: crash(cluster, node, signal.SIGKILL), "exit code -9"),
    "error exit": (fail_at_start, "frobnicate"),
    "other exit code than the fault's": (crash_beside_disk_fault, "exit code -6"),
}


@pytest.mark.parametrize("name", FAULTS)
def test_every_check_reports_the_failure(name: str) -> None:
    fault, report = FAULTS[name]
    cluster = PatientCluster().start()
    try:
        cluster.wait_for_convergence()
        fault(cluster, node := cluster.followers()[0])
        for check in (cluster.wait_for_convergence, cluster.assert_hashes_equal, cluster.close):
            with pytest.raises(NodeFailed, match=f"node {node} failed") as failure:
                check()
            assert report in str(failure.value)
    finally:
        cluster.close()
    assert not cluster.directory.exists()


@pytest.mark.parametrize("action", [LocalCluster.kill, LocalCluster.stop, LocalCluster.restart])
def test_later_action_does_not_hide_a_crash(action: Callable[[LocalCluster, int], object]) -> None:
    with pytest.raises(NodeFailed, match="exit code -6"), PatientCluster(1) as cluster:
        crash(cluster, 1)
        action(cluster, 1)


def test_crash_does_not_replace_another_error() -> None:
    with pytest.raises(KeyError, match="node 1 failed"), PatientCluster(1) as cluster:
        crash(cluster, 1)
        raise KeyError


def test_close_in_finally_does_not_replace_another_error() -> None:
    cluster = PatientCluster(1).start()
    with pytest.raises(KeyError, match="node 1 failed"):
        try:
            crash(cluster, 1)
            raise KeyError
        finally:
            cluster.close()


def test_comparison_names_its_nodes(cluster: LocalCluster) -> None:
    assert cluster.assert_hashes_equal().nodes == [1, 2, 3]
    crash(cluster, 2)
    assert cluster.wait_for_exit(2) == -signal.SIGABRT
    assert cluster.assert_hashes_equal().nodes == [1, 3]


def test_expected_exit_covers_only_one_process(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    crash(cluster, 1)
    cluster.wait_for_exit(1)
    cluster.restart(1)
    cluster.wait_for_convergence()
    crash(cluster, 1)
    with pytest.raises(NodeFailed):
        cluster.assert_no_node_failed()
    cluster.restart(1)
    assert cluster.assert_hashes_equal().nodes == [1]


def test_pending_disk_fault_explains_an_exit_after_a_restart(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    cluster.kill(1)
    cluster.break_disk(1, operations=Operation.WRITE)
    cluster.restart(1)
    wait_until_down(cluster, 1)
    assert cluster.exit_code(1) == EXIT_STORAGE
    cluster.assert_no_node_failed()
