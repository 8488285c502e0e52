"""Generates docs/results/compatibility.md."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from kvcluster.testing.wording import format_count, markdown_table
from tests.compatibility.outcomes import Outcome, PartResult, cause_of

# A long message keeps its head and its tail, which often has the expected value.
_HEAD_CHARACTERS = 130
_TAIL_CHARACTERS = 70
# Ports, process ids and memory addresses differ between runs.
_NONDETERMINISTIC = re.compile(
    r"(?<=127\.0\.0\.1:)\d+|(?<=port[=:])\d+|(?<=process_id:)\d+|(?<=\b0x)[0-9a-f]+"
)
# Matches the "where" lines of pytest's assertion introspection.
_WHERE = re.compile(r"\n *\+ +where .*", re.DOTALL)

_INTRODUCTION = """\
# Compatibility

This page lists the results of third-party Redis test suites on a three-node cluster.
`./dev compat` downloads the suites, runs them and generates the page.
"""

_METHODOLOGY = """\
A test is counted only if it passes on Redis in the same setup. This excludes stress tests, tests
that start their own servers or use no server, and tests that need `DEBUG`, modules, Redis Cluster
or a newer Redis version.
"""


@dataclass(frozen=True)
class Section:
    """The results of one suite.

    Attributes:
        note: an introductory paragraph.
        reasons: explanations of expected failures, by glob pattern of test functions.
    """

    title: str
    version: str
    units: Sequence[PartResult]
    note: str = ""
    reasons: Mapping[str, str] = field(default_factory=dict)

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


def summary(sections: Iterable[Section]) -> list[tuple[str, str, int, int, str]]:
    """Returns one row per suite: title, version, passed, total and pass rate."""
    return [
        (section.title, section.version, section.passed, section.total, _pass_rate(section))
        for section in sections
    ]


SUMMARY_HEADINGS = ("tests", "version", "passed", "total", "pass rate")


def _pass_rate(section: Section | PartResult) -> str:
    return f"{100 * section.passed / section.total:.0f} %" if section.total else "-"


def page(section: Section, previous: str = "") -> str:
    """Returns the `previous` page with this section and its summary row added or replaced."""
    top, *others = re.split(r"^(?=## )", previous, flags=re.MULTILINE)
    *headings, row = markdown_table(SUMMARY_HEADINGS, summary([section]))
    known_rows = [line for line in top.splitlines() if line.startswith("|")][len(headings) :]
    # A later section replaces an earlier one with the same title.
    rows = {each.split("|")[1]: each for each in (*known_rows, row)}
    texts = {each.partition("\n")[0]: each for each in (*others, "\n".join(_section(section)))}
    lines = [_INTRODUCTION, *headings, *rows.values(), "", _METHODOLOGY]
    return "\n".join([*lines, *(f"{text.rstrip()}\n" for text in texts.values())])


def _section(section: Section) -> list[str]:
    files = [
        (f"`{unit.name}`", unit.passed, unit.total - unit.passed, unit.total, _pass_rate(unit))
        for unit in section.units
    ]
    causes = Counter(map(cause_of, section.unexplained))
    lines = [f"## {section.title}", ""]
    if section.note:
        lines += [section.note, ""]
    lines += [*markdown_table(("file", "passed", "failed", "total", "pass rate"), files), ""]
    lines += _expected_failures(section)
    if not causes:
        return lines
    lines += ["Failures, grouped by their first error:", ""]
    lines += [*markdown_table(("cause", "tests"), causes.most_common()), ""]
    # The other causes quote a command or a reply, and need no details.
    others = [failure for failure in section.unexplained if not cause_of(failure).startswith("`")]
    if others:
        lines += [f"The {format_count(len(others), 'failure')} without an error reply:", ""]
        rows = [(_code(failure.name), _code(failure.message)) for failure in others]
        lines += [*markdown_table(("test", "message"), rows), ""]
    return lines


def _expected_failures(section: Section) -> list[str]:
    by_reason: dict[str, list[str]] = {}
    for failure in section.failures:
        if pattern := section.pattern_of(failure):
            by_reason.setdefault(section.reasons[pattern], []).append(_code(pattern))
    rows = [
        (", ".join(sorted(set(names))), len(names), reason) for reason, names in by_reason.items()
    ]
    return [*markdown_table(("tests", "failed", "reason"), rows), ""] if rows else []


def _code(text: str) -> str:
    """Formats text as a single line of inline code."""
    text = _NONDETERMINISTIC.sub("…", _WHERE.sub("", text))
    line = "".join(char if char.isprintable() else " " for char in " ".join(text.split()))
    if len(line) > _HEAD_CHARACTERS + _TAIL_CHARACTERS:
        line = f"{line[:_HEAD_CHARACTERS]}…{line[-_TAIL_CHARACTERS:]}"
    if not line:
        return "nothing"
    return f"`` {line} ``" if "`" in line else f"`{line}`"
