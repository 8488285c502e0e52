"""Exports, checked by loading them into Redis."""

import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from kvcluster import Client, Corruption, LocalCluster, StorageError, admin
from kvcluster.testing import wait_until
from tests.harness.servers import redis_server
from tests.py.support.processes import HANG_SECONDS

EXPORT = [sys.executable, "-m", "kvcluster", "export"]
LIBRARY = "#!lua name=answers\nredis.register_function('answer', function() return 42 end)"


@pytest.fixture
def client(kv: Client) -> Client:
    return kv


@pytest.fixture
def dump(tmp_path: Path) -> Path:
    return tmp_path / "dump.rdb"


@contextmanager
def loaded(dump: Path) -> Iterator[redis.Redis]:
    options = ["--dir", str(dump.parent), "--sanitize-dump-payload", "yes"]
    with redis_server(options=options) as server, redis.Redis(port=server.port) as target:
        yield target


def differences(cluster: LocalCluster, target: redis.Redis) -> list[admin.Difference]:
    port = target.get_connection_kwargs()["port"]
    return list(admin.diff(f"redis://127.0.0.1:{cluster.port(1)}", f"redis://127.0.0.1:{port}"))


def test_empty_cluster_loads(client: Client, dump: Path) -> None:
    assert admin.export_rdb(client, dump).keys == 0
    assert list(dump.parent.iterdir()) == [dump]
    with loaded(dump) as target:
        assert target.dbsize() == 0


@pytest.mark.parametrize(("count", "size"), [(3, 1), (3000, 10), (3, 500_000)])
def test_all_types_load(
    shared_cluster: LocalCluster, client: Client, dump: Path, count: int, size: int
) -> None:
    items = [b"%d" % n + random.Random(n).randbytes(size) for n in range(count)]
    client.set("", b"".join(items), ex=1000)
    client.setbit("long key" * 100, count * size, 1)
    client.rpush("list", "", *items)
    client.sadd("set", "", *items)
    client.hset("hash", mapping={item: item for item in items})
    client.zadd("zset", {b"": float("-inf")} | {item: n / 3 for n, item in enumerate(items)})
    client.pfadd("sketch", *items)
    with client.pipeline() as pipeline:
        for item in items:
            pipeline.xadd("stream", {"field": item})
        pipeline.execute()
    client.function_load(LIBRARY)
    report = admin.export_rdb(client, dump)
    assert (report.keys, report.libraries, report.warnings) == (8, 1, ())
    with loaded(dump) as target:
        assert differences(shared_cluster, target) == []
        assert target.pexpiretime("") == client.pexpiretime("")
        assert target.pfcount("sketch") == client.pfcount("sketch")
        assert target.fcall("answer", 0) == 42


def test_consumer_groups_load(shared_cluster: LocalCluster, client: Client, dump: Path) -> None:
    client.xgroup_create("empty", "group", mkstream=True)
    client.xgroup_create("stream", "group", mkstream=True)
    for number in range(1, 6):
        client.xadd("stream", {"n": number}, id=f"{number}-{9 - number}")
    client.xreadgroup("group", "busy", {"stream": ">"}, count=3)
    client.xgroup_createconsumer("stream", "group", "idle")
    client.xdel("stream", "2-7", "5-4")
    client.xgroup_create("stream", "ahead", "99-0")
    client.copy("stream", "trimmed")
    client.xtrim("trimmed", 0, approximate=False)
    admin.export_rdb(client, dump)
    with loaded(dump) as target:
        assert differences(shared_cluster, target) == []
        assert target.xack("stream", "group", "1-8", "2-7", "4-5") == 2


@pytest.mark.parametrize("size", [16_378, 2_097_146])
def test_stream_strings_with_two_encodings(client: Client, dump: Path, size: int) -> None:
    client.xadd("portable", {"a": "x" * (size - 1), "b": "x" * (size + 1), "c": "x" * 122})
    client.xadd("stream", {"field": "x" * size})
    (warning,) = admin.export_rdb(client, dump).warnings
    assert warning.startswith("stream 'stream'")
    with loaded(dump) as target:
        assert target.xrange("stream") == client.xrange("stream")
        assert target.dbsize() == 2
    old_size = dump.stat().st_size
    assert admin.export_rdb(client, dump, new_listpacks=True).warnings == ()
    # The stream and the key that checks the encoding each lose a byte, and the advice changes.
    assert dump.stat().st_size == old_size - 2 + len("without") - len("with")


def test_server_with_the_other_stream_encoding_does_not_start(client: Client, dump: Path) -> None:
    client.xadd("stream", {"field": "x" * 16_378})
    admin.export_rdb(client, dump, new_listpacks=True)
    command = ["redis-server", "--port", "0", "--unixsocket", "socket", "--crash-log-enabled", "no"]
    server = subprocess.run(
        command, cwd=dump.parent, capture_output=True, timeout=HANG_SECONDS, check=False
    )
    assert server.returncode != 0
    assert b"migration.md#6-go-back without --new-listpacks" in server.stdout


def test_swapped_databases_keep_their_numbers(client: Client, dump: Path) -> None:
    client.mset({"a": 1, "b": 2})
    client.swapdb(0, 15)
    client.set("c", 3)
    admin.export_rdb(client, dump)
    with loaded(dump) as target:
        sizes = {name: counts["keys"] for name, counts in target.info("keyspace").items()}
        assert sizes == {"db0": 1, "db15": 2}


def test_writes_during_the_export_are_excluded(client: Client, dump: Path) -> None:
    client.set("counter", 0)
    admin.export_rdb(client, dump, progress=lambda *_: client.incr("counter"))
    assert client.incr("counter") > 1
    with loaded(dump) as target:
        assert target.get("counter") == b"0"


def test_field_ttls_are_kept(client: Client, dump: Path) -> None:
    client.hset("hash", mapping={"a": 1, "b": 2})
    client.hexpire("hash", 1000, "a")
    [warning] = admin.export_rdb(client, dump).warnings
    assert "needs Redis 7.4" in warning
    assert dump.read_bytes().startswith(b"REDIS0012")
    client.flushall()
    admin.import_file(client, dump)
    assert client.httl("hash", "a", "b") == [pytest.approx(1000, abs=100), -1]


@pytest.mark.parametrize(
    ("command", "version"),
    [
        ("HEXPIRE hash 3000 FIELDS 1 b", b"0012"),
        ("HEXPIRE other 3000 FIELDS 1 b", b"0012"),
        ("EXPIRE other 3000", b"0010"),
        ("HPERSIST hash FIELDS 1 a", b"0010"),
        ("FLUSHDB", b"0010"),
    ],
)
def test_only_remaining_field_ttls_raise_the_version(
    client: Client, dump: Path, monkeypatch: pytest.MonkeyPatch, command: str, version: bytes
) -> None:
    for key in ("hash", "other"):
        client.hset(key, mapping={"a": 1, "b": 2})
    client.hexpire("hash", 1000, "a")
    client.execute_command(*command.split())
    admin.take_backup(client, dump.with_name("backup"))
    later = time.time() + 2000
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: later)
        admin.export_rdb(dump.with_name("backup"), dump)
    assert dump.read_bytes().startswith(b"REDIS" + version)


def test_command_reports_dropped_field_ttls(
    shared_cluster: LocalCluster, client: Client, dump: Path
) -> None:
    for number in range(12):
        client.hset(f"hash-{number}", mapping={"a": 1, "b": 2, "c": 3})
        client.hexpire(f"hash-{number}", 1000, "a", "b")
    command = [*EXPORT, "-", "--drop-field-ttls", "--port", str(shared_cluster.port(1))]
    result = subprocess.run(command, capture_output=True, check=True)
    for part in (b"12 keys", b"omitted 24 field TTLs", b"database 0: 'hash-0'", b"and 2 more"):
        assert part in result.stderr
    dump.write_bytes(result.stdout)
    with loaded(dump) as target:
        assert {each.kind for each in differences(shared_cluster, target)} == {"field-ttl"}


def test_users_and_valkey_libraries_are_reported(cluster: LocalCluster, dump: Path) -> None:
    with cluster.client() as client:
        client.execute_command("ACL", "SETUSER", "reader")
        client.function_load(LIBRARY.replace("redis.", "server."))
        users, library = admin.export_rdb(client, dump).warnings
    assert "1 ACL user" in users
    assert "library answers" in library


def test_old_backup_does_not_revive_expired_fields(
    client: Client, dump: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.set("string", 1, ex=1000)
    client.hset("partly", mapping={"a": 1, "b": 2})
    client.hset("entirely", "a", "1")
    for key in ("partly", "entirely"):
        client.hexpire(key, 1000, "a")
    admin.take_backup(client, dump.with_name("backup"))
    later = time.time() + 2000
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: later)
        report = admin.export_rdb(dump.with_name("backup"), dump)
    [warning] = report.warnings
    assert warning.startswith("omitted 2 keys that expired since the snapshot. To keep such keys")
    with loaded(dump) as target:
        assert target.keys() == [b"partly"]
        assert target.hgetall("partly") == {b"b": b"2"}


def test_archive_is_exported_up_to_its_end(client: Client, dump: Path) -> None:
    archiver = admin.Archiver(client, dump.with_name("archive"))
    archiver.step()
    client.set("late", 1)
    archiver.step()
    assert admin.export_rdb(dump.with_name("archive"), dump).keys == 1


def test_truncated_backup_leaves_the_old_file(client: Client, dump: Path) -> None:
    backup = dump.with_name("backup")
    admin.take_backup(client, backup)
    backup.write_bytes(backup.read_bytes()[:-20])
    dump.write_bytes(b"old")
    with pytest.raises(Corruption, match="truncated"):
        admin.export_rdb(backup, dump)
    assert dump.read_bytes() == b"old"
    assert set(dump.parent.iterdir()) == {backup, dump}


def test_error_in_the_middle_of_a_value_leaves_no_files(client: Client, dump: Path) -> None:
    def fail(phase: str, _done: int, _total: int | None) -> None:
        if phase == "Writing":
            raise OSError("disk full")

    client.set("large", "x" * 3_000_000)
    with pytest.raises(StorageError, match=r"dump\.rdb: disk full"):
        admin.export_rdb(client, dump, progress=fail)
    assert list(dump.parent.iterdir()) == []


def test_sigterm_leaves_no_files(client: Client, dump: Path) -> None:
    admin.take_backup(client, dump)
    incomplete = dump.read_bytes()[:-20]  # The command waits for the rest.
    dump.unlink()
    with subprocess.Popen([*EXPORT, str(dump), "--backup", "-"], stdin=subprocess.PIPE) as process:
        assert process.stdin is not None
        process.stdin.write(incomplete)
        process.stdin.flush()
        wait_until(lambda: any(dump.parent.glob("*/state")), "the temporary copy", process=process)
        process.send_signal(signal.SIGTERM)
        assert process.wait(HANG_SECONDS) == 130
    assert list(dump.parent.iterdir()) == []


def test_backup_is_not_overwritten(dump: Path) -> None:
    with pytest.raises(ValueError, match="would overwrite the backup"):
        admin.export_rdb(dump, dump)
