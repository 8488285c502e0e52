"""Converts node statuses to the JSON that the page renders. Performs no I/O."""

import itertools
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from kvcluster.client.replies import NodeStatus, mapping, text
from kvcluster.learn.lab.terms import TermHistory

Json: TypeAlias = dict[str, Any]

LOG_COLUMNS = 18
_MIN_TAIL_COLUMNS = 8
_CHECKSUM_DIGITS = 8


@dataclass(slots=True)
class NodeView:
    """The known state of one node.

    Attributes:
        condition: `running`, `paused`, `down` or `unresponsive`.
        membership: Its role in the `Roster`, or `joining`.
        status: The last status received, which is kept while the node is down.
    """

    id: int
    address: str
    condition: str = "unresponsive"
    membership: str = "voter"
    status: NodeStatus | None = None
    terms: TermHistory = field(default_factory=TermHistory)

    def update(self, status: NodeStatus) -> None:
        """Records a new status."""
        self.status = status
        last_term = int(mapping(status.fields["raft"])["last_term"])
        self.terms.update(status.last_index, last_term, status.commit_index)

    def json(self, columns: Sequence[int], term_starts: Mapping[int, int]) -> Json:
        """Returns the node's JSON. See `log_columns` and `TermHistory.term_at`."""
        result: Json = {"id": self.id, "condition": self.condition}
        result |= {"port": int(self.address.rpartition(":")[2]), "membership": self.membership}
        status = self.status
        if status is None:
            return result | {"role": "", "log": []}
        durable = int(mapping(status.fields["raft"])["durable_index"])
        state = mapping(status.fields["state"])
        terms = {index: self.terms.term_at(index, term_starts) for index in columns}
        return result | {
            "role": status.role if status.phase == "serving" else status.phase,
            "ready": status.is_leader,
            "term": status.term,
            "leader": status.leader,
            "commit": status.commit_index,
            "applied": status.applied_index,
            "durable": durable,
            "last": status.last_index,
            "keys": status.keys,
            "hash_index": int(state["index"]),
            "hash": text(state["state"])[:_CHECKSUM_DIGITS],
            "why": status.message if self.condition == "running" else "",
            "log": [
                {
                    "index": index,
                    "term": term,
                    "state": _entry_state(index, status.last_index, durable, status.commit_index),
                    "noop": term is not None and term_starts.get(term) == index,
                }
                for index, term in terms.items()
            ],
        }


def log_columns(nodes: Iterable[NodeView]) -> list[int]:
    """Selects the indices of the log table, in ascending order.

    The table shows the entries around each node's commit index and last index, where logs lag or
    diverge. The newest entries fill the remaining columns.
    """
    statuses = [node.status for node in nodes if node.status]
    newest = max((status.last_index for status in statuses), default=0)
    columns: set[int] = set()
    for status in statuses:
        for boundary in (status.commit_index, status.last_index):
            columns.update(range(max(1, boundary - 1), min(boundary + 2, newest) + 1))
    for index in range(newest, 0, -1):
        if len(columns) >= LOG_COLUMNS and newest - index >= _MIN_TAIL_COLUMNS:
            break
        columns.add(index)
    return sorted(columns)


def advance_leader(nodes: Sequence[NodeView]) -> None:
    """Advances the leader's indices to those of its followers.

    The nodes are polled at slightly different times, so a follower can appear to be ahead.
    """
    leader_view = next((node for node in nodes if node.id == leader_id(nodes)), None)
    if leader_view is None or leader_view.status is None:
        return
    same_term = [
        status for status in _live_statuses(nodes) if status.term == leader_view.status.term
    ]
    last = max(status.last_index for status in same_term)
    commit = max(status.commit_index for status in same_term)
    leader_view.update(replace(leader_view.status, last_index=last, commit_index=commit))


def _live_statuses(nodes: Iterable[NodeView]) -> list[NodeStatus]:
    return [node.status for node in nodes if node.condition == "running" and node.status]


def _entry_state(index: int, last: int, durable: int, commit: int) -> str:
    if index > last:
        return "missing"
    if index <= commit:
        return "committed"
    return "durable" if index <= durable else "appended"


def links(nodes: Sequence[NodeView], cut: Iterable[tuple[int, int]]) -> list[Json]:
    """Describes each pair of nodes. A pair is cut if `cut` has it in either direction."""
    cut_links = set(cut)
    result = []
    for first, second in itertools.combinations(nodes, 2):
        pair = (first.id, second.id)
        reports = [
            connected
            for source, target in ((first, second), (second, first))
            if (connected := _peer_status(source, target.id).get("connected")) is not None
        ]
        link: Json = {
            "nodes": pair,
            "cut": pair in cut_links or pair[::-1] in cut_links,
            "connected": bool(reports) and all(reports),
            "from": 0,
            "entries": 0,
            "bytes": 0,
        }
        for source, target in ((first, second), (second, first)):
            peer = _peer_status(source, target.id)
            if source.status is not None and source.status.is_leader and "match_index" in peer:
                link["from"] = source.id
                if peer["connected"]:
                    link["bytes"] = int(peer["inflight_bytes"])
                    link["entries"] = max(0, int(peer["next_index"]) - 1 - int(peer["match_index"]))
                # A new leader has no match index for a dead node, so use its last commit index.
                committed = target.status.commit_index if target.status is not None else 0
                matched = max(int(peer["match_index"]), committed)
                link["behind"] = max(0, source.status.last_index - matched)
        result.append(link)
    return result


def _peer_status(source: NodeView, target: int) -> Mapping[str, Any]:
    if source.status is None or source.condition != "running":
        return {}
    members = [mapping(member) for member in source.status.fields["members"]]
    return next((member for member in members if int(member["id"]) == target), {})


def leader_id(nodes: Iterable[NodeView]) -> int:
    """Returns the id of the ready leader with the highest term, or 0 if there is none."""
    leaders = [status for status in _live_statuses(nodes) if status.is_leader]
    return max(leaders, key=lambda status: status.term).id if leaders else 0


def compare_checksums(nodes: Sequence[NodeView]) -> Json:
    """Compares the checksums. The kind is `equal`, `lagging`, `differ`, `single` or `none`."""
    states = {status.id: mapping(status.fields["state"]) for status in _live_statuses(nodes)}
    digests = {node: (int(s["index"]), text(s["state"])) for node, s in states.items() if s}
    if not digests:
        return {"kind": "none", "text": "no node is responding"}
    if len(nodes) == 1:
        return {"kind": "single", "text": f"only node {nodes[0].id} is a member"}
    if len(digests) == 1:
        return {"kind": "none", "text": f"only node {next(iter(digests))} is responding"}
    indices = {index for index, _ in digests.values()}
    if len(set(digests.values())) == 1:
        quantifier = "all" if len(digests) == len(nodes) else f"{len(digests)} of"
        summary = f"{quantifier} {len(nodes)} nodes have the same checksum at index {indices.pop()}"
        return {"kind": "equal", "text": summary, "nodes": len(digests)}
    if len(indices) < len(set(digests.values())):
        return {"kind": "differ", "text": "checksums differ at the same index: a node is corrupt"}
    return {"kind": "lagging", "text": f"applied indices: {min(indices)} to {max(indices)}"}
