"""This version opens the data that every release wrote. See tests/data/golden/README.md."""

import json
import tarfile
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvcluster import Corruption, LocalCluster, admin
from kvcluster.admin.archive import restore_archive
from tests.golden.__main__ import main as generate
from tests.golden.contents import GOLDEN, VERSION, hashes, read_contents, wait_for_held_pops

VERSIONS = sorted(path.name for path in GOLDEN.iterdir() if path.is_dir())
DIRECTORIES = ("crashed", "restored")


@dataclass(frozen=True)
class Golden:
    """An unpacked copy of the golden data of one release."""

    files: Path
    hashes: dict[str, dict[str, int | str]]
    contents: dict[str, str]

    def install(self, name: str) -> dict[str, int | str]:
        """Creates the data directory of node 1 from `name` and returns its hashes.

        The hashes are computed offline, because a running node appends entries that depend on the
        current time.
        """
        source, data_dir = self.files / name, self.files / "node-1"
        if name in DIRECTORIES:
            return hashes(admin.backup_directory(source.rename(data_dir), self.files / "replayed"))
        if name == "archive":
            return hashes(restore_archive(source, data_dir))
        identity = (self.files / "identity.txt").read_text()
        return hashes(admin.restore_backup(source, data_dir, identities=[identity]))


@pytest.fixture(params=VERSIONS)
def golden(request: pytest.FixtureRequest, tmp_path: Path) -> Golden:
    folder = GOLDEN / request.param
    with tarfile.open(folder / "data.tar.xz") as tar:
        tar.extractall(tmp_path, filter="data")
    return Golden(tmp_path, **json.loads((folder / "expected.json").read_text()))


def test_current_version_has_golden_data_that_is_never_overwritten() -> None:
    assert VERSION in VERSIONS, "run: python -m tests.golden"
    with pytest.raises(SystemExit, match="must not change"):
        generate()


@pytest.mark.parametrize("name", [*DIRECTORIES, "plain.kvbackup", "encrypted.kvbackup", "archive"])
def test_node_serves_golden_data(golden: Golden, name: str) -> None:
    assert golden.install(name) == golden.hashes[name]
    with (
        LocalCluster(nodes=1, directory=golden.files, faults=False) as cluster,
        cluster.client() as client,
    ):
        wait_for_held_pops(cluster)
        assert read_contents(cluster, golden.contents) == golden.contents
        assert client.hset("checkpoint:paged-hash", "new", "v") == 1
        assert cluster.stop(1) == 0
        cluster.restart(1)
        cluster.wait_for_leader()
        assert client.hdel("checkpoint:paged-hash", "new") == 1
        assert read_contents(cluster, golden.contents) == golden.contents
        # A backup recomputes the state hash and compares it with the node's.
        admin.take_backup(client, golden.files / "new.kvbackup")


@pytest.mark.parametrize(
    ("pattern", "key"),
    [("checkpoint-*/data.mdb", b"checkpoint:string"), ("wal/segment-*", b"wal:string")],
)
def test_changed_directory_is_detected(golden: Golden, pattern: str, key: bytes) -> None:
    for file in (golden.files / "crashed").glob(pattern):
        file.write_bytes(file.read_bytes().replace(key, key.upper()))
    with pytest.raises(Corruption):
        golden.install("crashed")
