"""Online backup, verification and restore."""

import random
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import fsspec
import pytest

from kvcluster import Client, CommandError, Corruption, LocalCluster, StorageError, admin
from kvcluster.admin.backup import restore_backup, verify_backup
from kvcluster.client.replies import mapping
from kvcluster.native.node import Node, StorageSizes
from kvcluster.process.ports import ReservedPort
from tests.harness.commands import capture
from tests.harness.processes import in_background
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.processes import kvcluster

# Splits even a small backup into many chunks.
SMALL_CHUNKS = {"snapshot-chunk-bytes": 4096}


@contextmanager
def background_writes(cluster: LocalCluster) -> Iterator[list[int]]:
    """Increments a counter in the background. Yields a list that holds its latest value."""
    counter = [0]

    def write(stop: threading.Event) -> None:
        with cluster.client() as client:
            while not stop.is_set():
                counter[0] = client.incr("count")
                client.put(f"written-{counter[0] % 500}", counter[0])

    with in_background(write):
        yield counter


def backup_source(cluster: LocalCluster) -> int:
    """Returns the node that serves the backup, waiting for its log line if necessary."""

    def find_source() -> int | None:
        events = (event for event in cluster.timeline() if event.name == "backup_begin")
        return next((event.node for event in events), None)

    return int(cluster.wait_for(find_source, what="a backup in the logs"))


def fill(client: Client, count: int = 300) -> None:
    client.mset({f"key-{number}": "v" * 1000 for number in range(count)})


def test_backup_under_load_restores_to_new_cluster(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    old = start_cluster(options=SMALL_CHUNKS)
    file = tmp_path / "backup"
    with old.client() as client:
        fill(client)
        client.put("soon", "gone", ttl=1000)
        once = ("KV.ONCE", "a client", "1", "INCR", "once")
        assert client.execute_command(*once) == 1
        client.execute_command("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read")
        with background_writes(old) as counter:
            old.wait_for(lambda: counter[0] > 10, what="some writes")
            before = counter[0]
            info = admin.take_backup(client, file)
            after = counter[0]
    assert backup_source(old) != old.wait_for_leader(), "a follower must serve the backup"
    assert verify_backup(file) == info
    assert list(tmp_path.iterdir()) == [file]

    new = start_cluster(nodes=5, faults=False, backup=file)
    with new.client() as client:
        assert before <= int(client.get("count") or 0) <= after + 1
        assert client.get("key-299") == b"v" * 1000
        assert 0 < (client.ttl("soon") or 0) <= 1000
        assert client.execute_command(*once) == 1, "a retry must return the cached reply"
        assert client.get("once") == b"1"
        assert client.execute_command("ACL", "USERS") == [b"default", b"reader"]
    new.wait_for(
        lambda: {each.phase for each in new.statuses().values()} == {"serving"},
        what="the data on all nodes",
    )
    new.assert_hashes_equal()
    clusters = [each.status(1).fields["cluster_id"] for each in (old, new)]
    assert clusters[0] != clusters[1]


def test_restore_preserves_record_counts(start_cluster: StartCluster, tmp_path: Path) -> None:
    old = start_cluster(nodes=1, faults=False)
    with old.client() as client:
        fill(client)
        client.xadd("log", {"n": 1})
        first = admin.take_backup(client, tmp_path / "first")
    new = start_cluster(faults=False, backup=tmp_path / "first")
    with new.client() as client:
        second = admin.take_backup(client, tmp_path / "second")
    assert (second.records, second.keys) == (first.records, first.keys)
    assert second.index > first.index
    assert second.cluster != first.cluster


def test_lag_of_dead_member_of_restored_cluster_is_unknown(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    with start_cluster(nodes=1, faults=False).client() as client:
        admin.take_backup(client, tmp_path / "backup")
    cluster = start_cluster(faults=False, backup=tmp_path / "backup")
    cluster.wait_for(lambda: all(cluster.status(n).ready for n in cluster.ids), what="all nodes")
    dead = cluster.wait_for_leader()
    cluster.kill(dead)

    def members_with_lag() -> set[int]:
        members = map(mapping, cluster.status(cluster.wait_for_leader()).fields["members"])
        return {member["id"] for member in members if "lag" in member}

    assert dead not in cluster.wait_for(members_with_lag, what="the lag of the live follower")


def test_backup_survives_source_failure(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(options=SMALL_CHUNKS)
    killed: list[int] = []

    def kill_source(copied: int, total: int) -> None:
        assert 0 < copied <= total
        if killed or copied < 20_000:
            return
        killed.append(backup_source(cluster))
        cluster.kill(killed[0])

    with cluster.client() as client:
        fill(client)
        info = admin.take_backup(client, tmp_path / "backup", progress=kill_source)
    assert killed
    assert verify_backup(tmp_path / "backup") == info
    assert info.keys == 300


def test_restored_cluster_elects_no_leader_without_data(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    old = start_cluster(nodes=1, faults=False)
    with old.client() as client:
        for number in range(30):
            client.put(f"large-{number}", "v" * 1_000_000)
        admin.take_backup(client, tmp_path / "backup")
    restore_backup(tmp_path / "backup", tmp_path / "node-1")
    with ExitStack() as stack:
        ports = {node: ReservedPort() for node in (1, 2, 3)}
        for port in ports.values():
            stack.callback(port.release)
        addresses = {node: ("127.0.0.1", port.number) for node, port in ports.items()}

        def new_node(node: int, **options: Any) -> Node:
            directory = tmp_path / f"node-{node}"
            return Node(
                node, data_dir=directory, port=ports[node].number, peers=addresses, **options
            )

        # The transfer takes thousands of round trips, so the kill interrupts it.
        first = new_node(1, storage=StorageSizes(snapshot_chunk_bytes=4096))
        others = [new_node(2), new_node(3)]
        for node in (first, *others):
            stack.enter_context(node)

        def wait_for(condition: Callable[[], object]) -> None:
            old.wait_for(condition, what="the restored cluster")

        wait_for(lambda: all(each.status().leader == 1 for each in others))
        first.kill()
        deadline = time.monotonic() + 2  # Several election timeouts.
        wait_for(lambda: time.monotonic() > deadline)
        assert {each.status().phase for each in others} == {"repairing"}
        assert {each.status().leader for each in others} == {0}
        stack.enter_context(new_node(1))
        wait_for(lambda: all(each.status().phase == "serving" for each in others))
        with Client([others[0].address], timeout=30) as client:
            assert client.get("large-29") == b"v" * 1_000_000


@pytest.fixture(scope="module")
def backup(tmp_path_factory: pytest.TempPathFactory) -> Path:
    file = tmp_path_factory.mktemp("backup") / "backup"
    with PatientCluster(nodes=1, faults=False) as cluster, cluster.client() as client:
        fill(client)
        admin.take_backup(client, file)
    return file


@pytest.mark.parametrize(
    ("corrupt", "message"),
    [
        (lambda data: data[: len(data) // 2], "is truncated"),
        (lambda data: data[:-10], "is truncated"),
        (lambda data: data[:-4], "is truncated"),
        (lambda data: data[:-1], "is truncated"),
        (lambda data: data[:40] + b"?" + data[41:], "corrupt|malformed|digest mismatch"),
        (lambda data: data + b"more", "corrupt"),
        (lambda data: b"PK" + data, "not a kvcluster backup"),
        (lambda data: b"", "is empty"),
    ],
    ids=[
        "half",
        "truncated-trailer",
        "no-checksum",
        "missing-last-byte",
        "corrupt-byte",
        "trailing-data",
        "bad-magic",
        "empty",
    ],
)
def test_corrupt_backup_is_rejected_without_partial_restore(
    backup: Path, tmp_path: Path, corrupt: Callable[[bytes], bytes], message: str
) -> None:
    bad = tmp_path / "bad"
    bad.write_bytes(corrupt(backup.read_bytes()))
    with pytest.raises(Corruption, match=message):
        verify_backup(bad)
    with pytest.raises(Corruption, match=message):
        restore_backup(bad, tmp_path / "node")
    assert list(tmp_path.iterdir()) == [bad]


def test_restore_rejects_invalid_target(backup: Path, tmp_path: Path) -> None:
    restore_backup(backup, tmp_path / "node-1")
    with pytest.raises(ValueError, match="is not empty"):
        restore_backup(backup, tmp_path / "node-1")
    again = kvcluster("restore", str(backup), "--dir", ".", cwd=tmp_path)
    assert again.returncode == 2
    assert "already holds a cluster" in again.stderr
    # `kvcluster up` starts nodes 1, 2 and 3, so it would ignore the data of node 5.
    other = kvcluster("restore", str(backup), "--dir", "new", "--id", "5", cwd=tmp_path)
    assert other.returncode == 2
    assert "--id needs --data-dir" in other.stderr
    restore_backup(backup, tmp_path / "new" / "node-5", node=5)
    up = kvcluster("up", "--dir", "new", "--port", "0", cwd=tmp_path)
    assert up.returncode == 2
    assert "holds the data of node-5" in up.stderr


def test_write_error_preserves_previous_backup(
    shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    with shared_cluster.client() as client:
        client.put("random", random.randbytes(100_000))
    target = tmp_path / "backup"
    target.write_text("previous backup")
    script = f"ulimit -f 20; exec {sys.executable} -m kvcluster backup ./backup --force --nodes "
    result = capture("bash", "-c", script + ",".join(shared_cluster.nodes), cwd=tmp_path)
    assert result.returncode == 3
    assert result.stderr.splitlines() == ["kvcluster: cannot write ./backup: File too large"]
    assert target.read_text() == "previous backup"
    assert list(tmp_path.iterdir()) == [target]


@pytest.mark.parametrize("scheme", ["memory", "file"])
def test_backup_to_object_storage_is_atomic(
    shared_cluster: LocalCluster, tmp_path: Path, scheme: str
) -> None:
    url = f"{scheme}://{tmp_path}/bucket/backup"
    filesystem, path = fsspec.core.url_to_fs(url)
    filesystem.mkdirs(f"{tmp_path}/bucket")

    def interrupt(copied: int, total: int) -> None:
        raise KeyboardInterrupt

    with shared_cluster.client() as client:
        with pytest.raises(KeyboardInterrupt):
            admin.take_backup(client, url, progress=interrupt)
        assert not filesystem.exists(path)
        info = admin.take_backup(client, url)
    assert verify_backup(url) == info
    assert restore_backup(url, tmp_path / "node") == info


def test_missing_path_is_reported(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    missing = tmp_path / "missing/backup"
    with (
        shared_cluster.client() as client,
        pytest.raises(StorageError, match=r"missing/backup: No such file"),
    ):
        admin.take_backup(client, missing)
    with pytest.raises(StorageError, match="No such file"):
        verify_backup(missing)


def test_cli_backup_verify_and_restore(tmp_path: Path) -> None:
    def run(*args: str) -> str:
        result = kvcluster(*args, cwd=tmp_path)
        assert result.returncode == 0, result.stderr
        return result.stdout

    try:
        run("up", "--port", "0")
        run("backup", "take", "sunday")
        assert "1970" not in run("backup", "verify", "sunday").splitlines()[0]  # Hashes follow.
        run("put", "greeting", "hello")
        created = kvcluster("backup", "take", "monday", cwd=tmp_path)
        assert created.returncode == 0, created.stderr
        assert created.stderr.startswith("monday: 1 key as of entry ")
        assert run("backup", "verify", "monday").startswith("Backup OK: 1 key as of entry ")
        assert "next: kvcluster up --dir data/new" in run("restore", "monday", "--dir", "data/new")
        run("up", "--port", "0", "--dir", "data/new")
        assert run("get", "greeting", "--dir", "data/new") == "hello\n"
    finally:
        # Both commands run before either is checked, so that a failure leaves no nodes.
        ends = [kvcluster("down", *args, cwd=tmp_path) for args in ([], ["--dir", "data/new"])]
    assert [end.returncode for end in ends] == [0, 0]


def test_backup_and_restore_through_pipe(shared_cluster: LocalCluster, tmp_path: Path) -> None:
    nodes = ",".join(shared_cluster.nodes)
    python = f"{sys.executable} -m kvcluster"
    script = f"{python} backup - --nodes {nodes} | {python} restore - --data-dir node --id 3"
    result = capture("bash", "-o", "pipefail", "-c", script, cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    assert "restored" in result.stdout
    assert (tmp_path / "node" / "identity").is_file()


def test_kv_backup_begin_read_end(shared_cluster: LocalCluster) -> None:
    with Client([shared_cluster.nodes[0]]) as client:
        reply = client.execute_command("KV.BACKUP", "BEGIN")
        backup = (
            dict(zip(reply[::2], reply[1::2], strict=True))[b"backup"]
            if isinstance(reply, list)
            else reply[b"backup"]
        )
        first = client.execute_command("KV.BACKUP", "READ", backup, 0)
        assert first == client.execute_command("KV.BACKUP", "READ", backup, 0)
        assert client.execute_command("KV.BACKUP", "READ", backup, len(first)) == b""
        assert client.execute_command("KV.BACKUP", "END", backup) == b"OK"
        with pytest.raises(CommandError, match=r"KV\.BACKUP BEGIN"):
            client.execute_command("KV.BACKUP", "READ")
