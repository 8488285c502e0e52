"""Nodes that have run alone get peers. No empty cluster serves in place of the data."""

import shutil
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial

import pytest

from kvcluster import Client, LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import NodeProcess, plan_node
from kvcluster.testing.disk_faults import EXIT_STORAGE
from tests.py.support.clusters import CALL_SECONDS, StartCluster
from tests.py.support.processes import kvcluster


@contextmanager
def running_empty(cluster: LocalCluster, node: int, **flags: str) -> Iterator[None]:
    """Runs a stopped node without `peers` on an empty directory."""
    shutil.rmtree(cluster.data_dir(node))
    spec = plan_node(
        node,
        program=find_binary("kvstore"),
        directory=cluster.directory,
        port=cluster.port(node),
        peers={},
        flags={"log-format": "json", **flags},
    )
    process = NodeProcess(spec)
    try:
        yield
        assert process.terminate(CALL_SECONDS) == 0
    finally:
        process.kill()


def execute(cluster: LocalCluster, node: int, *command: str) -> object:
    with Client(cluster.address(node), timeout=CALL_SECONDS) as client:
        return client.execute_command(*command)


@contextmanager
def running_alone(cluster: LocalCluster, node: int, *command: str) -> Iterator[None]:
    with running_empty(cluster, node):
        execute(cluster, node, *command)
        yield


def joining(cluster: LocalCluster, node: int, *listed: int) -> AbstractContextManager[None]:
    return running_empty(cluster, node, join=",".join(map(cluster.address, listed)))


def run_alone(cluster: LocalCluster, node: int, *command: str) -> None:
    with running_alone(cluster, node, *command):
        pass


@pytest.fixture
def stopped(start_cluster: StartCluster) -> LocalCluster:
    """Three stopped nodes that list each other. Node 1 has run alone, and has a key."""
    cluster = start_cluster(faults=False)
    cluster.kill_all()
    run_alone(cluster, 1, "SET", "order", "paid")
    run_alone(cluster, 3, "SAVE")
    return cluster


def is_ready(cluster: LocalCluster, node: int) -> bool:
    return cluster.status(node).ready


def assert_all_serve_the_data(cluster: LocalCluster) -> None:
    cluster.wait_for(lambda: all(cluster.status(n).ready for n in cluster.ids), what="all nodes")
    for node in cluster.ids:
        with cluster.node_client(node) as client:
            assert client.get("order") == b"paid"


def test_unused_nodes_join_the_node_with_data(stopped: LocalCluster) -> None:
    run_alone(stopped, 2, "DBSIZE")
    for node in (2, 3):
        stopped.restart(node)
    stopped.wait_for(lambda: "cannot be reached" in stopped.status(2).message, what="the wait")
    stopped.restart(1)
    assert_all_serve_the_data(stopped)


def test_status_waits_until_the_peers_have_joined(stopped: LocalCluster) -> None:
    def status(wait: str) -> tuple[int, bool]:
        result = kvcluster("status", "--nodes", stopped.address(1), "--wait", wait)
        return result.returncode, "is listed in peers, but has not joined" in result.stdout

    shutil.rmtree(stopped.data_dir(2))
    for node in (1, 2):
        stopped.restart(node)
        stopped.wait_for(partial(is_ready, stopped, node), what=f"node {node}")
        assert status("1s") == (1, True)
    stopped.restart(3)
    assert status("1m") == (0, False)


@pytest.mark.parametrize("order", [(1, 2, 3), (3, 2, 1), (2, 1, 3)], ids=str)
def test_rolling_restart_keeps_the_data(
    start_cluster: StartCluster, order: tuple[int, ...]
) -> None:
    cluster = start_cluster(faults=False)
    cluster.kill_all()
    with ExitStack() as stack:
        alone = {node: stack.enter_context(ExitStack()) for node in cluster.ids}
        for node in cluster.ids:
            command = ("SET", "order", "paid") if node == 1 else ("DBSIZE",)
            alone[node].enter_context(running_alone(cluster, node, *command))
        for node in order:
            alone[node].close()
            cluster.restart(node)
            cluster.wait_for(partial(is_ready, cluster, node), what=f"node {node}")
            with cluster.node_client(node) as client:
                assert client.get("order") == b"paid"
    assert_all_serve_the_data(cluster)


def test_empty_nodes_join_a_running_unused_node(stopped: LocalCluster) -> None:
    """A StatefulSet that grows restarts its first pod only after the new ones are ready."""
    for node in (2, 3):
        shutil.rmtree(stopped.data_dir(node))
    with running_alone(stopped, 1, "DBSIZE"):
        for node in (2, 3):
            stopped.restart(node)
        stopped.wait_for(lambda: all(stopped.status(n).ready for n in (2, 3)), what="the joins")


def test_join_prefers_the_node_with_data(stopped: LocalCluster) -> None:
    with (
        running_alone(stopped, 3, "DBSIZE"),
        running_alone(stopped, 1, "SET", "order", "paid"),
        joining(stopped, 2, 3, 1),
    ):
        assert execute(stopped, 2, "GET", "order") == b"paid"
        with Client(stopped.address(3), timeout=CALL_SECONDS) as unused:
            assert len(unused.execute_command("KV.MEMBER", "LIST")) == 1


def test_join_waits_for_a_listed_node_that_is_down(stopped: LocalCluster) -> None:
    def is_refused() -> bool:
        return any("never took a write" in event.message for event in stopped.timeline())

    with running_alone(stopped, 3, "DBSIZE"), joining(stopped, 2, 1, 3):
        stopped.wait_for(is_refused, what="the refusal of node 3")
        stopped.restart(1)
        assert execute(stopped, 2, "GET", "order") == b"paid"


def test_join_accepts_an_unused_node_if_the_others_are_empty(stopped: LocalCluster) -> None:
    with (
        running_alone(stopped, 1, "DBSIZE"),
        joining(stopped, 3, 1, 1, 2, 3),
        joining(stopped, 2, 1, 2, 3),
    ):
        assert [execute(stopped, node, "INCR", "count") for node in (2, 3, 1)] == [1, 2, 3]


@pytest.mark.parametrize("write", ["SET order open", "ACL SETUSER app", "CONFIG SET maxmemory 1gb"])
def test_second_node_with_data_stops_and_its_advice_works(
    stopped: LocalCluster, write: str
) -> None:
    run_alone(stopped, 2, *write.split())
    stopped.restart(1)
    stopped.wait_for(lambda: stopped.status(1).ready, what="service while the peers are down")
    stopped.restart(2)
    assert stopped.wait_for_exit(2) == EXIT_STORAGE
    assert any("node 1 has another cluster" in event.message for event in stopped.timeline())
    assert stopped.status(1).ready

    shutil.rmtree(stopped.data_dir(2))
    for node in (2, 3):
        stopped.restart(node)
    assert_all_serve_the_data(stopped)
