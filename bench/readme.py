"""Copies the main figures from the benchmark page into README.md.

Invariant: the figures in a row of the README come from one row of the page, and thus from one run.
"""

from __future__ import annotations

import re

from bench.experiments import proxies, replicated, throughput
from bench.page import split_sections
from bench.systems import ETCD, REDIS, REPLICATED_REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)

# The README's name for each workload that it lists.
_WORKLOADS = {
    "SET c=1 P=1": "`SET`, one client",
    "SET c=50 P=1": "`SET`, 50 clients",
    "SET c=50 P=16": "`SET`, pipelined",
    "GET c=50 P=1": "`GET`, 50 clients",
    "SET c=50, follower": "`SET`, 50 clients, proxy to a follower",
}


def _median(cell: str) -> str:
    return cell.partition(" ")[0]


def _factor(cell: str) -> str:
    return cell and f"{_median(cell)}\N{MULTIPLICATION SIGN}"


def _rows(section: str, *ratios: str) -> list[tuple[str, ...]]:
    """Returns the name, the rate and the named columns of each listed row in the first table."""
    header, *rows = next(filter(None, map(parse_rows, section.split("\n\n"))))
    return [
        (
            _WORKLOADS[row[0]],
            _median(row[1]),
            *(_factor(row[header.index(name)] if name else "") for name in ratios),
        )
        for row in rows
        if row[0] in _WORKLOADS
    ]


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    versions = dict(re.findall(r"\n- \*\*(.+?)\*\* ([\d.]*\d)", page))

    rows = _rows(sections[throughput.TITLE], "relative to Redis", "relative to etcd")
    rows += _rows(sections[proxies.TITLE], "relative to Redis", "")
    peers = (f"vs. {name} {versions[name]}" for name in (REDIS, ETCD))
    table = TableData(("Workload", "Operations/s", *peers), rows).markdown()
    ratios = [ratio for *_, ratio in _rows(sections[replicated.TITLE], "ratio")]
    figures = (
        f"{table}\n\nIn a separate run, the first three workloads reached {', '.join(ratios)} the "
        f"rate of a Redis {versions[REPLICATED_REDIS]}\n"
        "that waits for one of two replicas, and **can still lose writes**."
    )
    updated, count = _BLOCK.subn(lambda match: f"{match[1]}\n{figures}\n{match[2]}", readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
