"""Copies the main figures from the benchmark page into README.md.

Invariant: the figures in a row of the README come from one row of the page, and thus from one run.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass

from bench.experiments import large_values, proxies, replicated, throughput, zones
from bench.page import split_sections
from bench.systems import ETCD, PEERS, REPLICATED_REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class _Quantity:
    """`column` has kvcluster's figure, and a peer's ratio is in the column `prefix` + its name."""

    column: str
    unit: str
    prefix: str
    is_cost: bool


_RATE = _Quantity("operations/s", "/s", "relative to ", is_cost=False)
_LATENCY = _Quantity("ms", " ms", "time/", is_cost=True)
_LOOP = _Quantity("loop, us", " \N{MICRO SIGN}s", "loop/", is_cost=True)


@dataclass(frozen=True, slots=True)
class _Comparison:
    """A row of the README. It names the best of `peers` in the page's `section` and `row`."""

    name: str
    section: str
    row: str
    peers: Collection[str]
    quantity: _Quantity = _RATE


_COMPARISONS = (
    _Comparison("`SET` in three zones", zones.TITLE, "SET", [REPLICATED_REDIS], _LATENCY),
    _Comparison("`GET` in three zones", zones.TITLE, "GET", [REPLICATED_REDIS], _LATENCY),
    _Comparison("`SET`, one client", replicated.TITLE, "SET c=1 P=1", [REPLICATED_REDIS]),
    _Comparison("`SET`, 50 clients", replicated.TITLE, "SET c=50 P=1", [REPLICATED_REDIS]),
    _Comparison("`SET`, pipelined", replicated.TITLE, "SET c=50 P=16", [REPLICATED_REDIS]),
    _Comparison("`SET`, 50 clients", throughput.TITLE, "SET c=50 P=1", [ETCD]),
    _Comparison("`SET`, 50 clients", throughput.TITLE, "SET c=50 P=1", PEERS),
    _Comparison("`GET`, 50 clients", throughput.TITLE, "GET c=50 P=1", PEERS),
    _Comparison("`GET` of 100 kB", large_values.TITLE, "GET 100 kB", PEERS),
    _Comparison(
        "`SET` through proxies, CPU time of the busiest thread",
        proxies.TITLE,
        "SET c=384, all nodes",
        PEERS,
        _LOOP,
    ),
)


def _verdict(speed: float) -> str:
    factor = f"{max(speed, 1 / speed):.1f}"
    if factor == "1.0":
        return "equal"
    return f"{factor}\N{MULTIPLICATION SIGN} {'faster' if speed > 1 else 'slower'}"


def _with_version(peer: str, section: str) -> str:
    product = ETCD if peer == ETCD else "Redis"
    version = re.search(rf"{product}\W+(\d+\.[\d.]*\d)", section)
    assert version, f"the section does not name the version of {product}"
    return peer.replace(product, f"{product} {version[1]}")


def _row(comparison: _Comparison, section: str) -> tuple[str, ...] | None:
    """Returns None if the section lacks the comparison."""
    header, *rows = parse_rows(section) or [[]]
    row = next((row for row in rows if row[0] == comparison.row), [])
    medians = {name: cell.split()[0] for name, cell in zip(header, row, strict=False) if cell}
    quantity = comparison.quantity
    speeds = {
        peer: float(ratio) ** (-1 if quantity.is_cost else 1)
        for peer in comparison.peers
        if (ratio := medians.get(quantity.prefix + peer))
    }
    if not speeds or quantity.column not in medians:
        return None
    best = min(speeds, key=speeds.__getitem__)
    figure = medians[quantity.column] + quantity.unit
    return comparison.name, _with_version(best, section), figure, _verdict(speeds[best])


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    rows = [row for item in _COMPARISONS if (row := _row(item, sections.get(item.section, "")))]
    table = TableData(("Workload", "Peer", "kvcluster", "Result"), rows, labels=2).markdown()
    updated, count = _BLOCK.subn(lambda match: f"{match[1]}\n{table}\n{match[2]}", readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
