"""A write that its client has given up on never overtakes that client's later write."""

from contextlib import ExitStack

import pytest

from kvcluster import LocalCluster
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import (
    ENDLESS,
    LONG_ABSENCE_MS,
    call_after_return,
    replies_until_closed,
    serve_without,
    start_steady,
)
from tests.py.support.timing import SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")

# Exceeds the half second after which a delayed write depends on its client.
SHORT_ABSENCE_MS = 800
OLD_WRITES = [["SET", "k", "old"], ["SET", "rest", "of the pipeline"]]


def accepted(cluster: LocalCluster, node: int) -> Connection:
    connection = Connection(cluster.port(node))
    assert connection.call(["SET", "k", "first"]) == b"OK"
    return connection


def assert_not_overtaken(cluster: LocalCluster, node: int) -> None:
    assert call_after_return(cluster, node, "MGET", "k", "rest") == [b"new", None]


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("fault", ["pause", "cut"])
def test_node_runs_nothing_from_before_a_long_absence(
    start_cluster: StartCluster, role: str, fault: str
) -> None:
    """A connection that stays open stands for a hang-up that the fault has hidden."""
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=ENDLESS)
    node = cluster.wait_for_leader() if role == "leader" else cluster.followers()[0]
    with ExitStack() as stack:
        seen, unseen, idle = (stack.enter_context(accepted(cluster, node)) for _ in range(3))
        (LocalCluster.pause if fault == "pause" else LocalCluster.isolate)(cluster, node)
        # A paused node leaves these two in its accept queue.
        late_seen, late_unseen = (
            stack.enter_context(Connection(cluster.port(node))) for _ in range(2)
        )
        for client in (seen, unseen, late_seen, late_unseen):
            client.send(OLD_WRITES)
        seen.close()
        late_seen.close()
        serve_without(cluster, node, LONG_ABSENCE_MS, "SET", "k", "new")
        cluster.heal()
        cluster.resume(node)
        assert_not_overtaken(cluster, node)
        for client in (unseen, late_unseen, idle):
            assert replies_until_closed(client) == []


def test_subscriber_outlasts_a_long_absence_until_it_writes(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)
    node = cluster.followers()[0]
    with Connection(cluster.port(node)) as subscriber:
        subscriber.pipeline([["HELLO", "3"], ["SUBSCRIBE", "news"]])
        cluster.pause(node)
        serve_without(cluster, node, LONG_ABSENCE_MS, "SET", "k", "new")
        cluster.resume(node)
        assert call_after_return(cluster, node, "PUBLISH", "news", "hello") == 1
        assert subscriber.receive() == [b"message", b"news", b"hello"]
        subscriber.send(OLD_WRITES)
        assert replies_until_closed(subscriber) == []
    assert_not_overtaken(cluster, node)


@pytest.mark.parametrize("fault", ["pause", "cut"])
def test_short_absence_drops_only_the_writes_of_clients_that_hung_up(
    start_cluster: StartCluster, fault: str
) -> None:
    cluster, node = start_steady(start_cluster, options=ENDLESS), 2
    with accepted(cluster, node) as patient:
        with accepted(cluster, node) as impatient:
            (LocalCluster.pause if fault == "pause" else LocalCluster.isolate)(cluster, node)
            impatient.send(OLD_WRITES)
        with Connection(cluster.port(node)) as late:
            late.send(OLD_WRITES)
        patient.send([["INCR", "n"]])
        serve_without(cluster, node, SHORT_ABSENCE_MS, "SET", "k", "new")
        cluster.heal()
        cluster.resume(node)
        assert patient.receive() == 1
        assert patient.call(["INCR", "n"]) == 2
    assert_not_overtaken(cluster, node)


def test_client_can_send_and_hang_up_again_after_an_absence(start_cluster: StartCluster) -> None:
    cluster, node = start_steady(start_cluster), 2
    cluster.pause(node)
    serve_without(cluster, node, SHORT_ABSENCE_MS)
    cluster.resume(node)
    assert call_after_return(cluster, node, "GET", "k") is None

    def is_applied() -> bool:  # A stall of the machine is another outage, so this may need a retry.
        with Connection(cluster.port(node)) as sender:
            sender.send([["SET", "k", "v"]])
        return bool(call_after_return(cluster, node, "GET", "k"))

    cluster.wait_for(is_applied, what="the write")


def test_absence_closes_connections_at_every_feature_level(start_cluster: StartCluster) -> None:
    options = {**ENDLESS, "newest-feature-level": 1}
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=options)
    cluster.wait_for_convergence()
    node = cluster.followers()[0]
    with accepted(cluster, node) as unseen:
        cluster.pause(node)
        unseen.send(OLD_WRITES)
        serve_without(cluster, node, LONG_ABSENCE_MS, "SET", "k", "new")
        cluster.resume(node)
        assert_not_overtaken(cluster, node)
        assert replies_until_closed(unseen) == []
