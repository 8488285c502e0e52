"""A single node with one bad block starts with all its data, or stops with advice that works."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kvcluster import Corruption, LocalCluster, NodeFailed
from kvcluster.admin import recovery
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.effort import sized
from tests.py.support.processes import kvcluster

BLOCK = 4096
SAVED, WRITTEN = 115, 140
OPTIONS = {"wal-segment-bytes": 128 << 10}


def value(number: int) -> bytes:
    return b"<%d>" % number + b"v" * 1000


def fill(cluster: LocalCluster, saved: int = SAVED) -> Path:
    with cluster.client() as client:
        for number in range(WRITTEN):
            client.set(str(number), value(number))
            if number + 1 == saved:
                client.save()
            if number >= saved:  # Damage in a large last batch would look like a torn write.
                cluster.wait_for_convergence()
    cluster.wait_for_convergence()
    cluster.kill_all()
    return cluster.data_dir(1)


def count_writes(directory: Path) -> int:
    """Starts a node, and checks that it has a prefix of the writes and accepts another."""
    options = OPTIONS | {"primary": True}  # A primary does not wait for an election timeout.
    with (
        PatientCluster(1, directory=directory, faults=False, options=options) as cluster,
        cluster.client() as client,
    ):
        count = client.dbsize()
        assert client.mget(list(map(str, range(count)))) == list(map(value, range(count)))
        client.set("0", value(0))
        return count


def damage_block(file: Path, offset: int) -> None:
    data = bytearray(file.read_bytes())
    data[offset : offset + BLOCK] = b"\xa5" * len(data[offset : offset + BLOCK])
    file.write_bytes(data)


def damage_write(data_dir: Path, number: int) -> None:
    for file in data_dir.glob("wal/segment-*"):
        file.write_bytes(file.read_bytes().replace(value(number), value(number).upper()))


def block_offsets(data: bytes) -> list[int]:
    """Returns the blocks to damage. A sample includes the first and the last block."""
    offsets = range(0, len(data.rstrip(b"\0")), BLOCK)
    return sorted({*offsets[:: sized(brief=16, full=1)], *offsets[-1:]})


@pytest.fixture
def scratch(data_in_memory: None) -> Iterator[Path]:
    """A directory in memory, because each start of a node waits for several syncs."""
    with TemporaryDirectory() as directory:
        yield Path(directory)


@pytest.mark.timeout(3600)  # Starts a node for each block.
@pytest.mark.parametrize("compacted", [False, True])
def test_every_block_of_every_file(
    scratch: Path, start_cluster: StartCluster, compacted: bool
) -> None:
    options = OPTIONS | ({"retained-log-bytes": 0} if compacted else {})
    original = fill(start_cluster(nodes=1, faults=False, options=options))
    segments = sorted(original.glob("wal/segment-*"))
    assert segments[0].name.endswith("01") != compacted
    last_write = segments[-1].read_bytes().index(value(WRITTEN - 1))
    copy, recovered = scratch / "copy", scratch / "recovered"
    for file in filter(Path.is_file, sorted(original.rglob("*"))):
        data = file.read_bytes()
        for offset in block_offsets(data):
            print(file.name, offset)
            for directory in (copy, recovered):
                shutil.rmtree(directory, ignore_errors=True)
            data_dir = shutil.copytree(original, copy / "node-1")
            damage_block(data_dir / file.relative_to(original), offset)
            # The writes whose records may overlap the block. A record is smaller than 1,200 bytes.
            nearby = data[max(offset - 1200, 0) : offset + BLOCK + 200] if file in segments else b""
            hit = [int(number) for number in re.findall(rb"<(\d+)>v", nearby)]
            intact = min((number for number in hit if number >= SAVED), default=WRITTEN)
            try:
                count = count_writes(copy)
            except NodeFailed:
                assert intact < WRITTEN or file not in segments
                assert compacted or file in segments or file.name == "identity"
                assert f"kvcluster recover {data_dir}" in (copy / "node-1.log").read_text()
            else:
                looks_torn = file == segments[-1] and offset + BLOCK > last_write
                assert count >= (intact if looks_torn else WRITTEN)
                continue
            if file.name == "data.mdb":
                advice = f"kvcluster restore BACKUP --replace --data-dir {data_dir} --id 1"
                assert advice in (copy / "node-1.log").read_text()
                with pytest.raises(Corruption, match="restore a backup"):
                    recovery.inspect_directory(data_dir)
                continue
            found = recovery.inspect_directory(data_dir)
            recovery.recover([found], recovered / "node-1")
            count = count_writes(recovered)
            assert count >= intact
            assert count == WRITTEN or recovery.may_lack_writes([found])


def test_recover_prints_loss_and_needs_yes(start_cluster: StartCluster, tmp_path: Path) -> None:
    data_dir = fill(start_cluster(nodes=1, faults=False))
    last = recovery.inspect_directory(data_dir).last_index
    damage_write(data_dir, 5)
    damage_write(data_dir, 120)
    new = tmp_path / "new"
    command = ("recover", str(data_dir), "--data-dir", str(new / "node-1"))
    preview = kvcluster(*command).stdout
    assert f" to {last} of {data_dir} are lost" in preview
    assert "has every" not in preview
    assert not new.exists()
    with pytest.raises(Corruption):
        recovery.backup_directory(data_dir, tmp_path / "incomplete.kvbackup")
    assert kvcluster(*command, "--yes").returncode == 0
    assert count_writes(new) == 120


def test_checkpoint_is_recovered_without_log(start_cluster: StartCluster, tmp_path: Path) -> None:
    data_dir = fill(start_cluster(nodes=1, faults=False, options=OPTIONS), saved=WRITTEN)
    for segment in sorted(data_dir.glob("wal/segment-*"), reverse=True):
        segment.unlink()
        new = tmp_path / segment.name
        result = kvcluster("recover", str(data_dir), "--data-dir", str(new / "node-1"), "--yes")
        assert "Any entries after" in result.stdout, result.stderr
        assert count_writes(new) == WRITTEN


def test_damaged_member_does_not_count_toward_majority(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    damage_write(fill(cluster), 120)
    found = [recovery.inspect_directory(cluster.data_dir(node)) for node in cluster.ids]
    assert recovery.newest_of(found[:2]).node == 2
    assert recovery.may_lack_writes(found[:2])
    assert not recovery.may_lack_writes(found)
    cluster.restart(2)
    cluster.restart(3)
    cluster.wait_for_leader()
    assert "needs no recovery" in kvcluster("recover", str(found[0].path), "--yes").stderr
