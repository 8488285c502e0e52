"""Formats results as tables for the terminal, Markdown and CSV."""

from __future__ import annotations

import csv
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from rich.console import Console
from rich.table import Table

from kvcluster.text.tables import markdown_table


@dataclass(frozen=True, slots=True)
class TableData:
    """A table of formatted cells. The first `labels` columns hold text, and the others numbers."""

    header: tuple[str, ...]
    rows: list[tuple[str, ...]]
    labels: int = 1

    def show(self, console: Console) -> None:
        table = Table()
        for number, name in enumerate(self.header):
            table.add_column(name, justify="left" if number < self.labels else "right")
        for row in self.rows:
            table.add_row(*row)
        console.print(table)

    def markdown(self) -> str:
        numeric = len(self.header) - self.labels
        return "\n".join(markdown_table(self.header, self.rows, numeric_columns=numeric))

    def write_csv(self, file: Path) -> None:
        with file.open("w", newline="") as output:
            csv.writer(output, lineterminator="\n").writerows([self.header, *self.rows])


def parse_rows(text: str) -> list[list[str]]:
    """Returns the cells of every table row in a Markdown text, including the headers."""
    lines = (line for line in text.splitlines() if line.startswith("| "))
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


def rounded(value: float) -> str:
    """Formats a rate with three significant digits."""
    return f"{float(f'{value:.3g}'):,.0f}"


def spread(values: Sequence[float], show: Callable[[float], str] = "{:.2f}".format) -> str:
    """Formats the median and the range."""
    return f"{show(median(values))} ({show(min(values))}-{show(max(values))})"
