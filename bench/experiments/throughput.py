"""The throughput of kvcluster, Redis and etcd under single commands from many connections."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from bench.load import Load
from bench.options import Options
from bench.page import Section
from bench.plots import plot_ratios
from bench.rounds import Case, Results, cpu, latency_ms, rate, run_rounds
from bench.systems import ETCD, KVCLUSTER, REDIS, REDIS_WAIT, all_systems
from bench.tables import TableData

TITLE = "Throughput"

# The run with large values lasts this many times longer, so that it includes checkpoints.
_LONG = 4
_PAIR = (KVCLUSTER, REDIS)
CASES = (
    Case("SET c=1 P=1", Load(connections=1), (*_PAIR, ETCD)),
    Case("SET c=50 P=1", Load(), (*_PAIR, ETCD)),
    Case("SET c=50 P=16", Load(depth=16), (*_PAIR, REDIS_WAIT)),
    Case("SET c=50 P=64", Load(depth=64), _PAIR),
    Case("SET c=50 P=16, 1 kB", Load(depth=16, value_bytes=1024), _PAIR, duration_factor=_LONG),
    Case("GET c=50 P=1", Load("get", keys=10_000, prefill=True), (*_PAIR, ETCD)),
    Case("GET c=50 P=16", Load("get", depth=16, prefill=True), _PAIR),
    Case("HSET c=50 P=16", Load("hset", depth=16), _PAIR),
    Case("LPUSH/RPOP c=50 P=16", Load("lpush-rpop", depth=16, keys=10_000), _PAIR),
    # Nearly every member is new: Redis neither logs nor syncs an SADD that adds nothing.
    Case("SADD c=50 P=16", Load("sadd", depth=16, keys=1_000_000_000), _PAIR),
    Case("ZADD c=50 P=16", Load("zadd", depth=16), _PAIR),
    Case("EVAL c=50 P=16", Load("eval", depth=16), _PAIR),
)

# Background CPU includes kernel threads that work for the measured processes.
_MAX_BACKGROUND_CPU = 0.1


def _row(results: Results, title: str, name: str) -> tuple[str, ...]:
    throughput, used = results.spread(title, name, rate), results.spread(title, name, cpu)
    if throughput is None or used is None:
        return (name, "not measured", "", "", "", "0")
    ratio = results.ratio(title, KVCLUSTER, name, rate) if name != KVCLUSTER else None
    latency = (results.spread(title, name, latency_ms(key)) for key in ("p50", "p99", "p99.9"))
    return (
        name,
        throughput.as_rate(),
        str(ratio or ""),
        " / ".join(f"{item.median:.2f}" for item in latency if item is not None),
        f"{used.median * 1000:.1f}",
        str(len(results.samples[title, name])),
    )


def comparison_table(results: Results) -> TableData:
    """Returns the throughput, latency and CPU time of each workload and system."""
    header = ("workload", "system", "operations/s", "kvcluster / system", "p50 / p99 / p99.9, ms")
    rows: list[tuple[str, ...]] = [
        ("" if number else case.title, *_row(results, case.title, name))
        for case in results.cases
        for number, name in enumerate(case.systems)
    ]
    return TableData((*header, "server CPU, us/operation", "runs"), rows, labels=2)


def background_load_warning(results: Results) -> str | None:
    """Returns a warning if other processes used the machine, or else None."""
    fractions = results.background_cpu()
    if fractions is None or fractions.median < _MAX_BACKGROUND_CPU:
        return None
    return (
        f"The results may be unreliable: other processes used {fractions.median:.0%} of the CPU "
        f"in the median run, and up to {fractions.max:.0%}."
    )


def report(results: Results, options: Options) -> Section:
    """Returns the section for these results."""
    systems = all_systems()
    warning = background_load_warning(results)
    method = [
        *([f"**{warning}**"] if warning else []),
        "`c` is the number of connections, and `P` is the pipeline depth. `kv_bench` sends all "
        "requests to the leader. It picks among 100,000 keys or elements at random, and values "
        "have 100 bytes. `GET` with P=1 and `LPUSH` use 10,000 instead, and `SADD` uses a billion.",
        f"A run measures {options.duration_s:g} s after a warmup of {options.warmup_s:g} s, or "
        f"{options.duration_s * _LONG:g} s with 1 kB values. Each round runs every workload once "
        "on every system, with new data directories and in rotating order. Ratios are computed "
        f"per round. Rounds: {options.rounds}.",
        *(f"- **{name}** {v}. {systems[name].method}" for name, v in results.versions.items()),
        *(f"- **{name}** was skipped: {reason}." for name, reason in results.skipped.items()),
    ]
    ratios = {
        case.title: ratio
        for case in results.cases
        if (ratio := results.ratio(case.title, KVCLUSTER, REDIS, rate))
    }
    return Section(
        [comparison_table(results)], method, partial(plot_ratios, ratios), results.failed
    )


def run(options: Options) -> Section:
    def timed(case: Case) -> Case:
        duration_s = options.duration_s * case.duration_factor
        return replace(
            case, load=replace(case.load, warmup_s=options.warmup_s, duration_s=duration_s)
        )

    results = run_rounds([timed(case) for case in options.select(CASES)], all_systems(), options)
    if warning := background_load_warning(results):
        options.log(warning)
    return report(results, options)
