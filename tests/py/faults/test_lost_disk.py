"""A node rejoins after losing its disk. Copied and stale data directories are rejected."""

import shutil
import subprocess
from pathlib import Path

import pytest
import redis

from kvcluster import LocalCluster
from tests.py.support.clusters import StartCluster
from tests.py.support.timing import BEYOND_ELECTION_MS

FAST_REPLACEMENT = {"replace-lost-disk-seconds": 1}


def events(cluster: LocalCluster, name: str) -> list[str]:
    return [event.message for event in cluster.timeline() if event.name == name]


@pytest.mark.usefixtures("data_in_memory")
def test_member_rejoins_after_disk_loss(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=FAST_REPLACEMENT)
    lost = cluster.followers()[0]
    with cluster.client() as client:
        for number in range(200):
            client.put(f"k{number}", "v")
        cluster.kill(lost)
        old_dir = cluster.directory / "lost"
        cluster.data_dir(lost).rename(old_dir)
        cluster.restart(lost)
        cluster.wait_for(lambda: cluster.status(lost).phase == "serving", what="the rejoin")
        cluster.assert_hashes_equal()
        # The member votes again: it forms a majority with the leader.
        third = next(node for node in cluster.ids if node not in (lost, cluster.wait_for_leader()))
        cluster.kill(third)
        client.put("after", "v")
        # The old directory is rejected if it reappears.
        cluster.restart(third)
        cluster.wait_for_convergence()
        cluster.kill(lost)
        shutil.rmtree(cluster.data_dir(lost))
        old_dir.rename(cluster.data_dir(lost))
        cluster.restart(lost)
        cluster.wait_for(
            lambda: any(
                "different data directory" in text for text in events(cluster, "peer_refused")
            ),
            what="rejection of the old directory",
        )
        client.put("after", "w")


def test_first_node_does_not_become_a_second_cluster(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False, options=FAST_REPLACEMENT)
    with cluster.client() as client:
        client.set("lock", "alice")
    others = [cluster.add_node(), cluster.add_node()]
    cluster.wait_for_convergence()

    def wait_for_phase(expected: str) -> None:
        cluster.wait_for(lambda: cluster.status(1).phase == expected, what=expected)

    def assert_fenced() -> None:
        wait_for_phase("fenced")
        assert not cluster.status(1).ready
        with cluster.node_client(1) as alone, pytest.raises(redis.BusyLoadingError, match="--join"):
            alone.set("lock", "bob", nx=True)

    cluster.kill(1)
    shutil.rmtree(cluster.data_dir(1))
    cluster.restart(1)
    marker = cluster.data_dir(1) / "FENCED"
    cluster.wait_for(marker.exists, what="the marker")
    assert_fenced()

    # It stays out of service when no member can tell it again, until an operator decides.
    cluster.kill_all()
    cluster.restart(1)
    assert_fenced()
    assert cluster.stop(1) == 0
    member = marker.read_text()
    marker.unlink()
    cluster.restart(1)
    wait_for_phase("serving")

    cluster.kill(1)
    shutil.rmtree(cluster.data_dir(1))
    for node in others:
        cluster.restart(node)
    cluster.restart(1, options={"join": member})
    wait_for_phase("serving")
    with cluster.node_client(1) as rejoined:
        assert rejoined.get("lock") == b"alice"


@pytest.mark.usefixtures("data_in_memory")
def test_copied_data_directory_is_rejected(start_cluster: StartCluster, tmp_path: Path) -> None:
    cluster = start_cluster()
    member = cluster.followers()[0]
    with cluster.client() as client:
        client.put("k", "v")
        cluster.stop(member)
        copy = tmp_path / "copy"
        shutil.copytree(cluster.data_dir(member), copy)
        cluster.restart(member)
        cluster.wait_for_convergence()
        argv = Path(f"/proc/{cluster.pid(member)}/cmdline").read_text().split("\0")[:-1]
        ports = dict.fromkeys(("--port", "--peer-port", "--http-port"), "0")
        for flag, value in {**ports, "--data-dir": str(copy)}.items():
            argv[argv.index(flag) + 1] = value
        duplicate = subprocess.Popen(argv, stderr=subprocess.PIPE, text=True)
        try:
            assert duplicate.stderr is not None
            message = next(line for line in duplicate.stderr if "two processes run as node" in line)
            assert "Stop this one" in message
            term = cluster.status(member).term
            for number in range(100):
                client.put(f"k{number}", "v")
            assert not client.xread({"silent": 0}, block=BEYOND_ELECTION_MS)
            cluster.assert_hashes_equal()
            assert cluster.status(member).term == term
        finally:
            duplicate.terminate()
            duplicate.communicate(timeout=20)
