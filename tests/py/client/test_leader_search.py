"""Leader discovery in the client, including fallbacks when the leader is unreachable."""

from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from kvcluster import NotLeader, Unavailable
from kvcluster.client.directory import Directory
from kvcluster.client.request import Request
from kvcluster.client.retry import UNREACHABLE_SECONDS, Outcome
from tests.py.support.fake_cluster import A, B, C, FakeCluster, error, lost, topology


def test_discovers_leader_before_first_command() -> None:
    cluster = FakeCluster(A)
    assert cluster.call_one("GET k", [topology(B, A, C), Outcome([b"v"])]) == b"v"
    assert cluster.contacted == [A, B]
    assert cluster.first_frame(0) == (b"KV.NODES",)


def test_leader_is_cached() -> None:
    cluster = FakeCluster(A)
    cluster.call_one("GET k", [topology(B, A, C), Outcome([b"v"])])
    cluster.call_one("GET k", [Outcome([b"w"])])
    assert cluster.contacted == [A, B, B]


def test_discovers_all_nodes_from_one_seed() -> None:
    cluster = FakeCluster(A)
    cluster.call_one("GET k", [topology(B, A, C), Outcome([b"v"])])
    assert set(cluster.directory.nodes) == {A, B, C}


def test_failover_to_a_node_that_forwards_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    cluster = FakeCluster(A, B)
    cluster.directory.follow(A)
    # B has not noticed yet that its leader failed.
    cluster.call_one("GET k", [lost(sent=False), topology(A, B), Outcome([b"v"])])
    assert caplog.messages[1:] == ["failing over from a:1 to b:2"]
    cluster.call_one("GET k", [topology(B, A), Outcome([b"v"])])
    assert len(caplog.messages) == 2


class Tunnel(FakeCluster):
    """Only A is reachable. The cluster advertises other addresses."""

    ADVERTISED = (B, C, ("d", 4))

    def call(self, *batch: str | Request, answers: Iterable[Outcome]) -> list[Any]:
        def by_address() -> Iterator[Outcome]:
            while True:
                attempt = self.attempts[-1]
                if attempt.address != A:
                    yield lost(sent=False)
                elif attempt.frames[0] == (b"KV.NODES",):
                    yield topology(*self.ADVERTISED)
                else:
                    yield Outcome([b"v"])

        return super().call(*batch, answers=by_address())


def test_one_reachable_node_is_sufficient() -> None:
    cluster = Tunnel(A)
    assert cluster.call_one("GET k", []) == b"v"
    assert cluster.contacted == [A, B, A, A], "should fall back to the reporting node"
    assert cluster.call_one("GET k", []) == b"v"
    assert cluster.contacted[4:] == [A, A], "should skip the unreachable leader"
    cluster.now += UNREACHABLE_SECONDS
    assert cluster.call_one("GET k", []) == b"v"
    assert cluster.contacted[6:] == [A, B, A, A], "should retry the leader periodically"


def test_switches_node_when_fallback_rejects_command() -> None:
    cluster = FakeCluster()
    cluster.directory.follow(A)
    unreachable = lost(sent=False)
    no_leader = error("CLUSTERDOWN no leader: peers are unreachable")
    answers = [unreachable, topology(A, B, C), no_leader, topology(C, B), Outcome([b"v"])]
    assert cluster.call_one("GET k", answers) == b"v"
    first, reporter, rejecting, other, leader = cluster.contacted
    assert (first, leader) == (A, C)
    assert reporter == rejecting != other


def test_skips_fallback_that_lost_its_leader() -> None:
    cluster = FakeCluster()
    cluster.directory.follow(A)
    cluster.call_one("GET k", [lost(sent=False), topology(A, B, C), Outcome([b"v"])])
    no_leader = error("CLUSTERDOWN no leader: peers are unreachable")
    assert cluster.call_one("GET k", [no_leader, Outcome([b"w"])]) == b"w"
    _, reporter, _, retried, other = cluster.contacted
    assert reporter == retried != other


def test_follows_recovered_leader() -> None:
    cluster = FakeCluster(A)
    cluster.directory.follow(A)
    answers = [lost(sent=False), topology(A), Outcome([b"v"])]
    assert cluster.call_one("GET k", answers) == b"v"
    assert cluster.directory.leader == A


def test_avoids_recently_failed_leader() -> None:
    cluster = FakeCluster(A, B)
    cluster.directory.follow(A)
    cluster.call_one("GET k", [lost(sent=True), topology(A, B), Outcome([b"v"])])
    assert cluster.contacted == [A, B, B]


def test_tries_all_nodes_while_leaderless() -> None:
    directory = Directory([A, C, ("d", 4), ("e", 5), B])
    directory.on_leader_report(B, [A], avoid=A)
    tried = [B]
    while len(tried) < 10:
        tried.append(directory.choose(avoid=tried[-1]))
    assert set(tried) == set(directory.nodes)


def test_discovery_respects_timeout() -> None:
    cluster = FakeCluster(timeout=1.5)
    with pytest.raises(Unavailable):
        cluster.call_one("GET k", [])
    assert cluster.now == pytest.approx(1.5, abs=0.01)


def test_not_leader_error_carries_last_redirect() -> None:
    cluster = FakeCluster(A, timeout=0.1)
    redirect = error("READONLY leader=2 address=a:1 node 1 is a follower")
    with pytest.raises(NotLeader) as raised:
        cluster.call_one("GET k", [topology(A)] + [redirect, topology(A)] * 20)
    assert (raised.value.leader, raised.value.address) == (2, A)
    assert raised.value.outcome == "not applied"


def test_stays_on_one_node_without_kv_nodes_permission() -> None:
    cluster = FakeCluster()
    cluster.call_one("GET k", [error("NOPERM no"), Outcome([b"v"])])
    cluster.call_one("GET k", [Outcome([b"v"])])
    assert len(set(cluster.contacted)) == 1
