"""The latency of reads and writes at a fixed rate, across checkpoints and log rewrites."""

from __future__ import annotations

import math
import random
import time
from collections.abc import Sequence
from dataclasses import replace

import redis

from bench import systems, volumes
from bench.load import Load, drive, gets, saturate, sets
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, REDIS, REPLICATED_REDIS, Node
from bench.tables import TableData

TITLE = "Latency at a fixed rate"
RATE = 2000

_CLIENTS = 50
# With this memory, the writes modify enough pages for a checkpoint about every 20 s.
_KEYS, _VALUE_BYTES, _SECONDS, _MEMORY_MIB = 200_000, 500, 90, 512
_QUICK_KEYS, _QUICK_SECONDS = 1000, 1
_FILL_DEPTH = 500
_WARMUP_DIVISOR = 9  # Allows 10 s for a rewrite that loading the keys has started.


def percentiles_ms(seconds: Sequence[float], *shares: float) -> str:
    """Formats the lowest latency that each share of the requests does not exceed."""
    ordered = sorted(seconds)
    return " / ".join(f"{ordered[math.ceil(s * len(ordered)) - 1] * 1000:.1f}" for s in shares)


def _persistence(node: Node, field: str) -> int:
    with redis.Redis("127.0.0.1", node.port) as client:
        return int(client.info("persistence")[field])


def _loads(keys: range, seconds: float, *, wait: bool) -> list[Load]:
    count = round(RATE * seconds / 2)
    reads = gets(random.choices(keys, k=count))
    writes = sets(random.choices(keys, k=count), _VALUE_BYTES, wait=wait)
    return [
        Load(batches, sorted(random.uniform(0, seconds) for _ in range(count)), _CLIENTS)
        for batches in (reads, writes)
    ]


def _measure(name: str, nodes: list[Node], keys: range, seconds: int) -> tuple[str, ...]:
    leader, wait = nodes[0], name == REPLICATED_REDIS
    counter = "checkpoints" if name == KVCLUSTER else "aof_rewrites"
    warmup, loads = (_loads(keys, span, wait=wait) for span in (seconds / _WARMUP_DIVISOR, seconds))
    saturate(leader.port, sets(keys, _VALUE_BYTES, depth=_FILL_DEPTH, wait=wait), clients=1)
    if name == KVCLUSTER:  # From the same index on, all members write their checkpoints together.
        for node in nodes:
            with redis.Redis("127.0.0.1", node.port, socket_timeout=None) as client:
                client.save()
    drive(leader.port, *warmup)
    before, cpu_before = _persistence(leader, counter), time.thread_time()
    latencies = drive(leader.port, *loads)
    after, cpu_after = _persistence(leader, counter), time.thread_time()
    return (
        *(percentiles_ms(values, 0.99, 0.999, 1) for values in latencies),
        str(after - before),
        " / ".join(percentiles_ms(values, 0.5) for values in latencies),
        f"{(cpu_after - cpu_before) / seconds:.0%}",
    )


def run(options: Options) -> Section:
    keys, seconds = (_QUICK_KEYS, _QUICK_SECONDS) if options.quick else (_KEYS, _SECONDS)
    rows: list[tuple[str, ...]] = []
    options, flags = replace(options, cloud_disks=True), {"memory-bytes": _MEMORY_MIB << 20}
    for name, system in (
        (KVCLUSTER, systems.kvcluster(options, flags)),
        (REPLICATED_REDIS, systems.redis(options, replicas=2, rewrite_aof=True)),
        (KVCLUSTER, systems.kvcluster(options, flags, size=1)),
        (REDIS, systems.redis(options, rewrite_aof=True)),
    ):
        with system as servers, servers.stable_nodes() as nodes:
            size = "one node" if len(nodes) == 1 else "three nodes"
            label = f"{name}, {size}" if name == KVCLUSTER else f"{name} {options.redis_version}"
            rows.append((label, *_measure(name, nodes, range(keys), seconds)))
        options.log("; ".join(rows[-1]))
    header = (
        "system",
        "GET p99 / p99.9 / max, ms",
        "SET p99 / p99.9 / max, ms",
        "checkpoints or rewrites",
        "median GET / SET, ms",
        "generator's use of a core",
    )
    method = [
        f"Each row is one run of {seconds} s at {RATE:,} requests a second, half `GET` and half "
        f"`SET`. They pick among {keys:,} keys with values of {_VALUE_BYTES:,} random bytes. Each "
        f"command has {_CLIENTS} connections to the leader or primary, without pipelining.",
        "Each node has its own ext4 on a model of an ordinary cloud disk (`bench/cloud_disk.cpp`), "
        f"with a latency of {volumes.CLOUD_LATENCY_MS} ms and limits of "
        f"{volumes.CLOUD_REQUESTS_PER_SECOND:,} requests and {volumes.CLOUD_MB_PER_SECOND} MB a "
        "second. The models run on the same cores as the servers.",
        "Requests are due at random times that are chosen in advance (`bench/load.py`). A latency "
        "runs from that time to the reply, so a pause counts for every request that was due during "
        "it. Delays of the generator, which competes with the servers for the cores, count too.",
        f"A run follows a warmup. kvcluster has only {_MEMORY_MIB} MiB of memory, so that it needs "
        "several checkpoints, and its members write them at the same time. Redis has `appendfsync "
        "always`, and rewrites its append-only file with the default settings. The table counts "
        "the checkpoints or rewrites of the leader or primary. On "
        "the replicated Redis, each `SET` includes `WAIT 1 0`. Only kvcluster "
        "confirms its reads with a majority.",
    ]
    return Section([TableData(header, rows)], method)
