"""Writes the golden data of the version in pyproject.toml: python -m tests.campaigns.golden."""

import json
import shutil
import sys
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from kvcluster import LocalCluster, admin
from kvcluster.admin.archive import restore_archive
from kvcluster.admin.archiver import Archiver
from kvcluster.admin.encryption import generate_key
from tests.campaigns.golden import workload
from tests.campaigns.golden.contents import GOLDEN, connect, hashes, read_contents, run
from tests.harness import VERSION
from tests.harness.pops import held_pops, wait_for_pending_pops
from tests.harness.resp import pack
from tests.py.support.machine import Machine, stop

OPTIONS = {"wal-segment-bytes": 1 << 20}
LARGE_DATABASE_KEYS = 10_001  # Exceeds Keyspace::kSmallFlushRecords.


def checkpoint_index(data_dir: Path) -> int:
    return int((data_dir / "CURRENT").read_text().split()[1])


@contextmanager
def held_pop(cluster: LocalCluster, key: str) -> Iterator[None]:
    """Leaves one pop pending during the block, and returns its element afterwards."""
    with connect(cluster) as connection:
        run(connection, f"RPUSH {key} job; EXPIRE {key} {workload.CENTURY_SECONDS}")
    with held_pops(cluster, 1, f"BLPOP {key} 0"):
        yield
    wait_for_pending_pops(cluster, 1, 0)


def write_through_proxy(cluster: LocalCluster, phase: str) -> None:
    with connect(cluster, urlsplit(cluster.proxy().url).port) as connection:
        for line in workload.PROXIED_WRITES:
            run(connection, line.replace("@", phase))


def write_checkpoint(cluster: LocalCluster) -> int:
    """Writes a checkpoint that contains garbage and a held pop. Returns its index."""
    with connect(cluster) as connection:
        pairs = " ".join(f"{number} ''" for number in range(LARGE_DATABASE_KEYS))
        run(connection, f"SELECT 9; MSET {pairs}; SET large <x*1000000>")
        with held_pop(cluster, "checkpoint:held"):
            run(connection, "MULTI; DEL large; FLUSHDB")
            # Pipelining starts the checkpoint before the next entry frees the garbage.
            connection.send_packed_command([pack([["EXEC"], ["SAVE"]])])
            connection.read_response()
            connection.read_response()
            return checkpoint_index(cluster.data_dir(1))


def change_members(cluster: LocalCluster) -> None:
    """Logs membership changes, a truncation and a forwarded write. Only node 1 remains."""
    others = [cluster.add_node(), cluster.add_node()]
    cluster.wait_for_convergence()
    with connect(cluster) as connection:
        for node in others:
            cluster.pause(node)
        connection.send_command("SET", "never-committed", "v")
        cluster.wait_for(lambda: not cluster.status(1).is_leader, what="a step-down", timeout=30)
    cluster.kill_all()
    for node in others:
        cluster.restart(node)
    cluster.wait_for_leader(timeout=30)
    cluster.restart(1)
    cluster.wait_for_convergence()
    with connect(cluster) as connection:
        run(connection, "SET forwarded v")
    cluster.wait_for_leader(among=[1], timeout=30)
    # A removed node takes seconds to exit, so the nodes that the quorum can spare are killed first.
    cluster.kill(others[0])
    replacement = cluster.add_node(replaces=others[0])
    cluster.kill(others[1])
    cluster.remove_node(others[1])
    cluster.remove_node(replacement)


def write_files(files: Path) -> dict[str, str]:
    """Writes the data directories, backups and archive. Returns their contents."""
    identity, recipient = generate_key()
    (files / "identity.txt").write_text(identity)
    with (
        LocalCluster(
            nodes=1,
            faults=False,
            election_timeout_ms=(1000, 1200),
            options=OPTIONS,
            node_options={1: {"priority": 1}},
        ) as cluster,
        cluster.client() as client,
    ):
        # The archive starts first, so that restoring it replays every write.
        archiver = Archiver(client, files / "archive")
        archiver.step()
        with connect(cluster) as connection:
            run(connection, "; ".join(workload.SETUP))
            workload.write(connection, "checkpoint")
        write_through_proxy(cluster, "checkpoint")
        checkpoint = write_checkpoint(cluster)
        archiver.step()
        change_members(cluster)
        with connect(cluster) as connection:
            workload.write(connection, "wal")
            write_through_proxy(cluster, "wal")
            with held_pop(cluster, "wal:held"):
                cluster.pause(1)
                shutil.copytree(cluster.data_dir(1), files / "crashed")
                cluster.resume(1)
                archiver.step()
                admin.take_backup(client, files / "plain.kvbackup")
                admin.take_backup(client, files / "encrypted.kvbackup", recipients=[recipient])
            assert checkpoint_index(files / "crashed") == checkpoint, "extra checkpoint: try again"
            contents = read_contents(cluster, workload.queries(connection))
    with LocalCluster(
        nodes=1, faults=False, options=OPTIONS, backup=files / "plain.kvbackup"
    ) as new:
        new.stop(1)
        shutil.copytree(new.data_dir(1), files / "restored")
    return contents


def write_volume(volume: Path) -> None:
    """Stops `kvcluster redis-server` in the middle of a password rotation, and keeps its files.

    A user from its arguments has been turned off since.
    """
    volume.mkdir()
    with TemporaryDirectory() as directory, ExitStack() as cleanup:
        machine = Machine(Path(directory), cleanup)
        node = machine.start(
            f"--dir {volume} --bind 127.0.0.1 --appendonly yes --requirepass old {workload.USER}",
            KVSTORE_WAL_SEGMENT_BYTES=str(OPTIONS["wal-segment-bytes"]),
        )
        assert machine.cli("-a old set k v") == "OK"
        assert machine.cli("-a old acl setuser worker off") == "OK"
        assert machine.cli("-a old acl setuser default >old >new") == "OK"
        stop(node)


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def generate(target: Path) -> None:
    """Writes data.tar.xz and expected.json into the new directory `target`."""
    if target.exists():
        sys.exit(f"{target} exists and must not change. Set a new version in pyproject.toml.")
    print(f"Writing {target}", flush=True)
    with TemporaryDirectory() as directory:
        scratch = Path(directory)
        files, output = scratch / "files", scratch / "output"
        files.mkdir()
        output.mkdir()
        contents = write_files(files)
        write_volume(files / "volume")
        with tarfile.open(output / "data.tar.xz", "w:xz") as tar:
            for path in sorted(files.iterdir()):
                tar.add(path, path.name, filter=without_owner)
        infos = {"archive": restore_archive(files / "archive", scratch / "node")}
        for name in ("crashed", "restored"):
            infos[name] = admin.backup_directory(files / name, scratch / f"{name}.kvbackup")
        identities = [(files / "identity.txt").read_text()]
        for name in ("plain.kvbackup", "encrypted.kvbackup"):
            infos[name] = admin.verify_backup(files / name, identities=identities)
        expected = {
            "hashes": {name: hashes(info) for name, info in infos.items()},
            "contents": contents,
        }
        (output / "expected.json").write_text(json.dumps(expected, indent=2) + "\n")
        shutil.move(output, target)


if __name__ == "__main__":
    generate(GOLDEN / VERSION)
