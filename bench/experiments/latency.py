"""The latency of reads and writes at a fixed rate, across checkpoints and log rewrites."""

from __future__ import annotations

import math
import random
import time
from collections.abc import Sequence

import redis

from bench import systems
from bench.load import Load, drive, gets, saturate, sets
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, REDIS, REPLICATED_REDIS, Node
from bench.tables import TableData
from tests.campaigns.harness.servers import redis_version

TITLE = "Latency at a fixed rate"
RATE = 4000  # Low enough for the replicated Redis on two cores.

_CLIENTS = 50
# The writes log 8 MB a second. By default, a node starts a checkpoint after 341 MiB, and Redis
# starts a rewrite after the size of its data. Each therefore does so at least three times.
_KEYS, _VALUE_BYTES, _SECONDS = 50_000, 4000, 140
_QUICK_KEYS, _QUICK_SECONDS = 1000, 1
_FILL_DEPTH = 500
_WARMUP_DIVISOR = 14  # Allows 10 s for a checkpoint or rewrite that loading the keys has started.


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


def _measure(name: str, leader: Node, keys: range, seconds: int) -> tuple[str, ...]:
    wait = name == REPLICATED_REDIS
    counter = "checkpoints" if name == KVCLUSTER else "aof_rewrites"
    warmup, loads = (_loads(keys, span, wait=wait) for span in (seconds / _WARMUP_DIVISOR, seconds))
    saturate(leader.port, sets(keys, _VALUE_BYTES, depth=_FILL_DEPTH, wait=wait), clients=1)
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
    program = systems.current_redis()
    rows: list[tuple[str, ...]] = []
    for name, system in (
        (KVCLUSTER, systems.kvcluster(options)),
        (REPLICATED_REDIS, systems.redis(options, program, replicas=2, rewrite_aof=True)),
        (REDIS, systems.redis(options, program, rewrite_aof=True)),
    ):
        with system as servers, servers.stable_nodes() as nodes:
            label = name if name == KVCLUSTER else f"{name} {redis_version(program)}"
            rows.append((label, *_measure(name, nodes[0], range(keys), seconds)))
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
        "Requests are due at random times that are chosen in advance (`bench/load.py`). A latency "
        "runs from that time to the reply, so a pause counts for every request that was due during "
        "it. Delays of the generator, which competes with the servers for the cores, count too.",
        "A run follows a warmup. Checkpoints and rewrites of the append-only file follow each "
        "system's default settings, and the table counts those of the leader or primary. On "
        "the [replicated Redis](#replicated-redis), each `SET` includes `WAIT 1 0`. Only kvcluster "
        "confirms its reads with a majority.",
    ]
    return Section([TableData(header, rows)], method)
