"""This build opens its own data and that of every release. See tests/data/golden/README.md."""

import json
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pyrage
import pytest
import zstandard

from kvcluster import Corruption, KvError, LocalCluster, StorageError, admin
from kvcluster.admin.archive import restore_archive
from kvcluster.native.state import StateMachine
from tests.campaigns.golden.__main__ import generate
from tests.campaigns.golden.contents import (
    GOLDEN,
    expected_contents,
    hashes,
    read_contents,
    wait_for_held_pops,
)
from tests.campaigns.golden.workload import USER
from tests.harness.commands import extract
from tests.harness.resp import Connection, pack
from tests.py.support.clusters import PatientCluster
from tests.py.support.machine import Machine

RELEASES = sorted(path.name for path in GOLDEN.iterdir() if path.is_dir())
DIRECTORIES = ("crashed", "restored")
RELEASES_WITH_VOLUME = [name for name in RELEASES if name not in ("0.3.0", "0.4.0")]
LEVELS = [(name, level) for level, name in enumerate(RELEASES, start=1)]
NEWEST_LEVEL = StateMachine().level


@dataclass(frozen=True)
class Golden:
    """An unpacked copy of the golden data of one release."""

    files: Path
    hashes: dict[str, dict[str, int | str]]
    contents: dict[str, str]

    def check_contents(self, cluster: LocalCluster) -> None:
        assert read_contents(cluster, self.contents) == expected_contents(cluster, self.contents)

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


def unpack(folder: Path, target: Path) -> Golden:
    extract(folder / "data.tar.xz", target)
    return Golden(target, **json.loads((folder / "expected.json").read_text()))


@pytest.fixture(
    scope="module",
    params=[
        RELEASES[-1],
        *(pytest.param(name, marks=pytest.mark.full) for name in [*RELEASES[:-1], "this build"]),
    ],
)
def folder(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if request.param in RELEASES:
        return GOLDEN / str(request.param)
    target = tmp_path_factory.mktemp("golden") / "data"
    generate(target)
    return target


@pytest.fixture
def golden(folder: Path, tmp_path: Path) -> Golden:
    return unpack(folder, tmp_path)


def test_golden_data_is_never_overwritten(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match="must not change"):
        generate(tmp_path)


def crc32c(data: bytes) -> bytes:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x82F63B78
    return (crc ^ 0xFFFFFFFF).to_bytes(4, "little")


def set_format_version_1(files: Path) -> None:
    """Changes the version of each directory and backup. See docs/internals/format.md."""
    version = (1).to_bytes(2, "little")
    for file in files.glob("*/identity"):
        fields = version + file.read_bytes()[10:]
        file.write_bytes(b"KVID" + crc32c(fields) + fields)
    for file in (files / "plain.kvbackup", files / "archive/backup-000001"):
        snapshot = zstandard.ZstdDecompressor().decompressobj().decompress(file.read_bytes())
        file.write_bytes(zstandard.compress(b"KVSN" + version + snapshot[6:]))
    key = pyrage.x25519.Identity.from_str((files / "identity.txt").read_text().split()[-1])
    encrypted = pyrage.encrypt((files / "plain.kvbackup").read_bytes(), [key.to_public()])
    (files / "encrypted.kvbackup").write_bytes(encrypted)


@pytest.mark.parametrize("name", [*DIRECTORIES, "plain.kvbackup", "encrypted.kvbackup", "archive"])
def test_unsupported_format_is_refused_with_advice(golden: Golden, name: str) -> None:
    set_format_version_1(golden.files)
    with pytest.raises(KvError, match=r"kvcluster export.*kvcluster import"):
        golden.install(name)


@pytest.mark.parametrize("name", [*DIRECTORIES, "plain.kvbackup", "encrypted.kvbackup", "archive"])
def test_node_serves_golden_data(golden: Golden, name: str) -> None:
    assert golden.install(name) == golden.hashes[name]
    with (
        PatientCluster(nodes=1, directory=golden.files, faults=False) as cluster,
        cluster.client() as client,
    ):
        wait_for_held_pops(cluster)
        golden.check_contents(cluster)
        assert client.hset("checkpoint:paged-hash", "new", "v") == 1
        assert cluster.stop(1) == 0
        cluster.restart(1)
        cluster.wait_for_leader()
        assert client.hdel("checkpoint:paged-hash", "new") == 1
        golden.check_contents(cluster)
        # A backup recomputes the state checksum and compares it with the node's.
        admin.take_backup(client, golden.files / "new.kvbackup")


@pytest.mark.parametrize("version", RELEASES_WITH_VOLUME)
def test_redis_server_recognizes_its_files_and_its_old_password(
    tmp_path: Path, version: str
) -> None:
    unpack(GOLDEN / version, tmp_path)
    with ExitStack() as cleanup:
        machine = Machine(tmp_path, cleanup)
        machine.start("--dir volume --appendonly yes --requirepass new")
        assert machine.cli("-a new get k") == "v"
        assert machine.cli("auth old").startswith("WRONGPASS")
        assert not list(tmp_path.glob("volume/appendonlydir/*.rdb")), "Redis would load stale data"


@pytest.mark.parametrize(("version", "level"), LEVELS[5:])
def test_user_from_the_arguments_is_applied_once(tmp_path: Path, version: str, level: int) -> None:
    """From level 7, the volume has seen the argument, and the user was turned off afterwards."""
    unpack(GOLDEN / version, tmp_path)
    with ExitStack() as cleanup:
        machine = Machine(tmp_path, cleanup)
        machine.start(f"--dir volume --appendonly yes --requirepass new {USER}")
        assert machine.cli("auth worker secret").split()[0] == ("OK" if level < 7 else "WRONGPASS")


@pytest.mark.parametrize(("version", "level"), LEVELS[5:])
def test_backup_keeps_the_settings_of_its_node(tmp_path: Path, version: str, level: int) -> None:
    backup = unpack(GOLDEN / version, tmp_path).files / "plain.kvbackup"
    settings = set(admin.verify_backup(backup).settings.split())
    if level < 7:
        assert not settings
    else:
        assert {"maxmemory-policy=noeviction", "password=no"} <= settings


@pytest.mark.parametrize(
    "name",
    [
        "crashed",
        "plain.kvbackup",
        pytest.param("restored", marks=pytest.mark.full),
        pytest.param("archive", marks=pytest.mark.full),
    ],
)
@pytest.mark.parametrize(("version", "level"), LEVELS)
def test_release_reaches_the_newest_level(
    tmp_path: Path, version: str, level: int, name: str
) -> None:
    """A directory keeps its level until the upgrade is finished. A restore makes a new cluster."""
    golden = unpack(GOLDEN / version, tmp_path)
    golden.install(name)
    with (
        PatientCluster(nodes=1, directory=golden.files, faults=False) as cluster,
        cluster.client() as client,
    ):
        wait_for_held_pops(cluster)
        if name in DIRECTORIES:
            assert admin.upgrade_status(client).level == level
            admin.finish_upgrade(client)
        client.save()
        cluster.restart(1)
        cluster.wait_for_leader()
        assert admin.upgrade_status(client).level == NEWEST_LEVEL
        golden.check_contents(cluster)
        admin.take_backup(client, golden.files / "new.kvbackup")


@pytest.mark.parametrize(("version", "level"), LEVELS)
def test_directory_grows_into_a_cluster_at_its_own_level(
    tmp_path: Path, version: str, level: int
) -> None:
    unpack(GOLDEN / version, tmp_path).install("crashed")
    with PatientCluster(nodes=1, directory=tmp_path, faults=False) as cluster:
        wait_for_held_pops(cluster)
        with cluster.node_client(cluster.add_node()) as joined:
            assert joined.incr("joined") == 1
            assert joined.get("joined") == b"1"
        with cluster.client() as client:
            assert admin.upgrade_status(client).level == level
        cluster.assert_hashes_equal()


@pytest.mark.parametrize(
    "line", ["INCREX n", "SET n 1 IFNE 2", "XREADGROUP GROUP g c BLOCK 1 CLAIM 0 STREAMS s >"]
)
def test_new_command_needs_a_finished_upgrade(tmp_path: Path, line: str) -> None:
    unpack(GOLDEN / "0.3.0", tmp_path).install("crashed")
    command = line.split()
    forms = [
        [command],
        [["MULTI"], ["SET", "n", "0"], command, ["EXEC"]],
        [["KV.ONCE", "new", "1", *command]],
        [["EVAL", "return redis.call(unpack(ARGV))", "0", *command]],
    ]
    batch = [["KV.IMPORT", "APPLY", "a", "b", pack([command]).decode()]]
    with (
        PatientCluster(nodes=1, directory=tmp_path, faults=False) as cluster,
        cluster.client() as client,
        Connection(cluster.port(1)) as connection,
    ):
        client.xgroup_create("s", "g", mkstream=True)
        for form in [*forms, batch]:
            assert "kvcluster upgrade finish" in str(connection.pipeline(form)), form
        assert not client.exists("n")
        admin.finish_upgrade(client)
        for form in forms:
            assert "Error" not in str(connection.pipeline(form)), form


def test_directory_of_a_newer_level_is_refused(golden: Golden) -> None:
    file = golden.files / "crashed" / "identity"
    fields = bytearray(file.read_bytes()[8:])
    fields[2] = NEWEST_LEVEL + 1
    file.write_bytes(b"KVID" + crc32c(bytes(fields)) + fields)
    with pytest.raises(StorageError, match="Run a newer release"):
        golden.install("crashed")


@pytest.mark.parametrize(
    ("pattern", "key"),
    [("checkpoint-*/data.mdb", b"checkpoint:string"), ("wal/segment-*", b"wal:string")],
)
def test_changed_directory_is_detected(golden: Golden, pattern: str, key: bytes) -> None:
    for file in (golden.files / "crashed").glob(pattern):
        file.write_bytes(file.read_bytes().replace(key, key.upper()))
    with pytest.raises(Corruption):
        golden.install("crashed")
