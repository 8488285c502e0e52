"""The throughput and CPU time of kvcluster, Redis and etcd."""

from __future__ import annotations

import base64
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from statistics import median

from bench import systems
from bench.connection import Connection
from bench.cpu import Sample, measure
from bench.generators import Report, bullmq, bullmq_version, etcd_benchmark, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.plots import plot_ratios
from bench.systems import ETCD, KVCLUSTER, REDIS, VALUE_BYTES
from bench.tables import TableData, rounded, spread
from tests.harness.servers import redis_version

TITLE = "Throughput"

KEYS = 100_000
QUICK_DIVISOR = 50
_DETAILS_FILE = "benchmarks-throughput.csv"
# redis-benchmark replaces this with 12 random digits. A value contains it, so that it changes.
_RANDOM = "__rand_int__"
_VALUE = _RANDOM.ljust(VALUE_BYTES, "v")
SET, GET = f"SET key:{_RANDOM} {_VALUE}", f"GET key:{_RANDOM}"
_RATE_LIMITER = (
    "local n = redis.call('INCR', KEYS[1]) "
    "if n == 1 then redis.call('PEXPIRE', KEYS[1], 600000) end return n"
)


@dataclass(frozen=True, slots=True)
class Workload:
    """A row of the results.

    Attributes:
        command: the command for redis-benchmark, or None for BullMQ.
        requests: enough for one or two seconds on two cores.
        etcd_requests: the same for etcd, or 0 if etcd has no equivalent.
        flags: the nodes' settings.
    """

    title: str
    command: str | None
    requests: int
    clients: int = 50
    depth: int = 16
    etcd_requests: int = 0
    flags: Mapping[str, int] = field(default_factory=dict)


SET_WORKLOADS = (
    Workload("SET c=1 P=1", SET, 4000, clients=1, depth=1, etcd_requests=1500),
    Workload("SET c=50 P=1", SET, 60_000, depth=1, etcd_requests=10_000),
    Workload("SET c=50 P=16", SET, 320_000),
)
WORKLOADS = (
    *SET_WORKLOADS,
    Workload("SET c=50 P=16, 1 kB", f"SET key:{_RANDOM} {_RANDOM.ljust(1000, 'v')}", 120_000),
    Workload("GET c=50 P=1", GET, 120_000, depth=1, etcd_requests=20_000),
    Workload("GET c=50 P=1, --lease-reads", GET, 120_000, depth=1, flags={"lease-reads": True}),
    Workload("GET c=50 P=16", GET, 800_000),
    Workload("HSET c=50 P=16", f"HSET hash field:{_RANDOM} {_VALUE}", 200_000),
    Workload("LPUSH c=50 P=16", f"LPUSH list {_VALUE}", 200_000),
    Workload("ZADD c=50 P=16", f"ZADD zset {_RANDOM} member:{_RANDOM}", 160_000),
    Workload("EVAL c=50 P=16", f'EVAL "{_RATE_LIMITER}" 1 key:{_RANDOM}', 160_000),
    Workload("BullMQ jobs", None, 8000),
)


def _warm_up(workload: Workload, port: int, options: Options) -> Callable[[], Report]:
    """Prepares the data of a RESP server, and returns the load to measure."""
    divisor = QUICK_DIVISOR if options.quick else 1
    requests, keys = workload.requests // divisor, KEYS // divisor
    if workload.command is None:
        return partial(bullmq, port, requests, workload.clients)
    arguments = "-c", workload.clients, "-P", workload.depth, "-r", keys
    command = shlex.split(workload.command)
    if workload.command == GET:
        systems.fill(port, keys)
    else:
        redis_benchmark(port, requests // 2, *arguments, *command)
    return partial(redis_benchmark, port, requests, *arguments, *command)


def _run_kvcluster(workload: Workload, options: Options) -> Sample:
    with systems.kvcluster(options, workload.flags) as servers, servers.stable_nodes() as nodes:

        def checkpoint() -> None:
            for node in nodes:
                with closing(Connection(node.port)) as connection:
                    connection.run([("EXISTS", "key")])  # Waits until all writes are applied.
                    connection.run([("SAVE",)])

        return measure(nodes, _warm_up(workload, nodes[0].port, options), checkpoint)


def _run_redis(workload: Workload, options: Options) -> Sample:
    with systems.redis(options) as servers:
        nodes = servers.nodes()
        return measure(nodes, _warm_up(workload, nodes[0].port, options))


def _run_etcd(workload: Workload, options: Options) -> Sample:
    requests = workload.etcd_requests // (QUICK_DIVISOR if options.quick else 1)
    with systems.etcd(options) as servers:
        nodes = servers.nodes()
        port = nodes[0].port
        if workload.command == GET:
            key, value = (base64.b64encode(text.encode()).decode() for text in ("key", _VALUE))
            systems.etcd_call(port, "kv/put", key=key, value=value)
            arguments = ["range", "key"]
        else:
            arguments = ["put", f"--key-space-size={KEYS}", f"--val-size={VALUE_BYTES}"]
        arguments.append(f"--clients={workload.clients}")
        etcd_benchmark(port, requests // 2, *arguments)
        return measure(nodes, partial(etcd_benchmark, port, requests, *arguments))


_RUNNERS = {KVCLUSTER: _run_kvcluster, REDIS: _run_redis, ETCD: _run_etcd}
# The samples of one workload, by system and round.
Samples = dict[str, list[Sample]]


def _relative_rates(samples: Samples, system: str) -> list[float]:
    pairs = zip(samples[KVCLUSTER], samples[system], strict=True)
    return [ours.report.per_second / other.report.per_second for ours, other in pairs]


def _summary(results: Mapping[str, Samples]) -> TableData:
    rows: list[tuple[str, ...]] = []
    for title, samples in results.items():
        pairs = zip(samples[KVCLUSTER], samples[REDIS], strict=True)
        rows.append(
            (
                title,
                rounded(median(sample.report.per_second for sample in samples[KVCLUSTER])),
                spread(_relative_rates(samples, REDIS)),
                spread([ours.loops_us[0] / redis.processes_us[0] for ours, redis in pairs]),
                spread(_relative_rates(samples, ETCD)) if ETCD in samples else "",
            )
        )
    header = ("workload", "operations/s", "relative to Redis", "loop/Redis", "relative to etcd")
    return TableData(header, rows)


def _details(results: Mapping[str, Samples]) -> TableData:
    rows: list[tuple[str, ...]] = []
    for title, samples in results.items():
        for system, runs in samples.items():
            latencies = zip(*(run.report.latency_ms for run in runs), strict=True)
            rows.append(
                (
                    title,
                    system,
                    spread([run.report.per_second for run in runs], rounded),
                    " / ".join(f"{median(values):.2f}" for values in latencies),
                    f"{median(run.loops_us[0] for run in runs):.1f}" if system == KVCLUSTER else "",
                    f"{median(run.processes_us[0] for run in runs):.1f}",
                    f"{median(sum(run.processes_us) for run in runs):.1f}",
                )
            )
    header = ("workload", "system", "operations/s", "p50 / p99 / max, ms")
    return TableData((*header, "loop, us", "leader, us", "all nodes, us"), rows, labels=2)


def _method(workloads: Sequence[Workload], options: Options) -> list[str]:
    method = [
        "**loop/Redis** is the CPU time that the leader's event loop spends on an operation, "
        "divided by Redis's CPU time. Lower is better. With a machine for each node, that loop "
        f"limits throughput. [The details]({_DETAILS_FILE}) have latencies and CPU times.",
        "`redis-benchmark` sends all requests to the leader, over `c` connections with a pipeline "
        f"depth of `P`. It picks among {KEYS:,} keys or elements at random. Values have "
        f"{VALUE_BYTES} bytes. `EVAL` runs a rate limiter.",
        "A run sends a fixed number of requests, which takes a few seconds at most "
        "(`bench/experiments/throughput.py`). Writes follow a warmup of half that number. Each "
        "round runs every workload on every system, with new data directories and in rotating "
        f"order. Rounds: {options.rounds}.",
        "- **kvcluster** has three nodes with spare WAL segments, and an election timeout of "
        "{}-{} ms. An acknowledged write is on disk on two nodes. Reads are linearizable. Each "
        "node writes a checkpoint before and after a run. The second one counts toward the CPU "
        "time, but not toward the rate.".format(*systems.ELECTION_TIMEOUT_MS),
        f"- **Redis** {redis_version()} is one server. An acknowledged write is on its disk. "
        "Snapshots and rewrites of the append-only file are off.",
    ]
    if any(workload.etcd_requests for workload in workloads):
        method.append(
            f"- **etcd** {systems.etcd_version()} has three members with default settings, and "
            "thus the same guarantees, but no TLS. The load comes from etcd's `benchmark` tool, "
            "whose clients share one connection and read one key."
        )
    if any(workload.command is None for workload in workloads):
        method.append(
            f"- **BullMQ** {bullmq_version()} adds and completes empty jobs in one Node.js "
            "process, with 50 producers and a worker concurrency of 50 (`bench/bullmq/jobs.mjs`)."
        )
    return method


def run(options: Options) -> Section:
    workloads = options.select(WORKLOADS)
    method = _method(workloads, options)  # Also installs etcd and BullMQ before the first run.
    results: dict[str, Samples] = {workload.title: {} for workload in workloads}
    for number in range(options.rounds):
        for workload in workloads:
            names = [name for name in _RUNNERS if name != ETCD or workload.etcd_requests]
            first = number % len(names)
            for name in names[first:] + names[:first]:
                sample = _RUNNERS[name](workload, options)
                results[workload.title].setdefault(name, []).append(sample)
                rate = rounded(sample.report.per_second)
                options.log(f"round {number + 1}: {workload.title}: {name}: {rate}/s")
    ratios = {title: _relative_rates(samples, REDIS) for title, samples in results.items()}
    files = {_DETAILS_FILE: _details(results)}
    return Section([_summary(results)], method, partial(plot_ratios, ratios), files)
