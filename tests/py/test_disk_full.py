"""Real file systems that fill up: each node has a small one of its own, which a ballast file fills
to the last byte."""

import functools
import random
import shlex
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from conftest import StartCluster
from kvcluster import Client, KvError, LocalCluster, StorageError, Timeout
from kvcluster.binaries import find_binary
from kvcluster.replies import mapping

DISK_BYTES = 24 << 20
PAYLOAD = b"x" * 2000
# Small files; writes are refused below 2 MiB of room.
SMALL: dict[str, str | int] = {
    "wal-segment-bytes": 1 << 20,
    "memtable-bytes": 1 << 20,
    "min-free-disk-bytes": 2 << 20,
}

# A mount namespace of the node's own, so that nothing is left when the node ends: as anybody where
# users may make namespaces, else as root.
WAYS = (["unshare", "--user", "--map-root-user", "--mount"], ["unshare", "--mount"])
MOUNT = f'mount -t tmpfs -o size={DISK_BYTES},mode=700 small "$0" && exec "$@"'
WRAPPER = """#!/bin/sh
for word; do
  if [ "$previous" = --data-dir ]; then directory=$word; fi
  previous=$word
done
mkdir -p "$directory"
exec {way} sh -c '{mount}' "$directory" {program} "$@"
"""


class Ballast:
    """Takes all the room that a node's file system has."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster

    def _path(self, node: int) -> Path:
        inside = Path(f"/proc/{self._cluster.pid(node)}/root")
        return inside / self._cluster.data_dir(node).relative_to("/") / "ballast"

    def fill(self, node: int) -> None:
        with self._path(node).open("wb", buffering=0) as file:
            for size in (1 << 20, 4096):
                try:
                    while True:
                        file.write(bytes(size))
                except OSError:
                    continue

    def free(self, node: int) -> None:
        self._path(node).unlink()


class PretendedBallast:
    """The same by the library that makes disks fail, where nobody may mount."""

    def __init__(self, cluster: LocalCluster) -> None:
        self.fill = cluster.fill_disk
        self.free = cluster.free_disk


def way_to_mount(folder: Path) -> list[str] | None:
    for way in WAYS:
        done = subprocess.run(
            [*way, "sh", "-c", MOUNT, str(folder), "true"], capture_output=True, check=False
        )
        if done.returncode == 0:
            return way
    return None


StartSmall = Callable[..., tuple[LocalCluster, Ballast | PretendedBallast]]


@pytest.fixture
def start_small(start_cluster: StartCluster, tmp_path: Path) -> StartSmall:
    """Three nodes on small file systems, with more flags."""

    def start(**flags: int) -> tuple[LocalCluster, Ballast | PretendedBallast]:
        options = SMALL | {name.replace("_", "-"): value for name, value in flags.items()}
        way = way_to_mount(tmp_path)
        if way is None:
            cluster = start_cluster(options=options)
            return cluster, PretendedBallast(cluster)
        program = find_binary("kvstore")
        wrapper = tmp_path / "bin" / "kvstore"
        wrapper.parent.mkdir()
        wrapper.write_text(
            WRAPPER.format(way=shlex.join(way), mount=MOUNT, program=shlex.quote(str(program)))
        )
        wrapper.chmod(0o700)
        cluster = start_cluster(options=options, bin_dir=wrapper.parent, faults=False)
        return cluster, Ballast(cluster)

    return start


class Writer:
    """Puts one new key after the other, and knows which were acknowledged."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.acknowledged: list[str] = []
        self.tried = 0

    def put(self) -> None:
        self.tried += 1
        key = f"key-{self.tried:05}"
        self.client.put(key, PAYLOAD)
        self.acknowledged.append(key)

    def put_until_refused(self) -> KvError:
        for _ in range(20_000):
            try:
                self.put()
            except KvError as error:
                return error
        raise AssertionError("40 MB went to a full disk")

    def taken(self) -> bool:
        try:
            self.put()
        except KvError:
            return False
        return True

    def assert_all_there(self) -> None:
        lost = [key for key in self.acknowledged if self.client.get(key) != PAYLOAD]
        assert lost == []


def go_on(cluster: LocalCluster, writer: Writer) -> None:
    """There is room again: writes are taken, and nothing that was acknowledged is lost."""
    cluster.wait_for(writer.taken, what="taking writes again", timeout=30)
    for _ in range(100):
        writer.put()
    writer.assert_all_there()
    cluster.assert_hashes_equal(full=True)


def test_a_leader_without_room_hands_over_to_a_node_that_has_some(start_small: StartSmall) -> None:
    cluster, ballast = start_small()
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)
        for _ in range(100):
            writer.put()
        without_room = cluster.wait_for_leader()
        ballast.fill(without_room)
        others = set(cluster.ids) - {without_room}
        cluster.wait_for(
            lambda: writer.taken() and cluster.leader() in others,
            what="another leader that takes writes",
            timeout=30,
        )
        for _ in range(100):
            writer.put()
        writer.assert_all_there()
        ballast.free(without_room)
        go_on(cluster, writer)


def test_three_nodes_without_room_lose_nothing(start_small: StartSmall) -> None:
    cluster, ballast = start_small()
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)
        for _ in range(100):
            writer.put()
        for node in cluster.ids:
            ballast.fill(node)
        # The write that found the disk full may wait in the log: then its outcome is unknown. Those
        # after it are told why they are refused.
        refusals = [writer.put_until_refused() for _ in range(3)]
        assert all(isinstance(each, (StorageError, Timeout)) for each in refusals), refusals
        assert isinstance(refusals[-1], StorageError), refusals
        assert "disk full" in str(refusals[-1])
        writer.assert_all_there()
        for node in cluster.ids:
            ballast.free(node)
        go_on(cluster, writer)


def test_full_disks_take_deletes_and_then_writes_again(start_small: StartSmall) -> None:
    """What fills the disks is the cluster's own data; nobody makes room but the clients."""
    cluster, _ = start_small()
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)
        for everything in (False, True):
            while not isinstance(writer.put_until_refused(), StorageError):
                continue  # it was on its way when the disks filled up
            keys = writer.acknowledged
            if everything:
                client.execute("FLUSHALL")
                keys.clear()
            else:
                most = len(keys) * 2 // 3
                client.delete(*keys[:most])
                del keys[:most]
            wanted = len(keys) + 1000

            def taken(wanted: int = wanted) -> bool:
                return writer.taken() and len(writer.acknowledged) >= wanted

            cluster.wait_for(taken, what="taking a thousand writes again", timeout=60)
            writer.assert_all_there()
        cluster.assert_hashes_equal(full=True)


def is_done(client: Client, *words: str) -> bool:
    try:
        client.execute(*words)
    except KvError:
        return False
    return True


def fill_with_scattered_keys(cluster: LocalCluster, client: Client, value: str) -> list[str]:
    """The keys that were taken until the disks stayed full, in no order."""
    dice = random.Random(1)
    keys: list[str] = []
    refused = 0

    def stays_full() -> bool:
        nonlocal refused
        while True:
            more = [f"{dice.getrandbits(48):x}" for _ in range(max(1, 6000 // len(value)))]
            if not is_done(client, "MSET", *(word for key in more for word in (key, value))):
                break
            keys.extend(more)
            refused = 0
        refused += 1
        return refused == 100

    cluster.wait_for(stays_full, what="filling the disks", timeout=60)
    return keys


def assert_writes_are_taken_again(cluster: LocalCluster, client: Client) -> None:
    writer = Writer(client)

    def taken() -> bool:
        return writer.taken() and len(writer.acknowledged) >= 100

    cluster.wait_for(taken, what="taking a hundred writes again", timeout=60)
    writer.assert_all_there()
    cluster.assert_hashes_equal(full=True)


def test_deletes_all_over_a_full_checkpoint_leave_the_log_its_room(start_small: StartSmall) -> None:
    """The half that is left is too large to be copied, so the file cannot shrink."""
    cluster, _ = start_small()
    with cluster.client(timeout=5.0) as client:
        keys = fill_with_scattered_keys(cluster, client, "x" * 6000)
        for first in range(0, len(keys) // 2, 50):
            delete = functools.partial(is_done, client, "DEL", *keys[first : first + 50])
            cluster.wait_for(delete, what="deleting", timeout=60)
        assert_writes_are_taken_again(cluster, client)


def test_a_flush_helps_where_no_checkpoint_fits_any_more(start_small: StartSmall) -> None:
    """One DEL touches nearly every page, so that seldom a checkpoint fits; deletes that free
    nothing then take the logs' room, which is not the same on any two nodes."""
    cluster, _ = start_small()
    with cluster.client(timeout=5.0) as client:
        keys = fill_with_scattered_keys(cluster, client, "x" * 200)
        delete = functools.partial(is_done, client, "DEL", *keys[: len(keys) // 5])
        cluster.wait_for(delete, what="deleting", timeout=60)
        absent = [f"{i:400}" for i in range(20)]
        for _ in range(DISK_BYTES // len("".join(absent))):
            is_done(client, "DEL", *absent)
        cluster.wait_for(lambda: is_done(client, "FLUSHALL"), what="flushing", timeout=60)
        assert_writes_are_taken_again(cluster, client)


@pytest.mark.parametrize("emptying", ["DEL jobs", "LTRIM jobs 0 9"])
def test_disks_that_one_list_has_filled_get_room_by_it(
    start_small: StartSmall, emptying: str
) -> None:
    """Its pages go with later entries, which the leader must write on a full disk."""
    cluster, _ = start_small()
    with cluster.client(timeout=5.0) as client:

        def is_full() -> bool:
            try:
                for _ in range(100):
                    client.rpush("jobs", *["x" * 200] * 50)
            except KvError as error:
                return isinstance(error, StorageError)
            return False

        cluster.wait_for(is_full, what="filling the disks", timeout=60)
        client.execute(*emptying.split())
        cluster.wait_for(
            lambda: not is_full() and client.llen("jobs") >= 10_000, what="room", timeout=60
        )
        cluster.assert_hashes_equal(full=True)


def test_reads_outlive_a_leader_when_no_node_has_room(start_small: StartSmall) -> None:
    """Nobody can lead without a first entry in its log."""
    cluster, ballast = start_small()
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)
        for _ in range(100):
            writer.put()
        for node in cluster.ids:
            ballast.fill(node)
        for _ in range(3):
            writer.put_until_refused()
        for _ in range(3):
            leader = cluster.wait_for_leader()
            cluster.pause(leader)
            writer.assert_all_there()
            cluster.resume(leader)
        for node in cluster.ids:
            ballast.free(node)
        go_on(cluster, writer)


def test_a_log_that_runs_into_the_end_of_the_disk_goes_on_when_there_is_room(
    start_small: StartSmall,
) -> None:
    """Nobody looked at the room in time: the log itself finds none."""
    cluster, ballast = start_small(min_free_disk_bytes=0, request_timeout_ms=500)
    with cluster.client(timeout=2.0) as client:
        writer = Writer(client)
        for _ in range(100):
            writer.put()
        for node in cluster.ids:
            ballast.fill(node)
        writer.put_until_refused()
        assert cluster.running == cluster.ids, "no node ends for want of room"
        for node in cluster.ids:
            found = {pair.key for pair in cluster.local_range(node, "key-", "key-00100")}
            assert len(found) == 99, "a node's own state is served all the time"
        for node in cluster.ids:
            ballast.free(node)
        cluster.wait_for_leader()
        go_on(cluster, writer)


def test_a_snapshot_that_finds_no_room_is_installed_when_there_is_some(
    start_small: StartSmall,
) -> None:
    cluster, ballast = start_small(
        memtable_bytes=1 << 16, wal_checkpoint_bytes=1 << 16, retained_log_bytes=1 << 14
    )
    lagging = next(node for node in cluster.ids if node != cluster.wait_for_leader())

    def events() -> set[str]:
        return {event.name for event in cluster.timeline() if event.node == lagging}

    cluster.pause(lagging)
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)
        for _ in range(300):
            writer.put()
        others = [node for node in cluster.ids if node != lagging]
        cluster.wait_for(
            lambda: all(cluster.status(node).first_index > 100 for node in others),
            what="logs that the snapshot has to make up for",
            timeout=15,
        )
        ballast.fill(lagging)
        cluster.resume(lagging)
        cluster.wait_for(
            lambda: "snapshot_refused" in events(), what="a refused snapshot", timeout=30
        )
        assert cluster.running == cluster.ids, "no node ends for want of room"
        ballast.free(lagging)
        go_on(cluster, writer)
    assert "snapshot_installed" in events()


@pytest.mark.parametrize("by", ["a snapshot", "entries"])
def test_a_follower_catches_up_on_a_disk_that_stays_full(start_small: StartSmall, by: str) -> None:
    """The others have deleted what it holds. It gives that up, unless its log has just given back
    enough, as it seldom has."""
    cluster, ballast = start_small(retained_log_bytes=1 << (26 if by == "entries" else 14))
    leader = cluster.wait_for_leader()
    lagging = next(node for node in cluster.ids if node != leader)
    with cluster.client(timeout=5.0) as client:
        writer = Writer(client)

        def write(keys: int) -> None:
            for _ in range(keys):
                cluster.wait_for(writer.taken, what="writing", timeout=30)

        write(800)
        cluster.assert_hashes_equal()
        if by == "a snapshot":
            cluster.pause(lagging)
        for _ in range(12):
            ballast.fill(lagging)  # also what its log has given back since
            write(100)
        client.execute("FLUSHALL")
        writer.acknowledged.clear()
        if by == "a snapshot":
            write(600)
            cluster.resume(lagging)
        cluster.assert_hashes_equal(timeout=60)
        assert cluster.running == cluster.ids
        ballast.free(lagging)
        # Else a new leader takes a write before it hears of the full disk, and refuses the next.
        cluster.wait_for(
            lambda: not mapping(cluster.statuses()[lagging].fields["storage"])["disk_full"],
            what="noticing the room",
            timeout=30,
        )
        cluster.kill(leader)
        go_on(cluster, writer)
