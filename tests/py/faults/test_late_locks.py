"""A lock is not granted after it has expired. See docs/guides/locks.md."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import pytest

from kvcluster import ReplyLost
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import ENDLESS, cut_all_links, outlast_an_election, start_steady
from tests.py.support.timing import SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")

TTL_MS = 1200
LOCK_SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('PEXPIRE', KEYS[1], ARGV[1])"
LOCKS: list[list[list[Any]]] = [
    [["SET", "a", "holder", "NX", "PX", TTL_MS]],
    [["EVAL", LOCK_SCRIPT, 1, "b", TTL_MS]],
    [["MULTI"], ["INCR", "runs"], ["SET", "c", "holder", "PX", TTL_MS], ["EXEC"]],
    [["KV.ONCE", "session", 1, "SET", "in-session", "v", "PX", TTL_MS]],
]
OTHER_WRITES: list[list[list[Any]]] = [
    [["SET", "without-ttl", "v"]],
    [["SET", "long-ttl", "v", "EX", 3600]],
    [["SET", "existing", "v", "PX", TTL_MS]],
]


@pytest.mark.parametrize("node", [1, 2], ids=["leader", "follower"])
def test_late_reply_grants_no_lock(start_cluster: StartCluster, node: int) -> None:
    # The leader accepts the writes of a silent follower for 2.5 heartbeats.
    cluster = start_steady(start_cluster, heartbeat_ms=400, options=ENDLESS)
    writes = LOCKS + OTHER_WRITES
    with ExitStack() as stack:
        leader = stack.enter_context(cluster.node_client(1))
        leader.readonly()
        clients = [stack.enter_context(Connection(cluster.port(node))) for _ in writes]
        assert all(client.call(["PING"]) == b"PONG" for client in clients)
        assert clients[0].call(["SET", "existing", "v"]) == b"OK"
        assert clients[0].call(["SET", "timer", "v", "PX", str(2 * TTL_MS)]) == b"OK"
        cluster.wait_for(lambda: leader.exists("timer"), what="the timer")
        # The writes enter the leader's log, but the node does not learn that they are committed.
        for target in (2, 3) if node == 1 else (node,):
            cluster.cut(1, target)
        # They must arrive together. A later script would wait for the first write to commit.
        cluster.pause(node)
        for client, commands in zip(clients, writes, strict=True):
            client.send(commands)
        cluster.resume(node)
        cluster.wait_for(lambda: not leader.exists("timer"), what="the end of the outage")
        cluster.heal()
        replies = [
            [client.receive() for _ in commands][-1]
            for client, commands in zip(clients, writes, strict=True)
        ]
        codes = [str(each).split()[0] for each in replies[: len(LOCKS)]]
        assert codes == ["UNCERTAIN"] * 3 + ["APPLIED"]
        assert replies[len(LOCKS) :] == [b"OK"] * len(OTHER_WRITES)
        # The connections are still open, so a library has no reason to resend the writes.
        assert [client.call(["GET", "runs"]) for client in clients] == [b"1"] * len(clients)


def outlast_the_ttl(cluster, acquire):
    """Calls `acquire`, and keeps its first write from committing until the TTL has passed."""
    logged = cluster.status(1).last_index
    with ThreadPoolExecutor(1) as pool:
        for target in (2, 3):
            cluster.cut(1, target)
        result = pool.submit(acquire)
        cluster.wait_for(lambda: cluster.status(1).last_index > logged, what="the write")
        expired_at = time.monotonic() + 1.5 * TTL_MS / 1000
        cluster.wait_for(lambda: time.monotonic() > expired_at, what="the end of the TTL")
        cluster.heal()
        return result.result()


def test_client_raises_instead_of_returning_an_expired_lock(start_cluster):
    cluster = start_steady(start_cluster, options=ENDLESS)
    with cluster.client() as client:
        client.set("connected", 1)
        with pytest.raises(ReplyLost, match="may have expired"):
            outlast_the_ttl(cluster, client.lock("lock", timeout=TTL_MS / 1000).acquire)


def test_lock_that_waited_for_a_leader_has_a_fresh_ttl(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS, options=ENDLESS)
    node = cluster.followers()[0]
    cut_all_links(cluster)
    with Connection(cluster.port(node)) as client:
        client.send([["SET", "lock", "holder", "NX", "PX", 2 * TTL_MS]])
        for _ in range(2):
            outlast_an_election(cluster, node)
        cluster.heal()
        assert client.receive() == b"OK"
