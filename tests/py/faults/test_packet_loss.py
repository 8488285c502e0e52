"""A node that has lost packets resumes its links, and answers the writes that have committed."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from kvcluster import NodeFailed
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import (
    ENDLESS,
    LONG_ABSENCE_MS,
    namespaces_available,
    replies_until_closed,
    serve_without,
    start_steady,
)

pytestmark = pytest.mark.usefixtures("data_in_memory")

# Linux retransmits after about 1.5 s, and then not until 3.1 s have passed.
LOSS_SECONDS = 1.9


def test_committed_write_gets_its_reply_after_a_long_absence(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=ENDLESS)
    leader, node = cluster.wait_for_leader(), cluster.followers()[0]
    with cluster.client() as client, Connection(cluster.port(node)) as worker:
        assert worker.call(["RPUSH", "jobs", "first", "second"]) == 2
        cluster.cut(leader, node)
        client.set("backlog", bytes(4 << 20))  # The node needs time to apply the pop.
        worker.send([["LPOP", "jobs"]])
        cluster.wait_for(lambda: client.llen("jobs") == 1, what="the commit of the pop")
        cluster.isolate(node)
        cluster.drop(1, links=[(leader, node)])  # The proxy must lose the leader's reply.
        serve_without(cluster, node, LONG_ABSENCE_MS)
        cluster.heal()
        assert replies_until_closed(worker) == [b"first"]


def test_new_connection_replaces_one_that_has_lost_packets(start_cluster: StartCluster) -> None:
    if not namespaces_available():  # A proxy is no substitute, because it acknowledges packets.
        with pytest.raises(NodeFailed, match=r"namespaces (need|cannot)"):
            start_cluster(network="namespaces")
        return
    cluster, node = start_steady(start_cluster, network="namespaces", options=ENDLESS), 2
    term = cluster.status(1).term
    with cluster.node_client(1) as leader, cluster.node_client(node) as follower:

        def has_switched() -> bool:  # A retransmission may come first, so this may need a retry.
            follower.set("n", 0)
            cluster.cut(node, 1)  # The leader's packets get no acknowledgements.
            with ThreadPoolExecutor() as pool:
                count = pool.submit(follower.incr, "n")
                assert leader.blpop(["nothing"], LOSS_SECONDS) is None
                cluster.heal()
                assert count.result() == 1
            assert leader.get("n") == b"1"
            return "a new connection replaces the old one" in cluster.log(1).read_text()

        cluster.wait_for(has_switched, what="a new connection")
    assert cluster.status(node).term == term
