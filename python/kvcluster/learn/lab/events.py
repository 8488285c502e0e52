"""Turns the nodes' log events and the user's actions into the page's event list."""

import itertools
from collections import deque

from kvcluster.learn.lab.names import NodeNames
from kvcluster.learn.lab.view import Json
from kvcluster.process.timeline import Event

MAX_EVENTS = 200
# A node without a majority logs these several times a second, as it does the pre-votes.
_RETRIES = {"election_timeout", "pre_candidate", "vote_refused", "became_follower"}
_CAUSES = {"leader_lost", "election_timeout", "asked_to_campaign"}


class EventList:
    """The newest events, and what they say about the elections.

    Attributes:
        term_starts: The index of the no-op entry with which each term's leader began.
    """

    def __init__(self, start_time: float, names: NodeNames) -> None:
        self.term_starts: dict[int, int] = {}
        self._start_time = start_time
        self._names = names
        self._events: deque[Json] = deque(maxlen=MAX_EVENTS)
        self._numbers = itertools.count()
        self._shown_retries: set[tuple[object, ...]] = set()  # Since the last action.
        self._causes: dict[int, str] = {}  # Why each node without a leader began to campaign.
        self._election = ""

    def json(self) -> Json:
        """Returns the events and a summary of the last election."""
        return {"events": list(self._events), "election": self._election}

    def add(self, text: str, node: int, wall_time: float, kind: str = "") -> None:
        """Appends an event. The page emphasizes the kinds `action` and `election`."""
        number, at = next(self._numbers), round(wall_time - self._start_time, 3)
        self._events.append({"number": number, "at": at, "node": node, "text": text, "kind": kind})

    def add_action(self, text: str, wall_time: float) -> None:
        """Appends an action of the user, which has the node 0."""
        self.add(text, 0, wall_time, "action")
        self._shown_retries.clear()

    def add_logged(self, event: Event) -> None:
        """Appends an event from a node's log, unless it repeats a retry."""
        self._follow_election(event)
        if event.name in _RETRIES or event.fields.get("detail") == "pre-vote":
            retry = (event.node, event.name, event.term, event.fields.get("peer"))
            if retry in self._shown_retries:
                return
            self._shown_retries.add(retry)
        # The message lists three ports, and the user can connect to only one.
        text = f"listening on port {event.fields['clients']}" if event.name == "listening" else ""
        kind = "election" if event.name in {*_CAUSES, "became_leader"} else ""
        self.add(text or self._names.apply(event.message), event.node, event.time, kind)

    def _follow_election(self, event: Event) -> None:
        has_leader = event.name == "became_follower" and event.fields.get("peer")
        if has_leader or event.name == "listening":
            self._causes.pop(event.node, None)
        elif event.name in _CAUSES:
            self._causes.setdefault(event.node, event.message)
        elif event.name == "became_leader" and event.term:
            cause = self._causes.pop(event.node, None)
            if event.term > max(self.term_starts, default=0):  # Logs are read one after another.
                self._election = f"Node {event.node} won term {event.term}."
                self._election += f" Cause: {cause}." if cause else ""
            # The value is the leader's last index before it appends its no-op.
            self.term_starts[event.term] = int(event.fields["value"]) + 1
