"""The faults and other actions that a test has applied to its cluster."""

from __future__ import annotations

from kvcluster.process.timeline import Event
from kvcluster.testing import clock

# The faults that last, and the actions that end them.
_ENDED_BY = {
    **dict.fromkeys(["killed", "terminated"], ("restarted",)),
    "paused": ("resumed", "killed", "terminated"),
    **dict.fromkeys(["partitioned", "cut", "ring", "degraded"], ("healed", "healed_links")),
    **dict.fromkeys(["delayed_connections", "silenced_connections"], ("healed",)),
    **dict.fromkeys(["slow_disk", "hung_disk", "short_writes"], ("healed", "healed_disk")),
    "full_disk": ("healed", "healed_disk", "freed_disk"),
}


class ActionLog:
    """The harness's part of the timeline, across all tests that share the cluster."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self._test_start: Event | None = None

    def add(self, time: float, node: int, name: str, message: str) -> None:
        """`node` is 0 if the action concerns all nodes."""
        self.events.append(Event(time, 0, name, message, {"peer": node}))

    def begin_test(self) -> None:
        """Makes the report of a failure omit everything so far, except the faults that last."""
        lasting: list[Event] = []
        for action in self.events:
            node = action.fields.get("peer")
            lasting = [
                fault
                for fault in lasting
                if action.name not in _ENDED_BY[fault.name] or node not in (0, fault.fields["peer"])
            ]
            if action.name in _ENDED_BY:
                lasting.append(action)
        faults = "; ".join(dict.fromkeys(fault.message for fault in lasting))
        message = "the test starts" + (f" with earlier faults: {faults}" if faults else "")
        self._test_start = Event(clock.wall(), 0, "test_started", message)

    def of_test(self, timeline: list[Event]) -> list[Event]:
        """Returns the part of a timeline since `begin_test`."""
        if (start := self._test_start) is None:
            return timeline
        return [start, *(event for event in timeline if event.time >= start.time)]
