"""The link fault model, the proxy, and real nodes on faulty links."""

import os
import socket
import time
from contextlib import ExitStack, closing
from typing import Any

import pytest

from kvcluster import Client, LocalCluster, Unavailable
from kvcluster.client.retry import NO_REPLY
from kvcluster.process.node import NodeProcess
from kvcluster.process.sockets import has_socket, socket_inode
from kvcluster.testing.link_faults import NO_FAULTS, Channel, LinkQuality
from kvcluster.testing.link_proxy import LinkProxy
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.processes import forked_child
from tests.py.support.timing import BEYOND_ELECTION_MS, SHORT_ELECTION_MS

pytestmark = pytest.mark.usefixtures("data_in_memory")


def test_fault_free_link_passes_data_unchanged() -> None:
    channel = Channel(seed=1)
    assert channel.maybe_corrupt(NO_FAULTS, b"data") == b"data"
    assert not channel.should_reset(NO_FAULTS)
    assert channel.arrival_time(NO_FAULTS, 5.0, 100) == 5.0


def test_jitter_preserves_order() -> None:
    channel = Channel(seed=1)
    quality = LinkQuality(delay_ms=10, jitter_ms=100)
    arrivals = [channel.arrival_time(quality, number / 1000, 10) for number in range(100)]
    assert arrivals == sorted(arrivals)
    assert all(0.01 <= arrival - number / 1000 <= 0.2 for number, arrival in enumerate(arrivals))


def test_bandwidth_limit_spaces_arrivals() -> None:
    channel = Channel(seed=1)
    quality = LinkQuality(bytes_per_second=1000, delay_ms=500)
    assert [channel.arrival_time(quality, 0.0, 100) for _ in range(3)] == pytest.approx(
        [0.6, 0.7, 0.8]
    )


def test_corruption_flips_one_bit() -> None:
    data = bytes(range(100))
    corrupted = Channel(seed=1).maybe_corrupt(LinkQuality(corrupt_ratio=1), data)
    bits = sum((one ^ other).bit_count() for one, other in zip(data, corrupted, strict=True))
    assert (len(corrupted), bits) == (100, 1)


def test_faults_are_deterministic_per_seed() -> None:
    quality = LinkQuality(drop_ratio=0.5)
    runs = [
        [channel.should_reset(quality) for _ in range(50)]
        for channel in (Channel(7), Channel(7), Channel(8))
    ]
    assert runs[0] == runs[1] != runs[2]


@pytest.mark.parametrize(
    "invalid",
    [{"drop_ratio": 1.5}, {"corrupt_ratio": -1}, {"delay_ms": -1}, {"bytes_per_second": 0}],
)
def test_invalid_link_quality_is_rejected(invalid: dict[str, float]) -> None:
    with pytest.raises(ValueError):
        LinkQuality(**invalid)


@pytest.mark.parametrize("has_sock_diag", [True, False])
def test_owner_of_connection_is_found(monkeypatch: pytest.MonkeyPatch, has_sock_diag: bool) -> None:
    if not has_sock_diag:
        monkeypatch.setattr(socket, "AF_NETLINK", socket.AF_UNSPEC)
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as client:
            addresses = client.getsockname(), client.getpeername()
            inode = socket_inode(*addresses)
            assert inode == os.fstat(client.fileno()).st_ino
            assert has_socket(os.getpid(), inode)
            assert not has_socket(os.getppid(), inode)
        assert socket_inode(*addresses) == 0


def add_routes(proxy: LinkProxy, target: socket.socket) -> int:
    """Routes nodes 1 and 2 to the target, and returns the proxy port of node 2.

    The test process impersonates node 1.
    """
    port = target.getsockname()[1]
    proxy.add(1, port)
    proxy.set_pid(1, os.getpid())
    return proxy.add(2, port)


def is_closed_by_peer(connection: socket.socket) -> bool:
    """Whether the peer closes the connection."""
    connection.settimeout(10.0)
    try:
        while connection.recv(65536):
            pass
    except ConnectionError:
        return True
    except TimeoutError:
        return False
    return True


def test_close_drops_connections_to_stalled_target() -> None:
    with socket.create_server(("127.0.0.1", 0)) as target:
        proxy = LinkProxy()
        with socket.create_connection(("127.0.0.1", add_routes(proxy, target))) as sender:
            sender.settimeout(0.2)
            with pytest.raises(TimeoutError):
                while True:
                    sender.sendall(bytes(1 << 20))
            accepted, _ = target.accept()
            with accepted:
                proxy.close()
                assert is_closed_by_peer(sender)
                assert is_closed_by_peer(accepted)


def test_close_drops_newly_accepted_connection() -> None:
    with socket.create_server(("127.0.0.1", 0)) as target:
        proxy = LinkProxy()
        with socket.create_connection(("127.0.0.1", add_routes(proxy, target))) as sender:
            proxy.close()
            assert is_closed_by_peer(sender)


def test_close_drops_connections_inherited_by_fork() -> None:
    with socket.create_server(("127.0.0.1", 0)) as target:
        proxy = LinkProxy()
        port = add_routes(proxy, target)
        with socket.create_connection(("127.0.0.1", port)) as sender:
            accepted, _ = target.accept()
            with accepted, forked_child():
                proxy.close()
                assert is_closed_by_peer(sender)
                assert is_closed_by_peer(accepted)
                with pytest.raises(ConnectionRefusedError):
                    socket.create_connection(("127.0.0.1", port), timeout=5).close()


def test_cut_link_keeps_only_newest_connection() -> None:
    with socket.create_server(("127.0.0.1", 0)) as target, ExitStack() as stack:
        proxy = stack.enter_context(closing(LinkProxy()))
        address = ("127.0.0.1", add_routes(proxy, target))
        proxy.cut([(1, 2)])
        # With this many, concurrent lookups of their owner would finish out of order.
        *older, newest = (stack.enter_context(socket.create_connection(address)) for _ in range(50))
        assert all(map(is_closed_by_peer, older))
        proxy.heal()
        newest.sendall(b"hello")
        accepted = stack.enter_context(target.accept()[0])
        accepted.settimeout(10.0)
        assert accepted.recv(100) == b"hello"


def test_connection_made_during_a_slow_launch_is_attributed(
    cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def has_found_leader_or_timed_out() -> bool:
        status = cluster.status(node)
        return bool(status.leader) or "candidate" in status.role

    def launch_slowly(*args: Any, **options: Any) -> NodeProcess:
        process = NodeProcess(*args, **options)
        wait_until(has_found_leader_or_timed_out, "the first connections", retry_on=Unavailable)
        launched.append(time.monotonic())
        return process

    launched: list[float] = []
    leader, node = cluster.wait_for_leader(), cluster.followers()[0]
    cluster.kill(node)
    monkeypatch.setattr("kvcluster.testing.local_nodes.NodeProcess", launch_slowly)
    cluster.restart(node)
    cluster.wait_for(lambda: cluster.arrivals(node, leader)[-1] > launched[0], what="an arrival")


def test_links_work_while_the_test_holds_the_gil(cluster: LocalCluster) -> None:
    leader, follower = cluster.wait_for_leader(), cluster.followers()[0]

    def has_arrival_during_call() -> bool:
        start = time.monotonic()
        sum(range(20_000_000))
        third = (time.monotonic() - start) / 3
        return any(third < at - start < 2 * third for at in cluster.arrivals(leader, follower))

    cluster.wait_for(has_arrival_during_call, what="waiting for a heartbeat")


def test_unknown_link_is_rejected(cluster: LocalCluster) -> None:
    with pytest.raises(ValueError, match="no link from node 1 to node 9"):
        cluster.cut(1, 9)
    cluster.heal()


def write_keys(client: Client, prefix: str, count: int = 50) -> None:
    for number in range(count):
        client.put(f"{prefix}{number}", b"x" * 500)


def test_writes_succeed_despite_delay_and_jitter(cluster: LocalCluster, client: Client) -> None:
    cluster.delay(5, 20)
    write_keys(client, "k", 20)
    cluster.heal()
    assert cluster.assert_hashes_equal().keys == 20


def test_bit_flips_cause_no_data_loss_or_corruption(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)  # The faults cause elections.
    cluster.corrupt(0.05)
    with cluster.client() as client:
        write_keys(client, "k")
        cluster.heal()
        cluster.wait_for_leader()
        assert cluster.assert_hashes_equal().keys == 50
        assert [client.get(f"k{number}") for number in range(50)] == [b"x" * 500] * 50


def test_connection_resets_cause_no_data_loss(start_cluster: StartCluster) -> None:
    cluster = start_cluster(election_timeout_ms=SHORT_ELECTION_MS)
    cluster.drop(0.02)
    with cluster.client() as client:
        write_keys(client, "k")
    cluster.heal()
    cluster.wait_for_leader()
    assert cluster.assert_hashes_equal().keys == 50


def test_link_records_arrival_times(cluster: LocalCluster, client: Client) -> None:
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    before = len(cluster.arrivals(leader, follower))
    client.put("k", "v")
    cluster.wait_for(
        lambda: len(cluster.arrivals(leader, follower)) > before, what="waiting for an arrival"
    )
    arrivals = cluster.arrivals(leader, follower)
    assert arrivals == sorted(arrivals)


def test_large_value_replicates_over_slow_link(cluster: LocalCluster, client: Client) -> None:
    cluster.bandwidth(1_000_000)
    client.put("k", b"x" * 200_000)
    cluster.heal()
    cluster.assert_hashes_equal()


def test_large_values_on_slow_links_cause_no_election(
    cluster: LocalCluster, client: Client
) -> None:
    """Heartbeats queue behind entries, so a partial frame must count as a heartbeat."""
    term = cluster.status(cluster.wait_for_leader()).term
    cluster.bandwidth(1_000_000 / (BEYOND_ELECTION_MS / 1000))
    for number in range(sized(brief=2, full=5)):
        client.put(f"k{number}", b"x" * 1_000_000)
    assert cluster.status(cluster.wait_for_leader()).term == term


def test_large_write_is_not_retried_after_attempt_timeout(
    cluster: LocalCluster, caplog: pytest.LogCaptureFixture
) -> None:
    """The write takes at least 1.5 s. A retry would only queue behind it."""
    cluster.bandwidth(2_000_000)
    with cluster.client(timeout=60, attempt_timeout=1) as client:
        client.put("k", "v")
        caplog.clear()
        client.put("k", b"x" * 3_000_000)
        assert NO_REPLY not in caplog.text
        assert client.get("k") == b"x" * 3_000_000


def test_ring_partition_converges_after_heal(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=5)
    cluster.ring()
    cluster.wait_for(
        lambda: {status.role for status in cluster.statuses().values()} != {"leader", "follower"},
        what="a role change caused by the ring partition",
    )
    cluster.heal()
    cluster.wait_for_leader()
    with cluster.client() as client:
        client.put("k", "v")
    cluster.assert_hashes_equal()
