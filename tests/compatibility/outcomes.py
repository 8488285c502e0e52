"""What a suite has told of its tests, and what that says beside the same run on Redis itself."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

# `broken` is a step outside of any test.
Result = Literal["passed", "failed", "left_out", "broken"]

_UNESCAPED = {"\\\\": "\\", "\\n": "\n", "\\r": "\r", "\\t": "\t"}
# redis-py leaves out the code `ERR`.
_ERROR_REPLY = re.compile(
    r"ResponseError: (.*)|([A-Z]{3,} .*)"
    r"|Expected '([A-Z]{3,} .*)' to match '.*|Expected '.*' to equal or match '([A-Z]{3,} .*)'",
    re.DOTALL,
)
_LOST = re.compile(r"I/O error|connection refused|ConnectionError|Connection closed", re.IGNORECASE)
_MISSING = re.compile(
    r"unknown command '(?P<name>[^']+)'|(?P<other>\w+) command doesn't exist", re.IGNORECASE
)
_MISSING_PART = re.compile(r"unknown subcommand '([^']+)'\. (\w+) has", re.IGNORECASE)
# Of a script Redis adds the digest and the line.
_VARIABLE = re.compile(r" script: [0-9a-f]{40}, on .*|'[^']*'|\"[^\"]*\"|\d+")
_CAUSE_CHARACTERS = 90

NO_REPLY = "no reply"
OTHER_RESULT = "another result than with Redis"


@dataclass(frozen=True)
class Outcome:
    """One test of a suite.

    Args:
        name: the file, `::`, and the name there. One that is there again has a number added.
    """

    name: str
    result: Result
    message: str = ""

    @property
    def unit(self) -> str:
        return self.name.partition("::")[0]


@dataclass(frozen=True)
class Unit:
    """One file of a suite. It has the tests that Redis itself passes."""

    name: str
    total: int
    failures: tuple[Outcome, ...]

    @property
    def passed(self) -> int:
        return self.total - len(self.failures)


def outcome_line(word: str, name: str, message: str = "") -> str:
    """A line for `read_outcomes`."""
    fields = (field.encode("unicode_escape").decode() for field in (word, name, message))
    return "\t".join(fields) + "\n"


def read_outcomes(text: str) -> list[Outcome]:
    """Reads the lines of `redis_suite.tcl` and `record_outcomes.py`."""
    found: list[Outcome] = []
    seen: Counter[str] = Counter()
    running: str | None = None
    silent = False
    for line in text.split("\n"):
        if line.count("\t") != 2:  # the last one may be cut off
            continue
        word, name, message = map(_unescaped, line.split("\t"))
        if word == "silent":
            silent = True
        elif word == "begun":
            if running is not None:  # the run was ended, and went on with another file
                found.append(_numbered(seen, running, "failed", NO_REPLY))
            running, silent = name, False
        elif word in ("passed", "failed", "left_out", "broken"):
            if silent:
                message = NO_REPLY
            found.append(_numbered(seen, name, word, message))
            running = None
    if running is not None:
        found.append(_numbered(seen, running, "failed", NO_REPLY))
    return found


def _unescaped(field: str) -> str:
    return re.sub(r"\\[\\nrt]", lambda match: _UNESCAPED[match[0]], field)


def _numbered(seen: Counter[str], name: str, result: str, message: str) -> Outcome:
    seen[name] += 1
    shown = name if seen[name] == 1 else f"{name} ({seen[name]})"
    return Outcome(shown, result, message)  # type: ignore[arg-type]


def wanted_tests(of_redis: Iterable[Outcome]) -> dict[str, list[str]]:
    """The tests that Redis itself passes, by file."""
    wanted: dict[str, list[str]] = {}
    for outcome in of_redis:
        if outcome.result == "passed":
            wanted.setdefault(outcome.unit, []).append(outcome.name)
    return wanted


def judge(name: str, wanted: Sequence[str], here: Iterable[Outcome]) -> Unit:
    """Counts the tests that pass here, too, and says why others do not. Where one was not even
    begun, the first broken step of its file is the reason."""
    found = {outcome.name: outcome for outcome in here}
    broken = [outcome.message for outcome in found.values() if outcome.result == "broken"]
    not_begun = broken[0] if broken else "it was not begun"
    failures = []
    for test in wanted:
        outcome = found.get(test, Outcome(test, "failed", not_begun))
        if outcome.result != "passed":
            failures.append(outcome)
    return Unit(name, len(wanted), tuple(failures))


def cause_of(outcome: Outcome) -> str:
    """What failures have in common, from the text of the error alone."""
    message = outcome.message
    if outcome.result == "left_out":
        return f"left out: {_general(message)}"
    if part := _MISSING_PART.search(message):
        return f"`{part[2].upper()} {part[1].upper()}` is missing"
    if missing := _MISSING.search(message):
        return f"`{(missing['name'] or missing['other']).upper()}` is missing"
    if message == NO_REPLY:
        return NO_REPLY
    if _LOST.search(message):
        return "connection lost"
    if reply := _ERROR_REPLY.match(message):
        return f"`{_general(reply[reply.lastindex or 0].removeprefix('ERR '))}`"
    return OTHER_RESULT


def _general(message: str) -> str:
    """The first line, without what differs from test to test."""
    line = _VARIABLE.sub("…", message.strip().partition("\n")[0]).replace("`", "'")
    return line if len(line) <= _CAUSE_CHARACTERS else f"{line[:_CAUSE_CHARACTERS]}…"
