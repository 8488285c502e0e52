"""`kvcluster import` of append-only files, and the selection of databases."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import redis

from kvcluster import Client, LocalCluster, admin
from tests.harness.servers import redis_server
from tests.py.support.redis_files import EMPTY_RDB, MODULE_RDB, resp, rewrite_aof

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
FUTURE_MS = 4_000_000_000_000


@pytest.fixture
def target(kv: Client) -> Client:
    return kv


def write(path: Path, data: bytes) -> Path:
    path.write_bytes(data)
    return path


def aof_directory(directory: Path, base: bytes, *increments: bytes) -> Path:
    lines = ["# a comment", "file a.1.base.rdb seq 1 type b", "file deleted seq 1 type h"]
    write(directory / "a.1.base.rdb", base)
    for number, data in enumerate(increments, 9):
        write(directory / f"a.{number}.incr.aof", data)
        lines.append(f'file "a.{number}.incr.aof" seq {number} type i startoffset 0')
    write(directory / "a.manifest", "\n".join(lines).encode())
    return directory


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_directory_manifest_and_single_file_equal_redis(
    target: Client, shared_cluster: LocalCluster, tmp_path: Path, preamble: str
) -> None:
    options = f"--dir {tmp_path} --appendonly yes --appendfsync always --aof-timestamp-enabled yes"
    with (
        redis_server(options=[*options.split(), "--aof-use-rdb-preamble", preamble]) as server,
        redis.Redis(port=server.port, single_connection_client=True) as old,
    ):

        def run(commands: str) -> None:
            for command in commands.split(";"):
                old.execute_command(*command.split())

        run("SET flushed 1; FLUSHALL; SET n 1 EX 1000; RPUSH l a b; SADD s 1 2 3; ZADD z 1 a")
        run("XADD x 1 a b; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >; HSET h a b")
        old.function_load(LIBRARY)
        rewrite_aof(old)
        run("MULTI; INCR n; SPOP s; SELECT 2; SET k v; EXEC; MOVE k 3; SWAPDB 3 4; SELECT 0")
        run("COPY l l DB 5; XADD x MAXLEN ~ 5 * a b; XACK x g 1; INCRBYFLOAT f 0.1")
        old.eval("redis.call('INCR', 'n') redis.call('SET', 'time', redis.call('TIME')[2])", 0)
        old.function_load(LIBRARY.replace("one", "two"), replace=True)

        directory = tmp_path / "appendonlydir"
        parts = [next(directory.glob(pattern)) for pattern in ("*.base.*", "*.incr.*")]
        single = write(tmp_path / "appendonly.aof", b"".join(part.read_bytes() for part in parts))
        for source in (directory, directory / "appendonly.aof.manifest", single):
            report = admin.import_file(target, source, existing="replace")
            assert (report.keys, report.libraries, report.warnings) == (10, 1, ())
            urls = f"redis://127.0.0.1:{server.port}", f"redis://{shared_cluster.nodes[0]}"
            assert list(admin.diff(*urls)) == []

        for part in parts:
            with pytest.raises(admin.ImportFailed, match=r"only one part.*manifest"):
                admin.check_file(part)
        base, increment = (Path(shutil.copy(part, tmp_path)) for part in parts)
        assert "lacks all writes" in admin.check_file(base).warnings[0]
        with pytest.raises(admin.ImportFailed, match="only the latest writes"):
            admin.check_file(increment)


def test_nothing_expires_before_the_last_command(target: Client, tmp_path: Path) -> None:
    expired = b"".join(
        b"\xfc\x01" + bytes(7) + b"\x00\x01%c\x011" % name for name in b"abc"
    )  # Three strings that expired in 1970.
    commands = resp(
        f"PERSIST a; PEXPIREAT b {FUTURE_MS}; INCR b; INCR c; SET d 1 PXAT 1; INCR d; PERSIST d; "
        f"HSET h f 1 g 2; HPEXPIREAT h 1 FIELDS 2 f g; HPEXPIREAT h {FUTURE_MS} FIELDS 1 f"
    )
    admin.import_file(
        target, aof_directory(tmp_path, b"REDIS0009" + expired + EMPTY_RDB[9:], commands)
    )
    assert target.mget("a", "b", "c", "d") == [b"1", b"2", None, b"2"]
    assert target.pexpiretime("b") == FUTURE_MS
    assert target.hpexpiretime("h", "f", "g") == [FUTURE_MS, -2]


@pytest.mark.parametrize("end", [resp("INCR n")[:-1], resp("MULTI; INCR n")], ids=["torn", "multi"])
def test_only_the_last_file_may_end_early(target: Client, tmp_path: Path, end: bytes) -> None:
    whole = resp("INCR n")
    report = admin.import_file(target, aof_directory(tmp_path, EMPTY_RDB, whole, whole + end))
    assert target.get("n") == b"2"
    assert f"offset {len(whole)}. As in Redis, its last {len(end)} bytes" in report.warnings[0]
    with pytest.raises(admin.ImportFailed, match=r"a\.9\.incr\.aof ends inside"):
        admin.check_file(aof_directory(tmp_path, EMPTY_RDB, whole + end, whole))


@pytest.mark.parametrize(
    ("base", "commands", "message"),
    [
        (EMPTY_RDB[:-3], b"", r"base\.rdb: truncated.* at offset \d+"),
        (MODULE_RDB, b"", r"(?s)base\.rdb.*module type.*'doc'"),
        (b"", resp("DEL k") + bytes(9), r"offset 20 of .*incr\.aof.*redis-check-aof"),
        (b"", b"*1\r\n$4\r\nEXECxx", "not a valid command"),
        (b"", resp("JSON.SET doc . 1"), r"offsets 0 and \d+ of .*incr\.aof: JSON\.SET 'doc'"),
        (b"", resp("EVAL return 0"), "EVAL.*run SAVE"),
        (b"", resp("SELECT 16; SET k v"), "database 16"),
    ],
    ids=["base", "module", "zeros", "framing", "command", "script", "database"],
)
def test_bad_file_changes_nothing(
    target: Client, tmp_path: Path, base: bytes, commands: bytes, message: str
) -> None:
    target.set("ours", 1)
    with pytest.raises(admin.ImportFailed, match=message):
        admin.import_file(target, aof_directory(tmp_path, base, commands), existing="replace")
    assert target.keys() == [b"ours"]


def test_missing_file_and_invalid_manifest_are_reported(tmp_path: Path) -> None:
    (aof_directory(tmp_path, EMPTY_RDB, b"") / "a.9.incr.aof").unlink()
    with pytest.raises(admin.ImportFailed, match=r"a\.9\.incr\.aof is missing"):
        admin.check_file(tmp_path)
    with pytest.raises(admin.ImportFailed, match="line 1 of"):
        admin.check_file(write(tmp_path / "a.manifest", b"file ../a seq 1 type b"))


def test_dry_run_reports_writes_to_high_databases(tmp_path: Path) -> None:
    report = admin.check_file(write(tmp_path / "a.aof", resp("SET a 1; SELECT 16; SET b 1")))
    assert (report.keys, [omission.count for omission in report.unsupported]) == (1, [1])


def test_merged_commands_do_not_see_the_keys_of_the_cluster(target: Client, tmp_path: Path) -> None:
    target.mset({"n": 10, "l": "string", "ours": 1})
    file = write(tmp_path / "a.aof", resp("FLUSHALL; INCR n; RPUSH l a; DEL ours; SET new 1"))
    assert admin.import_file(target, file, existing="merge").replaced_keys == 2
    assert (target.mget("n", "ours"), target.lrange("l", 0, -1)) == ([b"1", b"1"], [b"a"])


@pytest.mark.parametrize("commands", [b"", resp("SELECT 1; DEL a")], ids=["rdb", "aof"])
def test_command_selects_maps_and_counts(
    target: Client, shared_cluster: LocalCluster, tmp_path: Path, commands: bytes
) -> None:
    keys = b"\x00\x01a\x010" + b"\xfe\x01\x00\x01b\x011" + b"\xfe\x14\x00\x01c\x012"
    file = write(tmp_path / "file", b"REDIS0099" + keys + EMPTY_RDB[9:] + commands)
    target.set("c", "old")
    options = ["--databases", "20:0,0:3", "--merge", "--port", str(shared_cluster.port(1))]
    command = [sys.executable, "-m", "kvcluster", "import", str(file), *options]
    output = subprocess.check_output(command, text=True)
    assert "database 0: 1 key\n  database 3: 1 key\nReplaced in the cluster: 1 key" in output
    assert (target.get("c"), list(target.info("keyspace"))) == (b"2", ["db0", "db3"])


@pytest.mark.parametrize("databases", [{0: 1, 1: 1}, {20: 20}, {-1: 0}])
def test_invalid_selection_is_refused(databases: dict[int, int]) -> None:
    with pytest.raises(ValueError, match="target"):
        admin.check_file("unread.rdb", databases=databases)
