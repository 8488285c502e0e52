"""The chaos run's check on the order of syncs, against a real node."""

import shutil

import pytest

from kvcluster.testing.chaos.storage_checks import check_sync_order, is_exempt
from kvcluster.testing.disk_faults import Operation, SyncViolation, Unsynced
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
    assert "the removal of closed" in check.detail


@pytest.mark.parametrize(
    ("kind", "file", "operation", "target", "exempt"),
    [
        (Unsynced.OWN_CONTENTS, "spare-#", Operation.RENAME, "spare-#", True),
        (Unsynced.OWN_CONTENTS, "segment-#", Operation.RENAME, "segment-#", False),
        (Unsynced.OTHER_CONTENTS, "segment-#", Operation.RENAME, "CURRENT", True),
        (Unsynced.OTHER_CONTENTS, "data.mdb", Operation.RENAME, "segment-#", True),
        (Unsynced.OTHER_CONTENTS, "data.mdb", Operation.RENAME, "CURRENT", False),
        (Unsynced.NEW_NAME, "CURRENT", Operation.REMOVE, "lock.mdb", False),
        (Unsynced.NEW_NAME, "data.mdb", Operation.SYNC, "segment-#", False),
        (Unsynced.REMOVAL, "data.mdb", Operation.SYNC, "segment-#", True),
        (Unsynced.REMOVAL, "closed", Operation.REMOVE, "data.mdb", True),
        (Unsynced.REMOVAL, "closed", Operation.SYNC, "data.mdb", False),
        (Unsynced.REMOVAL, "closed", Operation.REMOVE, "segment-#", False),
    ],
)
def test_exemption_must_match_every_field(
    kind: Unsynced, file: str, operation: Operation, target: str, exempt: bool
) -> None:
    assert is_exempt(SyncViolation(kind, file, operation, target)) == exempt
