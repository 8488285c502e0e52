"""Formats the timeline of a simulation, with the application's commands between the events."""

from __future__ import annotations

from collections.abc import Sequence

from kvcluster.process.timeline import Event, is_notable
from kvcluster.testing.simulated.connections import Sent
from kvcluster.testing.simulated.interception import WALL_ORIGIN_US

# A summary has this many lines before and after each fault, and at the end.
_BEFORE, _AFTER, _LAST = 4, 10, 15
_MAX_FAULTS = 10


def timeline_lines(entries: Sequence[Sent | Event], *, full: bool) -> list[str]:
    """Returns all lines, or only those around the last faults and at the end.

    Entries with the same time keep their order.
    """
    rows = [
        (each.time_us if isinstance(each, Sent) else round(each.time * 1e6) - WALL_ORIGIN_US, each)
        for each in entries
        if full or isinstance(each, Sent) or each.node == 0 or is_notable(each)
    ]
    rows.sort(key=lambda row: row[0])
    faults = [at for at, (_, row) in enumerate(rows) if isinstance(row, Event) and row.node == 0]
    shown = set(range(0 if full else len(rows) - _LAST, len(rows)))
    shown.update(*(range(at - _BEFORE, at + _AFTER + 1) for at in faults[-_MAX_FAULTS:]))
    lines, omitted = [], 0
    for at, (time_us, row) in enumerate(rows):
        if at not in shown:
            omitted += 1
            continue
        if omitted:
            lines.append(f"{'':9} ({omitted} omitted)")
        lines.append(f"{time_us / 1e6:9.4f} {_describe(row)}")
        omitted = 0
    return lines


def _describe(row: Sent | Event) -> str:
    if isinstance(row, Event):
        return f"node {row.node}: {row.message}" if row.node else f"** {row.message}"
    return f"{row.sender.name}: {row.command} -> {_describe_reply(row.reply)}"


def _describe_reply(reply: bytes | None) -> str:
    if reply is None:
        return "(no reply)"
    lines = reply.split(b"\r\n")
    if lines[0] in (b"_", b"$-1", b"*-1"):
        return "nil"
    values = [
        line if previous.startswith(b"$") else line[1:]
        for previous, line in zip([b"", *lines], lines[:-1], strict=False)
        if previous.startswith(b"$") or not line.startswith((b"$", b"*", b"%", b"~"))
    ]
    text = repr(b" ".join(values))[2:-1] + "..." * bool(lines[-1])
    return f"[{text}]" if reply.startswith((b"*", b"%", b"~")) else text
