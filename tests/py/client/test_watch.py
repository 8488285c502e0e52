"""Tests that prefix watches deliver changes in order and without gaps, even when nodes fail."""

import asyncio
import contextlib
import itertools
import socket
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest

from kvcluster import (
    Change,
    Client,
    CommandError,
    Compacted,
    LocalCluster,
    Unavailable,
    Watch,
)
from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.cluster import Cluster
from kvcluster.client.redis_versions import NO_DRIVER_INFO
from kvcluster.client.retry import Policy
from kvcluster.client.watch_state import WatchState
from kvcluster.errors import ConnectionLost
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster


def take(watch: Watch, count: int) -> list[Change]:
    return list(itertools.islice(watch, count))


def summary(changes: list[Change]) -> list[tuple[str, bytes, bytes | None]]:
    return [(change.kind, change.key, change.value) for change in changes]


def test_poll_returns_change_or_times_out(kv: Client) -> None:
    with kv.watch_prefix("a:") as watch:
        start = time.monotonic()
        assert watch.poll(0.1) is None
        assert time.monotonic() - start >= 0.1
        kv.put("a:1", "x")
        change = watch.poll(20.0)
        assert change is not None
        assert change.key == b"a:1"
        assert watch.poll(0) is None


def test_poll_may_exceed_attempt_timeout(shared_cluster: LocalCluster) -> None:
    with (
        Client(shared_cluster.nodes, attempt_timeout=0.1, timeout=20.0) as client,
        client.watch_prefix("silent:") as watch,
    ):
        assert watch.poll(0.5) is None
        client.put("silent:1", "x")
        assert watch.poll(20.0) is not None


def test_nonblocking_poll_returns_received_change(kv: Client) -> None:
    with kv.watch_prefix("a:") as watch:
        kv.put("a:1", "x")
        change = wait_until(lambda: watch.poll(0), "the change")
    assert change.key == b"a:1"


def test_resuming_repeats_partly_delivered_revision(kv: Client) -> None:
    with kv.watch_prefix("t:") as watch:
        kv.pipeline().put("t:1", "1").put("t:2", "2").execute()
        first = next(watch)
        last_revision = watch.revision
    with kv.watch_prefix("t:", from_revision=last_revision + 1) as watch:
        changes = take(watch, 2)
    assert [change.key for change in changes] == [b"t:1", b"t:2"]
    assert changes[0] == first


def test_all_change_kinds_are_delivered_in_order(kv: Client) -> None:
    with kv.watch_prefix("a:") as watch:
        kv.put("a:1", "x")
        kv.put("b:1", "unseen")
        kv.incr("a:n", 5)
        kv.delete("a:1")
        kv.xadd("a:room", {"n": 1}, id="0-*")
        kv.put("a:soon", "y", ttl=0.01)
        changes = take(watch, 6)
    assert summary(changes) == [
        ("put", b"a:1", b"x"),
        ("put", b"a:n", b"5"),
        ("delete", b"a:1", None),
        ("stream", b"a:room", b"0-1"),
        ("put", b"a:soon", b"y"),
        ("expire", b"a:soon", None),
    ]
    revisions = [change.revision for change in changes]
    assert revisions == sorted(set(revisions))


def test_large_value_is_omitted_from_change(kv: Client) -> None:
    max_value = b"x" * 32768
    with kv.watch_prefix("s") as watch:
        kv.put("s", max_value)
        kv.put("s", max_value + b"x")
        kv.put("s", "")
        changes = take(watch, 3)
    assert summary(changes) == [("put", b"s", max_value), ("put", b"s", None), ("put", b"s", b"")]


def test_changes_of_one_entry_share_revision(kv: Client) -> None:
    with kv.watch_prefix() as watch:
        kv.pipeline().put("t:1", "1").put("t:2", "2").delete("t:1").execute()
        changes = take(watch, 3)
    assert summary(changes) == [
        ("put", b"t:1", b"1"),
        ("put", b"t:2", b"2"),
        ("delete", b"t:1", None),
    ]
    assert len({change.revision for change in changes}) == 1


def test_change_revision_matches_write(kv: Client) -> None:
    with kv.watch_prefix("k") as watch:
        revision = kv.cas("k", "1", revision=0)
        [change] = take(watch, 1)
    assert change.revision == revision
    assert watch.revision == revision


def test_watch_from_past_revision(kv: Client) -> None:
    first = kv.cas("k", "1", revision=0)
    assert first is not None
    second = kv.cas("k", "2", revision=first)
    with kv.watch_prefix("k", from_revision=first) as watch:
        assert [change.revision for change in take(watch, 2)] == [first, second]
    with kv.watch_prefix("k", from_revision=second) as watch:
        assert [change.value for change in take(watch, 1)] == [b"2"]


def test_progress_notification_advances_revision(kv: Client) -> None:
    with kv.watch_prefix("nothing:") as watch:
        kv.put("other", "1")
        revision = kv.get_versioned("other")
        assert revision is not None
        reader = threading.Thread(target=take, args=(watch, 1))
        reader.start()
        wait_until(lambda: watch.revision >= revision.revision, "the revision of the other key")
        kv.put("nothing:now", "1")
        reader.join(30)


def test_invalid_watch_is_rejected(kv: Client) -> None:
    with pytest.raises(CommandError, match="watch_prefix"):
        kv.execute_command("kv.watch", "x")
    with pytest.raises(ValueError, match="at least 1"):
        kv.watch_prefix("x", from_revision=0)


def test_evicted_revision_raises_compacted(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={"memory-bytes": 128 * 65536})
    with cluster.client() as client:
        first = client.cas("k", "1", revision=0)
        with client.watch_prefix("k") as slow:
            for _ in range(30):
                client.put("k", "v" * 10_000)
            with pytest.raises(Compacted) as raised:
                client.watch_prefix("k", from_revision=first)
            newest = client.get_versioned("k")
            assert newest is not None and first is not None
            assert first < raised.value.oldest <= newest.revision
            with client.watch_prefix("k", from_revision=raised.value.oldest) as watch:
                assert take(watch, 1)[0].revision == raised.value.oldest
            # The open watch received the changes before they were evicted.
            assert take(slow, 1)[0].revision == first + 1


def test_history_is_rebuilt_from_log_after_restart(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        first = client.cas("k", "1", revision=0)
        assert first is not None
        for value in range(2, 30):
            client.put("k", value)
        cluster.kill_all()
        for node in range(1, 4):
            cluster.restart(node)
        cluster.wait_for_leader()
        with client.watch_prefix("k", from_revision=first) as watch:
            changes = take(watch, 29)
    assert [change.value for change in changes] == [b"%d" % value for value in range(1, 30)]


def test_history_before_checkpoint_survives_restart(start_cluster: StartCluster) -> None:
    """The changes are kept although their log entries were compacted."""
    sizes = {"wal-checkpoint-bytes": 65536, "retained-log-bytes": 1}
    cluster = start_cluster(nodes=1, faults=False, options=sizes)
    written = 0
    with cluster.client() as client:
        first = client.cas("k", "0:", revision=0)
        assert first is not None
        for _ in range(2):  # The second restart must keep the history that the first recovered.
            first_index = cluster.status(1).first_index
            while cluster.status(1).first_index < first_index + 50:
                written += 1
                assert written < 2000, "no checkpoint was taken"
                client.put("k", f"{written}:" + "v" * 2000)
            cluster.kill(1)
            cluster.restart(1)
            cluster.wait_for_leader()
        with client.watch_prefix("k", from_revision=first) as watch:
            changes = take(watch, written + 1)
    numbers = [int((change.value or b"").partition(b":")[0]) for change in changes]
    assert numbers == list(range(written + 1))


def test_watch_has_no_gaps_across_node_failures(cluster: LocalCluster) -> None:
    """Kills each node in turn under concurrent writes. Every change must arrive exactly once."""
    writes = 150
    keys = ["w:a", "w:b", "w:c"]
    changes: list[Change] = []
    with cluster.client(timeout=60) as client, client.watch_prefix("w:") as watch:

        def write(key: str) -> None:
            for _ in range(writes):
                client.incr(key)

        def read() -> None:
            changes.extend(take(watch, writes * len(keys)))

        threads = [threading.Thread(target=write, args=(key,)) for key in keys]
        threads.append(threading.Thread(target=read, daemon=True))
        for thread in threads:
            thread.start()
        for node in range(1, 4):
            cluster.wait_for_leader()
            cluster.kill(node)
            cluster.restart(node)
        for thread in threads:
            thread.join()
    by_key: dict[bytes, list[int]] = defaultdict(list)
    for change in changes:
        assert change.value is not None
        by_key[change.key].append(int(change.value))
    assert by_key == {key.encode(): list(range(1, writes + 1)) for key in keys}
    revisions = [change.revision for change in changes]
    assert revisions == sorted(set(revisions))


def test_watch_leaves_partitioned_node(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        leader = cluster.wait_for_leader()
        isolated = next(node for node in (1, 2, 3) if node != leader)
        with (
            Client([cluster.nodes[isolated - 1]], timeout=60, attempt_timeout=0.3) as other,
            other.watch_prefix("k") as watch,
        ):
            cluster.isolate(isolated)
            client.put("k", "1")
            assert [change.value for change in take(watch, 1)] == [b"1"]
            cluster.heal()


def test_short_polls_leave_partitioned_node(cluster: LocalCluster) -> None:
    with cluster.client() as client:
        leader = cluster.wait_for_leader()
        isolated = next(node for node in (1, 2, 3) if node != leader)
        with (
            Client([cluster.nodes[isolated - 1]], timeout=60, attempt_timeout=0.3) as other,
            other.watch_prefix("k") as watch,
        ):
            cluster.isolate(isolated)
            client.put("k", "1")
            change = cluster.wait_for(lambda: watch.poll(0.05), what="the change", timeout=30)
            assert change.value == b"1"


async def test_cancelled_reads_leave_partitioned_node(
    cluster: LocalCluster,
) -> None:
    leader = cluster.wait_for_leader()
    isolated = next(node for node in (1, 2, 3) if node != leader)
    watcher = AsyncClient([cluster.nodes[isolated - 1]], timeout=60, attempt_timeout=0.3)
    async with cluster.async_client() as client, watcher as other, other.watch_prefix("k") as watch:
        cluster.isolate(isolated)
        await client.put("k", "1")
        change = None
        async with asyncio.timeout(30):
            while change is None:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(0.2):
                        change = await anext(watch)
    assert change.value == b"1"


def test_watch_without_nodes_is_unavailable(cluster: LocalCluster) -> None:
    with cluster.client(timeout=1.0) as client, client.watch_prefix("k") as watch:
        cluster.kill_all()
        with pytest.raises(Unavailable, match="no node served the watch"):
            take(watch, 1)


async def test_asyncio_watch_receives_changes(shared_cluster: LocalCluster) -> None:
    async with AsyncClient(shared_cluster.nodes) as client, client.watch_prefix("async:") as watch:
        await client.put("async:1", "x")
        await client.put("async:2", "y")
        changes = [await anext(watch), await anext(watch)]
        assert [(change.key, change.value) for change in changes] == [
            (b"async:1", b"x"),
            (b"async:2", b"y"),
        ]
        async with client.watch_prefix("async:", from_revision=changes[1].revision) as resumed:
            assert await anext(resumed) == changes[1]


async def test_close_wakes_reader_task(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        async with client.watch_prefix("closed:") as watch:
            reader = asyncio.create_task(anext(watch, None))
            await client.put("elsewhere", "x")  # Gives the reader time to block.
        assert await asyncio.wait_for(reader, 20) is None


async def test_asyncio_watch_survives_failover(cluster: LocalCluster) -> None:
    async with cluster.async_client() as client, client.watch_prefix("n") as watch:
        for _ in range(20):
            await client.incr("n")
        await asyncio.to_thread(cluster.kill, cluster.wait_for_leader())
        for _ in range(20):
            await client.incr("n")
        values = [int((await anext(watch)).value or 0) for _ in range(40)]
    assert values == list(range(1, 41))


def test_slow_push_does_not_time_out() -> None:
    """A fake node sends one push, which takes longer than `attempt_timeout`."""
    push = b">4\r\n$8\r\nkv.watch\r\n$1\r\nk\r\n:1\r\n*1\r\n*3\r\n$3\r\nput\r\n$1\r\nk\r\n$40\r\n"
    push += b"v" * 40 + b"\r\n"
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as other:

        def handshake() -> socket.socket:
            node, _ = server.accept()
            node.recv(1000)  # KV.HELLO
            node.sendall(b"+OK\r\n")
            node.recv(1000)  # HELLO
            node.sendall(b"%1\r\n+proto\r\n:3\r\n")
            node.recv(1000)  # KV.NODES, KV.WATCH
            node.sendall(b"*0\r\n:1\r\n")
            return node

        accepted = other.submit(handshake)
        client = Client([server.getsockname()], attempt_timeout=2, driver_info=NO_DRIVER_INFO)
        with client, client.watch_prefix("k") as watch, accepted.result() as node:
            for offset in range(len(push) - 1):
                node.sendall(push[offset : offset + 1])
                assert watch.poll(0.05) is None
            node.sendall(push[-1:])
            change = watch.poll(20.0)
    assert change is not None
    assert change.value == b"v" * 40


async def test_asyncio_nonblocking_poll_decodes_change(shared_cluster: LocalCluster) -> None:
    client = shared_cluster.async_client(protocol=2, decode_responses=True)
    async with client, client.watch_prefix("poll") as watch, asyncio.timeout(30):
        assert await watch.poll(0) is None
        await client.put("poll", "v")
        while (change := await watch.poll(0)) is None:
            pass
    assert repr(change.value) == "'v'"


class EstablishedWatch:
    """The state of a watch that starts at revision 7, with a fake clock."""

    def __init__(self) -> None:
        self.now = 0.0
        cluster = Cluster([("a", 1)], None, Policy())
        self.state = WatchState("p", None, cluster, Client().get_encoder(), lambda: self.now)
        self.state.next_node()
        self.state.on_connect(None)
        self.receive("*2 *2 +a :1 *2 +b :2 :7")

    def receive(self, lines: str) -> None:
        self.state.on_receive(lines.replace(" ", "\r\n").encode() + b"\r\n")

    def time_out(self) -> object:
        self.now += 1
        return self.state.on_receive(None)

    def fail_at(self, now: float) -> None:
        self.now = now
        assert self.state.on_error(OSError("reset")) <= 0.2
        self.state.next_node()


def test_watch_resumes_on_discovered_node() -> None:
    state = EstablishedWatch().state
    assert (state.revision, state.next_node()) == (6, ("b", 2))
    assert state.on_connect(None)[1] == (b"KV.WATCH", b"p", b"FROM", b"7")


def test_each_byte_of_a_push_restarts_the_timeout() -> None:
    watch = EstablishedWatch()
    for byte in b">4 $8 kv.watch $1 p :7 *1 *3 $3 put $1 p $5 value ".replace(b" ", b"\r\n"):
        watch.now += 0.9 * watch.state.policy.attempt_timeout
        assert watch.state.on_receive(None) == []
        assert not watch.state.changes
        watch.state.on_receive(bytes([byte]))
    assert list(watch.state.changes) == [Change(7, "put", b"p", b"value")]


def test_silent_node_is_probed_once() -> None:
    watch = EstablishedWatch()
    assert watch.time_out() == [(b"EXISTS", b"kvcluster:probe")]
    with pytest.raises(ConnectionLost, match="no reply"):
        watch.time_out()


def test_watch_leaves_node_only_if_it_has_no_leader() -> None:
    watch = EstablishedWatch()
    for reply in "-MOVED", "-NOPERM":
        watch.time_out()
        watch.receive(reply)
    watch.time_out()
    with pytest.raises(ConnectionLost, match="CLUSTERDOWN"):
        watch.receive("-CLUSTERDOWN")


def test_watch_timeout_starts_at_first_failure() -> None:
    watch = EstablishedWatch()
    watch.fail_at(100.0)
    watch.fail_at(104.0)
    with pytest.raises(Unavailable, match=r"within 5\.0 s: a:1: reset; b:2: reset"):
        watch.fail_at(105.0)
    watch.fail_at(106.0)
