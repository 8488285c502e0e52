"""Cluster events, parsed from the nodes' JSON logs."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from kvcluster.text.wording import nodes

_ELECTION_EVENTS = {"leader_lost", "election_timeout", "candidate", "became_leader"}
_PROBLEM_LEVELS = {"warning", "error", "critical"}
_SUMMARY_EVENTS = 20  # Of the faults, and as many of the nodes' events. Both fit on one screen.


@dataclass(frozen=True, slots=True, order=True)
class Event:
    """A logged event or an injected fault.

    Attributes:
        time: Seconds since the epoch.
        node: ID of the node that logged the event, or 0 for an injected fault.
        name: The event type, such as `killed`, `candidate` or `became_leader`.
        message: The log message.
        fields: All fields of the log line, such as `term` and `peer`.
    """

    time: float
    node: int
    name: str
    message: str
    fields: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)

    @property
    def term(self) -> int | None:
        term = self.fields.get("term")
        return None if term is None else int(term)


def parse_line(line: str) -> Event | None:
    """Parses a log line. Returns None unless it is a JSON event."""
    if not line.startswith("{"):
        return None
    try:
        fields = json.loads(line)
        return Event(
            time=datetime.fromisoformat(fields["time"]).timestamp(),
            node=int(fields["node"]),
            name=str(fields["event"]),
            message=str(fields["message"]),
            fields=fields,
        )
    except (ValueError, KeyError):
        return None  # The line was truncated by a crash, or has no event.


def read_log(log: Path) -> list[Event]:
    """Returns the events in one node's log, oldest first."""
    if not log.exists():
        return []
    with log.open(errors="replace") as lines:
        return [event for line in lines if (event := parse_line(line)) is not None]


def leaders_by_term(events: Sequence[Event]) -> dict[int, set[int]]:
    """Returns the nodes that became leader in each term. Raft allows at most one."""
    leaders: dict[int, set[int]] = {}
    for event in events:
        if event.name == "became_leader" and event.term is not None:
            leaders.setdefault(event.term, set()).add(event.node)
    return leaders


def leaders_text(leaders: Mapping[int, set[int]]) -> str:
    """Formats leaders as `term 2: node 1; term 3: nodes 1 and 2`."""
    return "; ".join(f"term {term}: {nodes(sorted(ids))}" for term, ids in leaders.items())


def timeline_text(events: Sequence[Event], started_at: float) -> str:
    """Formats one event per line, in seconds relative to the epoch time `started_at`."""
    return "".join(
        f"{event.time - started_at:9.3f} "
        f"{f'node {event.node}' if event.node else 'harness'}: {event.message}\n"
        for event in events
    )


def is_notable(event: Event) -> bool:
    """Returns whether a node's event is part of an election, a warning or an error."""
    return event.name in _ELECTION_EVENTS or event.fields.get("level") in _PROBLEM_LEVELS


def summary_text(events: Sequence[Event]) -> str:
    """Like `timeline_text`, but formats only the last faults, elections, warnings and errors."""
    faults = [event for event in events if event.node == 0]
    logged = list(filter(is_notable, events))
    shown = sorted(faults[-_SUMMARY_EVENTS:] + logged[-_SUMMARY_EVENTS:])
    omitted = len(faults) + len(logged) - len(shown)
    heading = f"({omitted} earlier events are omitted)\n" if omitted else ""
    return heading + timeline_text(shown, events[0].time if events else 0.0)
