"""Keeps the threads of real servers busy under ThreadSanitizer. Run by ./dev test --tsan."""

import random
import subprocess
import threading
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kvcluster import LocalCluster
from tests.harness import BUILD
from tests.harness.processes import in_background
from tests.py.support.clusters import PatientCluster, background_writes
from tests.py.support.cold_data import SLOW_SCRUB, restart_with_cold_data

# Most values fill one page. One value in a hundred needs several page requests.
VALUES = {f"key:{i}": b"%04d" % i * (1000 if i % 100 else 100_000) for i in range(3000)}
THREADS = {"wal-writer", "checkpointer", "export", "page-requests"}
# These sizes make a stopped node fall behind the log, so that it needs a snapshot.
SHORT_LOG = {"retained-log-bytes": 1, "wal-segment-bytes": 131_072}


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[LocalCluster]:
    """Three instrumented nodes that hold VALUES. A report from any of them fails the test."""
    monkeypatch.setenv("TSAN_OPTIONS", f"log_path={tmp_path}/report")
    dumps = {node: {"dump-file": str(tmp_path / f"{node}.rdb")} for node in (1, 2, 3)}
    with (
        TemporaryDirectory(dir="/var/tmp") as directory,  # /tmp may be in memory.
        PatientCluster(
            directory=directory,
            faults=False,
            bin_dir=BUILD / "tsan",
            options=SLOW_SCRUB | SHORT_LOG,
            node_options=dumps,
        ) as nodes,
    ):
        with nodes.client() as client:
            client.mset(VALUES)
        yield nodes
        exit_codes = {nodes.stop(node) for node in nodes.running}
    for report in tmp_path.glob("report.*"):
        pytest.fail(report.read_text(), pytrace=False)
    assert exit_codes == {0}


def make_leader(cluster: LocalCluster, node: int) -> None:
    with cluster.client() as client:
        client.execute_command("KV.TRANSFER", node)
    cluster.wait_for_leader(among=[node])


def collect_thread_names(pid: int, stop: threading.Event) -> set[str]:
    names = set()
    while not stop.wait(0.005):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                names.add((thread / "comm").read_text().strip())
    return names


def read_some(cluster: LocalCluster, node: int) -> None:
    with cluster.node_client(node) as client:
        for _ in range(10):
            keys = random.sample(list(VALUES), 10)
            assert client.mget(keys) == [VALUES[key] for key in keys]


def keep_reading(cluster: LocalCluster, node: int, stop: threading.Event) -> None:
    while not stop.is_set():
        read_some(cluster, node)


@pytest.mark.parametrize("leader", [1, 2])
def test_exports_beside_cold_reads_and_writes(
    cluster: LocalCluster, tmp_path: Path, leader: int
) -> None:
    restart_with_cold_data(cluster, 1)
    make_leader(cluster, leader)
    read_some(cluster, 1)  # An export would load the keys.
    reader = partial(keep_reading, cluster, 1)
    download = ["redis-cli", "-p", str(cluster.port(1)), "--rdb", str(tmp_path / "copy.rdb")]
    with (
        in_background(partial(collect_thread_names, cluster.pid(1))) as [names],
        in_background(reader, reader),
        background_writes(cluster),
        cluster.node_client(1) as client,
    ):
        for _ in range(3):
            client.bgsave()
            subprocess.run(download, check=True, capture_output=True)
            client.save()
        client.bgsave()  # The shutdown may have to cancel it.
    assert names.result() >= THREADS
    cluster.wait_for_convergence()


def test_snapshot_replaces_the_file_of_cold_reads(cluster: LocalCluster) -> None:
    restart_with_cold_data(cluster, 1)
    make_leader(cluster, 2)
    read_some(cluster, 1)
    [old] = cluster.data_dir(1).glob("checkpoint-*")
    cluster.pause(1)
    with cluster.node_client(2) as client:
        for _ in range(4):
            client.mset(VALUES)
            client.save()
    cluster.resume(1)
    cluster.wait_for(lambda: not old.exists(), what="the snapshot")
    cluster.wait_for_convergence()
    read_some(cluster, 1)
