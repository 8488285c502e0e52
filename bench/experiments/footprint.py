"""Memory use and restart time of kvcluster, Redis and etcd with the same data."""

from __future__ import annotations

import shutil
import time

from bench.load import Load
from bench.options import Options
from bench.page import Section
from bench.process import anonymous_bytes
from bench.systems import ETCD, KVCLUSTER, REDIS
from bench.systems.cluster import Kvcluster
from bench.systems.etcd import Etcd
from bench.systems.redis import Redis
from bench.tables import TableData

TITLE = "Memory and restart time"

_SMALL_BUDGET_MIB = 256
_METHOD = (
    "Each row is one run that writes 100-byte values in key order, and then kills and restarts all "
    "nodes with a warm page cache. Anonymous memory (`RssAnon` of the largest node) excludes that "
    "cache, which kvcluster and etcd use for their data files. Their three nodes restart together, "
    "whereas Redis is a single process. Redis rewrites its append-only file as it does by default."
)


def run(options: Options) -> Section:
    systems: dict[str, Kvcluster | Redis | Etcd] = {
        KVCLUSTER: Kvcluster(),
        f"{KVCLUSTER}, {_SMALL_BUDGET_MIB} MiB budget": Kvcluster(
            {"memory-bytes": _SMALL_BUDGET_MIB << 20}
        ),
        REDIS: Redis(rewrite_aof=True),
        ETCD: Etcd(),
    }
    rows: list[tuple[str, ...]] = []
    for keys in (1000,) if options.quick else (100_000, 1_000_000):
        for name, system in systems.items():
            if reason := system.skip_reason():
                options.log(f"skipping {name}: {reason}")
                continue
            data = options.directory()
            with system.running(data) as running:
                running.fill(Load(keys=keys))
                memory = max(anonymous_bytes(pid) for pid in running.pids)
                start = time.monotonic()
                running.crash_and_recover()
                restart_s = time.monotonic() - start
            shutil.rmtree(data)
            label = f"{name} {system.version()}" if name in (REDIS, ETCD) else name
            rows.append((f"{keys:,}", label, str(memory >> 20), f"{restart_s:.1f}"))
    header = ("keys", "system", "anonymous memory per node, MiB", "first write after SIGKILL, s")
    return Section([TableData(header, rows, labels=2)], [_METHOD])
