"""Updates docs/results/benchmarks.md. Each benchmark replaces only its own section."""

from __future__ import annotations

import csv
import re
import textwrap
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from bench.systems import ELECTION_TIMEOUT_MS, IO_THREADS, VALUE_BYTES
from bench.tables import TableData

PAGE_FILE = "benchmarks.md"
_CHART_FILE = "benchmarks.svg"
_RUNS_FILE = "benchmarks-runs.csv"
_WIDTH = 100
_HEAD = (
    "# Benchmarks",
    "`./dev bench` writes this page. All servers and the load share one machine and one disk, so "
    "the ratios say more than the rates. Unless noted, these systems are compared:",
    "- **kvcluster** has three nodes with TLS between them, and an election timeout of {}-{} ms. "
    "An acknowledged write is on disk on two nodes. Reads are linearizable.".format(
        *ELECTION_TIMEOUT_MS
    ),
    "- **Redis** is one server with `appendfsync always`, without snapshots or rewrites of the "
    f"append-only file. **Redis with io-threads** has {IO_THREADS} of them. Its rate suffers if "
    "the machine has no free cores, so compare its *loop*.",
    "- **Replicated Redis** is such a server with two such replicas, and its clients follow writes "
    "with `WAIT 1 0`. It can still lose acknowledged writes, because a failover may promote the "
    "replica that lacks them. It has no `io-threads`, with which that `WAIT` takes about 100 ms in "
    "Redis 8.8.0.",
    f"Values have {VALUE_BYTES} bytes. `c` is the number of clients, and `P` is their pipeline "
    "depth. The systems take turns in each round. A result with parentheses is the median "
    "(minimum-maximum) of the rounds' ratios. *Relative to* divides rates, so higher is better. A "
    "column named like *time/Redis* divides costs, so lower is better. *Loop* is the CPU time per "
    "operation of the busiest event loop, which limits the rate if each node has its own machine.",
)


@dataclass(frozen=True, slots=True)
class Section:
    """The results of one benchmark.

    Attributes:
        method: the paragraphs that describe the measurement.
        chart: writes the chart to the given file.
        files: long tables by the name of their CSV file, to which the method links.
    """

    tables: Sequence[TableData]
    method: Sequence[str]
    chart: Callable[[Path], None] | None = None
    files: Mapping[str, TableData] = field(default_factory=dict)


def split_sections(page: str) -> dict[str, str]:
    """Returns the text of each section by title."""
    _, *parts = re.split(r"^## (.*)\n", page, flags=re.MULTILINE)
    return {title: text.strip() for title, text in zip(parts[::2], parts[1::2], strict=True)}


def _wrap(paragraph: str) -> str:
    indent = "  " if paragraph.startswith("- ") else ""
    return textwrap.fill(
        paragraph, _WIDTH, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
    )


def _record_run(file: Path, title: str, provenance: str) -> list[str]:
    """Stores how the section was measured. Returns a paragraph for each run that is on the page."""
    _, *rows = csv.reader(file.read_text().splitlines() if file.exists() else [""])
    runs = dict(rows) | {title: provenance}
    TableData(("section", "run"), list(runs.items())).write_csv(file)
    if set(runs.values()) == {provenance}:
        return [provenance]
    return [
        f"- **{'; '.join(name for name in runs if runs[name] == run)}.** {run}"
        for run in dict.fromkeys(runs.values())
    ]


def update_page(
    directory: Path, titles: Sequence[str], title: str, section: Section, provenance: str
) -> None:
    """Replaces or adds the section `title`. `titles` lists all sections in page order."""
    directory.mkdir(parents=True, exist_ok=True)
    blocks = []
    if section.chart is not None:
        section.chart(directory / _CHART_FILE)
        blocks.append(f"![{title}]({_CHART_FILE})")
    blocks += [table.markdown() for table in section.tables]
    blocks += map(_wrap, section.method)
    for name, table in section.files.items():
        table.write_csv(directory / name)
    file = directory / PAGE_FILE
    texts = split_sections(file.read_text()) if file.exists() else {}
    texts[title] = "\n\n".join(blocks)
    parts = [f"## {name}\n\n{texts[name]}" for name in titles if name in texts]
    runs = map(_wrap, _record_run(directory / _RUNS_FILE, title, provenance))
    head = map(_wrap, _HEAD)
    file.write_text("\n\n".join([*head, *parts, "## Machine and build", *runs]) + "\n")
