"""A restore keeps the eviction limits of its backup, and its need for a password."""

import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
import zstandard

from kvcluster import Corruption, LocalCluster, admin
from kvcluster.native.binaries import find_binary
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.machine import COMMAND, Machine, on_node
from tests.py.support.processes import HANG_SECONDS, kvcluster

CACHE = {"max-data-bytes": "8388608", "maxmemory-policy": "volatile-lru", "eviction-databases": "1"}
EAGER = {"max-data-bytes": "1048576", "maxmemory-policy": "allkeys-lru"}
PASSWORD = "a-long-password"
TRAILER_BYTES = 256


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has the backups of a cache with a password, and its stopped node."""
    files = tmp_path_factory.mktemp("settings")
    (files / "password").write_text(PASSWORD)
    options = CACHE | {"requirepass-file": str(files / "password")}
    with PatientCluster(1, faults=False, directory=files, options=options) as cluster:
        with cluster.client() as client:
            client.set("job", "waiting")
            admin.take_backup(client, files / "online")
            admin.Archiver(client, files / "archive").step()
        cluster.stop(1)
    admin.backup_directory(files / "node-1", files / "offline")
    return files


def limits(cluster: LocalCluster, node: int = 1) -> dict[str, str]:
    with cluster.node_client(node) as client:
        return dict(client.config_get(*CACHE))


def test_every_member_keeps_the_limits(start_cluster: StartCluster, files: Path) -> None:
    cluster = start_cluster(faults=False, options=EAGER, backup=files / "online")
    cluster.wait_for_convergence()
    cluster.assert_hashes_equal()
    cluster.restart(1)
    cluster.wait_for_convergence()
    assert [limits(cluster, node) for node in cluster.ids] == [CACHE] * 3


def test_limit_is_stored_only_where_the_node_would_evict_more(
    start_cluster: StartCluster, files: Path
) -> None:
    options = {"max-data-bytes": "1048576"}
    cluster = start_cluster(nodes=1, faults=False, options=options, backup=files / "offline")
    assert limits(cluster) == CACHE | options | {"maxmemory-policy": "noeviction"}


def test_backup_without_settings_restores_with_the_new_arguments(
    start_cluster: StartCluster, files: Path, tmp_path: Path
) -> None:
    (tmp_path / "old").write_bytes((files / "online").read_bytes()[:-TRAILER_BYTES])
    cluster = start_cluster(nodes=1, faults=False, options=EAGER, backup=tmp_path / "old")
    assert limits(cluster) == EAGER | {"eviction-databases": "all"}


@pytest.mark.parametrize("source", ["online", "offline", "archive", "node-1"])
def test_restored_node_needs_a_password(files: Path, tmp_path: Path, source: str) -> None:
    command = ["recover", "--yes"] if source == "node-1" else ["restore"]
    kvcluster(*command, str(files / source), "--data-dir", str(tmp_path / "node"))
    assert (tmp_path / "node/SETTINGS").read_text() == (files / "node-1/SETTINGS").read_text()
    argv = [str(find_binary("kvstore")), "--port=0", f"--data-dir={tmp_path / 'node'}"]
    start = subprocess.run(argv, capture_output=True, text=True, timeout=HANG_SECONDS, check=False)
    assert start.returncode == 2
    assert "--allow-no-password" in start.stderr


def test_redis_server_needs_the_request_once(files: Path, tmp_path: Path) -> None:
    admin.restore_backup(files / "online", tmp_path / "kvcluster")
    with ExitStack() as cleanup:
        machine = Machine(tmp_path, cleanup)
        assert machine.spawn(COMMAND).wait(HANG_SECONDS) == 2
        assert "--requirepass ''" in machine.log()
        for options in ("--requirepass ''", ""):
            assert on_node(machine, options, "get job") == "waiting"


def test_up_needs_no_password(files: Path, tmp_path: Path) -> None:
    directory = "--dir", str(tmp_path / "cluster")
    kvcluster("restore", str(files / "online"), *directory)
    try:
        kvcluster("up", "--nodes", "1", "--port", "0", *directory)
        assert kvcluster("get", "job", *directory).stdout == "waiting\n"
    finally:
        kvcluster("down", *directory)


def test_backup_is_a_zstandard_file_without_the_password(files: Path) -> None:
    data = (files / "online").read_bytes()
    snapshot = zstandard.ZstdDecompressor().stream_reader(data, read_across_frames=True).read()
    assert len(snapshot) == admin.verify_backup(files / "online").size
    assert PASSWORD.encode() not in data + snapshot


def test_damaged_settings_are_detected(files: Path, tmp_path: Path) -> None:
    data = (files / "online").read_bytes()
    for position in range(len(data) - TRAILER_BYTES, len(data)):
        damaged = bytearray(data)
        damaged[position] ^= 1
        (tmp_path / "damaged").write_bytes(damaged)
        with pytest.raises(Corruption):
            admin.verify_backup(tmp_path / "damaged")
