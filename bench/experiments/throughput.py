"""The throughput and CPU time of kvcluster, Redis and etcd."""

from __future__ import annotations

import base64
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from statistics import median

from bench import systems
from bench.cpu import Sample, measure, median_rate, relative_loops, relative_rates
from bench.generators import Report, bullmq, bullmq_version, etcd_benchmark, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.plots import plot_ratios
from bench.systems import ETCD, KVCLUSTER, PEERS, REDIS, VALUE_BYTES
from bench.tables import TableData, rounded, spread

TITLE = "Throughput"

KEYS = 100_000
QUICK_DIVISOR = 50
_DETAILS_FILE = "benchmarks-throughput.csv"
# redis-benchmark replaces this with 12 random digits. A value contains it, so that it changes.
RANDOM = "__rand_int__"
_VALUE = RANDOM.ljust(VALUE_BYTES, "v")
SET, GET = f"SET key:{RANDOM} {_VALUE}", f"GET key:{RANDOM}"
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
    Workload("SET c=1 P=1", SET, 3000, clients=1, depth=1, etcd_requests=1500),
    Workload("SET c=50 P=1", SET, 45_000, depth=1, etcd_requests=10_000),
    Workload("SET c=50 P=16", SET, 256_000),
)
WORKLOADS = (
    *SET_WORKLOADS,
    Workload("SET c=50 P=16, 1 kB", f"SET key:{RANDOM} {RANDOM.ljust(1000, 'v')}", 70_000),
    Workload("GET c=50 P=1", GET, 70_000, depth=1, etcd_requests=16_000),
    Workload("GET c=50 P=1, --lease-reads", GET, 70_000, depth=1, flags={"lease-reads": True}),
    Workload("GET c=50 P=16", GET, 480_000),
    Workload("HSET c=50 P=16", f"HSET hash field:{RANDOM} {_VALUE}", 128_000),
    Workload("LPUSH c=50 P=16", f"LPUSH list {_VALUE}", 128_000),
    Workload("ZADD c=50 P=16", f"ZADD zset {RANDOM} member:{RANDOM}", 96_000),
    Workload("EVAL c=50 P=16", f'EVAL "{_RATE_LIMITER}" 1 key:{RANDOM}', 96_000),
    Workload("BullMQ jobs", None, 5000),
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


def _warm_up_etcd(workload: Workload, port: int, options: Options) -> Callable[[], Report]:
    requests = workload.etcd_requests // (QUICK_DIVISOR if options.quick else 1)
    if workload.command == GET:
        key, value = (base64.b64encode(text.encode()).decode() for text in ("key", _VALUE))
        systems.etcd_call(port, "kv/put", key=key, value=value)
        arguments = ["range", "key"]
    else:
        arguments = ["put", f"--key-space-size={KEYS}", f"--val-size={VALUE_BYTES}"]
    arguments.append(f"--clients={workload.clients}")
    etcd_benchmark(port, requests // 2, *arguments)
    return partial(etcd_benchmark, port, requests, *arguments)


# The samples of one workload, by system and round.
Samples = dict[str, list[Sample]]


def _samples(workload: Workload, options: Options) -> Samples:
    with ExitStack() as stack:
        servers = stack.enter_context(systems.kvcluster(options, workload.flags))
        nodes = stack.enter_context(servers.stable_nodes())
        load = _warm_up(workload, nodes[0].port, options)
        runs = {KVCLUSTER: partial(measure, nodes, load, partial(systems.checkpoint, nodes))}
        for name, redis in stack.enter_context(systems.single_redis_peers(options)).items():
            runs[name] = partial(measure, [redis], _warm_up(workload, redis.port, options))
        if options.etcd and workload.etcd_requests:
            members = stack.enter_context(systems.etcd(options)).nodes()
            runs[ETCD] = partial(
                measure, members, _warm_up_etcd(workload, members[0].port, options)
            )
        return options.alternate(workload.title, runs)


def _summary(results: Mapping[str, Samples], peers: Sequence[str]) -> TableData:
    rows: list[tuple[str, ...]] = []
    for title, samples in results.items():
        ours = samples[KVCLUSTER]
        rates = (
            spread(relative_rates(ours, samples[peer])) if peer in samples else "" for peer in peers
        )
        loops = (spread(relative_loops(ours, samples[peer])) for peer in PEERS)
        rows.append((title, median_rate(ours), *rates, *loops))
    ratios = *(f"relative to {peer}" for peer in peers), *(f"loop/{peer}" for peer in PEERS)
    return TableData(("workload", "operations/s", *ratios), rows)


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
                    f"{median(max(run.loops_us) for run in runs):.1f}" if system != ETCD else "",
                    f"{median(run.processes_us[0] for run in runs):.1f}",
                    f"{median(sum(run.processes_us) for run in runs):.1f}",
                )
            )
    header = ("workload", "system", "operations/s", "p50 / p99 / max, ms")
    return TableData((*header, "loop, us", "leader, us", "all nodes, us"), rows, labels=2)


def _method(workloads: Sequence[Workload], options: Options) -> list[str]:
    method = [
        f"`redis-benchmark` sends all requests to the leader, or to Redis {options.redis_version}. "
        f"It picks among {KEYS:,} keys or elements at random. `EVAL` runs a rate limiter. A run "
        "takes a few seconds at most, and writes follow a warmup. Each node writes a checkpoint "
        "after a run, which counts toward the CPU time but not toward the rate. "
        f"[The details]({_DETAILS_FILE}) have latencies and CPU times."
    ]
    if options.etcd and any(workload.etcd_requests for workload in workloads):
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
    results = {workload.title: _samples(workload, options) for workload in workloads}
    ratios = {
        title: relative_rates(runs[KVCLUSTER], runs[REDIS]) for title, runs in results.items()
    }
    summary = _summary(results, [*PEERS, ETCD] if options.etcd else list(PEERS))
    files = {_DETAILS_FILE: _details(results)}
    return Section([summary], method, partial(plot_ratios, ratios), files)
