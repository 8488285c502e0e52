"""`kvcluster import FILE`, and the batch writer."""

import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import redis

from kvcluster import Client, LocalCluster, admin
from kvcluster.admin.migration.snapshot import Progress
from kvcluster.admin.migration.source import Link
from kvcluster.admin.migration.source_usage import read_usage
from kvcluster.admin.migration.writer import Batch, BatchWriter, encode
from kvcluster.cli import progress
from kvcluster.client.sync import Pipeline
from kvcluster.errors import StorageError
from tests.harness.commands import KVCLUSTER
from tests.harness.servers import redis_server
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import kvcluster

FAR_FUTURE_MS = 4_000_000_000_000
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


@dataclass
class Source:
    """A Redis that produces RDB files."""

    port: int
    run: Callable[..., Any]
    file: Path

    def save(self) -> Path:
        self.run("SAVE")
        return self.file

    def differences(self, cluster: LocalCluster) -> list[object]:
        ports = self.port, cluster.port(cluster.wait_for_leader())
        left, right = (f"redis://127.0.0.1:{port}" for port in ports)
        return list(admin.diff(left, right))


@pytest.fixture
def source(tmp_path: Path) -> Iterator[Source]:
    options = ["--dir", str(tmp_path), "--databases", "32", "--enable-debug-command", "yes"]
    with redis_server(options=options) as server, redis.Redis("127.0.0.1", server.port) as client:
        yield Source(server.port, client.execute_command, tmp_path / "dump.rdb")


@pytest.fixture
def target(shared_cluster: LocalCluster) -> Iterator[Client]:
    with shared_cluster.client() as client:
        admin.finish_import(client)
        client.flushall()
        client.function_flush()
        yield client


def run_import(*arguments: object) -> tuple[int, str]:
    result = kvcluster("import", *arguments)
    return result.returncode, result.stdout + result.stderr


def write_rdb(directory: Path, records: bytes) -> Path:
    """Writes a file without a checksum."""
    file = directory / "crafted.rdb"
    file.write_bytes(b"REDIS0012" + records + b"\xff" + bytes(8))
    return file


def near_the_end(action: Callable[[], object]) -> Progress:
    """Runs `action` once, when the last chunk of the file is about to be written."""
    pending = [action]

    def on_progress(phase: str, done: int, total: int | None) -> None:
        if phase == "Importing" and done == total and pending:
            pending.pop()()

    return on_progress


def interrupt() -> None:
    raise KeyboardInterrupt


def test_keys_larger_than_a_request_arrive_in_parts(
    source: Source, start_cluster: StartCluster
) -> None:
    cluster = start_cluster(nodes=1, options={"max-request-bytes": 32 << 10})
    source.run("FUNCTION", "LOAD", LIBRARY)
    for database in (0, 15):
        source.run("SELECT", database)
        source.run("MSET", "string", bytes(range(256)) * 5000, "", "", b"\xff\r\n", -7)
        source.run("RPUSH", "list", *range(10_000))
        source.run("SADD", "set", *range(10_000))
        source.run("HSET", "hash", *range(10_000))
        source.run("ZADD", "zset", "-inf", "low", 0.1, "tenth", 5e-324, "tiny", *range(10_000))
        for key in ("string", "list", "set"):
            source.run("PEXPIREAT", key, FAR_FUTURE_MS)
    with cluster.client() as client:
        report = admin.import_file(client, source.save())
        assert BatchWriter(client).record() is None
    assert (report.databases, report.libraries) == ({0: 7, 15: 7}, 1)
    assert source.differences(cluster) == []


def test_streams_keep_counters_groups_and_pending_entries(
    source: Source, target: Client, shared_cluster: LocalCluster
) -> None:
    for number in range(1, 7):
        source.run("XADD", "s", number, "field", number)
    for command in (
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g alice COUNT 4 STREAMS s >",
        "XCLAIM s g bob 0 3 RETRYCOUNT 7 IDLE 90000",
        "XGROUP CREATECONSUMER s g idle",
        "XDEL s 2 6",
        "XTRIM s MINID 2",
        "XGROUP CREATE unused g $ MKSTREAM",
        "XADD emptied MAXLEN 0 9 field value",
    ):
        source.run(*command.encode().split())
    admin.import_file(target, source.save())
    assert source.differences(shared_cluster) == []
    pending: Any = target.xpending_range("s", "g", "-", "+", 10)
    assert [entry["times_delivered"] for entry in pending] == [1, 1, 7, 1]
    assert pending[2]["time_since_delivered"] >= 89_000


def test_field_ttls_are_imported(target: Client, tmp_path: Path) -> None:
    fields = b"\x02" + b"\x01\x01a\x011" + b"\x00\x01b\x012"
    record = b"\x18\x01h" + FAR_FUTURE_MS.to_bytes(8, "little") + fields
    admin.import_file(target, write_rdb(tmp_path, record))
    assert target.hpexpiretime("h", "a", "b") == [FAR_FUTURE_MS, -1]


def test_expired_keys_are_counted_and_left_out(target: Client, tmp_path: Path) -> None:
    file = write_rdb(tmp_path, b"\xfc" + bytes(8) + b"\x00\x01a\x011" + b"\x00\x01b\x012")
    report = admin.import_file(target, file)
    assert (report.keys, report.expired_keys, target.dbsize()) == (1, 1, 1)


def test_existing_keys_need_merge_or_replace(source: Source, target: Client) -> None:
    source.run("RPUSH", "both", "new")
    file = source.save()
    target.mset({"both": "old", "ours": "old"})
    with pytest.raises(admin.ImportFailed, match=r"not empty.*--replace.*--merge"):
        admin.import_file(target, file)
    assert admin.import_file(target, file, existing="merge").replaced_keys == 1
    assert (target.lrange("both", 0, -1), target.get("ours")) == ([b"new"], b"old")
    target.function_load(LIBRARY)
    admin.import_file(target, file, existing="replace")
    assert (target.keys(), target.function_list()) == ([b"both"], [])


def test_keys_that_do_not_fit_are_refused_or_skipped_whole(
    source: Source, start_cluster: StartCluster
) -> None:
    source.run("SET", "fits", 1)
    source.run("RPUSH", "wide", "first", bytes(5000), "last")
    with start_cluster(nodes=1, options={"max-request-bytes": 4096}).client() as client:
        with pytest.raises(admin.ImportFailed, match=r"max-request-bytes \(4096\): 'wide'"):
            admin.import_file(client, source.save())
        assert client.dbsize() == 0
        assert admin.import_file(client, source.file, skip_unsupported=True).keys == 1
        assert client.keys() == [b"fits"]


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda data: b"", "not an RDB file"),
        (lambda data: data[:-12], r'at offset \d+, in key "key"'),
        (lambda data: data.replace(b"value", b"velue"), "checksum mismatch"),
        (lambda data: data.replace(b"\x05value", b"\x81" + b"\x7f" * 8), 'in key "key"'),
        (lambda data: b"REDIS0070\x63\x01k", "unknown encoding 99 in RDB version 70"),
    ],
    ids=["empty", "truncated", "checksum", "length", "version"],
)
def test_bad_file_changes_nothing(
    source: Source, target: Client, damage: Callable[[bytes], bytes], message: str
) -> None:
    source.run("SET", "key", "value")
    source.file.write_bytes(damage(source.save().read_bytes()))
    target.set("ours", 1)
    with pytest.raises(admin.ImportFailed, match=f"{message}.*Nothing was imported"):
        admin.import_file(target, source.file, existing="replace")
    assert target.keys() == [b"ours"]


def test_interrupted_import_reports_its_keys_and_starts_over(
    source: Source, target: Client
) -> None:
    source.run("DEBUG", "POPULATE", 50_000)
    with pytest.raises(KeyboardInterrupt) as raised:
        admin.import_file(target, source.save(), progress=near_the_end(interrupt))
    assert target.dbsize() > 0
    assert f"{target.dbsize():,} of 50,000 keys" in raised.value.__notes__[0]
    admin.import_file(target, source.file)
    assert target.dbsize() == 50_000


def test_starting_over_never_deletes_writes_of_other_clients(
    source: Source, target: Client
) -> None:
    with pytest.raises(KeyboardInterrupt):
        admin.import_file(target, source.save(), progress=near_the_end(interrupt))
    target.set("ours", 1)
    with pytest.raises(admin.ImportFailed, match="not empty"):
        admin.import_file(target, source.file)


def test_file_does_not_supersede_another_import(source: Source, target: Client) -> None:
    BatchWriter(target).begin(b"other", "refuse")
    with pytest.raises(admin.ImportFailed, match="unfinished import"):
        admin.import_file(target, source.save(), existing="merge")


def test_import_survives_a_failover(source: Source, cluster: LocalCluster) -> None:
    source.run("DEBUG", "POPULATE", 50_000)
    kill_leader = near_the_end(lambda: cluster.kill(cluster.wait_for_leader()))
    with cluster.client(timeout=30) as client:
        admin.import_file(client, source.save(), progress=kill_leader)
        assert client.dbsize() == 50_000


def test_exceeded_quota_stops_the_import(source: Source, start_cluster: StartCluster) -> None:
    source.run("DEBUG", "POPULATE", 2000, "key", 10_000)
    cluster = start_cluster(nodes=1, options={"max-data-bytes": 1 << 20})
    with cluster.client() as client, pytest.raises(StorageError, match="of 2,000 keys"):
        admin.import_file(client, source.save())


def test_reordered_batches_are_applied_once_and_in_order(
    target: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    execute = Pipeline.execute

    def execute_in_reverse(pipeline: Pipeline, raise_on_error: bool) -> list[Any]:
        pipeline.command_stack.reverse()
        return execute(pipeline, raise_on_error)[::-1]

    monkeypatch.setattr(Pipeline, "execute", execute_in_reverse)
    writer = BatchWriter(target)
    writer.begin(b"0", "refuse")
    writer.write_all([Batch(encode(b"APPEND", b"k", digit), digit) for digit in (b"1", b"2", b"3")])
    assert target.get("k") == b"123"


def test_superseded_writer_is_refused(target: Client) -> None:
    writer = BatchWriter(target)
    writer.begin(b"first", "refuse")
    BatchWriter(target).begin(b"second", "refuse")
    with pytest.raises(admin.ImportFailed, match="another importer"):
        writer.write(encode(b"SET", b"k", b"v"), b"first 1")


def test_failed_command_stops_the_writer(target: Client) -> None:
    writer = BatchWriter(target)
    writer.begin(b"0", "refuse")
    for commands in (encode(b"SET", b"k", b"v") + encode(b"SADD", b"k", b"v"), b""):
        with pytest.raises(admin.ImportFailed, match="WRONGTYPE"):
            writer.write(commands, b"1")


def test_dry_run_lists_what_does_not_fit_without_a_cluster(source: Source) -> None:
    source.run("SET", "fits", 1)
    assert run_import(source.save(), "--dry-run")[0] == 0
    source.run("SELECT", 16)
    source.run("DEBUG", "POPULATE", 12)
    code, output = run_import(source.save(), "--dry-run")
    assert code == 1
    assert "1 key can be imported" in output
    assert "database 16 (the highest is 15): 'key:" in output
    assert "and 2 more" in output


def test_dry_run_names_served_commands_that_are_missing(source: Source) -> None:
    source.run("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    url = f"redis://127.0.0.1:{source.port}"
    for command in ("SET k v", "OBJECT ENCODING k", "DEBUG SLEEP 0", "REPLICAOF NO ONE"):
        source.run(*command.split())
    code, output = run_import(url, "--dry-run")
    assert (code, "No command is missing" in output) == (0, True), output
    for command in ("OBJECT IDLETIME k", "OBJECT IDLETIME k", "LOLWUT"):
        source.run(*command.split())
    code, output = run_import(url, "--dry-run")
    assert code == 1
    assert [line for line in output.splitlines() if line.startswith("Missing")] == [
        "Missing command: LOLWUT (1 call)",
        "Missing command: OBJECT IDLETIME (2 calls)",
    ]
    assert run_import(url, "--dry-run", "--skip-unsupported")[0] == 0
    source.run("ACL", "SETUSER", "default", "-info", "-module")
    code, output = run_import(url, "--dry-run")
    assert (code, "were not checked" in output, "1 key can be" in output) == (0, True, True)


def test_usage_covers_modules_and_every_command_of_redis(
    source: Source, repository: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = [name.decode() for name in source.run("COMMAND LIST")] + ["JSON.SET"]
    reports = {
        b"commandstats": "#\r\n" + "".join(f"cmdstat_{n}:calls=1,usec=1\r\n" for n in names),
        b"modules": "# Modules\r\nmodule:name=ReJSON,ver=20609,api=1\r\n",
    }
    monkeypatch.setattr(Link, "report", lambda _, section: reports[section])
    usage = read_usage(admin.RedisSource("127.0.0.1", source.port))
    assert usage.modules == ["ReJSON"]
    documented = (repository / "docs/reference/differences.md").read_text()
    assert [name for name in usage.missing or {} if f"`{name}`" not in documented] == ["JSON.SET"]


def test_command_imports_from_a_pipe(
    source: Source, target: Client, shared_cluster: LocalCluster
) -> None:
    source.run("SET", "key", "value")
    command = [*KVCLUSTER, "import", "-", "--port", str(shared_cluster.port(1))]
    output = subprocess.check_output(command, input=source.save().read_bytes())
    assert target.get("key") == b"value"
    assert b"Imported 1 key in" in output


@pytest.mark.parametrize("url", ["old:6379", "redis+tls://:secret@old", "user:secret@old"])
def test_mistyped_url_is_explained_without_its_password(url: str) -> None:
    code, output = run_import(url)
    assert (code, "Use redis://" in output, "secret" in output) == (2, True, False)


def test_redis_is_refused_as_the_target(source: Source) -> None:
    with Client("127.0.0.1", source.port) as client:
        with pytest.raises(admin.ImportFailed, match="not a kvcluster node"):
            admin.import_file(client, source.save())
        with pytest.raises(admin.ImportFailed, match="not a kvcluster node"):
            admin.finish_import(client)


@pytest.mark.parametrize(
    ("position", "exit_code", "message"),
    [(b"snapshot 1", 1, "data is incomplete"), (b"stream id 42 0", 0, "finished at offset 42")],
)
def test_finish_reports_how_far_the_import_got(
    target: Client, shared_cluster: LocalCluster, position: bytes, exit_code: int, message: str
) -> None:
    BatchWriter(target).begin(position, "refuse")
    code, output = run_import("--finish", "--port", shared_cluster.port(1))
    assert (code, message in output) == (exit_code, True)
    assert BatchWriter(target).record() is None


def test_progress_without_a_terminal_prints_periodic_lines(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    now = [0]
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: now[0]))
    with progress.ProgressDisplay(unit="keys") as display:
        for second in range(8):
            now[0] = second
            display("Importing", second, 10)
    assert capsys.readouterr().err == "Importing: 5 keys of 10 keys (50%), about 5 s left\n"
