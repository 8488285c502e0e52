"""The steps of the upgrade campaign, and the checks that follow each of them."""

import itertools
import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from kvcluster import CommandError, LocalCluster, admin
from kvcluster.native.binaries import find_binary
from kvcluster.testing.chaos.storage_checks import check_alarms
from kvcluster.testing.waiting import wait_until
from tests.campaigns.golden import workload
from tests.campaigns.golden.contents import connect, expected_contents, read_contents, run
from tests.campaigns.upgrade.level_raise import Ledger, raise_and_crash
from tests.campaigns.upgrade.load import HOUR_MS, TIMEOUT_SECONDS, Load
from tests.campaigns.upgrade.old_release import EARLIER_RELEASE, LAST_RELEASE
from tests.harness.pops import stalled_worker, wait_for_pending_pops

_SEGMENT_BYTES = 128 << 10
_ABSENCE_SECONDS = 3  # Exceeds the election timeout.
# The errors of the old release for a peer message that it cannot decode.
_UNDECODABLE = re.compile("invalid peer message|unknown frame kind")


def make_cluster(
    logs: Path, bin_dir: Path | None = None, backup: Path | None = None
) -> LocalCluster:
    """Returns three nodes that discard their log at each checkpoint."""
    return LocalCluster(
        faults=False,
        election_timeout_ms=(1000, 2000),  # A busy machine must not change the leader.
        options={"retained-log-bytes": 1, "wal-segment-bytes": _SEGMENT_BYTES},
        keep_logs=logs,
        bin_dir=bin_dir,
        backup=backup,
    )


class Steps:
    """Operates a cluster. "Old" is the last release, and "new" is this build."""

    def __init__(self, cluster: LocalCluster, load: Load) -> None:
        self._cluster, self._load, self._old_bin_dir = cluster, load, LAST_RELEASE.build()
        self._new_bin_dir = find_binary("kvstore").parent
        self._upgraded: set[int] = set()
        self._names = (f"step{number}" for number in itertools.count())
        self._started_at = time.monotonic()

    def reach_last_release(self, *, finish: bool = True) -> None:
        """Upgrades a cluster of the earlier release, whose data and checksums it then keeps."""
        self._announce(f"upgrade from {EARLIER_RELEASE.version} to {LAST_RELEASE.version}")
        self._write_every_type("earlier")
        self._save()
        for node in self._cluster.ids:
            self._cluster.restart(node, bin_dir=self._old_bin_dir)
            self._cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
        with self._cluster.client(timeout=TIMEOUT_SECONDS) as client:
            assert admin.upgrade_status(client).level == EARLIER_RELEASE.level
            if finish:
                admin.finish_upgrade(client)
        _check_agreement(self._cluster)

    def skip_last_release(self, ledger: Ledger) -> None:
        """This build refuses peers of the earlier release, but upgrades their stopped cluster."""
        cluster = self._cluster
        self._write_every_type("earlier")
        advice = f"First run version {LAST_RELEASE.version} on all nodes"
        self._restart_and_expect(1, advice, self._new_bin_dir)
        ledger.fill(1)  # The other nodes still serve.
        cluster.restart(1, bin_dir=EARLIER_RELEASE.build())
        cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
        cluster.kill_all()
        for node in cluster.ids:
            cluster.restart(node, bin_dir=self._new_bin_dir)
        cluster.wait_for_convergence(timeout=TIMEOUT_SECONDS)
        raise_and_crash(cluster, ledger)
        ledger.check(cluster, ledger.count)
        cluster.assert_hashes_equal(timeout=TIMEOUT_SECONDS)
        alarms = check_alarms(cluster.timeline(), faults=[])
        assert alarms.passed, alarms.detail

    def restore_backup(self, output: Path) -> None:
        """A new cluster serves a backup of the old release, and redelivers its pending pops."""
        self._announce("restore a backup into a new cluster")
        cluster, backup = self._cluster, output / "old.kvbackup"
        self._write_every_type("checkpoint")
        self._save()
        self._write_every_type("wal")
        with self._pending_pops(), cluster.client() as client:
            admin.take_backup(client, backup)
        with connect(cluster) as connection:
            contents = read_contents(cluster, workload.queries(connection))
        with make_cluster(output / "restored", backup=backup) as new, new.client() as client:
            new.wait_for_convergence(timeout=TIMEOUT_SECONDS)
            wait_for_pending_pops(new, 1, 0)
            assert admin.upgrade_status(client).level > LAST_RELEASE.level
            contents = expected_contents(new, contents)
            restored = read_contents(new, contents)
            assert restored == contents, f"changed: {restored.items() - contents.items()}"
            new.assert_hashes_equal(timeout=TIMEOUT_SECONDS)
            # The empty members fetch the backup by a repair, so a repair is no fault here.
            assert not [event for event in new.timeline() if event.name in ("damaged", "diverged")]

    def upgrade(self, node: int, *, crash: bool = False) -> None:
        """Without `crash`, the node stops gracefully."""
        with self._under_load(f"upgrade node {node}{' after a crash' if crash else ''}"):
            if not crash:
                assert self._cluster.stop(node) == 0
            self._cluster.restart(node, bin_dir=self._new_bin_dir)
            self._upgraded.add(node)

    def downgrade(self, node: int) -> None:
        """The old release opens a checkpoint and replays a log that this build wrote."""
        self._save()
        with self._under_load(f"downgrade node {node} after a crash"):
            self._cluster.restart(node, bin_dir=self._old_bin_dir)
            self._upgraded.remove(node)

    def lead_and_crash(self, node: int) -> None:
        """The node logs every kind of entry as the leader, and is then killed."""
        cluster = self._cluster
        with self._under_load(f"make node {node} the leader"), cluster.client() as client:
            client.execute_command("KV.TRANSFER", node)
            cluster.wait_for_leader(among=[node], timeout=TIMEOUT_SECONDS)
        self._write_every_type(next(self._names))
        with self._pending_pops():
            _check_agreement(cluster)
        with self._under_load(f"kill node {node}"):
            cluster.kill(node)
            cluster.wait_for_leader(timeout=TIMEOUT_SECONDS)
            cluster.restart(node)

    def pause(self, node: int) -> None:
        """The node is away for so long that it closes its clients' connections."""
        cluster = self._cluster
        with self._under_load(f"pause node {node}"):
            cluster.pause(node)
            leader = cluster.wait_for_leader(timeout=TIMEOUT_SECONDS)
            with cluster.node_client(leader, socket_timeout=TIMEOUT_SECONDS) as client:
                client.blpop(["nothing"], _ABSENCE_SECONDS)
            cluster.resume(node)

    def send_snapshot(self, node: int) -> None:
        cluster = self._cluster
        with self._under_load(f"send a snapshot to node {node}"):
            cluster.kill(node)
            with cluster.client(timeout=TIMEOUT_SECONDS) as client:
                for _ in range(8):
                    client.set("filler", bytes(_SEGMENT_BYTES // 2))
            self._save()
            self._restart_and_expect(node, '"snapshot_installed"')

    def finish_too_early(self) -> None:
        self._announce("try to finish the upgrade")
        with self._cluster.client() as client, pytest.raises(CommandError, match="older version"):
            admin.finish_upgrade(client)

    def finish(self) -> None:
        """Raises the level while pops are pending."""
        with self._cluster.client(timeout=TIMEOUT_SECONDS) as client:
            assert admin.upgrade_status(client).level == LAST_RELEASE.level
            with self._pending_pops(), self._under_load("finish the upgrade"):
                admin.finish_upgrade(client)
            assert admin.upgrade_status(client).level > LAST_RELEASE.level

    def finish_and_crash(self, ledger: Ledger) -> None:
        with self._under_load("finish the upgrade and kill a follower"):
            raise_and_crash(self._cluster, ledger)
        ledger.check(self._cluster, ledger.count)

    def downgrade_too_late(self, node: int) -> None:
        """The old release refuses the node's directory, and does not damage it."""
        with self._under_load(f"try to downgrade node {node}"):
            self._restart_and_expect(node, "Run a newer release", self._old_bin_dir)
            assert self._cluster.wait_for_exit(node) > 0
            self._cluster.restart(node, bin_dir=self._new_bin_dir)

    def join_too_late(self) -> None:
        """The cluster refuses a new node of the old release."""
        self._announce(f"try to add a node of version {LAST_RELEASE.version}")
        node = self._cluster.start_joining()
        refusal = f"to {LAST_RELEASE.level}. Run a newer version there"
        self._restart_and_expect(node, refusal, self._old_bin_dir)
        assert node not in [member.id for member in self._cluster.members()]

    def _announce(self, step: str) -> None:
        versions = " ".join("new" if n in self._upgraded else "old" for n in self._cluster.ids)
        print(f"{time.monotonic() - self._started_at:4.0f} s  {versions}  {step}", flush=True)

    @contextmanager
    def _under_load(self, step: str) -> Iterator[None]:
        """Compares the nodes after the step, because a later snapshot would hide a difference."""
        self._announce(step)
        try:
            with self._load.running():
                yield
        finally:
            _check_logs(self._cluster)  # The logs may name the cause of another failure.
        _check_agreement(self._cluster)

    @contextmanager
    def _pending_pops(self) -> Iterator[None]:
        """Keeps a pop of a key with a TTL pending on each node. Each element must then return."""
        cluster, name = self._cluster, next(self._names)
        keys = [f"{name}:held:{node}" for node in cluster.ids]
        with cluster.client(timeout=TIMEOUT_SECONDS) as client:

            def wait_for_lists(elements: list[bytes]) -> None:
                cluster.wait_for(
                    lambda: all(client.lrange(key, 0, -1) == elements for key in keys),
                    what=f"waiting until each of {keys} is {elements}",
                    timeout=TIMEOUT_SECONDS,
                )

            with ExitStack() as workers:
                for node, key in zip(cluster.ids, keys, strict=True):
                    client.rpush(key, "job")
                    client.pexpire(key, HOUR_MS)
                    workers.enter_context(stalled_worker(cluster, node, f"BLPOP {key} 0"))
                wait_for_lists([])
                yield
                assert client.exists(*keys) == 0, "a pop returned while its client was connected"
            wait_for_lists([b"job"])

    def _write_every_type(self, prefix: str) -> None:
        with connect(self._cluster) as connection:
            workload.write(connection, prefix)
            run(connection, "KV.IMPORT FINISH")

    def _save(self) -> None:
        for node in self._cluster.running:
            with self._cluster.node_client(node, socket_timeout=TIMEOUT_SECONDS) as client:
                client.save()

    def _restart_and_expect(self, node: int, text: str, bin_dir: Path | None = None) -> None:
        log, what = self._cluster.log(node), f"{text} in the log of node {node}"
        earlier = log.read_text().count(text)
        self._cluster.restart(node, bin_dir=bin_dir)
        wait_until(
            lambda: log.read_text().count(text) > earlier, what, timeout=TIMEOUT_SECONDS, logs=[log]
        )


def _check_agreement(cluster: LocalCluster) -> None:
    cluster.assert_hashes_equal(timeout=TIMEOUT_SECONDS)
    assert cluster.running == cluster.ids, f"only the nodes {cluster.running} are running"
    _check_logs(cluster)


def _check_logs(cluster: LocalCluster) -> None:
    """Finds the faults that nodes overcome by a repair or by reconnecting."""
    events = cluster.timeline()
    alarms = check_alarms(events, faults=[])
    assert alarms.passed, alarms.detail
    for event in events:
        is_rejection = event.name == "peer_lost" and _UNDECODABLE.search(event.message)
        assert not is_rejection and event.name != "peer_refused", (
            f"node {event.node}: {event.message}"
        )
