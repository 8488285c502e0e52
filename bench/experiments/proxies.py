"""The throughput and capacity of clients that use `kvcluster proxy` and do not pipeline."""

from __future__ import annotations

import shlex
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from statistics import median

from bench import systems
from bench.cpu import Sample, measure, median_rate, relative_loops, relative_rates
from bench.experiments.throughput import GET, QUICK_DIVISOR, SET
from bench.generators import Report, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.systems import PEERS, REDIS, Node
from bench.tables import TableData, spread

TITLE = "Through proxies"

_KEYS = 10_000
_REQUESTS = 42_000
_PROXIED, _DIRECT = "proxied", "direct"


@dataclass(frozen=True, slots=True)
class _Workload:
    """`nodes` has the positions of the nodes that share the clients. The leader's is 0."""

    title: str
    command: str
    clients: int
    nodes: tuple[int, ...]


_WORKLOADS = [
    _Workload(f"{command.split()[0]} c={clients}, {place}", command, clients, nodes)
    for clients, place, nodes in ((50, "follower", (1,)), (384, "all nodes", (0, 1, 2)))
    for command in (SET, GET)
]


def _load(workload: _Workload, targets: Sequence[Node], requests: int) -> Report:
    """Divides the clients among the targets."""
    share = requests // len(targets)
    arguments = "-c", workload.clients // len(targets), "-r", _KEYS, *shlex.split(workload.command)
    start = time.perf_counter()
    with ThreadPoolExecutor(len(targets)) as threads:
        reports = list(threads.map(lambda to: redis_benchmark(to.port, share, *arguments), targets))
    operations = sum(report.operations for report in reports)
    return Report(operations, operations / (time.perf_counter() - start))


def _row(title: str, samples: Mapping[str, Sequence[Sample]]) -> tuple[str, ...]:
    ours = samples[_PROXIED]
    return (
        title,
        median_rate(ours),
        *(spread(relative_rates(ours, samples[way])) for way in (REDIS, _DIRECT)),
        f"{median(max(sample.loops_us) for sample in ours):.1f}",
        *(spread(relative_loops(ours, samples[way])) for way in (*PEERS, _DIRECT)),
    )


def run(options: Options) -> Section:
    workloads = options.select(_WORKLOADS)
    requests = _REQUESTS // (QUICK_DIVISOR if options.quick else 1)
    rows = []
    with ExitStack() as stack:
        peers = stack.enter_context(systems.single_redis_peers(options))
        servers = stack.enter_context(systems.kvcluster(options))
        nodes = stack.enter_context(servers.stable_nodes())
        proxies = [stack.enter_context(systems.proxy(options, node)) for node in nodes]
        for target in (*peers.values(), *proxies):  # This is also the warmup.
            systems.fill(target.port, _KEYS)
        for workload in workloads:
            # The servers to measure, and those that the clients connect to.
            ways = {
                _PROXIED: (nodes, [proxies[position] for position in workload.nodes]),
                _DIRECT: (nodes, [nodes[position] for position in workload.nodes]),
            } | {name: ([peer], [peer]) for name, peer in peers.items()}
            runs = {
                way: partial(measure, measured, partial(_load, workload, targets, requests))
                for way, (measured, targets) in ways.items()
            }
            rows.append(_row(workload.title, options.alternate(workload.title, runs)))
    header = (
        *("workload", "operations/s", "relative to Redis", "relative to direct", "loop, us"),
        *(f"loop/{way}" for way in (*PEERS, _DIRECT)),
    )
    method = [
        "Each node has a `kvcluster proxy` that uses only this node. The clients connect to the "
        "proxy of a follower, or a third of them to each proxy, and do not pipeline. *Direct* "
        "clients connect to the same nodes without a proxy, as those of Redis "
        f"{options.redis_version} do. A run has {requests:,} requests to {_KEYS:,} keys, and "
        "includes the time to connect. *Loop* excludes the proxies, which belong on the "
        "application's hosts."
    ]
    return Section([TableData(header, rows)], method)
