"""A member returns to an idle cluster with other data at the same term and index."""

import json
import shutil
from pathlib import Path

import pytest

from kvcluster import Corruption, LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import kvcluster

EXIT_STORAGE = 3


def revert(cluster: LocalCluster, node: int, copies: Path) -> None:
    shutil.rmtree(cluster.data_dir(node))
    shutil.copytree(copies / str(node), cluster.data_dir(node))
    cluster.restart(node)


def save(cluster: LocalCluster, copies: Path) -> None:
    cluster.kill_all()
    for node in cluster.ids:
        shutil.copytree(cluster.data_dir(node), copies / str(node))


def return_with_other_data(cluster: LocalCluster, directory: Path) -> int:
    """Repeats one write on old copies until two histories end alike. Returns the odd member."""
    cluster.wait_for_convergence()
    save(cluster, directory / "start")
    histories: dict[tuple[int, int], Path] = {}
    while True:
        for node in cluster.ids:
            revert(cluster, node, directory / "start")
        with cluster.client() as client:
            client.put("history", str(len(histories)))
        cluster.wait_for_convergence()
        status = cluster.status(1)
        if (end := (status.term, status.last_index)) in histories:
            follower = cluster.followers()[0]
            cluster.kill(follower)
            revert(cluster, follower, histories[end])
            return follower
        histories[end] = directory / str(len(histories))
        save(cluster, histories[end])


def test_outvoted_member_stops_without_a_write(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(faults=False)
    odd = return_with_other_data(cluster, tmp_path)
    assert cluster.wait_for_exit(odd) == EXIT_STORAGE
    assert "differs from the majority's" in cluster.log(odd).read_text()
    cluster.dismiss_failures()


def test_status_fails_if_no_majority_decides(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster(nodes=2, faults=False)
    return_with_other_data(cluster, tmp_path)

    def is_reported() -> bool:
        result = kvcluster("status", "--json", "--nodes", cluster.address(1))
        report = json.loads(result.stdout)
        # One warning is the follower's, and the other one is the command's.
        names = [warning["name"] for warning in report["warnings"]]
        return result.returncode == 1 and report["leader"] and names == ["checksums_differ"] * 2

    cluster.wait_for(is_reported, what="the warnings")
    with pytest.raises(Corruption, match=r"checksums differ.*\n  key b'history': string b'\d+' on"):
        cluster.assert_hashes_equal()
