"""The write throughput of kvcluster and of a Redis primary that waits for a replica."""

from __future__ import annotations

import random
from contextlib import ExitStack
from functools import partial
from statistics import median

from bench import systems
from bench.experiments.throughput import KEYS, QUICK_DIVISOR, SET_WORKLOADS, Workload
from bench.load import saturate, sets
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, REPLICATED_REDIS, VALUE_BYTES, Node
from bench.tables import TableData, rounded, spread

TITLE = "Replicated Redis"


def _rates(workload: Workload, options: Options) -> dict[str, list[float]]:
    requests = workload.requests // (QUICK_DIVISOR if options.quick else 1)

    def write(name: str, nodes: list[Node], count: int) -> float:
        keys = random.choices(range(KEYS), k=count)
        batches = sets(keys, VALUE_BYTES, depth=workload.depth, wait=name != KVCLUSTER)
        seconds = saturate(nodes[0].port, batches, workload.clients)
        if name == KVCLUSTER:  # Postponed work must not slow down the next system.
            systems.checkpoint(nodes)
        return count / seconds

    starters = {
        KVCLUSTER: systems.kvcluster(options),
        REPLICATED_REDIS: systems.redis(options, replicas=2),
    }
    runs = {}
    with ExitStack() as stack:
        for name, starter in starters.items():
            nodes = stack.enter_context(stack.enter_context(starter).stable_nodes())
            write(name, nodes, requests // 2)  # The warmup.
            runs[name] = partial(write, name, nodes, requests)
        return options.alternate(workload.title, runs)


def run(options: Options) -> Section:
    rows: list[tuple[str, ...]] = []
    for workload in options.select(SET_WORKLOADS):
        ours, theirs = _rates(workload, options).values()
        ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
        rows.append((workload.title, rounded(median(ours)), spread(ratios)))
    header = "workload", "operations/s", f"relative to {REPLICATED_REDIS}"
    method = [
        "The load comes from `bench/load.py`, which checks every reply. It sends `WAIT 1 0` to "
        f"Redis {options.redis_version} with each batch of `P` writes, and does not count it as an "
        "operation. The network has no added delay."
    ]
    return Section([TableData(header, rows)], method)
