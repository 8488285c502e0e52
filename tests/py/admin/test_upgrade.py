"""Tests rolling upgrades under load, and rollback before an upgrade is finalized.

`--newest-feature-level` simulates an old release. ./dev upgrade-test runs the real one.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from kvcluster import CommandError, LocalCluster, admin
from kvcluster.admin.archive import restore_archive
from kvcluster.admin.archiver import Archiver
from kvcluster.native.state import StateMachine
from tests.py.support.clusters import PatientCluster, background_writes
from tests.py.support.effort import sized
from tests.py.support.timing import wait_for_log

LEVEL = "newest-feature-level"
NEWEST = StateMachine().level
# Arguments of restart() that select the old or the new version.
OLD: Mapping[str, Any] = {"options": {LEVEL: NEWEST - 1}}
NEW: Mapping[str, Any] = {"options": {LEVEL: NEWEST}}


def old_cluster() -> LocalCluster:
    return PatientCluster(nodes=3, faults=False, **OLD)


def wait_for_rejoin(cluster: LocalCluster, node: int) -> None:
    cluster.wait_for(lambda: cluster.status(node).leader, what=f"a leader for node {node}")


@pytest.mark.parametrize(
    "order", sized(brief=[(1, 2, 3)], full=list(itertools.permutations((1, 2, 3)))), ids=str
)
def test_rolling_upgrade(order: tuple[int, ...]) -> None:
    with old_cluster() as cluster, cluster.client(timeout=20.0) as client:
        client.put("lock", "mine")
        revision = client.execute_command("KV.GET", "lock")[1]
        with background_writes(cluster) as acknowledged:
            for position, node in enumerate(order):
                # Cover both a crash and a graceful shutdown.
                if position == 1:
                    cluster.kill(node)
                else:
                    cluster.stop(node)
                cluster.restart(node, **NEW)
                wait_for_rejoin(cluster, node)
                if position < 2:
                    with pytest.raises(CommandError, match="older version"):
                        admin.finish_upgrade(client)
            if order[0] == 1:  # Rollback is possible until the upgrade is finalized.
                cluster.restart(1, **OLD)
                wait_for_rejoin(cluster, 1)
                cluster.restart(1, **NEW)
                wait_for_rejoin(cluster, 1)
            cluster.wait_for(
                lambda: not admin.upgrade_status(client).missing,
                what="waiting until all nodes are connected",
            )
            assert f"will be {NEWEST}" in admin.finish_upgrade(client)
            before = acknowledged[0]
            cluster.wait_for(lambda: acknowledged[0] > before, what="waiting for a write")
        assert client.cad("lock", revision=revision)
        assert client.get("count") == str(acknowledged[0]).encode()
        cluster.assert_hashes_equal()


def test_finishing_can_be_repeated() -> None:
    with PatientCluster(nodes=1, faults=False, **OLD) as cluster, cluster.client() as client:
        cluster.restart(1, **NEW)
        cluster.wait_for_leader()
        assert f"will be {NEWEST}" in admin.finish_upgrade(client)
        assert f"already {NEWEST}" in admin.finish_upgrade(client)
        assert f"already {NEWEST}" in admin.finish_upgrade(client, dry_run=True)


def test_old_version_rejects_upgraded_data_directory() -> None:
    with PatientCluster(nodes=3, faults=False) as cluster, cluster.client() as client:
        status = admin.upgrade_status(client)
        assert status.level == status.next == NEWEST, "a new cluster starts at the newest level"
        client.put("k", "v")
        node = next(member.id for member in admin.members(client) if not member.is_leader)
        cluster.kill(node)
        cluster.restart(node, **OLD)
        assert cluster.wait_for_exit(node) != 0
        assert "Run a newer release" in cluster.log(node).read_text()
        cluster.restart(node, options={LEVEL: status.level})
        wait_for_rejoin(cluster, node)
        cluster.assert_hashes_equal()


def test_new_cluster_starts_at_the_level_of_its_oldest_member() -> None:
    with (
        PatientCluster(faults=False, node_options={3: {LEVEL: NEWEST - 1}}) as cluster,
        cluster.client() as client,
    ):
        cluster.wait_for_convergence()
        assert admin.upgrade_status(client).level == NEWEST - 1


def test_rolling_upgrade_cannot_skip_a_release() -> None:
    with (
        PatientCluster(faults=False, options={LEVEL: NEWEST - 2}) as cluster,
        cluster.client(timeout=20.0) as client,
    ):
        cluster.wait_for_convergence()
        cluster.restart(1, **NEW)
        wait_for_log(cluster, 1, "cannot skip a release")
        client.put("k", "v")
        assert not cluster.status(1).leader
        # The level does not have to be raised between the two upgrades.
        for version, node in itertools.product((OLD, NEW), cluster.ids):
            cluster.restart(node, **version)
            cluster.wait_for_convergence()
        assert f"will be {NEWEST}" in admin.finish_upgrade(client)
        cluster.assert_hashes_equal()


@pytest.mark.parametrize("level", range(1, NEWEST))
def test_stopped_cluster_of_any_level_serves_before_the_raise(level: int) -> None:
    with PatientCluster(faults=False, options={LEVEL: level}) as cluster:
        cluster.wait_for_convergence()
        cluster.kill_all()
        for node in cluster.ids:
            cluster.restart(node, **NEW)
        cluster.wait_for_convergence()
        with cluster.node_client(cluster.followers()[0]) as follower:
            assert follower.incr("count") == 1
            assert follower.get("count") == b"1"
        with cluster.client(timeout=20.0) as client:
            assert admin.upgrade_status(client).level == level
            cluster.wait_for(lambda: not admin.upgrade_status(client).missing, what="all members")
            assert f"will be {NEWEST}" in admin.finish_upgrade(client)
        cluster.assert_hashes_equal()


@pytest.mark.parametrize("level", range(1, NEWEST))
def test_offline_tools_replay_a_log_with_both_levels(tmp_path: Path, level: int) -> None:
    with (
        PatientCluster(nodes=1, faults=False, options={LEVEL: level}) as cluster,
        cluster.client() as client,
    ):

        def write(name: str) -> None:
            client.execute_command("ACL", "SETUSER", name, "on", "nopass", "+get")
            # The effect of a grant depends on the level.
            client.execute_command("ACL", "SETUSER", name, "+set")

        archiver = Archiver(client, tmp_path / "archive")
        archiver.step()
        write("before")
        cluster.restart(1, **NEW)
        cluster.wait_for_leader()
        admin.finish_upgrade(client)
        write("after")
        archiver.step()
        expected = cluster.hash(1)
        cluster.kill(1)
        for info in (
            restore_archive(tmp_path / "archive", tmp_path / "restored"),
            admin.backup_directory(cluster.data_dir(1), tmp_path / "backup"),
        ):
            assert (info.index, info.state) == (expected.index, expected.state)
