"""Copies the main figures from the benchmark page into README.md."""

from __future__ import annotations

import re

from bench.experiments import failover, throughput
from bench.page import split_sections
from bench.systems import ETCD, REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)

# The README's name for each workload that it lists.
WORKLOADS = {
    "SET c=1 P=1": "`SET`, one client",
    "SET c=50 P=1": "`SET`, 50 clients",
    "SET c=50 P=16": "`SET`, pipelined",
    "SET c=50 P=16, 1 kB": "`SET`, pipelined, 1 kB values",
    "HSET c=50 P=16": "`HSET`, pipelined",
    "GET c=50 P=1": "`GET`, 50 clients",
    "GET c=50 P=1, --lease-reads": "`GET`, 50 clients, `--lease-reads`",
    "GET c=50 P=16": "`GET`, pipelined",
    "BullMQ jobs": "BullMQ jobs",
}


def _median(cell: str) -> str:
    return cell.partition(" ")[0]


def _factor(cell: str) -> str:
    return cell and f"{_median(cell)}\N{MULTIPLICATION SIGN}"


def _comparison(text: str) -> TableData:
    """Selects rows and medians from the first table of the throughput section."""
    summary = next(filter(None, map(parse_rows, text.split("\n\n"))))
    cells = {
        title: (rate, _factor(redis), _median(loop), _factor(etcd))
        for title, rate, redis, loop, etcd in summary
    }
    versions = dict(re.findall(r"^- \*\*(.+?)\*\* ([\d.]*\d)", text, re.MULTILINE))
    redis, etcd = (f"Relative to {name} {versions[name]}" for name in (REDIS, ETCD))
    return TableData(
        ("Workload", "Operations/s", redis, "loop/Redis", etcd),
        [(name, *cells[title]) for title, name in WORKLOADS.items()],
    )


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    table = _comparison(sections[throughput.TITLE])
    [build] = re.findall(r"at commit .*?\((.*?)\)", sections[throughput.TITLE].replace("\n", " "))
    outage_ms = {fault: median for fault, _, median, *_ in parse_rows(sections[failover.TITLE])}
    figures = (
        f"\n{table.markdown()}\n\nThe table shows a {build}.\n"
        f"Median failover took **{outage_ms[failover.CRASH]} ms** after a "
        f"leader crash and {outage_ms[failover.PARTITION]} ms after a partition.\n"
    )
    updated, count = _BLOCK.subn(lambda match: match[1] + figures + match[2], readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
