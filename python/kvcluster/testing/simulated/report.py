"""Formats the timeline of a simulation, with the application's commands between the events."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from itertools import islice
from pathlib import PurePath

from kvcluster._core.resp import keys_of
from kvcluster.process.timeline import Event, is_notable
from kvcluster.testing.command_faults import Command
from kvcluster.testing.conversation import STREAMING
from kvcluster.testing.simulated.connections import Sent
from kvcluster.testing.simulated.interception import WALL_ORIGIN_US

# A summary follows a task, a key or the nodes for this many lines before and after a fault.
_BEFORE, _AFTER = 3, 6
_LAST = 10
_MAX_FAULTS = 10
_MIN_FOLDED = 3  # A command that is sent twice is rather a retry than a poll.


def timeline_lines(entries: Iterable[Sent | Event]) -> list[str]:
    """Returns all lines. Entries with the same time keep their order."""
    return [_format([each]) for each in sorted(entries, key=_seconds)]


def summary_lines(entries: Iterable[Sent | Event], hit: Container[Command]) -> list[str]:
    """Returns the last faults, what the tasks and keys that they hit did then, and the end."""
    notable = [
        each for each in entries if isinstance(each, Sent) or not each.node or is_notable(each)
    ]
    series = _fold(sorted(notable, key=_seconds), hit)
    rows = [each[0] for each in series]
    keys = [set(keys_of(row.command.words) if isinstance(row, Sent) else ()) for row in rows]
    senders = [row.sender if isinstance(row, Sent) else None for row in rows]
    shown = set(range(len(rows) - _LAST, len(rows)))

    def follow(start: int, is_related: Callable[[int, int], object]) -> None:
        for side, count in (range(start, -1, -1), _BEFORE), (range(start, len(rows)), _AFTER):
            shown.update(islice((at for at in side if is_related(start, at)), count + 1))

    faults = [at for at, row in enumerate(rows) if isinstance(row, Event) and not row.node]
    for at in faults[-_MAX_FAULTS:]:
        shown.update((at - 1, at + 1))
        follow(at, lambda _, other: senders[other] is None)
    hits = [
        at
        for at, row in enumerate(rows[: max(faults, default=0)])
        if isinstance(row, Sent)
        and (row.command in hit or not _has_reply(row))
        and row.command.name not in STREAMING
    ]
    for at in hits[-_MAX_FAULTS:]:
        follow(at, lambda one, other: senders[one] is senders[other])
        follow(at, lambda one, other: keys[one] & keys[other])
    lines, omitted = [], 0
    for at, each in enumerate(series):
        if at not in shown:
            omitted += len(each)
            continue
        if omitted:
            lines.append(f"{'':9} ({omitted} omitted)")
        lines.append(_format(each))
        omitted = 0
    return lines


def _fold(rows: Sequence[Sent | Event], hit: Container[Command]) -> list[list[Sent | Event]]:
    """Joins the repetitions of a poll between two faults. Returns one list for each line."""
    series: list[list[int]] = []
    polls: dict[object, tuple[object, list[int]]] = {}
    for at, row in enumerate(rows):
        if isinstance(row, Sent) and row.command not in hit and _has_reply(row):
            poll = row.sender, row.place, *keys_of(row.command.words)
            # A poll that finds nothing may have the time or a new token among its arguments.
            reply = _describe_reply(row.reply or b"")
            result = reply, reply in ("nil", "[]") or row.command.words
            if poll not in polls or polls[poll][0] != result:
                polls[poll] = result, []
                series.append(polls[poll][1])
            polls[poll][1].append(at)
        else:
            series.append([at])
            if isinstance(row, Event) and not row.node:
                polls.clear()
    lines = [each for each in series if len(each) >= _MIN_FOLDED]
    lines += [[at] for each in series if len(each) < _MIN_FOLDED for at in each]
    return [[rows[at] for at in each] for each in sorted(lines)]


def _seconds(row: Sent | Event) -> float:
    return (row.time_us if isinstance(row, Sent) else round(row.time * 1e6) - WALL_ORIGIN_US) / 1e6


def _has_reply(sent: Sent) -> bool:
    return sent.reply is not None and sent.socket.bytes_read >= sent.reply_end


def _format(series: Sequence[Sent | Event]) -> str:
    row = series[0]
    if isinstance(row, Event):
        text = f"node {row.node}: {row.message}" if row.node else f"** {row.message}"
    else:
        text = f"{row.sender.name}: {row.command}{_describe_outcome(row)}"
        if len(series) > 1:
            text += f" ({len(series)} times until {_seconds(series[-1]):.4f})"
        if line := row.callers.application or row.callers.innermost:
            text += f"  # {PurePath(line.file).name}:{line.number}"
    return f"{_seconds(row):9.4f} {text}"


def _describe_outcome(sent: Sent) -> str:
    if not sent.was_sent:
        return " -> (not sent)"
    if sent.reply is None:
        return "" if sent.command.name in STREAMING else " -> (no reply)"
    if _has_reply(sent):
        return f" -> {_describe_reply(sent.reply)}"
    return " -> (no reply)" + " but executed" * (not sent.reply.startswith((b"-", b"+QUEUED")))


def _describe_reply(reply: bytes) -> str:
    lines = reply.split(b"\r\n")
    if lines[0] in (b"_", b"$-1", b"*-1"):
        return "nil"
    values = [
        line if previous.startswith(b"$") else line[1:]
        for previous, line in zip([b"", *lines], lines[:-1] or lines, strict=False)
        if previous.startswith(b"$") or not line.startswith((b"$", b"*", b"%", b"~"))
    ]
    text = repr(b" ".join(values))[2:-1] + "..." * bool(lines[-1])
    return f"[{text}]" if reply.startswith((b"*", b"%", b"~")) else text
