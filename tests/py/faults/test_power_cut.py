"""Killing all nodes at once under load loses no acknowledged writes."""

import threading
from dataclasses import dataclass, field
from functools import partial

import pytest

from kvcluster import Client, KvError, LocalCluster
from tests.harness.processes import in_background
from tests.py.support.processes import HANG_SECONDS

WRITERS = 4


@dataclass
class Writer:
    """Writes increasing numbers to one key, and records the last acknowledged number."""

    name: str
    acknowledged: int = 0
    attempted: int = 0
    errors: list[str] = field(default_factory=list)

    def run(self, cluster: LocalCluster, progress: threading.Event, stop: threading.Event) -> None:
        with Client(cluster.nodes, timeout=1.0, attempt_timeout=0.5) as client:
            while not stop.is_set():
                self.attempted += 1
                try:
                    client.put(self.name, str(self.attempted))
                except KvError as error:
                    self.errors.append(str(error))
                else:
                    self.acknowledged = self.attempted
                    progress.set()


def write_until_killed(cluster: LocalCluster, writers: list[Writer]) -> None:
    progress = [threading.Event() for _ in writers]
    tasks = [
        partial(each.run, cluster, event) for each, event in zip(writers, progress, strict=True)
    ]
    with in_background(*tasks):
        for event in progress:
            assert event.wait(HANG_SECONDS), "no write was acknowledged"
        cluster.kill_all()


def test_no_acknowledged_write_is_lost(
    cluster: LocalCluster, client: Client, pytestconfig: pytest.Config
) -> None:
    writers = [Writer(f"writer-{number}") for number in range(WRITERS)]
    for cut in range(pytestconfig.getoption("--power-cuts")):
        write_until_killed(cluster, writers)
        for node in cluster.ids:
            cluster.restart(node)
        cluster.wait_for_leader()
        for writer in writers:
            stored = int(client.get(writer.name) or 0)
            assert writer.acknowledged <= stored <= writer.attempted, f"cut {cut}, {writer.name}"
        cluster.assert_hashes_equal()
