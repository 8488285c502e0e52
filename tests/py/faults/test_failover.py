"""Acknowledged writes are applied exactly once when leaders crash, pause and restart."""

import secrets
import subprocess

import pytest

from kvcluster import Client, LocalCluster
from kvcluster.native.binaries import find_binary
from kvcluster.process.timeline import leaders_by_term
from tests.harness.commands import capture
from tests.py.support.clusters import StartCluster, failover_after
from tests.py.support.timing import wait_for_log


def test_writes_survive_leader_kill(cluster: LocalCluster, client: Client) -> None:
    for number in range(50):
        client.put(f"before:{number}", str(number))
    killed = cluster.wait_for_leader()
    cluster.kill(killed)
    for number in range(50):
        client.put(f"after:{number}", str(number))
    assert cluster.wait_for_leader() != killed
    cluster.restart(killed)
    cluster.wait_for_convergence()
    for node in cluster.ids:
        records = cluster.local_range(node)
        assert len(records) == 100, f"node {node}"
    assert cluster.assert_hashes_equal().keys == 100


def test_election_steps_are_logged(cluster: LocalCluster) -> None:
    killed = cluster.wait_for_leader()
    cluster.kill(killed)
    leader = cluster.wait_for_leader()
    failover = failover_after(cluster, killed)
    assert failover.leader == leader
    assert failover.detected_by == "leader_lost", "the election waited for a timeout"
    events = [event.name for event in cluster.timeline() if event.node == leader]
    for step in ("pre_candidate", "candidate", "vote_received", "became_leader"):
        assert step in events


def test_paused_leader_is_replaced(cluster: LocalCluster, client: Client) -> None:
    client.put("k", "before")
    paused = cluster.wait_for_leader()
    cluster.pause(paused)
    others = set(cluster.ids) - {paused}
    cluster.wait_for_leader(among=others)
    client.put("k", "after")
    cluster.resume(paused)
    cluster.wait_for_convergence()
    assert cluster.status(paused).role == "follower"
    assert cluster.local_range(paused, "k", "l")[0].value == b"after"


def test_at_most_one_leader_per_term(cluster: LocalCluster) -> None:
    def is_logged() -> bool:
        term = cluster.status(cluster.wait_for_leader()).term
        return term in leaders_by_term(cluster.timeline())

    for _ in range(3):
        cluster.restart(cluster.wait_for_leader())
        cluster.wait_for(is_logged, what="the new leader's log line")
    cluster.wait_for_convergence()
    by_term = leaders_by_term(cluster.timeline())
    assert len(by_term) >= 3
    assert all(len(leaders) == 1 for leaders in by_term.values()), by_term


def test_graceful_stop_transfers_leadership(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    assert cluster.stop(leader) == 0
    assert cluster.wait_for_leader() != leader
    names = [event.name for event in cluster.timeline() if event.node == leader]
    assert "transfer_started" in names


def test_data_survives_full_cluster_restart(cluster: LocalCluster, client: Client) -> None:
    client.mset({f"k{number}": str(number) for number in range(200)})
    before = cluster.assert_hashes_equal()
    cluster.kill_all()
    for node in cluster.ids:
        cluster.restart(node)
    cluster.wait_for_leader()
    after = cluster.assert_hashes_equal()
    assert after.keys == before.keys == 200
    assert client.get("k199") == b"199"


@pytest.mark.usefixtures("data_in_memory")
def test_lagging_node_catches_up_from_log(cluster: LocalCluster, client: Client) -> None:
    lagging = cluster.followers()[0]
    cluster.kill(lagging)
    for number in range(500):
        client.put(f"k{number % 50}", str(number))
    cluster.restart(lagging)
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()
    names = {event.name for event in cluster.timeline() if event.node == lagging}
    assert "snapshot_installed" not in names


@pytest.mark.usefixtures("data_in_memory")
def test_lagging_node_catches_up_from_snapshot(start_cluster: StartCluster) -> None:
    cluster = start_cluster(
        options={
            "memtable-bytes": 64 * 1024,
            "wal-checkpoint-bytes": 64 * 1024,
            "retained-log-bytes": 16 * 1024,
        }
    )
    lagging = cluster.followers()[0]
    cluster.kill(lagging)
    with cluster.client() as client:
        for number in range(300):
            client.put(f"k{number % 50}", secrets.token_bytes(2000))
    cluster.wait_for(
        lambda: all(status.first_index > 100 for status in cluster.statuses().values()),
        what="waiting for compacted logs",
    )
    cluster.restart(lagging)
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()
    wait_for_log(cluster, lagging, "snapshot_installed")


def test_retry_is_deduplicated_across_failover(cluster: LocalCluster, client: Client) -> None:
    first = client.execute_command("KV.ONCE", "client-7", 1, "INCR", "sold")
    killed = cluster.wait_for_leader()
    cluster.kill(killed)
    cluster.wait_for_leader()
    with cluster.node_client(cluster.wait_for_leader()) as next_leader:
        second = next_leader.execute_command("KV.ONCE", "client-7", 1, "INCR", "sold")
    assert first == second == 1
    assert client.get("sold") == b"1"


def test_kv_client_session_survives_failover(cluster: LocalCluster) -> None:
    def incr_once() -> subprocess.CompletedProcess[str]:
        args = [str(find_binary("kv_client")), "--nodes", ",".join(cluster.nodes)]
        args += ["--client-id", "client-7", "--seq", "42", "incr", "sold"]
        return subprocess.run(args, capture_output=True, text=True, timeout=30)

    first = incr_once()
    cluster.kill(cluster.wait_for_leader())
    cluster.wait_for_leader()
    second = incr_once()
    assert (first.returncode, first.stdout) == (0, "1\n"), first.stderr
    assert (second.returncode, second.stdout) == (0, "1\n"), second.stderr


def test_stale_sequence_number_is_rejected(client: Client) -> None:
    client.execute_command("KV.ONCE", "client-7", 2, "INCR", "sold")
    with pytest.raises(Exception, match="older than the last one"):
        client.execute_command("KV.ONCE", "client-7", 1, "INCR", "sold")


def test_increments_are_exactly_once_across_failovers(
    cluster: LocalCluster, client: Client
) -> None:
    for _ in range(3):
        for _ in range(20):
            client.incr("counter")
        killed = cluster.wait_for_leader()
        cluster.kill(killed)
        for _ in range(20):
            client.incr("counter")
        cluster.restart(killed)
    assert client.get("counter") == b"120"


@pytest.mark.usefixtures("data_in_memory")
def test_election_test_passes() -> None:
    result = capture(find_binary("election_test"), timeout=100)
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.splitlines()[-1] == "PASS"
