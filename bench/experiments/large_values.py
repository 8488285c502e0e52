"""The throughput and CPU time of large values, through a proxy."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

from bench import systems
from bench.cpu import Sample, measure, median_rate, relative_rates
from bench.experiments.throughput import GET, QUICK_DIVISOR, RANDOM
from bench.generators import Report, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, PEERS, REDIS
from bench.tables import TableData, spread

TITLE = "Large values"

_CLIENTS, _KEYS = 4, 10
_RUN_BYTES = 200 * 10**6


@dataclass(frozen=True, slots=True)
class _Workload:
    title: str
    writes: bool
    value_bytes: int


_WORKLOADS = [
    _Workload(f"{name} {size}", name == "SET", value_bytes)
    for size, value_bytes in (("100 kB", 10**5), ("5 MB", 5 * 10**6))
    for name in ("SET", "GET")
]


def _load(workload: _Workload, port: int, options: Options) -> Callable[[], Report]:
    """Writes the keys, and returns the load to measure."""
    run_bytes = _RUN_BYTES // (QUICK_DIVISOR if options.quick else 1)
    requests = max(_CLIENTS, run_bytes // workload.value_bytes)
    systems.fill(port, _KEYS, workload.value_bytes)
    arguments = port, requests, "-c", _CLIENTS, "-r", _KEYS
    if not workload.writes:
        return partial(redis_benchmark, *arguments, *GET.split())
    value = RANDOM.ljust(workload.value_bytes, "v")
    return partial(redis_benchmark, *arguments, "-x", "SET", f"key:{RANDOM}", stdin=value)


def _row(title: str, samples: dict[str, list[Sample]]) -> tuple[str, ...]:
    pairs = list(zip(samples[KVCLUSTER], samples[REDIS], strict=True))
    times = (
        spread([ours.processes_us[process] / redis.processes_us[0] for ours, redis in pairs])
        for process in (0, 1)
    )
    rates = (spread(relative_rates(samples[KVCLUSTER], samples[peer])) for peer in PEERS)
    return title, median_rate(samples[KVCLUSTER]), *rates, *times


def run(options: Options) -> Section:
    workloads = options.select(_WORKLOADS)
    rows = []
    with ExitStack() as stack:
        peers = stack.enter_context(systems.single_redis_peers(options))
        nodes = stack.enter_context(stack.enter_context(systems.kvcluster(options)).stable_nodes())
        proxy = stack.enter_context(systems.proxy(options, nodes[0]))
        settle = partial(systems.checkpoint, nodes)
        for workload in workloads:
            load = _load(workload, proxy.port, options)
            runs = {KVCLUSTER: partial(measure, [nodes[0], proxy], load, settle)}
            for name, peer in peers.items():
                runs[name] = partial(measure, [peer], _load(workload, peer.port, options))
            rows.append(_row(workload.title, options.alternate(workload.title, runs)))
    header = "workload", "operations/s", *(f"relative to {peer}" for peer in PEERS)
    method = [
        f"{_CLIENTS} clients transfer {_RUN_BYTES // 10**6} MB to or from {_KEYS} keys, through a "
        f"proxy to the leader or directly to Redis {options.redis_version}. The last two columns "
        "divide the CPU time of all threads of the leader and of the proxy by Redis's. The "
        "leader's time includes a checkpoint after the run."
    ]
    return Section([TableData((*header, "leader/Redis", "proxy/Redis"), rows)], method)
