"""The disk fault library, preloaded into a small test process."""

import errno
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvcluster.errors import NodeFailed
from kvcluster.native.binaries import find_library
from kvcluster.testing.disk_faults import (
    LIBRARY,
    DiskFaults,
    Operation,
    SyncViolation,
    Unsynced,
    When,
)
from kvcluster.testing.waiting import wait_until

# Opens two files, then evaluates each input line and prints the result as JSON.
SCRIPT = """
import json, os, sys
inside, outside = sys.argv[1:]
fd = os.open(inside, os.O_RDWR | os.O_CREAT)
other = os.open(outside, os.O_RDWR | os.O_CREAT)
folder = os.open(os.path.dirname(inside), os.O_RDONLY)
for line in sys.stdin:
    try:
        result = eval(line)
    except OSError as error:
        result = {"errno": error.errno}
    print(json.dumps(result), flush=True)
"""


class Victim:
    """A subprocess with the fault library preloaded."""

    def __init__(self, faults: DiskFaults, inside: Path, outside: Path) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", SCRIPT, str(inside), str(outside)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, **faults.environment},
        )
        assert self.evaluate("1") == 1

    def send(self, line: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def receive(self) -> object:
        assert self.process.stdout is not None
        return json.loads(self.process.stdout.readline())

    def evaluate(self, line: str) -> object:
        self.send(line)
        return self.receive()

    def run_until_exit(self, line: str) -> int:
        self.send(line)
        return self.process.wait(10)

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


@pytest.fixture
def inside(tmp_path: Path) -> Path:
    (tmp_path / "disk").mkdir()
    return tmp_path / "disk" / "file"


@pytest.fixture
def faults(tmp_path: Path, inside: Path) -> Iterator[DiskFaults]:
    disk = DiskFaults(inside.parent, tmp_path / "control")
    yield disk
    disk.close()


@pytest.fixture
def victim(faults: DiskFaults, inside: Path, tmp_path: Path) -> Iterator[Victim]:
    victim = Victim(faults, inside, tmp_path / "outside")
    yield victim
    victim.close()


def test_library_path_may_contain_space(inside: Path, tmp_path: Path) -> None:
    folder = tmp_path / "my programs"
    folder.mkdir()
    library = shutil.copy(find_library(LIBRARY), folder)
    faults = DiskFaults(inside.parent, tmp_path / "control", library=library)
    victim = Victim(faults, inside, tmp_path / "outside")
    victim.evaluate("os.fsync(fd)")
    assert faults.counters().by_kind[Operation.SYNC] == 1
    victim.close()
    faults.close()


def test_missing_syncs_are_reported(faults: DiskFaults, inside: Path) -> None:
    program = """
import os
other, new = (os.open(name, os.O_CREAT | os.O_WRONLY) for name in ("log-12", "new"))
os.write(other, b"x")
os.write(new, b"x")
os.rename(os.path.abspath("new"), os.path.abspath("state"))
os.unlink(os.path.abspath("log-12"))
os.fsync(new)
"""
    environment = os.environ | faults.environment
    subprocess.run([sys.executable, "-c", program], cwd=inside.parent, env=environment, check=True)
    assert faults.sync_order_violations() == {
        SyncViolation(Unsynced.OWN_CONTENTS, "state", Operation.RENAME, "state"),
        SyncViolation(Unsynced.OTHER_CONTENTS, "log-#", Operation.RENAME, "state"),
        SyncViolation(Unsynced.NEW_NAME, "state", Operation.REMOVE, "log-#"),
        SyncViolation(Unsynced.REMOVAL, "log-#", Operation.SYNC, "state"),
    }


def test_operations_are_counted_by_kind(faults: DiskFaults, victim: Victim) -> None:
    before = faults.counters()
    for line in (
        "os.write(fd, b'1234')",
        "os.pwrite(fd, b'5', 4)",
        "os.writev(fd, [b'6', b'7'])",
        "os.pwritev(fd, [b'8'], 7)",
        "os.fsync(fd)",
        "os.fdatasync(fd)",
        "os.fsync(folder)",
        "os.ftruncate(fd, 100)",
        "os.posix_fallocate(fd, 0, 200)",
        "os.rename(inside, inside + '2')",
        "os.unlink(inside + '2')",
    ):
        result = victim.evaluate(line)
        assert not isinstance(result, dict), (line, result)
    after = faults.counters()
    deltas = {kind: after.by_kind[kind] - before.by_kind[kind] for kind in after.by_kind}
    assert deltas == {
        Operation.WRITE: 4,
        Operation.SYNC: 2,
        Operation.DIRECTORY_SYNC: 1,
        Operation.RENAME: 1,
        Operation.REMOVE: 1,
        Operation.RESIZE: 2,
    }
    assert after.operations - before.operations == 11


def test_files_outside_directory_are_unaffected(faults: DiskFaults, victim: Victim) -> None:
    faults.fail(Operation.ANY, times=None)
    faults.fill()
    assert victim.evaluate("os.write(other, b'1234')") == 4
    assert victim.evaluate("os.fsync(other)") is None
    assert faults.counters().injected == 0


def test_o_dsync_write_counts_as_sync(faults: DiskFaults, victim: Victim) -> None:
    before = faults.counters().by_kind[Operation.SYNC]
    assert victim.evaluate("os.write(os.open(inside, os.O_WRONLY | os.O_DSYNC), b'1')") == 1
    assert faults.counters().by_kind[Operation.SYNC] == before + 1


def test_next_sync_fails_once(faults: DiskFaults, victim: Victim) -> None:
    faults.fail()
    assert victim.evaluate("os.fdatasync(fd)") == {"errno": errno.EIO}
    assert victim.evaluate("os.fdatasync(fd)") is None
    assert faults.counters().injected == 1


@pytest.mark.parametrize(
    "line",
    [
        "os.write(fd, b'1')",
        "os.fsync(fd)",
        "os.ftruncate(fd, 1)",
        "os.unlink(inside)",
        "os.rename('other', 'file', src_dir_fd=folder, dst_dir_fd=folder)",
    ],
)
def test_failure_waits_for_its_file(
    faults: DiskFaults, victim: Victim, inside: Path, line: str
) -> None:
    inside.with_name("file2").touch()
    faults.fail(Operation.ANY, file="f*e")
    assert victim.evaluate("os.fsync(folder)") is None
    assert victim.evaluate("os.rename(inside + '2', os.path.dirname(inside) + '/other')") is None
    assert victim.evaluate(line) == {"errno": errno.EIO}


def test_each_fault_has_its_own_file(faults: DiskFaults, victim: Victim) -> None:
    faults.kill_at(1, file="disk")
    faults.shorten(file="file")
    faults.hang(Operation.ANY, file="other")
    assert victim.evaluate("os.write(fd, b'12')") == 1
    assert victim.run_until_exit("os.fsync(folder)") == -signal.SIGKILL


def test_fault_is_unfired_until_it_hits_or_is_healed(faults: DiskFaults, victim: Victim) -> None:
    faults.fail(Operation.WRITE, every=2, times=None)
    faults.kill_at(3, file="wal*")
    crash = "crash at number 3 of ANY operations on the files 'wal*'"
    victim.evaluate("os.write(fd, b'1')")
    assert faults.unfired == ["error at WRITE operations on the files '*'", crash]
    victim.evaluate("os.write(fd, b'1')")
    assert faults.unfired == [crash]
    faults.heal()
    assert faults.unfired == []


@pytest.mark.parametrize("pattern", ["", "wal/segment-*", "x" * 256], ids=len)
def test_pattern_must_be_a_base_name(faults: DiskFaults, pattern: str) -> None:
    with pytest.raises(ValueError, match="not a base name"):
        faults.fail(file=pattern)


def test_every_third_write_fails_until_healed(faults: DiskFaults, victim: Victim) -> None:
    faults.fail(Operation.WRITE, every=3, times=None)
    results = [victim.evaluate("os.write(fd, b'1')") for _ in range(6)]
    assert results == [1, 1, {"errno": errno.EIO}] * 2
    faults.heal()
    assert [victim.evaluate("os.write(fd, b'1')") for _ in range(3)] == [1, 1, 1]


def test_failed_write_stores_nothing(faults: DiskFaults, victim: Victim, inside: Path) -> None:
    faults.fail(Operation.WRITE)
    assert victim.evaluate("os.write(fd, b'1234')") == {"errno": errno.EIO}
    assert inside.read_bytes() == b""


def test_short_write_returns_partial_count(
    faults: DiskFaults, victim: Victim, inside: Path
) -> None:
    faults.shorten()
    assert victim.evaluate("os.writev(fd, [b'12', b'34', b'56'])") == 3
    assert inside.read_bytes() == b"123"


def test_full_disk_allows_only_overwrites(faults: DiskFaults, victim: Victim, inside: Path) -> None:
    assert victim.evaluate("os.pwrite(fd, b'1234', 0)") == 4
    faults.fill(free_bytes=2)
    assert victim.evaluate("os.pwrite(fd, b'5678', 4)") == 2
    assert victim.evaluate("os.pwrite(fd, b'9', 6)") == {"errno": errno.ENOSPC}
    assert victim.evaluate("os.pwrite(fd, b'abcdef', 0)") == 6
    assert victim.evaluate("os.ftruncate(fd, 100)") == {"errno": errno.ENOSPC}
    assert victim.evaluate("os.posix_fallocate(fd, 0, 100)") == {"errno": errno.ENOSPC}
    assert inside.read_bytes() == b"abcdef"


def test_removing_file_frees_space(faults: DiskFaults, victim: Victim, inside: Path) -> None:
    (inside.parent / "old").write_bytes(b"x" * 10)
    faults.fill()
    assert victim.evaluate("os.unlink(os.path.dirname(inside) + '/old')") is None
    assert victim.evaluate("os.write(fd, b'y' * 20)") == 10
    assert victim.evaluate("os.write(fd, b'y')") == {"errno": errno.ENOSPC}
    faults.free()
    assert victim.evaluate("os.write(fd, b'y')") == 1


def test_statvfs_reports_space_limit(faults: DiskFaults, victim: Victim) -> None:
    free_bytes = "[(s.f_bavail * s.f_frsize) for s in [os.statvfs(inside), os.fstatvfs(fd)]]"
    faults.fill(free_bytes=1 << 20)
    assert victim.evaluate(free_bytes) == [1 << 20, 1 << 20]
    faults.fill()
    assert victim.evaluate(free_bytes) == [0, 0]


def test_hung_sync_returns_when_healed(faults: DiskFaults, victim: Victim) -> None:
    faults.hang()
    assert victim.evaluate("os.write(fd, b'1')") == 1
    before = faults.counters().by_kind[Operation.SYNC]
    victim.send("os.fsync(fd)")
    wait_until(
        lambda: faults.counters().by_kind[Operation.SYNC] > before, "a sync", process=victim.process
    )
    faults.heal()
    assert victim.receive() is None


def test_slow_disk_delays_sync(faults: DiskFaults, victim: Victim) -> None:
    timed = "[__import__('time').monotonic(), os.fsync(fd), __import__('time').monotonic()]"
    faults.slow(sync_ms=100)
    result = victim.evaluate(timed)
    assert isinstance(result, list)
    assert result[2] - result[0] >= 0.1


@pytest.mark.parametrize(
    ("when", "stored"), [(When.BEFORE, b"aa"), (When.TORN, b"aabb"), (When.AFTER, b"aabbbb")]
)
def test_kill_at_write(
    faults: DiskFaults, victim: Victim, inside: Path, when: When, stored: bytes
) -> None:
    faults.kill_at(2, kinds=Operation.WRITE, when=when)
    assert victim.evaluate("os.write(fd, b'aa')") == 2
    assert victim.evaluate("os.fsync(fd)") is None
    assert victim.run_until_exit("os.write(fd, b'bbbb')") == -signal.SIGKILL
    assert inside.read_bytes() == stored


@pytest.mark.parametrize(("when", "renamed"), [(When.BEFORE, False), (When.AFTER, True)])
def test_kill_at_rename(
    faults: DiskFaults, victim: Victim, inside: Path, when: When, renamed: bool
) -> None:
    faults.kill_at(1, kinds=Operation.RENAME, when=when)
    assert victim.run_until_exit("os.rename(inside, inside + '2')") == -signal.SIGKILL
    assert inside.exists() != renamed


def test_missing_library_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KVCLUSTER_BIN_DIR", str(tmp_path))
    monkeypatch.setattr("kvcluster.native.binaries.__file__", str(tmp_path / "a" / "b" / "c.py"))
    with pytest.raises(NodeFailed, match="libkvcluster_disk_fault"):
        DiskFaults(tmp_path, tmp_path / "control")
