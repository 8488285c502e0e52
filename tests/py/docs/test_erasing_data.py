"""Follows the steps in docs/reference/security.md that erase deleted data, and searches files."""

import shutil
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from kvcluster import LocalCluster
from tests.harness.guide import Guide
from tests.py.support.clusters import StartCluster, background_writes
from tests.py.support.docs_sandbox import Sandbox
from tests.py.support.machine import Machine, stop
from tests.py.support.processes import kvcluster

PAGE = Guide("docs/reference/security.md")
ONE_NODE, CLUSTER = "Erase it from one node", "Erase it from a cluster"
MARKER = "Zq7SecretX4"
# Some of these names are positions for SCAN. The list is long enough to be freed lazily.
NAMES = [f"{MARKER}:{number}" for number in range(200)]
WRITES = [
    f"SET {MARKER} {MARKER}",
    f"SET overwritten {MARKER}",
    f"HSET hash {MARKER} {MARKER} other field",
    "RPUSH list" + f" {MARKER}" * 3000,
]
SET_NAMES = "MSET " + " ".join(f"{name} value" for name in NAMES)
DELETES = [f"DEL {MARKER} list", "SET overwritten new", f"HDEL hash {MARKER}"]


def files_with_marker(directory: Path) -> set[str]:
    return {
        file.name
        for file in directory.rglob("*")
        if file.is_file() and MARKER.encode() in file.read_bytes()
    }


def test_erase_from_one_node(tmp_path: Path, sandbox: Sandbox) -> None:
    data = tmp_path / "data"
    data.mkdir()
    options = f"--dir {data} --appendonly yes"

    def run_step(step: int) -> None:
        commands = PAGE.block(ONE_NODE, step).replace("/data/", f"{data}/")
        sandbox.run(f"source .venv/bin/activate\n{commands}")

    with ExitStack() as cleanup:
        machine = Machine(tmp_path, cleanup)
        node = machine.start(options)
        machine.cli("", "\n".join(WRITES))
        stop(node)
        # Without the data directory, the next start treats the dump as one that Redis wrote.
        shutil.rmtree(data / "kvcluster")
        shutil.rmtree(data / "appendonlydir")
        node = machine.start(options)
        machine.cli("", "\n".join([*WRITES, "SAVE", "FLUSHALL", "SET live value EX 9000"]))
        machine.cli("", "ACL SETUSER alice on\nCONFIG SET maxmemory 100mb")
        machine.cli("", f"{SET_NAMES}\nDEL {' '.join(NAMES)}")
        stop(node)
        node = machine.start(options)
        assert {"changes", "data.mdb"} <= files_with_marker(data)
        assert files_with_marker(data / "kvcluster" / "wal")
        assert files_with_marker(data / "imported") == {"dump.rdb"}

        assert machine.cli("SET last write") == "OK"
        machine.wait_for(
            lambda: "lazyfree_pending_objects:0" in machine.cli("INFO memory"), "the lazy deletion"
        )
        stop(node)
        run_step(2)
        node = machine.start(options)
        run_step(4)

        assert machine.cli("", "DBSIZE\nMGET live last").split() == ["2", "value", "write"]
        assert int(machine.cli("TTL live")) > 0
        assert machine.cli("ACL USERS").split() == ["alice", "default"]
        assert machine.cli("CONFIG GET maxmemory").split() == ["maxmemory", str(100 << 20)]
        stop(node)
    assert files_with_marker(data) == set()


def send(cluster: LocalCluster, node: int, *commands: str) -> None:
    with cluster.node_client(node) as client:
        for command in commands:
            client.execute_command(*command.split())


def wait_until_healthy(cluster: LocalCluster) -> None:
    result = kvcluster("status", "--wait", "5m", "--nodes", ",".join(cluster.nodes))
    assert result.returncode == 0, result.stdout + result.stderr


@contextmanager
def under_writes(cluster: LocalCluster) -> Iterator[None]:
    """Writes with a new client, which knows the current members. No write may fail."""
    with background_writes(cluster) as acknowledged:
        before = cluster.wait_for(lambda: acknowledged[0], what="the first write")
        yield
    assert acknowledged[0] > before
    with cluster.client() as client:
        assert client.get("count") == str(acknowledged[0]).encode()


@pytest.mark.usefixtures("data_in_memory")
def test_erase_from_a_cluster(start_cluster: StartCluster) -> None:
    cluster = start_cluster(faults=False)
    old_members = list(cluster.ids)
    send(cluster, 1, *WRITES)
    for node in old_members:
        send(cluster, node, "SAVE")
    send(cluster, 1, *DELETES)
    send(cluster, 1, "SELECT 1", SET_NAMES, "FLUSHDB")
    with cluster.node_client(1) as client:
        cluster.wait_for(
            lambda: client.info("memory")["lazyfree_pending_objects"] == 0, what="the lazy deletion"
        )

    with under_writes(cluster):
        for node in old_members:
            wait_until_healthy(cluster)
            cluster.stop(node)
            cluster.restart(node, options=tomllib.loads(PAGE.block(CLUSTER, 1)))
        wait_until_healthy(cluster)
        for node in old_members:
            send(cluster, node, "SAVE")
    for node in old_members:
        assert files_with_marker(cluster.data_dir(node))
    for node in [*cluster.followers(), cluster.wait_for_leader()]:
        with under_writes(cluster):
            cluster.add_node(replaces=node)
    wait_until_healthy(cluster)

    assert set(cluster.ids).isdisjoint(old_members)
    with cluster.client() as client:
        assert client.get("overwritten") == b"new"
        assert client.hgetall("hash") == {b"other": b"field"}
    cluster.assert_hashes_equal()
    cluster.kill_all()  # The files must not change during the search.
    for node in cluster.ids:
        assert (cluster.data_dir(node) / "identity").exists()
        assert files_with_marker(cluster.data_dir(node)) == set()
