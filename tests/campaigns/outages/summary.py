"""The rows of docs/results/outages.csv, and the tables of the page that summarize them."""

from __future__ import annotations

import csv
from collections.abc import Iterable, Iterator, Sequence
from datetime import date
from pathlib import Path

from kvcluster import __version__
from kvcluster.text.tables import markdown_table
from tests.campaigns.outages.report import TABLES, Results
from tests.campaigns.outages.trial import LIMIT_SECONDS
from tests.harness import ROOT

PUBLISHED = ROOT / "docs/results/outages.csv"
_COUNTS = {"lost": "Lost", "repeated": "Repeated", "lost_pops": "Lost pops"}
# The tables with other counts. A subscriber only receives, so it loses and repeats no write.
_OWN_COUNTS = {
    "With the proxy": _COUNTS
    | {"closed": "Closed", "errors": "Errors", "missed": "Missed", "failed_reads": "Failed reads"},
    "Subscribers of one node": {},
}

# One client in one trial. A count is empty if the run did not record it.
Row = dict[str, str]


def rows_of(results: Results, day: date) -> Iterator[Row]:
    for trial, clients in results.items():
        for client, result in clients.items():
            outcome, seconds = "exited" if result.has_exited else "out", ""
            if result.seconds is not None and result.seconds <= LIMIT_SECONDS:
                outcome, seconds = "recovered", f"{result.seconds:.1f}"
            yield {
                "trial": trial,
                "client": client,
                "version": __version__,
                "date": str(day),
                "outcome": outcome,
                "seconds": seconds,
                "errors": str(result.errors),
                "lost": str(result.lost),
                "repeated": str(result.repeated),
                "lost_pops": str(result.lost_pops),
                "closed": str(result.closed),
                "missed": str(result.missed),
                "failed_reads": str(result.failed_reads),
            }


def merge(old: Iterable[Row], new: Iterable[Row]) -> list[Row]:
    """Returns the old rows, with each client that ran again replaced by its new row."""
    return list({(row["trial"], row["client"]): row for row in (*old, *new)}.values())


def read_rows(file: Path) -> list[Row]:
    with file.open(newline="") as stream:
        return list(csv.DictReader(stream))


def write_rows(file: Path, rows: Sequence[Row]) -> None:
    with file.open("w", newline="") as stream:
        writer = csv.DictWriter(stream, list(rows[0]), lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)


def tables(rows: Sequence[Row]) -> dict[str, str]:
    """Returns the page's tables by heading. Each has one row for each trial."""
    result = {}
    for title, trials in TABLES.items():
        by_fault = {
            fault: clients
            for trial, fault in trials.items()
            if (clients := [row for row in rows if row["trial"] == trial])
        }
        counts = _OWN_COUNTS.get(title, _COUNTS)
        headings = "Fault", "Recovered", "Seconds", *counts.values()
        body = [
            (fault, *_recovery(clients), *(_total(clients, name) for name in counts))
            for fault, clients in by_fault.items()
        ]
        result[title] = "\n".join(markdown_table(headings, body, numeric_columns=len(headings) - 1))
    return result


def _recovery(clients: Sequence[Row]) -> tuple[int, str]:
    """Returns the number of clients that recovered, and the range of their times."""
    times = [float(row["seconds"]) for row in clients if row["outcome"] == "recovered"]
    return len(times), f"{min(times):.1f}-{max(times):.1f}" if times else "-"


def _total(clients: Sequence[Row], name: str) -> str:
    counts = [row[name] for row in clients]
    return f"{sum(map(int, counts)):,}" if all(counts) else "-"
