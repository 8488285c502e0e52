"""Copies the main figures from the benchmark page into README.md."""

from __future__ import annotations

import re

from bench.experiments import failover, latency, replicated, throughput
from bench.page import split_sections
from bench.systems import ETCD, REDIS, REPLICATED_REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)

# The README's name for each workload that it lists.
WORKLOADS = {
    "SET c=1 P=1": "`SET`, one client",
    "SET c=50 P=1": "`SET`, 50 clients",
    "SET c=50 P=16": "`SET`, pipelined",
    "SET c=50 P=16, 1 kB": "`SET`, pipelined, 1 kB values",
    "GET c=50 P=1": "`GET`, 50 clients",
    "GET c=50 P=16": "`GET`, pipelined",
    "BullMQ jobs": "BullMQ jobs",
}


def _median(cell: str) -> str:
    return cell.partition(" ")[0]


def _factor(cell: str) -> str:
    return cell and f"{_median(cell)}\N{MULTIPLICATION SIGN}"


def _comparison(text: str, replicated_text: str) -> TableData:
    """Selects rows and medians from the first table of the two throughput sections."""
    summary = next(filter(None, map(parse_rows, text.split("\n\n"))))
    ratios = {title: ratio for title, *_, ratio in parse_rows(replicated_text)}
    cells = {
        title: (rate, _factor(redis), _median(loop), _factor(ratios.get(title, "")), _factor(etcd))
        for title, rate, redis, loop, etcd in summary
    }
    versions = dict(re.findall(r"\n- \*\*(.+?)\*\* ([\d.]*\d)", text + replicated_text))
    redis, *others = (f"vs. {name} {versions[name]}" for name in (REDIS, REPLICATED_REDIS, ETCD))
    return TableData(
        ("Workload", "Operations/s", redis, "loop/Redis", *others),
        [(name, *cells[title]) for title, name in WORKLOADS.items()],
    )


def _latencies(text: str) -> TableData:
    title = f"p99/p99.9/max in ms, at {latency.RATE:,} operations/s"
    header = (title, "`GET`", "`SET`", "Checkpoints or rewrites")
    _, *rows = parse_rows(text)
    return TableData(header, [tuple(row[: len(header)]) for row in rows])


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    texts = [sections[title] for title in (throughput.TITLE, replicated.TITLE, latency.TITLE)]
    rates, replicated_rates, latencies = texts
    builds = set(re.findall(r"at commit .*?\((.*?)\)", " ".join(texts).replace("\n", " ")))
    outage_ms = {fault: median for fault, _, median, *_ in parse_rows(sections[failover.TITLE])}
    figures = (
        f"\n{_comparison(rates, replicated_rates).markdown()}\n\n"
        f"{_latencies(latencies).markdown()}\n\n"
        f"The tables show a {' and a '.join(sorted(builds))}.\n"
        f"Median failover took **{outage_ms[failover.CRASH]} ms** after a "
        f"leader crash and {outage_ms[failover.PARTITION]} ms after a partition.\n"
    )
    updated, count = _BLOCK.subn(lambda match: match[1] + figures + match[2], readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
