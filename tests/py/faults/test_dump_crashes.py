"""Kills a node of `kvcluster redis-server` at each disk operation of a dump."""

import itertools
import os
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from kvcluster.admin.migration.redis_files import LINK_NAME
from kvcluster.testing.disk_faults import DiskFaults, Unsynced, When
from tests.py.support.effort import sized
from tests.py.support.machine import COMMAND, Machine
from tests.py.support.processes import HANG_SECONDS

# The distance between the disk operations at which a node is killed.
STRIDE = sized(brief=4, full=1)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("previous", ["own", "other"])
def test_node_starts_after_a_kill_at_any_step(tmp_path: Path, previous: str) -> None:
    volume = tmp_path / "volume"
    volume.mkdir()
    dump, copy = volume / "dump.rdb", tmp_path / "copy.rdb"
    with ExitStack() as cleanup:
        faults = cleanup.enter_context(closing(DiskFaults(volume, tmp_path / "control")))
        machine = Machine(tmp_path, cleanup)
        node = machine.start("--dir volume", **faults.environment)
        assert machine.cli("save") == "OK"
        other = dump.read_bytes()
        for writes, step in enumerate(itertools.count(1, STRIDE), 1):
            if previous == "other":
                for file in (*volume.glob("dump.rdb*"), volume / "kvcluster/dumps"):
                    file.unlink(missing_ok=True)
                dump.write_bytes(other)
                os.utime(dump, (0, 0))
            assert machine.cli("incr writes") == str(writes)
            machine.cli(f"--rdb {copy.name}")  # It leaves no checkpoint for SAVE to write.
            old, new = dump.read_bytes(), copy.read_bytes()
            faults.kill_at(step, when=When.TORN)
            if machine.cli("save") == "OK":
                break
            node.wait(30)
            faults.heal()
            if previous == "other" and dump.exists() and dump.read_bytes() == other:
                assert machine.spawn([*COMMAND, "--dir", "volume"]).wait(HANG_SECONDS) == 3
                dump.rename(volume / "dump.rdb.away")
            node = machine.start("--dir volume", **faults.environment)
            files = [file.read_bytes() for file in sorted(volume.glob("dump.rdb*"))]
            assert files in ([old], [new] if previous == "own" else [new, old]), step
        assert step > 10, "expected the writes, syncs and renames of the dump and of its list"
        assert dump.read_bytes() == new
        assert not [
            each
            for each in faults.sync_order_violations()
            if "dump" in each.file
            and (each.kind is not Unsynced.OTHER_CONTENTS or "dump" in each.target)
        ]


@pytest.mark.timeout(3600)
def test_killed_stop_loses_nothing_and_leaves_no_stale_link(tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    volume.mkdir()
    link = volume / "appendonlydir" / LINK_NAME
    with ExitStack() as cleanup:
        faults = cleanup.enter_context(closing(DiskFaults(volume, tmp_path / "control")))
        machine = Machine(tmp_path, cleanup)
        for writes, step in enumerate(itertools.count(1, STRIDE), 1):
            node = machine.start("--dir volume --appendonly yes", **faults.environment)
            assert machine.cli("incr writes") == str(writes)
            machine.cli("--rdb copy.rdb")  # It leaves no checkpoint for the stop to write.
            faults.kill_at(step, when=When.TORN)
            node.terminate()
            code = node.wait(HANG_SECONDS)
            faults.heal()
            if code == 0 or link.exists():
                assert link.read_bytes() == (tmp_path / "copy.rdb").read_bytes(), step
            if code == 0:
                break
        assert step > 10, "expected the writes, syncs and renames of the dump and of its list"
