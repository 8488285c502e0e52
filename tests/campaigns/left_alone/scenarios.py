"""Healthy clusters that could be mistaken for sick ones."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TypeAlias

from kvcluster import LocalCluster

Task: TypeAlias = Callable[[LocalCluster, threading.Event], None]

LARGE_KEY = "large"
LARGE_BYTES = 100_000
_QUOTA_PERIOD_SECONDS = 0.1
_QUOTA_SECONDS = 0.015
_SCRIPT = """
local deadline = os.clock() + 3
while os.clock() < deadline do end
return redis.call('INCR', KEYS[1])
"""


@dataclass(frozen=True)
class Scenario:
    """A load on the proxy, and the conditions under which the nodes carry it.

    Attributes:
        load: The arguments of `redis-benchmark`.
        prepare: Slows disks or links, before the proxy starts.
        task: Runs beside the load until its event is set.
        flags: Additional flags of the nodes.
    """

    load: list[str]
    prepare: Callable[[LocalCluster], None] | None = None
    task: Task | None = None
    flags: Mapping[str, str] = field(default_factory=dict)


def _writers(clients: int, *, pipeline: int = 1, value_bytes: int = 100) -> list[str]:
    return f"-t set -r 100000 -c {clients} -P {pipeline} -d {value_bytes}".split()


def _slow_all_disks(cluster: LocalCluster) -> None:
    for node in cluster.ids:
        cluster.slow_disk(node, 100)


def _move_leader_away(cluster: LocalCluster) -> None:
    far = cluster.wait_for_leader()
    near = cluster.followers()
    cluster.delay(40, 5, links=[link for node in near for link in ((far, node), (node, far))])
    # The member is distant from its start. A route that suddenly becomes longer is a fault.
    cluster.kill(far)
    cluster.restart(far)
    cluster.wait_for_leader()
    cluster.wait_for_convergence()
    with cluster.client() as client:
        client.execute_command("KV.TRANSFER", far)
    cluster.wait_for(lambda: cluster.leader() == far, what="waiting for the distant leader")


def _processor_seconds(pid: int) -> float:
    # This is the clock that clock_getcpuclockid(3) returns on Linux.
    return time.clock_gettime(~pid << 3 | 2)


def _limit_processors(cluster: LocalCluster, stop: threading.Event) -> None:
    """Stops each node that has used its quota until the next period, as a cgroup does."""
    pids = [cluster.pid(node) for node in cluster.ids]
    limits = {pid: _processor_seconds(pid) for pid in pids}
    try:
        while not stop.is_set():
            period_end = time.monotonic() + _QUOTA_PERIOD_SECONDS
            for pid in pids:  # An excess is carried over, but unused time is not.
                limits[pid] = min(limits[pid], _processor_seconds(pid)) + _QUOTA_SECONDS
                os.kill(pid, signal.SIGCONT)
            while time.monotonic() < period_end and not stop.wait(0.002):
                for pid in pids:
                    if _processor_seconds(pid) >= limits[pid]:
                        os.kill(pid, signal.SIGSTOP)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


SCENARIOS = {
    "saturated": Scenario(_writers(50, pipeline=64)),
    "large-reads": Scenario(["-c", "2000", "GET", LARGE_KEY]),
    "long-scripts": Scenario(["-c", "1", "EVAL", _SCRIPT, "1", "scripts"]),
    "slow-disks": Scenario(
        _writers(50, pipeline=16, value_bytes=1000),
        prepare=_slow_all_disks,
        flags={"wal-checkpoint-bytes": "8MiB"},
    ),
    "slow-links": Scenario(_writers(20), prepare=lambda cluster: cluster.delay(50, 20)),
    "distant-member": Scenario(_writers(20), prepare=_move_leader_away),
    "tight-limit": Scenario(_writers(50, pipeline=8), task=_limit_processors),
}
