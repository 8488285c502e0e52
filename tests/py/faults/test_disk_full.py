"""The storage quota and ENOSPC, with real nodes on small file systems."""

import contextlib
import random
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
import redis

from kvcluster import Client, KvError, LocalCluster, StorageError, Unavailable, admin
from kvcluster.client.replies import mapping, text
from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import StartCluster
from tests.py.support.growing_commands import growing_command

DISK_BYTES = 20 << 20
WRITE_BYTES = 30_000
EXIT_DISK_FULL = 5
UNSHARE = ["unshare", "--user", "--map-root-user", "--mount"]
# Runs a node in the test's mount namespace, and mounts its data directory on the first start.
WRAPPER = """#!/bin/sh
for word; do
  if [ "$previous" = --data-dir ]; then directory=$word; fi
  previous=$word
done
mkdir -p "$directory"
exec nsenter --target {pid} --user --mount --preserve-credentials \\
  sh -c 'mountpoint -q "$0" || {mount} "$0" && exec "$@"' "$directory" {program} "$@"
"""


class SmallCluster:
    """Three nodes on small disks, and a client that remembers the acknowledged writes.

    The disks are tmpfs mounts. Where mounting is not permitted, the fault library limits the space.
    """

    def __init__(self, start: StartCluster, folder: Path, stack: contextlib.ExitStack) -> None:
        self._start, self._folder, self._stack = start, folder, stack
        self._root: Path | None = None
        self._random = random.Random(1)
        self.stored: dict[str, bytes] = {}

    def start(self, *, shared: bool = False, **flags: int) -> LocalCluster:
        options: dict[str, str | int] = {"min-free-disk-bytes": 8 << 20}
        options |= {name.replace("_", "-"): value for name, value in flags.items()}
        if bin_dir := self._wrap_program(shared=shared):
            self.cluster = self._start(options=options, bin_dir=bin_dir, faults=False)
        else:
            self.cluster = self._start(options=options)
            for node in self.cluster.ids:  # These directories share one file system.
                self.cluster.fill_disk(node, free_bytes=2 * DISK_BYTES)
        self.client = self._stack.enter_context(self.cluster.client())
        return self.cluster

    def _wrap_program(self, *, shared: bool) -> Path | None:
        (self._folder / "shared").mkdir()
        disk = shlex.quote(str(self._folder / "shared"))
        script = f"mount -t tmpfs -o size={3 * DISK_BYTES} small {disk} && echo && read _"
        namespace = self._stack.enter_context(
            subprocess.Popen(
                [*UNSHARE, "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            )
        )
        assert namespace.stdout is not None
        if not namespace.stdout.readline():
            return None
        self._root = Path(f"/proc/{namespace.pid}/root")
        private_mount = f"mount -t tmpfs -o size={DISK_BYTES} small"
        mount = f'mount --bind "$(mktemp -d -p {disk})"' if shared else private_mount
        program = shlex.quote(str(find_binary("kvstore")))
        wrapper = self._folder / "bin" / "kvstore"
        wrapper.parent.mkdir()
        wrapper.write_text(WRAPPER.format(pid=namespace.pid, mount=mount, program=program))
        wrapper.chmod(0o700)
        return wrapper.parent

    def _ballast(self, node: int) -> Path:
        assert self._root is not None
        return self._root / self.cluster.data_dir(node).relative_to("/") / "ballast"

    def add_ballast(self, node: int, *, free_bytes: int = 0) -> None:
        """Fills the node's disk as another program would."""
        if self._root is None:
            self.cluster.fill_disk(node, free_bytes=free_bytes)
            return
        with self._ballast(node).open("ab", buffering=0) as file:
            file.write(bytes(max(shutil.disk_usage(file.name).free - free_bytes, 0)))

    def remove_ballast(self, node: int) -> None:
        if self._root is None:
            self.cluster.heal_disk(node)
        else:
            self._ballast(node).unlink()

    def write(
        self, value_bytes: int = 2000, client: Client | None = None, total_bytes: int = WRITE_BYTES
    ) -> bool:
        """Writes values under random keys. Returns whether the write was acknowledged."""
        keys = [self._random.randbytes(6).hex() for _ in range(total_bytes // value_bytes)]
        value = self._random.randbytes(value_bytes)
        try:
            (client or self.client).mset(dict.fromkeys(keys, value))
        except KvError:
            return False
        self.stored |= dict.fromkeys(keys, value)
        return True

    def write_until(self, condition: Callable[[], bool]) -> None:
        with self.cluster.client(timeout=1) as client:  # A write may find no quorum.
            while not condition():
                self.write(client=client)

    def fill(self, value_bytes: int = 2000, step_bytes: int = 6 * WRITE_BYTES) -> None:
        """Writes until checkpoints and compaction have freed nothing for three seconds.

        Near the quota, a node accepts only about one write per checkpoint, so large writes of
        `step_bytes` shorten the approach. Writes of the usual size take the remaining space.
        """
        accepted_at = time.monotonic()

        def stays_full() -> bool:
            nonlocal accepted_at
            while self.write(value_bytes, total_bytes=step_bytes) or self.write(value_bytes):
                accepted_at = time.monotonic()
            return time.monotonic() - accepted_at > 3

        logs = [self.cluster.log(node) for node in self.cluster.ids]
        wait_until(stays_full, "reaching the quota", timeout=120, interval=0.1, logs=logs)

    def delete_a_third(self) -> None:
        """Deletes every third key, which touches all pages. Attempts a write after each batch."""
        to_delete = list(self.stored)[::3]
        for first in range(0, len(to_delete), 200):
            keys = to_delete[first : first + 200]
            assert self.client.delete(*keys) == len(keys)
            for key in keys:
                del self.stored[key]
            with contextlib.suppress(StorageError):
                self.client.put("retried", "v")

    def assert_recovers(self) -> None:
        for _ in range(5):
            self.cluster.wait_for(self.write, what="accepting writes")
        assert self.client.mget(list(self.stored)) == list(self.stored.values())
        assert self.cluster.running == self.cluster.ids
        self.cluster.assert_hashes_equal()

    def assert_stops_and_restarts(self, node: int) -> None:
        assert self.cluster.wait_for_exit(node) == EXIT_DISK_FULL
        assert "No space left on device" in self.cluster.log(node).read_text()
        self.remove_ballast(node)
        self.cluster.restart(node)

    def leave_free(self, node: int, advice: str, pattern: str) -> None:
        """Frees no more space than the advice asks for."""
        self.remove_ballast(node)
        self.add_ballast(node, free_bytes=int(re.findall(pattern, advice)[-1]) << 20)

    def disk_problem(self, node: int) -> str:
        """Returns the warning of a node whose disk is too full for writes, or an empty string."""
        warnings = mapping(self.cluster.status(node).fields["warnings"])
        problem = text(mapping(warnings.get("disk_nearly_full", {})).get("problem", ""))
        return problem if "too full" in problem else ""

    def events(self) -> set[str]:
        return {event.name for event in self.cluster.timeline()}


@pytest.fixture
def small(start_cluster: StartCluster, tmp_path: Path) -> Iterator[SmallCluster]:
    with contextlib.ExitStack() as stack:
        yield SmallCluster(start_cluster, tmp_path, stack)


@pytest.mark.parametrize(
    ("value_bytes", "shared"),
    [pytest.param(200, False, marks=pytest.mark.full), (6000, False), (300, True)],
)
def test_full_disks_accept_deletes_and_then_writes(
    small: SmallCluster, value_bytes: int, shared: bool
) -> None:
    small.start(shared=shared)
    small.fill(value_bytes)
    assert len(small.stored) * value_bytes > DISK_BYTES // 20
    small.delete_a_third()
    small.assert_recovers()


def test_cluster_restarts_over_quota_and_recovers_by_flush(small: SmallCluster) -> None:
    cluster = small.start()
    small.fill()
    cluster.kill_all()
    for node in cluster.ids:
        cluster.restart(node)
    cluster.wait_for_leader()
    assert small.client.mget(list(small.stored)) == list(small.stored.values())
    small.client.flushall()
    small.stored.clear()
    small.assert_recovers()


def test_every_node_resolves_session_over_quota(small: SmallCluster) -> None:
    cluster = small.start()
    with cluster.node_client(cluster.wait_for_leader()) as leader:
        assert leader.execute_command("KV.ONCE", "applied", 1, "INCR", "n") == 1
    small.fill()
    for node in cluster.ids:
        with cluster.node_client(node) as client:
            assert client.execute_command("KV.ONCE", "applied", 1, "ABORT") == 1
            assert client.execute_command("KV.ONCE", "delayed", node, "ABORT") is None
            assert client.execute_command("KV.ONCE", "delayed", node, "DEL", "n") is None
    assert small.client.get("n") == b"1"


def test_noop_deletes_do_not_fill_disk(small: SmallCluster) -> None:
    small.start()
    small.fill()
    absent = [f"{i:400}" for i in range(100)]
    for _ in range(DISK_BYTES // len("".join(absent))):
        small.client.delete(*absent)
    small.delete_a_third()
    small.assert_recovers()


@pytest.mark.parametrize(
    "command",
    [
        "LTRIM jobs 0 9",
        pytest.param("DEL jobs", marks=pytest.mark.full),
        pytest.param("LPOP jobs 5000", marks=pytest.mark.full),
        pytest.param("PEXPIRE jobs 1", marks=pytest.mark.full),
    ],
)
def test_shrinking_one_large_list_frees_space(small: SmallCluster, command: str) -> None:
    small.start()
    with pytest.raises(StorageError, match="disk full"):
        while True:
            small.client.rpush("jobs", *["x" * 400] * 50)
    small.fill()
    small.client.execute_command(*command.split())
    small.assert_recovers()


def test_value_that_would_not_fit_is_rejected(small: SmallCluster) -> None:
    small.start()
    with pytest.raises(StorageError, match="disk almost full"):
        small.client.put("large", bytes(DISK_BYTES // 2))
    small.assert_recovers()


def test_max_data_bytes_rejects_growth_in_commands_and_scripts(small: SmallCluster) -> None:
    cluster = small.start(max_data_bytes=1_000_000)
    small.fill(300, step_bytes=WRITE_BYTES)
    storage = mapping(cluster.status(cluster.wait_for_leader()).fields["storage"])
    assert storage["quota_exceeded"]
    for args in (["SET", "k", "v"], ["EVAL", "redis.call('SET', 'k', 'v')", "0"]):
        with pytest.raises(StorageError, match=r"\d+ bytes, and max-data-bytes is 1000000"):
            small.client.execute_command(*args)
    key, _ = small.stored.popitem()
    assert small.client.eval("return redis.call('DEL', KEYS[1])", 1, key) == 1
    small.delete_a_third()
    small.assert_recovers()


def test_quota_changes_at_run_time_for_whole_cluster(small: SmallCluster) -> None:
    cluster = small.start(max_data_bytes=200_000)
    leader = cluster.wait_for_leader()
    with cluster.node_client(next(node for node in cluster.ids if node != leader)) as follower:
        while small.write():
            pass
        follower.config_set("max-data-bytes", "1MiB")
        assert follower.config_get("max-data-bytes") == {"max-data-bytes": "1048576"}
        cluster.kill(leader)
        cluster.wait_for(small.write, what="a write under the new quota")
        follower.config_set("max-data-bytes", "")
        assert not small.write()
        sizes = follower.info("persistence")
    assert sizes["max_data_bytes"] == 200_000
    kinds = ("key", "pending_pop", "session", "script")
    assert sizes["data_bytes"] == sum(sizes[f"{kind}_bytes"] for kind in kinds)


@pytest.mark.timeout(0)  # The option sets the duration, and every call has a timeout.
def test_random_growing_commands_never_stop_a_node(
    small: SmallCluster, request: pytest.FixtureRequest
) -> None:
    cluster = small.start()
    small.client.execute_command(
        "ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all", "-@admin"
    )
    deadline = time.monotonic() + request.config.getoption("--growth-seconds")

    def attack(seed: int) -> int:
        draw = random.Random(seed)
        refused = 0
        with cluster.node_client(cluster.ids[seed % 3]) as admin:
            options = admin.get_connection_kwargs()
        with redis.Redis(
            options["host"], options["port"], username="app", password="pw", socket_timeout=60
        ) as app:
            while (time.monotonic() < deadline or refused < 34) and cluster.running == cluster.ids:
                pipeline = app.pipeline(transaction=False)
                pipeline.response_callbacks = {}
                kinds = draw.sample(range(100), draw.choice([1, 3, 30]))
                for _ in range(50):
                    pipeline.execute_command(*growing_command(draw, draw.choice(kinds)))
                replies = pipeline.execute(raise_on_error=False)
                refused += sum(isinstance(reply, redis.OutOfMemoryError) for reply in replies)
                if (
                    draw.random() < 0.02
                ):  # Start over, so that other kinds of records fill the disks.
                    for flush in ("FLUSHALL", "SCRIPT FLUSH", "FUNCTION FLUSH"):
                        app.execute_command(*flush.split())
        return refused

    with ThreadPoolExecutor(3) as pool:
        attacks = [pool.submit(attack, seed) for seed in range(3)]
    for node in cluster.ids:
        assert node in cluster.running, cluster.log(node).read_text()[-6000:]
    assert sum(attack.result() for attack in attacks) > 100
    for command in ("ACL DELUSER app", "FLUSHALL", "SCRIPT FLUSH", "FUNCTION FLUSH"):
        small.client.execute_command(*command.split())
    small.assert_recovers()


def test_leader_with_full_disk_transfers_leadership(small: SmallCluster) -> None:
    cluster = small.start()
    full = cluster.wait_for_leader()
    small.add_ballast(full, free_bytes=6 << 20)
    cluster.wait_for_leader(among=set(cluster.ids) - {full})
    small.assert_recovers()


def test_externally_filled_disks_reject_writes_until_freed(
    small: SmallCluster,
) -> None:
    cluster = small.start()
    assert small.write()
    for node in cluster.ids:
        small.add_ballast(node, free_bytes=4 << 20)
    cluster.wait_for(lambda: not small.write(), what="a refused write")
    with pytest.raises(StorageError, match="disk full") as refusal:
        small.client.put("k", "v")
    assert "keys" not in str(refusal.value)
    for node in cluster.ids:
        problem = cluster.wait_for(partial(small.disk_problem, node), what="a full disk")
        assert "keys" not in problem
        small.leave_free(node, problem, r"Writes that add data need (\d+) MiB")
    cluster.wait_for(small.write, what="a write after following the advice")
    for node in cluster.ids:
        small.remove_ballast(node)
    small.assert_recovers()


def test_enospc_names_enough_space_for_a_restart(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    cluster.kill(1)
    cluster.fill_disk(1, free_bytes=0)
    with contextlib.suppress(KvError), cluster.client(timeout=1) as client:
        cluster.restart(1)
        client.put("key", "value")
    assert cluster.wait_for_exit(1) == EXIT_DISK_FULL
    (mib,) = re.findall(r"Make (\d+) MiB free", cluster.log(1).read_text())
    cluster.fill_disk(1, free_bytes=int(mib) << 20)
    cluster.restart(1)
    with cluster.client() as client:
        client.put("key", "value")


def test_enospc_stops_all_nodes_and_loses_nothing(small: SmallCluster) -> None:
    cluster = small.start()
    for _ in range(5):
        assert small.write()
    cluster.wait_for_convergence()
    for node in cluster.ids:
        cluster.pause(node)  # Otherwise it may checkpoint in time and avoid ENOSPC.
        small.add_ballast(node)
        cluster.resume(node)
    # Without a quorum the last node may have nothing to write. It stops once the others are back.
    small.write_until(lambda: len(cluster.running) < 2)
    survivors = set(cluster.running)
    for node in set(cluster.ids) - survivors:
        small.assert_stops_and_restarts(node)
    small.write_until(lambda: survivors.isdisjoint(cluster.running))
    for node in survivors:
        small.assert_stops_and_restarts(node)
    small.assert_recovers()
    assert not {"damaged", "repair"} & small.events()


@pytest.mark.parametrize("by_snapshot", [False, True])
def test_follower_exits_on_enospc_during_catch_up(small: SmallCluster, by_snapshot: bool) -> None:
    cluster = small.start(retained_log_bytes=1 << 14)
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    cluster.wait_for_convergence()
    if by_snapshot:
        cluster.kill(follower)
    small.add_ballast(follower, free_bytes=300_000)
    for _ in range(25):
        assert small.write()
    if by_snapshot:
        with cluster.node_client(leader) as client:
            client.save()
        cluster.wait_for(lambda: cluster.status(leader).first_index > 20, what="log truncation")
        cluster.restart(follower)
    small.assert_stops_and_restarts(follower)
    small.assert_recovers()
    assert not {"damaged", "repair"} & small.events()
    assert not by_snapshot or "snapshot_installed" in small.events()


def test_slow_backup_is_aborted_when_its_space_is_needed(
    small: SmallCluster, tmp_path: Path
) -> None:
    cluster = small.start(snapshot_chunk_bytes=4096)
    target = tmp_path / "backups" / "slow"
    target.parent.mkdir()

    def nodes_with(name: str) -> set[int | None]:
        return {event.node for event in cluster.timeline() if event.name == name}

    def overwrite() -> None:
        small.client.mset({f"key-{number}": random.randbytes(1000) for number in range(300)})
        for node in cluster.ids:
            with cluster.node_client(node) as client:
                client.save()

    def stall(*_: int) -> None:
        """Writes until the backup holds an old file, and then takes the rest of the headroom."""
        (source,) = cluster.wait_for(
            lambda: nodes_with("backup_begin") - nodes_with("backup_end"), what="a backup"
        )
        assert source is not None
        for _attempt in range(100):
            if source in nodes_with("compacted"):
                break
            overwrite()

        def is_aborted() -> bool:
            # The node may still be deleting a log segment, which frees space again.
            small.add_ballast(source, free_bytes=(8 << 20) + (600 << 10))
            return source in nodes_with("backup_end")

        cluster.wait_for(is_aborted, what="the abort")
        small.remove_ballast(source)

    overwrite()
    with pytest.raises(Unavailable, match=r"(running out of disk space.*){3}"):
        admin.take_backup(small.client, target, progress=stall)
    assert list(target.parent.iterdir()) == []
    assert nodes_with("readers_aborted") == set(cluster.ids)
    assert nodes_with("quota_exceeded") == set()
    assert admin.take_backup(small.client, target).keys == 300
