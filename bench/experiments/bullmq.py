"""The throughput of BullMQ, a job queue for Node.js that consists of Lua scripts."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from bench.load import run_program
from bench.options import Options
from bench.page import Section
from bench.rounds import Spread
from bench.systems import KVCLUSTER, REDIS
from bench.systems.cluster import Kvcluster
from bench.systems.redis import Redis
from bench.tables import TableData

TITLE = "BullMQ"
WORKLOAD = "50 producers, 50 workers"

_CONCURRENCY = 50
_SOURCE = Path(__file__).resolve().parents[1] / "bullmq"
_PROJECT = Path(__file__).resolve().parents[2] / "build" / "bench-bullmq"


def _install() -> str:
    """Installs BullMQ and returns its version."""
    shutil.copytree(_SOURCE, _PROJECT, dirs_exist_ok=True)
    flags = ["--no-package-lock", "--ignore-scripts", "--no-audit", "--no-fund"]
    run_program(["npm", "install", "--prefix", _PROJECT, *flags])
    return str(json.loads((_PROJECT / "node_modules/bullmq/package.json").read_text())["version"])


def run(options: Options) -> Section:
    version = _install()
    jobs = 500 if options.quick else 12_000
    systems: dict[str, Kvcluster | Redis] = {KVCLUSTER: Kvcluster(), REDIS: Redis()}
    rates: dict[str, list[float]] = {name: [] for name in systems}
    names = list(systems)
    for number in range(options.rounds):
        for name in names:
            with systems[name].running(options.directory()) as running:
                args = map(str, (running.port, jobs, _CONCURRENCY))
                rates[name].append(float(run_program(["node", _PROJECT / "jobs.mjs", *args])))
            options.log(f"round {number + 1}: BullMQ: {name}: {rates[name][-1]:,.0f} jobs/s")
        names.reverse()
    ratio = Spread.of_ratios(rates[KVCLUSTER], rates[REDIS])
    table = TableData(
        ("workload", "system", "jobs/s", "kvcluster / system"),
        [
            (WORKLOAD, KVCLUSTER, Spread.of(rates[KVCLUSTER]).as_rate(), ""),
            ("", REDIS, Spread.of(rates[REDIS]).as_rate(), str(ratio)),
        ],
        labels=2,
    )
    method = (
        f"One Node.js process runs BullMQ {version} at the leader, or on Redis "
        f"{systems[REDIS].version()} (`bench/bullmq/jobs.mjs`). {_CONCURRENCY} producers share one "
        f"`Queue`, and one `Worker` has a concurrency of {_CONCURRENCY}. After a warmup, the clock "
        f"runs until {jobs:,} empty jobs have been added and completed. Rounds: {options.rounds}."
    )
    return Section([table], [method])
