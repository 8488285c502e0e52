"""The time for which writes stop when the leader fails."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import cycle, pairwise
from statistics import median

from bench.options import Options
from bench.page import Section
from bench.systems import peer_secret
from bench.tables import TableData
from kvcluster import LocalCluster
from tests.harness import HarnessError

TITLE = "Failover"
CRASH, PARTITION, _NO_FAULT = "SIGKILL", "partition", "none"

_TRIALS = 7
_INTERVAL_S = 0.001
_STEADY_S = 0.3
_WINDOW_S = 0.6  # Twice the longest election timeout.
_TIMEOUT_S = 30

Action = Callable[[LocalCluster, int], object]
# How to inject each fault into a node, and how to remove it.
_FAULTS: dict[str, tuple[Action, Action]] = {
    CRASH: (LocalCluster.kill, LocalCluster.restart),
    "SIGTERM": (LocalCluster.stop, LocalCluster.restart),
    "SIGSTOP": (LocalCluster.pause, LocalCluster.resume),
    PARTITION: (
        LocalCluster.isolate,
        lambda cluster, _: cluster.heal_links(),
    ),
    _NO_FAULT: (lambda *_: None, lambda *_: None),
}
_METHOD = (
    "A probe sends a write to one of the followers about every millisecond, without waiting for "
    "earlier replies. Each trial injects one fault into the leader. The outage is the longest gap "
    "between acknowledged writes. The row without a fault shows the probe's resolution. The "
    "election timeout is 150-300 ms."
)


async def _probe(ports: Sequence[int], inject: Callable[[], object]) -> tuple[float, int]:
    """Injects a fault under writes. Returns the outage in seconds and the number of errors."""
    idle: dict[int, list[tuple[asyncio.StreamReader, asyncio.StreamWriter]]]
    idle = {port: [] for port in ports}
    targets = cycle(ports)
    acknowledged: list[float] = []
    errors: list[bytes] = []

    async def write(port: int) -> None:
        # A write that waits for the failed leader blocks its connection.
        if idle[port]:
            reader, writer = idle[port].pop()
        else:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            connections.callback(writer.close)
        writer.write(b"SET probe 1\r\n")
        if (reply := await reader.readline()) == b"+OK\r\n":
            acknowledged.append(time.monotonic())
            idle[port].append((reader, writer))
        else:
            errors.append(reply)
            writer.close()

    async def write_for(seconds: float) -> None:
        """Continues beyond `seconds` until a write is acknowledged."""
        end = time.monotonic() + seconds
        while not acknowledged or acknowledged[-1] < end:
            tasks.create_task(write(next(targets)))
            await asyncio.sleep(_INTERVAL_S)

    with ExitStack() as connections:
        async with asyncio.timeout(_TIMEOUT_S), asyncio.TaskGroup() as tasks:
            await write_for(_STEADY_S)
            first = len(acknowledged) - 1
            tasks.create_task(asyncio.to_thread(inject))
            await write_for(_WINDOW_S)
            outage = max(later - earlier for earlier, later in pairwise(acknowledged[first:]))
    return outage, len(errors)


def _trial(cluster: LocalCluster, fault: str) -> tuple[float, int]:
    inject, undo = _FAULTS[fault]
    cluster.wait_for_convergence()
    leader = cluster.wait_for_leader()
    followers = [node for node in cluster.ids if node != leader]
    ports = [cluster.port(node) for node in followers]
    result = asyncio.run(_probe(ports, partial(inject, cluster, leader)))
    if fault != _NO_FAULT and cluster.status(followers[0]).leader == leader:
        raise HarnessError(f"{fault} did not cause an election")
    undo(cluster, leader)
    return result


def run(options: Options) -> Section:
    trials = 1 if options.quick else _TRIALS
    rows: list[tuple[str, ...]] = []
    for fault in _FAULTS:
        options.log(f"fault: {fault}")
        # Link proxies add latency, so they are enabled only for partitions.
        with (
            options.directory() as data,
            LocalCluster(
                directory=data, faults=fault == PARTITION, options=peer_secret(options)
            ) as cluster,
        ):
            outages, errors = zip(*(_trial(cluster, fault) for _ in range(trials)), strict=True)
        times = (f"{seconds * 1000:.0f}" for seconds in (median(outages), max(outages)))
        rows.append((fault, str(trials), *times, str(sum(errors))))
    header = ("fault", "trials", "median outage, ms", "longest outage, ms", "failed requests")
    return Section([TableData(header, rows)], [_METHOD])
