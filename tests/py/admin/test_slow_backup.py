"""A backup that is read slowly while clients overwrite the data."""

import contextlib
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis

from kvcluster import admin
from kvcluster.admin import online_backup
from kvcluster.cli.status import render
from kvcluster.cli.survey import Surveyor
from tests.py.support.clusters import StartCluster

KEYS = 2000


def checkpoint_bytes(pid: int) -> int:
    """Returns the size of a process's open checkpoint files, including the deleted ones."""
    sizes = {}
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            name, status = str(descriptor.readlink()), descriptor.stat()
            if "data.mdb" in name and stat.S_ISREG(status.st_mode):
                sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


def test_disk_use_is_bounded_and_backup_succeeds(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={"snapshot-chunk-bytes": 32 << 10})
    sizes: list[int] = []
    with cluster.client() as client, cluster.node_client(1) as node:

        def overwrite(*_: int) -> None:
            client.mset({f"key-{number}": f"{len(sizes):1000}" for number in range(KEYS)})
            node.save()
            sizes.append(checkpoint_bytes(cluster.pid(1)))

        overwrite()
        admin.take_backup(client, tmp_path / "backup", progress=overwrite)
    assert len(sizes) > 60, "the checkpoints must write more than 120 MB"
    assert max(sizes) < 64 << 20, "a file is compacted once it has reached 32 MiB"
    cluster.wait_for(lambda: checkpoint_bytes(cluster.pid(1)) < 24 << 20, what="freeing the file")
    with start_cluster(nodes=1, faults=False, backup=tmp_path / "backup").client() as client:
        assert set(client.mget([f"key-{number}" for number in range(KEYS)])) == {b"0".rjust(1000)}


def test_node_reports_the_progress(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=1, faults=False, options={"snapshot-chunk-bytes": 32 << 10})
    percents: dict[int, int] = {}
    with cluster.client() as client, cluster.node_client(1) as node:

        def observe(received: int, _total: int) -> None:
            job = node.info("persistence")["job0"]
            assert job["seconds_left"] >= 0
            percents[received] = job["percent"]
            survey = Surveyor(cluster.nodes, {"timeout": 60}).survey()
            note = str(render(survey).renderables[-1])
            assert note.startswith(f"node 1: backup 1: {job['percent']}% done, about ")

        client.mset({f"key-{number}": "v" * 20 for number in range(KEYS)})
        admin.take_backup(client, tmp_path / "backup", progress=observe)
        assert "job0" not in node.info("persistence")
    assert len(percents) > 2
    assert percents == {done: pytest.approx(100 * done / max(percents), abs=5) for done in percents}


def test_read_outlasts_a_compaction(monkeypatch: pytest.MonkeyPatch) -> None:
    replies: Iterator[Exception | bytes] = iter(
        [
            redis.TimeoutError(),
            redis.ResponseError("another chunk of this backup is being read"),
            b"chunk",
        ]
    )

    def call(*_: object) -> bytes:
        reply = next(replies)
        if isinstance(reply, Exception):
            raise reply
        return reply

    node = redis.Redis()
    monkeypatch.setattr(online_backup, "_call", call)
    monkeypatch.setattr(node.connection_pool, "get_connection", lambda: None)
    monkeypatch.setattr(node.connection_pool, "release", lambda _: None)
    assert online_backup._read(node, 1, 0) == b"chunk"
