"""Copies the main figures from the benchmark page into README.md."""

from __future__ import annotations

import re

from bench.experiments import bullmq, failover, throughput
from bench.page import split_sections
from bench.systems import ETCD, KVCLUSTER, REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)

# The README's name for each workload that it lists.
WORKLOADS = {
    "SET c=1 P=1": "`SET`, one client",
    "SET c=50 P=1": "`SET`, 50 clients",
    "SET c=50 P=16": "`SET`, pipelined",
    "SET c=50 P=16, 1 kB": "`SET`, pipelined, 1 kB values",
    "HSET c=50 P=16": "`HSET`, pipelined",
    "GET c=50 P=16": "`GET`, pipelined",
    bullmq.WORKLOAD: "BullMQ jobs",
}


def _median(cell: str) -> str:
    return cell.partition(" ")[0]


def _comparison(text: str) -> TableData:
    """Summarizes the tables whose columns are workload, system, rate and ratio."""
    rates, ratios, workload = {}, {}, ""
    for title, system, rate, ratio, *_ in parse_rows(text):
        workload = title or workload
        rates[workload, system] = _median(rate)
        ratios[workload, system] = ratio and f"{_median(ratio)}\N{MULTIPLICATION SIGN}"
    rows: list[tuple[str, ...]] = [
        (name, rates[title, KVCLUSTER], ratios[title, REDIS], ratios.get((title, ETCD), ""))
        for title, name in WORKLOADS.items()
        if (title, KVCLUSTER) in rates
    ]
    versions = dict(re.findall(r"^- \*\*(.+?)\*\* ([\d.]*\d)", text, re.MULTILINE))
    others = (f"Relative to {name} {versions.get(name, '')}".strip() for name in (REDIS, ETCD))
    return TableData(("Workload", "Operations/s", *others), rows)


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    table = _comparison(f"{sections[throughput.TITLE]}\n{sections.get(bullmq.TITLE, '')}")
    outage_ms = {fault: median for fault, _, median, *_ in parse_rows(sections[failover.TITLE])}
    figures = (
        f"\n{table.markdown()}\n\nMedian failover took **{outage_ms[failover.CRASH]} ms** after a "
        f"leader crash and {outage_ms[failover.PARTITION]} ms after a partition.\n"
    )
    updated, count = _BLOCK.subn(lambda match: match[1] + figures + match[2], readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
