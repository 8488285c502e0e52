"""The parts of `kvcluster import redis://...` that need no cluster."""

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from kvcluster.admin import ImportFailed, RedisSource, check_redis
from kvcluster.admin.migration.command_stream import CommandStream
from kvcluster.admin.migration.source import Link, Position
from kvcluster.admin.migration.spool import Spool, append
from tests.py.support.redis_files import resp

START = Position(b"a" * 40, 100)
HANDSHAKE = b"+OK\r\n" * 4 + b"\n\n+FULLRESYNC %s 100\r\n\n" % START.replication_id


@contextmanager
def scripted_source(replies: bytes) -> Iterator[RedisSource]:
    def serve() -> None:
        with listener.accept()[0] as connection:
            connection.sendall(replies)
            connection.shutdown(socket.SHUT_WR)
            while connection.recv(1024):
                pass

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as executor:
        executor.submit(serve)
        yield RedisSource(*listener.getsockname())


def test_a_transaction_is_never_split() -> None:
    data = resp("multi; INCR a; SELECT 2; INCR b; exec")
    for cut in range(len(data)):
        stream = CommandStream(START, 1000)
        assert (stream.feed(data[:cut]), stream.offset, stream.database) == (b"", 100, 0)
        assert stream.feed(data[cut:]) == resp("INCR a; SELECT 2; INCR b")
        assert (stream.offset, stream.database) == (100 + len(data), 2)


def test_each_batch_selects_its_database() -> None:
    stream = CommandStream(START, 1000)
    stream.feed(resp("SELECT 3; INCR a"))
    assert stream.feed(resp("INCR a")) == resp("SELECT 3; INCR a")


def test_commands_without_data_only_advance_the_offset() -> None:
    stream = CommandStream(START, 1000)
    data = resp("ping; REPLCONF GETACK *; SELECT 20; PUBLISH a b")
    assert (stream.feed(data), stream.offset) == (b"", 100 + len(data))


def test_writes_to_high_databases_can_be_skipped() -> None:
    stream = CommandStream(START, 1000, skip_unsupported=True)
    assert stream.feed(resp("SELECT 16; INCR a; FLUSHALL")) == resp("FLUSHALL")


@pytest.mark.parametrize(
    ("commands", "batch"),
    [
        (
            "INCR a; FLUSHDB; SELECT 1; INCR b; FLUSHALL",
            "SELECT 5; INCR a; FLUSHDB; SELECT 0; FLUSHALL",
        ),
        ("SWAPDB 0 20; SWAPDB 1 2", "SWAPDB 5 0"),
        ("SELECT 20; MOVE a 0; MOVE b 1; SELECT 1; MOVE c 2", "MOVE a 5; DEL b"),
        (
            "SELECT 20; COPY db db db 0 REPLACE; COPY a b DB 1; COPY a db",
            "COPY db db db 5 REPLACE; COPY a db",
        ),
    ],
)
def test_databases_are_selected_and_mapped(commands: str, batch: str) -> None:
    assert CommandStream(START, 1000, databases={0: 5, 20: 0}).feed(resp(commands)) == resp(batch)


@pytest.mark.parametrize("command", ["SWAPDB 0 1", "MOVE a 0", "COPY a b DB 0"])
def test_data_from_an_unselected_database_is_reported(command: str) -> None:
    with pytest.raises(ImportFailed, match="reads from database 1"):
        CommandStream(START, 1000, databases={0: 0}).feed(resp(f"SELECT 1; {command}"))


def test_annotations_of_a_file_are_skipped() -> None:
    data = b"#TS:1\r\n" + resp("MULTI; SET a #b") + b"#TS:2\r\n#\r\n" + resp("EXEC")
    for cut in range(len(data)):
        stream = CommandStream(START, 1000, path=Path("file"))
        assert stream.feed(data[:cut]) + stream.feed(data[cut:]) == resp("SET a #b")
        assert stream.offset == stream.fed_offset


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"garbage\r\n", "not a valid command"),
        (b":1\r\n", "not a valid command"),
        (b"*0\r\n", "not a valid command"),
        (b"*1\r\n$9999999999\r\n" + b"x" * 100, "max-request-bytes"),
        (resp("MULTI" + "; INCR a" * 10), "max-request-bytes"),
        (resp("SELECT 16; INCR a"), "database 16"),
        (resp("SELECT 16; MOVE a 0"), "MOVE reads from database 16"),
        (resp("flushall"), "before --merge"),
    ],
)
def test_an_unusable_stream_is_reported_with_its_offset(data: bytes, message: str) -> None:
    with pytest.raises(ImportFailed, match=rf"at offset \d+ .*{message}"):
        CommandStream(START, 100, merged=True).feed(data)


def test_the_spool_keeps_the_order_and_releases_segments() -> None:
    with closing(Spool(segment_bytes=4, max_segments=2)) as spool:
        for data in (b"abc", b"de", b"fg"):
            spool.write(data)
        assert spool.is_full()
        assert [spool.read(4, 0) for _ in range(4)] == [b"abcd", b"e", b"fg", b""]
        assert not spool.is_full()


def test_a_full_disk_points_to_tmpdir() -> None:
    with Path("/dev/full").open("wb", 0) as file, pytest.raises(ImportFailed, match="TMPDIR"):
        append(file, b"x")


@pytest.mark.parametrize("read_bytes", [1, 7, 1000])
@pytest.mark.parametrize("transfer", [b"$4\r\ndata", b"$EOF:%s\r\ndata%s" % (b"m" * 40, b"m" * 40)])
def test_a_snapshot_ends_exactly_where_the_stream_starts(
    transfer: bytes, read_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvcluster.admin.migration.source._MAX_READ_BYTES", read_bytes)
    with scripted_source(HANDSHAKE + transfer + b"*") as source:
        link, start = Link.attach(source, None, lambda: None)
        with closing(link):
            assert (start, b"".join(link.snapshot()[1]), link.receive()) == (START, b"data", b"*")


def cluster_primary(slots: bytes) -> bytes:
    nodes = b"id host:1@2 myself,master - 0 0 1 connected %b\n" % slots
    return b"+PONG\r\n$17\r\ncluster_enabled:1\r\n$%d\r\n%b\r\n" % (len(nodes), nodes)


@pytest.mark.parametrize(
    ("replies", "message"),
    [
        (HANDSHAKE + b"$999999999999\r\nREDIS", "at offset 5.*\nNothing was imported"),
        (b"HTTP/1.1 400 Bad Request\r\n", "not a Redis server"),
        (cluster_primary(b"0-8191"), "Redis Cluster.*--merge"),
        (cluster_primary(b"0-16383") + b"+OK\r\n+OK\r\n-ERR no PSYNC\r\n", "no PSYNC"),
        (b"", "rediss://"),
    ],
)
def test_an_unusable_source_is_explained(replies: bytes, message: str) -> None:
    with scripted_source(replies) as source, pytest.raises(ImportFailed, match=message):
        check_redis(source)


def test_a_url_carries_credentials() -> None:
    assert RedisSource.from_url("redis://me:p%40ss@[::1]/0") == RedisSource(
        "::1", 6379, "me", "p@ss"
    )


@pytest.mark.parametrize("rest", ["", "/x@old", "@old/3", "@old?db=1", "@old:99999"])
def test_the_error_for_an_invalid_url_hides_the_password(rest: str) -> None:
    with pytest.raises(ValueError, match="URL") as error:
        RedisSource.from_url(f"redis://:secret{rest}")
    assert "secret" not in str(error.value)
