"""The dump file and `redis-cli --rdb`, checked by loading their output into Redis."""

import errno
import os
import random
import re
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from kvcluster.testing.disk_faults import Operation
from tests.harness.processes import in_background
from tests.harness.servers import redis_server
from tests.py.support.clusters import StartCluster


def dump_of(cluster: LocalCluster, node: int = 1) -> Path:
    return cluster.data_dir(node) / "dump.rdb"  # Disk faults affect only this directory.


def enable_dumps(cluster: LocalCluster, node: int) -> None:
    cluster.restart(
        node, options={"dump-file": str(dump_of(cluster, node)), "leader-wait-ms": 2000}
    )
    cluster.wait_for_convergence()


@pytest.fixture
def single(start_cluster: StartCluster) -> LocalCluster:
    cluster = start_cluster(nodes=1)
    enable_dumps(cluster, 1)
    return cluster


@pytest.fixture
def node(single: LocalCluster) -> Iterator[redis.Redis]:
    with single.node_client(1, socket_timeout=60) as client:
        yield client


@contextmanager
def loaded(dump: Path) -> Iterator[redis.Redis]:
    assert dump.exists()
    options = ["--dir", str(dump.parent), "--dbfilename", dump.name]
    with redis_server(options=options) as server, redis.Redis(port=server.port) as target:
        yield target


def download(port: int, file: Path, *options: str) -> str:
    """Returns the error output of `redis-cli --rdb`, or "" if it succeeds."""
    command = ["redis-cli", "-p", str(port), *options, "--rdb", str(file)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return result.stderr if result.returncode else ""


def fill(node: redis.Redis) -> None:
    """Stores more data than the socket buffers of a transfer hold."""
    for number in range(24):
        node.set(f"large:{number}", random.Random(number).randbytes(1 << 20))


def exports(cluster: LocalCluster) -> int:
    """Returns the number of threads that hold a checkpoint for an export."""
    count = 0
    for thread in Path(f"/proc/{cluster.pid(1)}/task").iterdir():
        with suppress(OSError):
            count += (thread / "comm").read_text() == "export\n"
    return count


@contextmanager
def unread_transfer(cluster: LocalCluster) -> Iterator[socket.socket]:
    with socket.create_connection(("127.0.0.1", cluster.port(1)), timeout=30) as connection:
        connection.sendall(b"REPLCONF capa eof rdb-only 1\r\n")
        assert connection.recv(5) == b"+OK\r\n"
        connection.sendall(b"SYNC\r\n")
        assert connection.recv(5) == b"$EOF:"
        yield connection


def is_complete(connection: socket.socket) -> bool:
    """Reads a transfer until the node closes the connection."""
    with connection.makefile("rb") as stream:
        delimiter = stream.readline().strip()
        return stream.read().endswith(delimiter)


def test_backup_script_finds_the_dump(single: LocalCluster, node: redis.Redis) -> None:
    node.set("k", "v", ex=1000)
    before = node.info()["rdb_last_save_time"]
    single.wait_for(lambda: node.time()[0] > before, what="the next second")
    node.execute_command("KV.BACKUP", "BEGIN")  # A checkpoint is not a dump.
    info = node.info()
    assert (info["rdb_last_save_time"], info["rdb_saves"]) == (before, 0)
    assert info["rdb_changes_since_last_save"] > 0
    last = node.lastsave()
    node.bgsave()
    single.wait_for(lambda: node.lastsave() != last, what="a later LASTSAVE")
    info = node.info()
    assert (info["rdb_saves"], info["rdb_last_bgsave_status"]) == (1, "ok")
    assert (info["rdb_changes_since_last_save"], info["rdb_bgsave_in_progress"]) == (0, 0)
    config = node.config_get()
    assert config["save"] == "3600 1"
    with loaded(Path(str(config["dir"]), str(config["dbfilename"]))) as target:
        assert target.get("k") == b"v"
        assert 0 < target.ttl("k") <= 1000


def test_lastsave_describes_the_file_after_a_restart(
    single: LocalCluster, node: redis.Redis
) -> None:
    node.save()
    os.utime(dump_of(single), (1234, 1234))
    enable_dumps(single, 1)
    assert single.info(1)["rdb_last_save_time"] == "1234"


def test_changes_are_dumped_periodically(single: LocalCluster, node: redis.Redis) -> None:
    def dumps_after_a_second() -> int:
        end = node.time()[0] + 2
        single.wait_for(lambda: node.time()[0] >= end, what="many intervals")
        return int(node.info()["rdb_saves"])

    node.set("k", "v")
    node.config_set("dump-interval-ms", 10)
    single.wait_for(lambda: node.info()["rdb_saves"], what="a dump")
    assert dumps_after_a_second() == 1
    node.config_set("save", "")
    node.set("k", "w")
    assert dumps_after_a_second() == 1
    node.config_set("dump-interval-ms", 10)
    single.wait_for(lambda: node.info()["rdb_saves"] == 2, what="another dump")


def test_files_hold_one_state_under_writes(
    single: LocalCluster, node: redis.Redis, tmp_path: Path
) -> None:
    keys = [f"key:{number}" for number in range(2000)]
    fill(node)
    node.mset(dict.fromkeys(keys, 0))

    def write(stop: threading.Event) -> None:
        while not stop.is_set():
            node.mset(dict.fromkeys(keys, node.incr("version")))
            node.bgsave()

    with in_background(write):
        node.save()
        assert download(single.port(1), tmp_path / "copy.rdb") == ""
    for file in (dump_of(single), tmp_path / "copy.rdb"):
        with loaded(file) as target:
            (version,) = set(target.mget(keys))
            assert version is not None
            assert target.get("large:7") == node.get("large:7")


def test_concurrent_saves_each_include_their_write(single: LocalCluster, node: redis.Redis) -> None:
    def write_and_save(number: int) -> bool:
        key = b"<key %d>" % number
        node.set(key, "v")
        node.save()
        return key in dump_of(single).read_bytes()

    single.slow_disk(1, 5)
    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(write_and_save, range(24)))


@pytest.mark.usefixtures("data_in_memory")
def test_follower_includes_acknowledged_writes_or_fails(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    follower, copy = cluster.followers()[0], tmp_path / "copy.rdb"
    enable_dumps(cluster, follower)
    others = [member for member in cluster.ids if member != follower]
    with cluster.client() as client, cluster.node_client(follower, socket_timeout=30) as node:
        cluster.delay(80, links=[(other, follower) for other in others])
        client.set("before SAVE", "v")
        node.save()
        assert b"before SAVE" in dump_of(cluster, follower).read_bytes()
        client.set("before SYNC", "v")
        assert download(cluster.port(follower), copy) == ""
        assert b"before SYNC" in copy.read_bytes()
        cluster.partition(others)
        for save in (node.save, node.bgsave):
            with pytest.raises((redis.ResponseError, redis.BusyLoadingError)):
                save()
        assert "SYNC with master failed" in download(cluster.port(follower), copy)


@pytest.mark.parametrize("cause", ["reserve", "ENOSPC"])
def test_full_disk_keeps_the_previous_dump(
    single: LocalCluster, node: redis.Redis, cause: str
) -> None:
    node.save()
    previous = dump_of(single).read_bytes()
    fill(node)
    if cause == "reserve":  # The download leaves no checkpoint that would need the space.
        assert download(single.port(1), single.data_dir(1).with_name("copy.rdb")) == ""
        single.fill_disk(1, free_bytes=20 << 20)
    else:
        single.disk(1).fail(Operation.RENAME, file="dump.rdb", error=errno.ENOSPC)
    with pytest.raises(redis.ResponseError, match="not enough disk space"):
        node.save()
    assert node.info()["rdb_last_bgsave_status"] == "err"
    assert [file.read_bytes() for file in single.data_dir(1).glob("dump.rdb*")] == [previous]
    single.heal_disk(1)
    node.save()
    assert node.info()["rdb_last_bgsave_status"] == "ok"


def test_corrupt_record_fails_the_transfer_and_starts_a_repair(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    victim, dump = cluster.followers()[0], tmp_path / "copy.rdb"
    with cluster.node_client(victim, socket_timeout=60) as client:
        client.set("k", "the intact value")
        client.save()
    [data_file] = cluster.data_dir(victim).glob("checkpoint-*/data.mdb")
    with data_file.open("r+b") as file:
        file.write(data_file.read_bytes().replace(b"intact", b"broken"))
    assert download(cluster.port(victim), dump) != ""
    cluster.wait_for(lambda: not download(cluster.port(victim), dump), what="a repair")
    with loaded(dump) as target:
        assert target.get("k") == b"the intact value"


def test_other_dumps_are_moved_aside(single: LocalCluster, node: redis.Redis) -> None:
    dump = dump_of(single)
    others = [b"", b"REDIS0010 of another server"]
    for content in others:
        dump.write_bytes(content)
        dump.chmod(0o640)
        node.save()
        node.save()
    assert [file.read_bytes() for file in sorted(dump.parent.glob("dump.rdb.*"))] == others
    assert dump.stat().st_mode & 0o777 == 0o640


def test_temporary_copy_of_a_backup_job_is_kept(single: LocalCluster, node: redis.Redis) -> None:
    copy = dump_of(single).with_name("dump.rdb.tmp")
    copy.write_bytes(b"a copy")
    node.save()
    single.restart(1)
    assert copy.read_bytes() == b"a copy"


def test_dump_keeps_its_group(single: LocalCluster, node: redis.Redis) -> None:
    group = 4321 if os.geteuid() == 0 else min([*os.getgroups(), os.getegid()])
    node.save()
    os.chown(dump_of(single), -1, group)
    node.save()
    assert dump_of(single).stat().st_gid == group


def test_log_names_what_some_servers_cannot_load(single: LocalCluster, node: redis.Redis) -> None:
    node.hset("hash", "field", "v")
    node.save()
    node.hexpire("hash", 1000, "field")
    node.xadd("stream", {"field": "x" * 16_378})
    node.save()
    node.shutdown()
    single.wait_for_exit(1)
    [warning] = re.findall("does not suit every server.*", single.log(1).read_text())
    assert re.search("cannot read a stream.*TTLs of hash fields", warning)


def test_shutdown_save_stops_only_after_a_dump(single: LocalCluster, node: redis.Redis) -> None:
    node.set("last write", "v")
    dump_of(single).mkdir()
    with pytest.raises(redis.ResponseError, match="is a directory"):
        node.shutdown(save=True)
    dump_of(single).rmdir()
    node.shutdown(save=True)
    assert single.wait_for_exit(1) == 0
    assert b"last write" in dump_of(single).read_bytes()


def test_transfer_needs_the_permissions_of_a_backup(
    single: LocalCluster, node: redis.Redis, tmp_path: Path
) -> None:
    for rules, is_allowed in {
        "+kv.backup %R~*": True,
        "+sync +replconf %R~*": True,
        "+@all ~app:*": False,
        "+@all -@admin ~*": False,
        "+@all -kv.backup ~*": False,
        "+@all -kv.backup|begin ~*": False,
        "+kv.backup -sync ~*": False,
    }.items():
        node.execute_command("ACL", "SETUSER", "job", "reset", "on", ">p", *rules.split())
        error = download(single.port(1), tmp_path / "copy.rdb", "--user", "job", "--pass", "p")
        assert error == "" if is_allowed else "NOPERM" in error, rules


def test_replica_is_refused_with_advice(single: LocalCluster, tmp_path: Path) -> None:
    log = tmp_path / "replica.log"
    options = ["--replicaof", "127.0.0.1", str(single.port(1)), "--logfile", str(log)]
    with redis_server(options=options):
        single.wait_for(
            lambda: re.search("aborted replication.*--join", log.read_text()), what="the refusal"
        )


def test_slow_transfer_delays_no_write_or_dump(single: LocalCluster, node: redis.Redis) -> None:
    fill(node)
    with unread_transfer(single) as connection:
        node.flushall()
        node.save()
        assert is_complete(connection)


@pytest.mark.parametrize("cause", ["timeout", "space"])
def test_client_that_does_not_read_is_disconnected(
    single: LocalCluster, node: redis.Redis, cause: str
) -> None:
    fill(node)
    with unread_transfer(single) as connection:
        assert exports(single) == 1
        if cause == "timeout":
            node.config_set("timeout", 1)
        else:
            single.fill_disk(1, free_bytes=20 << 20)
        single.wait_for(lambda: exports(single) == 0, what="the abort")
        assert not is_complete(connection)


def test_transfers_are_limited_and_end_with_their_clients(
    single: LocalCluster, node: redis.Redis, tmp_path: Path
) -> None:
    fill(node)
    with ExitStack() as transfers:
        for _ in range(4):
            transfers.enter_context(unread_transfer(single))
        assert "too many RDB transfers" in download(single.port(1), tmp_path / "copy.rdb")
        node.save()
    single.wait_for(lambda: exports(single) == 0, what="the end of the exports")
    with unread_transfer(single):
        assert single.stop(1) == 0
