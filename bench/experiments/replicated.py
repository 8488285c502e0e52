"""The write throughput of kvcluster and of a Redis primary that waits for a replica."""

from __future__ import annotations

import random

from bench import systems
from bench.experiments.throughput import KEYS, QUICK_DIVISOR, SET_WORKLOADS, Workload
from bench.load import saturate, sets
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, REPLICATED_REDIS, VALUE_BYTES
from bench.tables import TableData, rounded, spread
from tests.harness.servers import redis_version

TITLE = "Replicated Redis"


def _rate(name: str, workload: Workload, options: Options) -> float:
    replicated = name == REPLICATED_REDIS
    requests = workload.requests // (QUICK_DIVISOR if options.quick else 1)
    system = (
        systems.redis(options, systems.current_redis(), replicas=2)
        if replicated
        else systems.kvcluster(options)
    )
    with system as servers, servers.stable_nodes() as nodes:

        def write(count: int) -> float:
            keys = random.choices(range(KEYS), k=count)
            batches = sets(keys, VALUE_BYTES, depth=workload.depth, wait=replicated)
            return saturate(nodes[0].port, batches, workload.clients)

        write(requests // 2)  # The warmup.
        return requests / write(requests)


def run(options: Options) -> Section:
    method = [
        f"- **{REPLICATED_REDIS}** {redis_version(systems.current_redis())} is a primary with two "
        "replicas. All three have `appendfsync always`, without snapshots or rewrites of the "
        "append-only file. A client sends `WAIT 1 0` together with each batch of `P` writes. "
        "`WAIT` does not count as an operation, and kvcluster does not need it.",
        "This setup can still lose acknowledged writes, because a failover may promote the replica "
        "that lacks them.",
        "The workloads and the cluster are those of [Throughput](#throughput), but both systems "
        "get their load from `bench/load.py`, which checks every reply. The systems alternate, "
        f"with new data directories. Rounds: {options.rounds}.",
    ]
    rows: list[tuple[str, ...]] = []
    for workload in options.select(SET_WORKLOADS):
        rates: dict[str, list[float]] = {KVCLUSTER: [], REPLICATED_REDIS: []}
        for number in range(options.rounds):
            for name in reversed(rates) if number % 2 else rates:
                rates[name].append(rate := _rate(name, workload, options))
                options.log(f"round {number + 1}: {workload.title}: {name}: {rounded(rate)}/s")
        ratios = [ours / theirs for ours, theirs in zip(*rates.values(), strict=True)]
        cells = (spread(values, rounded) for values in rates.values())
        rows.append((workload.title, *cells, spread(ratios)))
    header = "workload", f"{KVCLUSTER}, operations/s", f"{REPLICATED_REDIS}, operations/s", "ratio"
    return Section([TableData(header, rows)], method)
