"""The Python interface of the write-ahead log."""

import os
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from kvcluster.errors import Corruption, StorageError, Unavailable
from kvcluster.native.raft import (
    Bench,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    PersistBatch,
    Persisted,
    new_core,
)
from kvcluster.native.wal import Wal, WalOptions
from kvcluster.testing.disk_faults import DiskFaults, Operation
from kvcluster.testing.waiting import wait_until
from tests.harness.processes import killed_on_exit
from tests.py.support.processes import forked_child

SMALL_SEGMENTS = WalOptions(segment_bytes=64 << 10, grow_bytes=4096)


def entry(index: int, *, term: int = 1, payload: bytes = b"payload") -> Entry:
    return Entry(term, index, EntryKind.COMMAND, payload)


def test_synced_entries_are_recovered(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        assert wal.recovered.entries == ()
        wal.append(hard_state=HardState(1, 1), entries=[entry(1), entry(2, payload=b"")])
        appended = wal.appended_position
        assert wal.durable_position != appended
        wal.sync()
        assert wal.durable_position == appended
    with Wal.open(tmp_path, node=1) as wal:
        assert wal.recovered.entries == (entry(1), entry(2, payload=b""))
        first = wal.recovered.entries[0]
        assert wal.recovered.entries[0] is first, "each access would copy the whole log"
        assert wal.recovered.hard_state == HardState(1, 1)
        assert (wal.base, wal.last) == (EntryId(0, 0), EntryId(1, 2))


def test_unsynced_entries_are_not_durable(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1)])
        assert wal.durable_position.offset < wal.appended_position.offset
    with Wal.open(tmp_path, node=1) as wal:
        assert wal.recovered.entries == ()


def test_truncation_is_recovered(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1), entry(2), entry(3)])
        wal.append(truncate_from=2, entries=[entry(2, term=2, payload=b"new")])
        wal.sync()
    with Wal.open(tmp_path, node=1) as wal:
        assert wal.recovered.entries == (entry(1), entry(2, term=2, payload=b"new"))


def test_torn_tail_is_truncated(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1)])
        wal.sync()
        durable = wal.durable_position.offset
        wal.append(entries=[entry(2)])
        wal.sync()
    (segment,) = (tmp_path / "wal").iterdir()
    flip_bit(segment, durable + 40)
    with Wal.open(tmp_path, node=1) as wal:
        assert wal.recovered.entries == (entry(1),)
        assert wal.recovered.torn_bytes > 0


def test_corrupt_synced_record_reports_segment(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1)])
        first = wal.appended_position.offset
        wal.sync()
        wal.append(entries=[entry(2)])
        wal.sync()
        wal.write_mark()
    (segment,) = (tmp_path / "wal").iterdir()
    flip_bit(segment, first - 3)
    with pytest.raises(Corruption, match=segment.name):
        Wal.open(tmp_path, node=1)


def flip_bit(file: Path, offset: int) -> None:
    with file.open("r+b") as opened:
        opened.seek(offset)
        byte = opened.read(1)[0]
        opened.seek(offset)
        opened.write(bytes([byte ^ 1]))


def test_log_of_another_node_is_rejected(tmp_path: Path) -> None:
    Wal.create(tmp_path, node=1).close()
    with pytest.raises(StorageError):
        Wal.open(tmp_path, node=2)


def test_create_fails_if_log_exists(tmp_path: Path) -> None:
    Wal.create(tmp_path, node=1).close()
    with pytest.raises(ValueError, match="already"):
        Wal.create(tmp_path, node=1)


def test_directory_lock_is_exclusive(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1), pytest.raises(Unavailable, match="held"):
        Wal.open(tmp_path, node=1)
    Wal.open(tmp_path, node=1).close()


def test_forked_child_does_not_hold_lock(tmp_path: Path) -> None:
    wal = Wal.create(tmp_path, node=1)
    with forked_child():
        wal.close()
        Wal.open(tmp_path, node=1).close()


# The main thread prints whether a reader is waiting for a sync. That needs the GIL.
HUNG_SYNC_SCRIPT = """
import sys, threading
from kvcluster.native.raft import Entry, EntryKind
from kvcluster.native.wal import Wal
wal = Wal.open(sys.argv[1], node=1)
wal.append(entries=[Entry(1, 1, EntryKind.COMMAND, b"x")])
input("opened\\n")
threading.Thread(target=wal.sync).start()
input()
reader = threading.Thread(target=lambda: wal.last)
reader.start()
reader.join(0.2)
print(reader.is_alive(), flush=True)
"""


def test_reading_during_sync_does_not_block_other_threads(tmp_path: Path) -> None:
    directory = tmp_path / "disk"
    Wal.create(directory, node=1).close()
    with (
        closing(DiskFaults(directory, tmp_path / "control")) as faults,
        subprocess.Popen(
            [sys.executable, "-c", HUNG_SYNC_SCRIPT, directory],
            env=os.environ | faults.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        ) as child,
        killed_on_exit(child),
    ):
        assert child.stdin and child.stdout
        assert child.stdout.readline() == b"opened\n"
        syncs = faults.counters().by_kind[Operation.SYNC]
        faults.hang(file="segment-*")
        child.stdin.write(b"\n")
        wait_until(lambda: faults.counters().by_kind[Operation.SYNC] > syncs, what="the sync")
        child.stdin.write(b"\n")
        assert child.stdout.readline() == b"True\n"
        faults.heal()
        assert child.wait() == 0


def test_compaction_deletes_old_segments(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1, options=SMALL_SEGMENTS) as wal:
        for index in range(1, 101):
            wal.append(entries=[entry(index, payload=bytes(4000))])
        wal.sync()
        before = wal.segment_count
        assert before > 3
        wal.compact(through=100)
        assert wal.segment_count < before
        assert wal.base.index > 0
        wal.append(entries=[entry(101)])
        wal.sync()
    with Wal.open(tmp_path, node=1, options=SMALL_SEGMENTS) as wal:
        assert wal.last == EntryId(1, 101)
        assert wal.recovered.log_base == wal.base


def test_log_is_reset_after_snapshot(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1)])
        wal.reset(base=EntryId(3, 50), hard_state=HardState(3))
        wal.append(entries=[entry(51, term=3)])
        wal.sync()
    with Wal.open(tmp_path, node=1) as wal:
        assert wal.recovered.log_base == EntryId(3, 50)
        assert wal.recovered.entries == (entry(51, term=3),)
        assert wal.hard_state == HardState(3)


def test_batch_may_reset_log(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1), entry(2)])
        base = EntryId(3, 50)
        wal.append_batch(
            PersistBatch(log_reset=base, hard_state=HardState(3), entries=(entry(51, term=3),))
        )
        wal.append(truncate_from=51, entries=[entry(51, term=4)])
        wal.sync()
    with Wal.open(tmp_path, node=1) as wal:
        assert (wal.base, wal.last) == (base, EntryId(4, 51))


@pytest.mark.parametrize(
    ("batch", "message"),
    [
        (PersistBatch(entries=(entry(5),)), "gaps"),
        (PersistBatch(entries=(entry(3, term=1),)), "terms"),
        (PersistBatch(truncate_from=0), "truncation"),
        (PersistBatch(truncate_from=4), "truncation"),
        (PersistBatch(truncate_from=2, entries=(entry(3, term=2),)), "gaps"),
        (PersistBatch(hard_state=HardState(1)), "terms"),
        (PersistBatch(log_reset=EntryId(2, 9), entries=(entry(3, term=2),)), "gaps"),
    ],
)
def test_inconsistent_batch_is_rejected(tmp_path: Path, batch: PersistBatch, message: str) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        wal.append(entries=[entry(1), entry(2, term=2)], hard_state=HardState(2))
        with pytest.raises(ValueError, match=message):
            wal.append_batch(batch)
        assert wal.last == EntryId(2, 2)


def test_core_recovers_vote_and_log(tmp_path: Path) -> None:
    bench = Bench([1])
    with Wal.create(tmp_path, node=1) as wal:

        def write_all() -> None:
            while bench.disks[1]:
                batch = bench.disks[1].pop(0)
                wal.append_batch(batch)
                wal.sync()
                bench.step(1, Persisted(batch.sequence))

        bench.tick(1)
        write_all()
        assert bench.propose(1, b"x").accepted
        write_all()
    with Wal.open(tmp_path, node=1) as wal:
        recovered = wal.recovered
    assert recovered.hard_state.voted_for == 1
    restarted = new_core(1, members=[1], hard_state=recovered.hard_state, entries=recovered.entries)
    assert restarted.status().term == bench.cores[1].status().term
    assert restarted.status().last_log == bench.cores[1].status().last_log


def test_closed_log_rejects_further_use(tmp_path: Path) -> None:
    wal = Wal.create(tmp_path, node=1)
    wal.close()
    wal.close()
    with pytest.raises(ValueError, match="closed"):
        wal.sync()


def test_concurrent_append_and_sync(tmp_path: Path) -> None:
    with Wal.create(tmp_path, node=1) as wal:
        append_lock = threading.Lock()

        def write() -> None:
            for _ in range(20):
                with append_lock:
                    wal.append(entries=[entry(wal.last.index + 1)])
                wal.sync()

        threads = [threading.Thread(target=write) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert wal.last.index == 80
        assert wal.durable_position == wal.appended_position


def test_tiny_segment_size_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="segment_bytes"):
        Wal.create(tmp_path, node=1, options=WalOptions(segment_bytes=1))


def test_files_have_owner_only_permissions(tmp_path: Path) -> None:
    directory = tmp_path / "data"
    with Wal.create(directory, node=1):
        assert directory.stat().st_mode & 0o777 == 0o700
        for file in directory.rglob("*"):
            assert file.stat().st_mode & 0o077 == 0
