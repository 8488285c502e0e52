"""The chaos run's check on the order of syncs, against a real node."""

import shutil

from kvcluster.testing.chaos.storage_checks import check_sync_order
from kvcluster.testing.disk_faults import Operation
from kvcluster.testing.local_cluster import LocalCluster


def test_obsolete_checkpoint_is_removed_with_one_sync(cluster: LocalCluster) -> None:
    """A kill during the installation of a snapshot leaves a second checkpoint behind."""
    cluster.kill(1)
    (active,) = cluster.data_dir(1).glob("checkpoint-*")
    obsolete = shutil.copytree(active, active.with_name(active.name[:-1] + "9"))
    assert (obsolete / "closed").exists()
    cluster.restart(1)
    cluster.wait_for_convergence()
    assert not obsolete.exists()
    check = check_sync_order(cluster)
    assert check.passed, check


def test_unsynced_removal_of_the_active_marker_is_reported(cluster: LocalCluster) -> None:
    cluster.kill(1)
    (marker,) = cluster.data_dir(1).glob("checkpoint-*/closed")
    marker.write_bytes(b"does not match")
    cluster.disk(1).fail(Operation.DIRECTORY_SYNC, file="checkpoint-*")
    cluster.restart(1)
    cluster.wait_for_convergence()
    check = check_sync_order(cluster)
    assert not check.passed
    assert "closed was removed" in check.detail
