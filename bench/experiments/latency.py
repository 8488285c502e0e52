"""Open-loop latency at fractions of the peak rate, measured from each request's due time."""

from __future__ import annotations

import statistics
from dataclasses import replace

from bench.load import Load, Sample
from bench.options import Options
from bench.page import Section
from bench.rounds import latency_ms, rate, run_once
from bench.systems.cluster import Kvcluster
from bench.tables import TableData

TITLE = "Write latency"

_FRACTIONS = (0.25, 0.5, 0.75, 0.9)
_PERCENTILES = ("p50", "p90", "p99", "p99.9", "max")


def run(options: Options) -> Section:
    load = Load(depth=64, warmup_s=options.warmup_s, duration_s=options.duration_s)

    def measure(per_second: float) -> list[Sample]:
        paced = replace(load, rate=per_second)
        return [run_once(Kvcluster(), paced, options.directory()) for _ in range(options.rounds)]

    peak = statistics.median(map(rate, measure(0)))
    rows: list[tuple[str, ...]] = []
    for fraction in _FRACTIONS:
        samples = measure(peak * fraction)
        latency = (statistics.median(map(latency_ms(name), samples)) for name in _PERCENTILES)
        achieved = statistics.median(map(rate, samples))
        rows.append((f"{fraction:.0%}", f"{achieved:,.0f}", *(f"{ms:.2f}" for ms in latency)))
    header = ("fraction of peak", "writes/s", *(f"{name}, ms" for name in _PERCENTILES))
    method = (
        f"`kv_bench {' '.join(load.args())}` measures the peak rate, and then sends at a fraction "
        "of it with `--rate`. Latency counts from the scheduled send time. Each run has a new "
        f"cluster. Rounds: {options.rounds}."
    )
    return Section([TableData(header, rows)], [method])
