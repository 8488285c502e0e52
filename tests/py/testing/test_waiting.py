"""Waits and queries: what they retry, when they give up and what a failure shows."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from kvcluster import NodeFailed, Timeout, Unavailable
from kvcluster.testing import wait_until
from tests.py.support.clusters import PatientCluster, StartCluster


def refuse() -> None:
    raise ConnectionRefusedError("no listener")


def test_timeout_shows_last_error_and_end_of_log(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("first line\n" + "line\n" * 100 + "last line\n")
    with pytest.raises(Timeout, match=r"a reply: timed out .*no listener") as failure:
        wait_until(refuse, "a reply", timeout=0, retry_on=OSError, logs=[tmp_path / "none", log])
    (note,) = failure.value.__notes__
    assert note.endswith("last line")
    assert "first line" not in note


def test_only_listed_errors_are_retried() -> None:
    divisors = iter([0, 0, 2])
    assert wait_until(lambda: 6 // next(divisors), "a quotient", retry_on=ZeroDivisionError) == 3
    with pytest.raises(ConnectionRefusedError):
        wait_until(refuse, "a reply", retry_on=ZeroDivisionError)


def test_exit_of_process_ends_wait() -> None:
    with (
        subprocess.Popen(["sh", "-c", "exit 3"]) as process,
        pytest.raises(NodeFailed, match=r"exited with code 3.*no listener"),
    ):
        wait_until(refuse, "a reply", timeout=float("inf"), retry_on=OSError, process=process)


def test_inner_wait_ends_with_outer_wait() -> None:
    with pytest.raises(Timeout, match="inner"):
        wait_until(lambda: wait_until(bool, "inner", timeout=float("inf")), "outer", timeout=0.01)
    results = iter([False, False, True])
    assert wait_until(lambda: next(results), "a later wait")


def test_crash_during_query_is_reported_with_exit_code(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    os.kill(cluster.pid(1), signal.SIGABRT)
    with pytest.raises(NodeFailed, match="exit code -6"):
        cluster.wait_for(lambda: cluster.status(1).id == 2, what="an impossible status")
    assert cluster.wait_for_exit(1) == -signal.SIGABRT


def test_query_is_repeated_while_node_runs(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    cluster.restart(1)
    assert cluster.status(1).id == 1
    cluster.pause(1)
    with pytest.raises(Unavailable, match="node 1 is paused"):
        cluster.status(1, timeout=float("inf"))
    cluster.kill(1)
    with pytest.raises(Unavailable, match="node 1 is not running"):
        cluster.status(1, timeout=float("inf"))


def test_cluster_timeout_shows_query_error_and_timeline(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    cluster.kill(1)
    with pytest.raises(Unavailable):
        cluster.status(1)
    with pytest.raises(Timeout, match="no reply from node 1") as failure:
        cluster.wait_for_leader(timeout=0)
    timeline, query = failure.value.__notes__
    assert timeline.endswith("harness: node 1 killed with SIGKILL")
    assert "node 1 is not running" in query


def test_error_that_closes_cluster_shows_timeline() -> None:
    with (
        pytest.raises(ConnectionRefusedError, match="The timeline of the cluster"),
        PatientCluster(nodes=1, faults=False),
    ):
        refuse()
