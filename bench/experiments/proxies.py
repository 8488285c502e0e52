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
from bench.cpu import Sample, measure
from bench.experiments.throughput import GET, QUICK_DIVISOR, SET
from bench.generators import Report, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.systems import REDIS, Node
from bench.tables import TableData, rounded, spread
from tests.harness.servers import redis_version

TITLE = "Through proxies"

_KEYS = 10_000
_REQUESTS = 60_000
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
    for clients, place, nodes in (
        (50, "leader", (0,)),
        (50, "follower", (1,)),
        (384, "all nodes", (0, 1, 2)),
    )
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
    def rates(way: str) -> str:
        pairs = zip(samples[_PROXIED], samples[way], strict=True)
        return spread([ours.report.per_second / other.report.per_second for ours, other in pairs])

    def loops(way: str) -> str:
        pairs = zip(samples[way], samples[REDIS], strict=True)
        return spread([max(ours.loops_us) / redis.processes_us[0] for ours, redis in pairs])

    rate = rounded(median(sample.report.per_second for sample in samples[_PROXIED]))
    return title, rate, rates(REDIS), rates(_DIRECT), loops(_PROXIED), loops(_DIRECT)


def run(options: Options) -> Section:
    workloads = options.select(_WORKLOADS)
    requests = _REQUESTS // (QUICK_DIVISOR if options.quick else 1)
    rows = []
    with ExitStack() as stack:
        redis = stack.enter_context(systems.redis(options)).nodes()
        servers = stack.enter_context(systems.kvcluster(options))
        nodes = stack.enter_context(servers.stable_nodes())
        proxies = [stack.enter_context(systems.proxy(options, node)) for node in nodes]
        for target in (*redis, *proxies):  # This is also the warmup.
            systems.fill(target.port, _KEYS)
        for workload in workloads:
            # The servers to measure, and those that the clients connect to.
            ways = {
                _PROXIED: (nodes, [proxies[position] for position in workload.nodes]),
                _DIRECT: (nodes, [nodes[position] for position in workload.nodes]),
                REDIS: (redis, redis),
            }
            samples: dict[str, list[Sample]] = {way: [] for way in ways}
            order = list(ways)
            for number in range(options.rounds):
                for way in order:
                    measured, targets = ways[way]
                    sample = measure(measured, partial(_load, workload, targets, requests))
                    samples[way].append(sample)
                    rate = rounded(sample.report.per_second)
                    options.log(f"round {number + 1}: {workload.title}: {way}: {rate}/s")
                order.append(order.pop(0))
            rows.append(_row(workload.title, samples))
    header = "workload", "operations/s", "relative to Redis", "relative to direct"
    method = [
        "Each node has a `kvcluster proxy` that uses only this node. `c` clients without "
        "pipelining connect to the proxy of the leader or of a follower, or a third of them to "
        "each proxy. *Direct* clients connect to the same nodes without a proxy. The proxies run "
        "on the same cores as the nodes and the load.",
        "**loop/Redis** is the CPU time that the busiest node's event loop spends on an operation, "
        "divided by Redis's CPU time. With a machine for each node, 0.5 means twice the capacity "
        "of Redis. It excludes the proxies, which run on the application's hosts.",
        f"The cluster and Redis {redis_version()} are set up as for [Throughput](#throughput), "
        f"but run for the whole benchmark. `redis-benchmark` sends {requests:,} requests to "
        f"{_KEYS:,} keys in each run. The rate includes the time to connect. The three kinds of "
        f"runs rotate. Rounds: {options.rounds}.",
    ]
    return Section([TableData((*header, "loop/Redis", "loop/Redis, direct"), rows)], method)
