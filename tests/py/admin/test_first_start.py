"""The load of Redis's files at the first start of the Redis entry point."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kvcluster import Client, Node, _core, admin
from kvcluster.admin.migration import first_start, handover
from kvcluster.admin.migration.first_start import load_redis_files
from kvcluster.admin.migration.redis_files import LINK_NAME, RedisFiles
from kvcluster.admin.migration.start_plan import LoadFailed, StartOptions
from kvcluster.testing.waiting import wait_until
from tests.py.support.redis_files import EMPTY_RDB, MODULE_RDB, resp

DUMP = b"REDIS0009\x00\x06source\x04dump" + EMPTY_RDB[9:]
# Sends a signal to itself before the audit event whose name and path match the pattern.
INTERRUPTED_LOAD = """
import os, pathlib, re, sys
from kvcluster.admin.migration.first_start import RedisFiles, StartOptions, load_redis_files
directory, number, pattern = pathlib.Path(sys.argv[1]), int(sys.argv[2]), [sys.argv[3]]
def hook(event, args):
    if pattern and event.startswith("o") and re.search(pattern[0], f"{event} {args[:1]}"):
        pattern.clear()
        os.kill(os.getpid(), number)
sys.addaudithook(hook)
paths = (directory / name for name in ("", "node", "dump.rdb", "appendonly.aof", "appendonlydir"))
load_redis_files(RedisFiles(*paths), StartOptions(), print)
"""


def load(
    directory: Path,
    dbfilename: str = "dump.rdb",
    appendfilename: str = "appendonly.aof",
    **options: Any,
) -> str:
    lines: list[str] = []
    dump = directory / dbfilename if dbfilename else None
    aof = directory / appendfilename, directory / "appendonlydir"
    files = RedisFiles(directory, directory / "node", dump, *aof)
    load_redis_files(files, StartOptions(**options), lambda *line: lines.append(" ".join(line)))
    return "\n".join(lines)


def write_dump(directory: Path, data: bytes = DUMP, *, age: int = 100) -> None:
    (directory / "dump.rdb").write_bytes(data)
    os.utime(directory / "dump.rdb", (time.time() - age,) * 2)


def write_aof(directory: Path, end: bytes = b"", *, age: int = 50) -> None:
    files = {
        "appendonly.aof.1.base.rdb": EMPTY_RDB,
        "appendonly.aof.1.incr.aof": resp("SET source aof") + end,
        "appendonly.aof.manifest": b"file appendonly.aof.1.base.rdb seq 1 type b\n"
        b"file appendonly.aof.1.incr.aof seq 1 type i\n",
    }
    (directory / "appendonlydir").mkdir()
    for name, data in files.items():
        (directory / "appendonlydir" / name).write_bytes(data)
        os.utime(directory / "appendonlydir" / name, (time.time() - age,) * 2)


def write_both(directory: Path, dump_age: int) -> None:
    """Writes a dump and a 50 s old AOF. Both ages refer to the same moment."""
    with patch("time.time", return_value=time.time()):
        write_dump(directory, age=dump_age)
        write_aof(directory)


def names(directory: Path) -> list[str]:
    return sorted(path.name for path in directory.iterdir())


@contextmanager
def started(directory: Path) -> Iterator[Client]:
    with Node(1, data_dir=directory / "node") as node, Client([node.address], timeout=30) as client:
        yield client


def loaded_source(directory: Path) -> object:
    with started(directory) as client:
        return client.get("source")


def test_a_start_without_files_loads_no_slow_module_and_writes_nothing(tmp_path: Path) -> None:
    program = INTERRUPTED_LOAD + "assert not {'redis', 'kvcluster._core'} & sys.modules.keys()"
    (tmp_path / "appendonlydir").mkdir()
    assert subprocess.check_output([sys.executable, "-c", program, tmp_path, "0", "^$"]) == b""
    assert names(tmp_path) == ["appendonlydir"]


def test_files_are_loaded_once_and_moved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(first_start, "_PROGRESS_SECONDS", 0)
    write_dump(tmp_path)
    log = load(tmp_path)
    assert all(text in log for text in ("Importing: ", "Loaded 1 key ", "To go back to Redis"))
    assert names(tmp_path) == ["dump.rdb", "imported", "node"]
    assert (tmp_path / "imported/dump.rdb").read_bytes() == DUMP
    assert load(tmp_path).endswith(f"because this node wrote it from {tmp_path}/node")
    assert loaded_source(tmp_path) == b"dump"


@pytest.mark.parametrize(
    ("appendonly", "dump_age", "source", "message"),
    [
        (True, 100, b"aof", "dump.rdb is not loaded"),
        (True, 0, b"aof", "warn {}/dump.rdb is 50 s newer"),
        (None, 100, b"aof", "dump.rdb is not loaded"),
        (None, 0, b"dump", "warn {}/appendonlydir is not loaded"),
        (False, 0, b"dump", "warn {}/appendonlydir is not loaded"),
    ],
)
def test_the_choice_between_dump_and_aof_is_logged(
    tmp_path: Path, appendonly: bool | None, dump_age: int, source: bytes, message: str
) -> None:
    write_both(tmp_path, dump_age)
    assert message.format(tmp_path) in load(tmp_path, appendonly=appendonly)
    assert loaded_source(tmp_path) == source
    assert names(tmp_path / "imported") == ["appendonlydir", "dump.rdb"]


def test_a_loaded_dump_is_kept_even_if_the_new_one_equals_it(tmp_path: Path) -> None:
    write_dump(tmp_path)
    load(tmp_path, appendonly=True)
    (tmp_path / "node").rename(tmp_path / "away")
    link = tmp_path / "appendonlydir" / LINK_NAME
    load(tmp_path, appendonly=True)
    assert link.samefile(tmp_path / "dump.rdb")
    assert (tmp_path / "imported-2/dump.rdb").read_bytes() == link.read_bytes()


def test_a_dump_that_redis_saves_during_the_handover_stops_the_start(tmp_path: Path) -> None:
    write_dump(tmp_path)
    describe = handover.dump_line

    def save_and_describe(new_dump: Path) -> bytes:
        (tmp_path / "dump.rdb").write_bytes(EMPTY_RDB)
        return describe(new_dump)

    with (
        patch.object(handover, "dump_line", save_and_describe),
        pytest.raises(LoadFailed, match="is not the dump that this node wrote last"),
    ):
        load(tmp_path)
    assert (tmp_path / "dump.rdb").read_bytes() == EMPTY_RDB


def test_a_stale_dump_is_not_preferred(tmp_path: Path) -> None:
    write_both(tmp_path, dump_age=100)
    with pytest.raises(LoadFailed, match="50 s newer"):
        load(tmp_path, appendonly=False)


def test_the_only_file_is_loaded_whatever_appendonly_says(tmp_path: Path) -> None:
    (tmp_path / "old.aof").write_bytes(DUMP + resp("APPEND source s"))
    assert "old.aof may be stale" in load(tmp_path, appendonly=False, appendfilename="old.aof")
    assert loaded_source(tmp_path) == b"dumps"


def test_an_empty_dbfilename_selects_no_dump(tmp_path: Path) -> None:
    write_dump(tmp_path, age=0)
    assert load(tmp_path, dbfilename="") == ""
    write_aof(tmp_path)
    load(tmp_path, dbfilename="")
    assert loaded_source(tmp_path) == b"aof"


def test_a_missing_manifest_is_explained(tmp_path: Path) -> None:
    write_aof(tmp_path)
    with pytest.raises(LoadFailed, match=r"other\.aof\.manifest is missing.*appendfilename"):
        load(tmp_path, appendfilename="other.aof", appendonly=True)


def test_a_manifest_without_the_data_directory_stops_a_single_node(tmp_path: Path) -> None:
    for _ in range(2):  # kvstore may fail before it has written anything.
        load(tmp_path, appendonly=True)
    (tmp_path / "node").rmdir()
    with pytest.raises(LoadFailed, match="appendonlydir has no data"):
        load(tmp_path, appendonly=True)
    assert load(tmp_path, appendonly=True, in_cluster=True) == ""


def test_a_loaded_file_that_equals_the_new_dump_is_kept(tmp_path: Path) -> None:
    write_dump(tmp_path)
    load(tmp_path)
    (tmp_path / "node").rename(tmp_path / "away")
    load(tmp_path)
    assert (tmp_path / "imported-2/dump.rdb").read_bytes() == (tmp_path / "dump.rdb").read_bytes()


def test_a_stop_that_becomes_another_error_exits_cleanly(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def import_native_module(*_args: object, **_options: object) -> None:
        try:
            signal.raise_signal(signal.SIGTERM)
        except KeyboardInterrupt as interrupt:
            raise ImportError("initialization failed") from interrupt

    monkeypatch.setattr(first_start, "_load", import_native_module)
    write_dump(tmp_path)
    with pytest.raises(SystemExit, match="0"):
        load(tmp_path)


def test_a_torn_end_follows_aof_load_truncated(tmp_path: Path) -> None:
    write_aof(tmp_path, b"*3\r\n$3")
    with pytest.raises(LoadFailed, match="redis-check-aof"):
        load(tmp_path, aof_load_truncated=False)
    assert "last 6 bytes are ignored" in load(tmp_path)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"", " is empty"),
        (DUMP[:20], r': truncated.* at offset \d+, in key "source".*go back to Redis'),
        (MODULE_RDB, ".*module type.*'doc'.*--skip-unsupported"),
    ],
    ids=["empty", "truncated", "module"],
)
def test_a_bad_dump_stops_the_start(tmp_path: Path, data: bytes, message: str) -> None:
    write_dump(tmp_path, data)
    with pytest.raises(LoadFailed, match=rf"(?s)dump\.rdb{message}"):
        load(tmp_path)
    assert (names(tmp_path), (tmp_path / "dump.rdb").read_bytes()) == (["dump.rdb"], data)


def test_data_above_maxmemory_is_loaded_with_a_warning(tmp_path: Path) -> None:
    write_dump(tmp_path)
    assert "exceeds maxmemory" in load(tmp_path, maxmemory=1, quota=1)
    assert loaded_source(tmp_path) == b"dump"


@pytest.mark.parametrize("used", [b"\xc2\0\0\0\x40", b"\x0b64000000000"])
def test_dump_beside_an_append_only_file_shows_that_the_cache_was_full(
    tmp_path: Path, used: bytes
) -> None:
    cache = {"maxmemory": 2**30, "quota": 1, "policy": "allkeys-lru", "appendonly": True}
    write_aof(tmp_path)
    with pytest.raises(LoadFailed, match="would evict"):
        load(tmp_path, **cache)
    write_dump(tmp_path, DUMP[:9] + b"\xfa\x08used-mem" + used + DUMP[9:])
    load(tmp_path, **cache)
    assert loaded_source(tmp_path) == b"aof"


@pytest.mark.parametrize(
    ("number", "event"),
    [
        (signal.SIGTERM, "open.*incr"),
        pytest.param(signal.SIGKILL, "open.*incr", marks=pytest.mark.full),
        (signal.SIGKILL, "os.rename.*loading"),
        pytest.param(signal.SIGKILL, "os.rename.*appendonlydir", marks=pytest.mark.full),
        (signal.SIGKILL, "os.rename.*dump"),
        pytest.param(signal.SIGKILL, "os.link.*incr", marks=pytest.mark.full),
        (signal.SIGKILL, "os.remove.*(?<!imported)/appendonlydir.*incr"),
        pytest.param(signal.SIGKILL, "os.remove.*IMPORTED", marks=pytest.mark.full),
    ],
)
def test_an_interrupted_load_is_completed(tmp_path: Path, number: int, event: str) -> None:
    write_dump(tmp_path)
    write_aof(tmp_path, resp("APPEND source !"))
    command = [sys.executable, "-c", INTERRUPTED_LOAD, str(tmp_path), str(int(number)), event]
    code = subprocess.run(command, capture_output=True).returncode
    if number == signal.SIGTERM:
        assert (code, names(tmp_path)) == (0, ["appendonlydir", "dump.rdb", "node.loading"])
        assert names(tmp_path / "node.loading") == []
    else:
        assert code == -number
    for name in ("dump.rdb", "appendonlydir/appendonly.aof.manifest"):
        assert (tmp_path / name).exists(), "Redis would start empty"
    log = load(tmp_path)
    assert "To go back to Redis" in log
    assert ("probe" in log) == ("Loading" in log)
    assert names(tmp_path) == ["appendonlydir", "dump.rdb", "imported", "node"]
    assert names(tmp_path / "imported") == ["appendonlydir", "dump.rdb"]
    assert loaded_source(tmp_path) == b"aof!"


def test_files_beside_existing_data_stop_the_start(tmp_path: Path) -> None:
    write_dump(tmp_path)
    load(tmp_path)
    with started(tmp_path) as client:
        client.set("source", "ours")
    (tmp_path / "node/dumps").unlink()  # Earlier releases wrote no dump after the load.
    for age in (100, 0):
        write_dump(tmp_path, age=age)
        with pytest.raises(LoadFailed, match=r"`kvcluster restore \S+/dump.rdb --replace"):
            load(tmp_path)
    (tmp_path / "node").rename(tmp_path / "away")
    load(tmp_path)
    assert names(tmp_path) == ["away", "dump.rdb", "imported", "imported-2", "node"]


def list_dumps(directory: Path, *dumps: bytes) -> None:
    (directory / "node/dumps").write_text("".join(f"{len(d)} {d[-8:].hex()}\n" for d in dumps))


@pytest.mark.parametrize("listed", [[DUMP], [DUMP, EMPTY_RDB], [EMPTY_RDB, DUMP]])
def test_the_own_dump_is_left_alone(tmp_path: Path, listed: list[bytes]) -> None:
    with started(tmp_path) as client:
        client.set("source", "ours")
    list_dumps(tmp_path, *listed)
    assert load(tmp_path) == ""  # A backup job has moved the dump away.
    write_dump(tmp_path, age=-100)
    assert "warn" not in load(tmp_path) + load(tmp_path, in_cluster=True)
    assert (names(tmp_path), loaded_source(tmp_path)) == (["dump.rdb", "node"], b"ours")
    write_aof(tmp_path, age=-100)  # Redis has run since.
    with pytest.raises(LoadFailed, match=r"has written to \S+/appendonlydir"):
        load(tmp_path)


@pytest.mark.parametrize("other", [b"", EMPTY_RDB, DUMP[:-1] + b"x"])
def test_a_replaced_dump_stops_a_single_node(tmp_path: Path, other: bytes) -> None:
    with started(tmp_path) as client:
        client.set("source", "ours")
    list_dumps(tmp_path, DUMP)
    write_dump(tmp_path, other)
    for in_cluster in (False, True):  # A cluster that has shrunk keeps its settings.
        with pytest.raises(LoadFailed, match="not the dump that this node wrote last"):
            load(tmp_path, in_cluster=in_cluster)
    assert (tmp_path / "dump.rdb").read_bytes() == other


def test_a_node_without_writes_is_not_newer_than_any_file(tmp_path: Path) -> None:
    with started(tmp_path) as client:
        assert client.dbsize() == 0
    write_dump(tmp_path)
    with pytest.raises(LoadFailed, match="has its own data"):
        load(tmp_path)


def test_a_new_member_loads_nothing(tmp_path: Path) -> None:
    write_dump(tmp_path)
    with pytest.raises(LoadFailed, match="KVSTORE_PEERS instead of KVSTORE_JOIN"):
        load(tmp_path, in_cluster=True, joins=True)
    assert names(tmp_path) == ["dump.rdb"]


def test_the_loaded_node_grows_to_three_and_then_loads_nothing(tmp_path: Path) -> None:
    write_dump(tmp_path)
    load(tmp_path)
    with ExitStack() as stack:
        first = stack.enter_context(Node(1, data_dir=tmp_path / "node", host="127.0.0.2"))
        client = stack.enter_context(Client([first.address], timeout=30))
        client.set("later", 1)
        for number in (2, 3):
            other = Node(number, data_dir=tmp_path / str(number), join=first.address)
            stack.enter_context(other)
        wait_until(
            lambda: [member.role for member in admin.members(client)] == ["voter"] * 3,
            what="three voters",
        )
        first.kill()
        with Client([other.address], timeout=30) as survivor:
            assert survivor.get("source") == b"dump"
    write_dump(tmp_path, age=-100)
    with pytest.raises(LoadFailed, match=r"(?s)newer data.*other nodes must start with empty"):
        load(tmp_path)
    write_dump(tmp_path)
    assert "warn Not loading" in load(tmp_path)


def test_load_applies_the_data_once(tmp_path: Path) -> None:
    checkpointed_keys = []

    def open_directory(path: str, open_native: Any = _core.backup.Directory) -> Any:
        state = open_native(path)
        checkpointed_keys.append(state.key_count)  # The log is not applied yet.
        return state

    write_dump(tmp_path)
    with patch.object(_core.backup, "Directory", open_directory):
        load(tmp_path)
    assert set(checkpointed_keys) == {1}
