"""Copies the main figures from the benchmark page into README.md."""

from __future__ import annotations

import re

from bench.experiments import replicated, throughput
from bench.page import split_sections
from bench.systems import ETCD, REDIS, REPLICATED_REDIS
from bench.tables import TableData, parse_rows

_BLOCK = re.compile(r"(<!-- `./dev bench` writes these figures. -->\n).*?(\n<!-- End)", re.DOTALL)

# The README's name for each workload that it lists.
WORKLOADS = {
    "SET c=1 P=1": "`SET`, one client",
    "SET c=50 P=1": "`SET`, 50 clients",
    "SET c=50 P=16": "`SET`, pipelined",
    "GET c=50 P=1": "`GET`, 50 clients",
    "BullMQ jobs": "BullMQ jobs",
}


def _factor(cell: str) -> str:
    """Returns the median that starts the cell."""
    return cell and f"{cell.partition(' ')[0]}\N{MULTIPLICATION SIGN}"


def _comparison(text: str, replicated_text: str) -> TableData:
    """Selects rows and medians from the first table of the two throughput sections."""
    summary = next(filter(None, map(parse_rows, text.split("\n\n"))))
    ratios = {title: ratio for title, *_, ratio in parse_rows(replicated_text)}
    cells = {
        title: (rate, _factor(redis), _factor(ratios.get(title, "")), _factor(etcd))
        for title, rate, redis, _, etcd in summary
    }
    versions = dict(re.findall(r"\n- \*\*(.+?)\*\* ([\d.]*\d)", text + replicated_text))
    peers = (f"vs. {name} {versions[name]}" for name in (REDIS, REPLICATED_REDIS, ETCD))
    return TableData(
        ("Workload", "Operations/s", *peers),
        [(name, *cells[title]) for title, name in WORKLOADS.items()],
    )


def with_figures(readme: str, page: str) -> str:
    """Returns the README with the figures of the page."""
    sections = split_sections(page)
    table = _comparison(sections[throughput.TITLE], sections[replicated.TITLE]).markdown()
    updated, count = _BLOCK.subn(lambda match: f"{match[1]}\n{table}\n{match[2]}", readme)
    assert count == 1, "README.md lacks the comments that enclose the figures"
    return updated
