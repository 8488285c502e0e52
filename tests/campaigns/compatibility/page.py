"""Generates docs/results/compatibility.md, and the CSV file that names failed tests."""

from __future__ import annotations

import csv
import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from fnmatch import fnmatchcase
from pathlib import Path

from kvcluster import __version__
from kvcluster.text.tables import markdown_table
from tests.campaigns.compatibility.outcomes import (
    NO_REPLY,
    RESULT_MISMATCH,
    Outcome,
    PartResult,
    cause_of,
)

_INTRODUCTION = """\
# Compatibility tests

These are the results of running test suites for Redis against a three-node cluster. To find out
whether your application is affected, read [Differences from Redis](../reference/differences.md).
"""

_METHODOLOGY = """\
A third-party test counts only if it passes on the baseline in the same setup. This excludes stress
tests, tests that start their own servers or use no server, and tests that need `DEBUG`, modules,
Redis Cluster or a newer Redis version. Suites without a baseline are this project's own.

`./dev compat` prints the message of each failure, and generates this page.
[A CSV file](compatibility.csv) names the tests that got a different result or no reply.
"""
_PAGE_HEADINGS = ("Suite", "Tested", "Baseline", "Run", "Passed", "Total")

# Describes common causes, by a part of the error reply.
_DESCRIPTIONS = {
    "Unknown option or number of arguments for CONFIG SET": "setting does not exist",
    "can't set immutable config": "setting cannot be changed at run time",
    "is not allowed inside a transaction": "command is not allowed in a transaction",
    "is not allowed from script": "command is not allowed in a script",
}


@dataclass(frozen=True)
class Section:
    """The results of one suite.

    Attributes:
        note: an introductory paragraph.
        reasons: explanations of expected failures, by glob pattern of test functions.
        baseline: the system on which a test must pass in order to count.
        parts: the programs or command families that a suite of this project tests.
    """

    title: str
    version: str
    units: Sequence[PartResult]
    note: str = ""
    reasons: Mapping[str, str] = field(default_factory=dict)
    baseline: str = "-"
    parts: Sequence[str] = ()

    @property
    def total(self) -> int:
        return sum(unit.total for unit in self.units)

    @property
    def passed(self) -> int:
        return sum(unit.passed for unit in self.units)

    @property
    def failures(self) -> list[Outcome]:
        return [failure for unit in self.units for failure in unit.failures]

    @property
    def unexplained(self) -> list[Outcome]:
        return [failure for failure in self.failures if self.pattern_of(failure) is None]

    def pattern_of(self, failure: Outcome) -> str | None:
        """Returns the key of `reasons` that matches the failure, if any."""
        return next((each for each in self.reasons if fnmatchcase(failure.function, each)), None)


SUMMARY_HEADINGS = ("Suite", "Version", "Baseline", "Passed", "Failed", "Total")


def summary(sections: Iterable[Section]) -> list[tuple[str, str, str, int, int, int]]:
    """Returns one row per suite, with the columns of SUMMARY_HEADINGS."""
    return [
        (each.title, each.version, each.baseline, each.passed, len(each.failures), each.total)
        for each in sections
    ]


def update(page: Path, section: Section, run: str, day: date) -> None:
    """Adds or replaces one suite in the page and in the CSV file beside it.

    Args:
        run: the result of `describe_run`.
    """
    page.write_text(_page(section, page.read_text(), run, day))
    _update_names(page.with_suffix(".csv"), section)


def _page(section: Section, previous: str, run: str, day: date) -> str:
    top, *others = re.split(r"^(?=## )", previous, flags=re.MULTILINE)
    tested = ", ".join(section.parts) or section.version
    when = f"{__version__}, {day}"
    cells = section.title, tested, section.baseline, when, section.passed, section.total
    *headings, row = markdown_table(_PAGE_HEADINGS, [cells], numeric_columns=2)
    known_rows = [line for line in top.splitlines() if line.startswith("|")][len(headings) :]
    # A later section replaces an earlier one with the same title.
    rows = {each.split("|")[1]: each for each in (*known_rows, row)}
    texts = {each.partition("\n")[0]: each for each in others}
    texts[f"## {section.title}"] = "\n".join(_section(section))
    latest = textwrap.fill(f"**Latest run.** {run}", 100, break_on_hyphens=False)
    lines = [_INTRODUCTION, *headings, *rows.values(), "", latest, "", _METHODOLOGY]
    return "\n".join([*lines, *(f"{text.rstrip()}\n" for text in texts.values() if text)])


def _section(section: Section) -> list[str]:
    """Returns the reasons for a suite's failures, or nothing if it has no failure."""
    counts = Counter(_reason(section, failure) for failure in section.failures)
    if not counts:
        return []
    note = [section.note, ""] if section.note else []
    table = markdown_table(("Reason", "Failed"), counts.most_common(), numeric_columns=1)
    return [f"## {section.title}", "", *note, *table]


def _update_names(file: Path, section: Section) -> None:
    """Lists the failed tests whose reason does not identify a feature."""
    with file.open(newline="") as stream:
        headings, *rows = csv.reader(stream)
    rows = [row for row in rows if row[0] != section.title]
    rows += [
        [section.title, reason, failure.name]
        for failure in section.failures
        if (reason := _reason(section, failure)) in (RESULT_MISMATCH, NO_REPLY)
    ]
    with file.open("w", newline="") as stream:
        csv.writer(stream, lineterminator="\n").writerows([headings, *sorted(rows)])


def _reason(section: Section, failure: Outcome) -> str:
    if pattern := section.pattern_of(failure):
        return section.reasons[pattern]
    cause = cause_of(failure)
    return next((text for error, text in _DESCRIPTIONS.items() if error in cause), cause)
