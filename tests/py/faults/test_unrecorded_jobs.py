"""A job returns if an outage keeps its worker from recording it. See docs/guides/job-queues.md."""

import socket
from typing import Any

import pytest

from kvcluster import LocalCluster
from tests.harness.pops import held_pops, wait_for_pending_pops
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import (
    LONG_ABSENCE_MS,
    call_after_return,
    replies_until_closed,
    serve_without,
    start_steady,
)
from tests.py.support.timing import SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")


def push_job(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        client.rpush("jobs", "job")


def receive_job(worker: socket.socket) -> None:
    """Reads the replies of a stalled worker. Its node then starts to confirm the pop."""
    tail = b""
    while not tail.endswith(b"$3\r\njob\r\n"):
        received = worker.recv(1 << 20)
        assert received, "the node closed the connection"
        tail = tail[-16:] + received


def settled_jobs(cluster: LocalCluster, node: int) -> Any:
    call_after_return(cluster, node, "PING")
    wait_for_pending_pops(cluster, node, 0)
    return call_after_return(cluster, node, "LRANGE", "jobs", "0", "-1")


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("scope", ["node", "cluster"])
def test_job_returns_if_its_node_fails_the_worker(
    start_cluster: StartCluster, role: str, scope: str
) -> None:
    """Celery records a job on a second connection, and drops the job if that fails."""
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options={"leader-wait-ms": 2000})
    push_job(cluster)
    node = cluster.wait_for_leader() if role == "leader" else cluster.followers()[0]
    with held_pops(cluster, node, "BLPOP jobs 0") as worker:
        if scope == "node":
            cluster.isolate(node)
        else:
            cluster.partition()
        receive_job(worker)
        cluster.wait_for(lambda: not cluster.status(node).leader, what="the outage")
        with Connection(cluster.port(node)) as recorder:
            assert str(recorder.call(["RPUSH", "unacked", "job"])).startswith("LOADING")
        cluster.heal()
        assert settled_jobs(cluster, node) == [b"job"]
        assert worker.recv(1) == b""


def test_job_returns_after_a_long_absence(start_cluster: StartCluster) -> None:
    """The absence ends before the leader would return the pop by itself, after 5 s."""
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)
    push_job(cluster)
    node = cluster.followers()[0]
    with (
        Connection(cluster.port(node)) as recorder,
        held_pops(cluster, node, "BLPOP jobs 0") as worker,
    ):
        cluster.isolate(node)
        receive_job(worker)
        recorder.send([["RPUSH", "unacked", "job"]])
        serve_without(cluster, node, LONG_ABSENCE_MS)
        cluster.heal()
        assert settled_jobs(cluster, node) == [b"job"]
        assert replies_until_closed(recorder) == []
    assert call_after_return(cluster, node, "EXISTS", "unacked") == 0


def test_dropped_write_returns_no_job_of_another_connection(start_cluster: StartCluster) -> None:
    cluster, node = start_steady(start_cluster), 2
    push_job(cluster)
    with held_pops(cluster, node, "BLPOP jobs 0") as worker:
        cluster.isolate(node)
        receive_job(worker)
        with Connection(cluster.port(node)) as other:
            other.send([["SET", "dropped", "v"]])
        serve_without(cluster, node, 1000)
        cluster.heal()
        assert call_after_return(cluster, node, "GET", "dropped") is None
        assert settled_jobs(cluster, node) == []
