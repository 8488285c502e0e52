"""`kvcluster import redis://...`, against the system's Redis."""

import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import redis

from kvcluster import Client, LocalCluster, admin
from kvcluster.admin import FollowStatus, ImportFailed, RedisImport, RedisSource
from kvcluster.certificates import Authority
from kvcluster.process.ports import ReservedPort
from tests.harness.processes import in_background, killed_on_exit
from tests.harness.servers import redis_server
from tests.py.support.processes import HANG_SECONDS


class Old:
    """The source server."""

    def __init__(self, port: int) -> None:
        self.url = f"redis://127.0.0.1:{port}"
        self.source = RedisSource.from_url(self.url)
        self.redis = redis.Redis.from_url(
            self.url, single_connection_client=True, socket_timeout=60
        )

    def run(self, commands: str) -> None:
        for command in commands.split(";"):
            self.redis.execute_command(*command.split())

    def snapshots(self) -> int:
        return int(self.redis.info("stats")["sync_full"])

    def overflow_backlog(self) -> None:
        self.run("CONFIG SET repl-backlog-size 16kb" + f"; SET filler {'x' * 20_000}" * 10)


@contextmanager
def start_old(*options: str) -> Iterator[Old]:
    with redis_server(options=["--repl-diskless-sync-delay", "0", *options]) as server:
        old = Old(server.port)
        with old.redis:
            yield old


@pytest.fixture
def old() -> Iterator[Old]:
    with start_old() as old:
        old.run("SET n 1")
        yield old


@pytest.fixture
def new(shared_cluster: LocalCluster) -> Iterator[Client]:
    with shared_cluster.client(timeout=30) as client:
        yield client
        admin.finish_import(client)
        client.flushall()


@contextmanager
def following(new: Client, source: RedisSource, **options: Any) -> Iterator[Future[FollowStatus]]:
    """Follows during the block, and then applies the rest of the stream."""
    started = threading.Event()
    job = RedisImport(new, source, **options)
    with in_background(partial(job.follow, on_status=lambda _: started.set())) as [task]:
        task.add_done_callback(lambda _: started.set())
        assert started.wait(HANG_SECONDS)
        yield task


def follow(new: Client, old: Old, commands: str = "PING", **options: Any) -> None:
    with following(new, old.source, **options):
        old.run(commands)


def assert_equal(old: Old, cluster: LocalCluster) -> None:
    assert list(admin.diff(old.url, f"redis://{cluster.nodes[0]}")) == []


def command(cluster: LocalCluster, *arguments: object) -> list[str]:
    nodes = ",".join(cluster.nodes)
    return [sys.executable, "-m", "kvcluster", "import", "--nodes", nodes, *map(str, arguments)]


def test_a_copy_leaves_no_unfinished_import(old: Old, new: Client) -> None:
    assert admin.check_redis(old.source).keys == 1
    assert RedisImport(new, old.source).copy().keys == 1
    assert new.get("n") == b"1"
    assert not admin.finish_import(new)


@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_the_stream_is_applied(
    old: Old, new: Client, shared_cluster: LocalCluster, diskless: str
) -> None:
    old.run(f"CONFIG SET repl-diskless-sync {diskless}")
    with following(new, old.source):
        old.run("FLUSHALL; SET a 1 EX 100; INCRBYFLOAT a 1.5; SADD s 1 2 3 4; SPOP s 2")
        old.run("SORT s STORE l; BLPOP l 0; PFADD p a; PFCOUNT p; PUBLISH c m; GEOADD g 1 1 a")
        old.run("XADD x MAXLEN ~ 9 LIMIT 5 * a b; XADD x * a b; XGROUP CREATE x g 0")
        old.run("XREADGROUP GROUP g c COUNT 1 STREAMS x >; XAUTOCLAIM x g d 0 0")
        old.run("HINCRBYFLOAT h f 0.1; COPY a b DB 2; MOVE a 3; SWAPDB 2 3; SCRIPT FLUSH")
        old.redis.restore("copy", 100_000, old.redis.dump("x") or b"")
        old.redis.eval("redis.call('INCR', 'n') redis.call('SELECT', 5) redis.call('INCR', 'n')", 0)
    assert_equal(old, shared_cluster)


def test_a_resumed_import_keeps_its_selection_of_databases(old: Old, new: Client) -> None:
    old.run("SELECT 3; SET n 30")
    follow(new, old, "INCR n; SELECT 0; INCR n", databases={3: 0})
    assert (new.get("n"), list(new.info("keyspace"))) == (b"31", ["db0"])
    with pytest.raises(ImportFailed, match="same --databases"):
        follow(new, old)
    follow(new, old, "SELECT 3; INCR n", databases={3: 0})
    assert (new.get("n"), old.snapshots()) == (b"32", 1)


def test_wait_on_the_source_waits_for_the_cluster(old: Old, new: Client) -> None:
    with following(new, old.source):
        old.run("INCR n")
        assert old.redis.wait(1, 30_000) == 1
        assert new.get("n") == b"2"


def test_an_import_resumes_in_the_selected_database(
    old: Old, new: Client, shared_cluster: LocalCluster
) -> None:
    follow(new, old, "SELECT 4; INCR n")
    old.run("INCR n")
    follow(new, old, "INCR n")
    assert old.snapshots() == 1
    assert_equal(old, shared_cluster)


def test_a_dropped_link_neither_loses_nor_repeats_writes(old: Old, new: Client) -> None:
    follow(new, old, "INCR n; WAIT 1 0; INCR n; CLIENT KILL TYPE replica; " * 3 + "INCR n")
    assert (new.get("n"), old.snapshots()) == (b"8", 1)


def test_a_replica_is_followed_through_its_promotion(
    old: Old, new: Client, shared_cluster: LocalCluster
) -> None:
    with start_old("--replicaof", "127.0.0.1", str(old.source.port)) as replica:
        old.run("WAIT 1 0; SELECT 4; INCR n; WAIT 1 0")
        with following(new, replica.source):
            old.run("INCR n; WAIT 1 0")
            replica.run("REPLICAOF NO ONE; INCR n")
        follow(new, replica, "INCR n")
        assert replica.snapshots() == 1
        assert_equal(replica, shared_cluster)


def test_a_short_backlog_causes_a_reload(old: Old, new: Client) -> None:
    follow(new, old)
    old.run("DEL n")
    old.overflow_backlog()
    follow(new, old)
    assert (new.keys(), old.snapshots()) == ([b"filler"], 2)


def test_a_running_import_reloads_after_a_long_outage(old: Old, new: Client) -> None:
    with following(new, old.source):
        old.run("CONFIG SET maxclients 1; CLIENT KILL TYPE replica; DEL n")
        old.overflow_backlog()
        old.run("CONFIG SET maxclients 100")
    assert new.keys() == [b"filler"]


def test_an_interrupted_snapshot_starts_over(old: Old, new: Client) -> None:
    def interrupt(phase: str, *_: object) -> None:
        if phase == "Importing":
            raise InterruptedError

    with pytest.raises(InterruptedError, match="incomplete"):
        follow(new, old, progress=interrupt)
    follow(new, old, "INCR n")
    assert new.get("n") == b"2"


def test_a_reload_never_deletes_the_keys_of_other_clients(old: Old, new: Client) -> None:
    follow(new, old)
    new.set("mine", 1)
    old.overflow_backlog()
    with pytest.raises(ImportFailed, match="needs a new snapshot"):
        follow(new, old, existing="merge")
    assert new.exists("mine", "n") == 2


def test_resuming_after_other_writes_needs_consent(old: Old, new: Client) -> None:
    with following(new, old.source) as task:
        new.set("n", 10)
    assert task.result().other_writes
    old.run("INCR n")
    with pytest.raises(ImportFailed, match="other clients have written"):
        follow(new, old)
    assert new.get("n") == b"10"
    follow(new, old, existing="merge")
    assert new.get("n") == b"11"


@pytest.mark.parametrize(
    ("fault", "problem"),
    [("ACL SETUSER default -info", "+info"), ("REPLICAOF 127.0.0.1 0", "its primary")],
)
def test_an_unconfirmed_stop_is_reported(old: Old, new: Client, fault: str, problem: str) -> None:
    with following(new, old.source) as task:
        old.run(fault)
    assert problem in str(task.result().problem)


def test_a_source_that_lost_its_data_does_not_empty_the_cluster(old: Old, new: Client) -> None:
    follow(new, old)
    with start_old() as empty:
        with pytest.raises(ImportFailed, match="restarted or is a different server"):
            follow(new, empty)
        assert new.dbsize() == 1
        follow(new, empty, existing="replace")
        assert new.dbsize() == 0


def test_a_flushed_cluster_gets_a_new_snapshot(
    old: Old, new: Client, shared_cluster: LocalCluster
) -> None:
    follow(new, old)
    new.flushall()
    follow(new, old)
    assert_equal(old, shared_cluster)


def test_existing_keys_are_refused_before_the_source_forks(old: Old, new: Client) -> None:
    new.set("mine", 1)
    with pytest.raises(ImportFailed, match="not empty"):
        follow(new, old)
    assert old.snapshots() == 0
    follow(new, old, "INCR n", existing="merge")
    assert new.mget("mine", "n") == [b"1", b"2"]


def test_a_second_importer_fences_off_the_first(old: Old, new: Client) -> None:
    old.run("CONFIG SET repl-ping-replica-period 3600")
    with pytest.raises(ImportFailed, match="another importer"), following(new, old.source):
        follow(new, old, "INCR n")
    assert new.get("n") == b"2"


def test_an_unknown_command_stops_the_import(new: Client) -> None:
    with start_old("--rename-command", "DECR", "SHRINK") as old:
        with pytest.raises(ImportFailed, match=r"(?is)SHRINK.*up to offset \d+"):
            follow(new, old, "MULTI; INCR a; SHRINK b; EXEC")
        assert new.dbsize() == 0


def test_a_vanished_source_is_reported_with_the_offset(new: Client) -> None:
    with ExitStack() as importer:
        with start_old() as old:
            task = importer.enter_context(following(new, replace(old.source, timeout=2)))
        assert task.exception(60)
        with pytest.raises(ImportFailed, match=r"unavailable for 2 s.*\n.*up to offset \d+"):
            importer.close()


def test_blocked_psync_points_to_the_rdb_file(old: Old, new: Client) -> None:
    old.run("ACL SETUSER default -psync")
    with pytest.raises(ImportFailed, match=r"refused PSYNC.*import dump\.rdb"):
        follow(new, old)


@pytest.mark.parametrize(
    ("password", "message"), [(None, "requires a password"), ("x", "WRONGPASS")]
)
def test_a_failed_login_is_explained(old: Old, password: str | None, message: str) -> None:
    old.run("CONFIG SET requirepass secret")
    with pytest.raises(ImportFailed, match=message):
        admin.check_redis(replace(old.source, password=password))


def test_the_command_follows_over_tls_and_drains_on_a_signal(
    old: Old, new: Client, shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    authority, port = Authority(tmp_path), ReservedPort()
    issued = authority.issue("old")
    files = (
        f"tls-cert-file {issued.file} tls-key-file {issued.key} tls-ca-cert-file {authority.file}"
    )
    old.run(f"CONFIG SET {files} tls-port {port.number}")
    port.release()
    old.run("ACL SETUSER mover on >secret +psync +replconf +info")
    (tmp_path / "password").write_text("secret\n")
    url = f"rediss://mover@127.0.0.1:{port.number}"
    with pytest.raises(ImportFailed, match="--source-cacert"):
        admin.check_redis(RedisSource.from_url(url))
    tls = (
        "--source-cacert",
        authority.file,
        "--source-cert",
        issued.file,
        "--source-key",
        issued.key,
    )
    login = "--source-password-file", tmp_path / "password"
    argv = command(shared_cluster, url, "--follow", *tls, *login)
    with killed_on_exit(
        subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    ) as importer:
        assert importer.stdout is not None
        assert any(", lag " in line for line in importer.stdout)
        old.redis.eval("for _ = 1, 5000 do redis.call('INCR', 'n') end", 0)
        importer.send_signal(signal.SIGTERM)
        assert importer.wait(HANG_SECONDS) == 0
        assert "import --finish" in importer.stdout.read()
    assert new.get("n") == b"5001"
    assert admin.finish_import(new)
