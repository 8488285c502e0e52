"""Memory use and restart time of kvcluster, Redis and etcd with the same data."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial

from bench import systems
from bench.generators import etcd_benchmark
from bench.options import Options
from bench.page import Section
from bench.systems import ETCD, KVCLUSTER, REDIS, VALUE_BYTES, Servers
from bench.tables import TableData
from kvcluster.testing.waiting import wait_until
from tests.harness import HarnessError
from tests.harness.processes import anonymous_bytes

TITLE = "Memory and restart time"

_SMALL_BUDGET_MIB = 256
_ETCD_BATCH = 100  # etcd allows 128 puts in a transaction.
_METHOD = (
    "Each row is one run that writes 100-byte values, and then kills and restarts all "
    "nodes with a warm page cache. Anonymous memory (`RssAnon` of the largest node) excludes that "
    "cache, which kvcluster and etcd use for their data files. Their three nodes restart together, "
    "whereas Redis is a single process. Redis rewrites its append-only file as it does by default."
)


def _fill_etcd(port: int, keys: int) -> None:
    batch = min(keys, _ETCD_BATCH)
    sizes = f"--key-space-size={keys}", "--key-size=16", f"--val-size={VALUE_BYTES}"
    etcd_benchmark(port, keys // batch, "txn-put", f"--txn-ops={batch}", "--clients=10", *sizes)


def _measure(servers: Servers, fill: Callable[[int, int], None], keys: int) -> tuple[str, str]:
    def write() -> bool:
        fill(servers.nodes()[0].port, 1)
        return True

    fill(servers.nodes()[0].port, keys)
    memory = max(anonymous_bytes(node.pid) for node in servers.nodes())
    start = time.monotonic()
    servers.crash()
    wait_until(
        write, "the first write after a restart", timeout=300, retry_on=(OSError, HarnessError)
    )
    return str(memory >> 20), f"{time.monotonic() - start:.1f}"


def run(options: Options) -> Section:
    kvcluster = partial(systems.kvcluster, election_timeout_ms=(150, 300))
    starters: dict[str, Callable[[Options], AbstractContextManager[Servers]]] = {
        KVCLUSTER: kvcluster,
        f"{KVCLUSTER}, {_SMALL_BUDGET_MIB} MiB budget": partial(
            kvcluster, flags={"memory-bytes": _SMALL_BUDGET_MIB << 20}
        ),
        REDIS: partial(systems.redis, rewrite_aof=True),
        ETCD: systems.etcd,
    }
    rows: list[tuple[str, ...]] = []
    for keys in (1000,) if options.quick else (100_000, 1_000_000):
        for name, start in starters.items():
            if name == ETCD and not options.etcd:
                continue
            options.log(f"{keys:,} keys: {name}")
            with start(options) as servers:
                fill = _fill_etcd if name == ETCD else systems.fill
                rows.append((f"{keys:,}", name, *_measure(servers, fill, keys)))
    header = ("keys", "system", "anonymous memory per node, MiB", "first write after SIGKILL, s")
    return Section(
        [TableData(header, rows, labels=2)],
        [_METHOD, f"Redis has version {options.redis_version}."],
    )
