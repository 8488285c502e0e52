"""Measures the latency that the proxy adds."""

from __future__ import annotations

import csv
from itertools import product
from statistics import median

from tests.harness.commands import run
from tests.harness.jobs.stores import PASSWORD, SENTINEL_PORT

HEADINGS = (
    *("Command", "Connections", "Direct (ms)", "Proxy (ms)", "Added (ms)"),
    *("Direct (requests/s)", "Proxy (requests/s)"),
)
_ROUNDS = 5
_REQUESTS = {1: 3000, 50: 40_000}  # By connections. A run takes about a second.


def measure(node_host: str, proxy_host: str) -> list[list[str]]:
    """Returns rows of medians. The direct runs alternate with those through the proxy."""
    rows = []
    for command, connections in product(("GET", "SET"), _REQUESTS):
        rounds = [
            (
                *_benchmark(node_host, command, connections),
                *_benchmark(proxy_host, command, connections),
            )
            for _ in range(_ROUNDS)
        ]
        direct_ms, direct_rate, proxy_ms, proxy_rate = map(median, zip(*rounds, strict=True))
        latencies = (f"{each:.2f}" for each in (direct_ms, proxy_ms, proxy_ms - direct_ms))
        rates = (f"{round(each, -2):,.0f}" for each in (direct_rate, proxy_rate))
        rows.append([f"`{command}`", str(connections), *latencies, *rates])
    return rows


def _benchmark(host: str, command: str, connections: int) -> tuple[float, float]:
    """Returns the median latency in milliseconds, and the requests per second."""
    output = run(
        *("redis-benchmark", "-h", host, "-p", SENTINEL_PORT, "-a", PASSWORD, "--csv"),
        *("-t", command, "-c", connections, "-n", _REQUESTS[connections]),
    )
    (row,) = csv.DictReader(line for line in output.splitlines() if line.startswith('"'))
    return float(row["p50_latency_ms"]), float(row["rps"])
