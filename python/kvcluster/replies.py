"""Values that commands answer with, and how they are read out of RESP replies.

Sizes are bytes, times are seconds unless a name ends in `_ms`. All values are immutable.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from kvcluster.errors import Corruption

# What the parser makes of RESP2 and RESP3. Errors never get here; they are raised.
Reply: TypeAlias = Any
Key: TypeAlias = str | bytes
Value: TypeAlias = str | bytes | int


@dataclass(frozen=True, slots=True)
class Versioned:
    """A value with the revision of the write that made it: that write's index in the log."""

    value: bytes
    revision: int


@dataclass(frozen=True, slots=True)
class KeyValue:
    """One record of a range."""

    key: bytes
    value: bytes
    revision: int


@dataclass(frozen=True, slots=True)
class StreamEntry:
    """A message of a stream.

    Attributes:
        id: as Redis writes it, such as "0-7" or "1700000000000-0".
        fields: what it says, by name.
    """

    id: str
    fields: Mapping[bytes, bytes]

    @property
    def sequence(self) -> int:
        """Its number, in a stream that `xadd` fills: 1 for the first message, and so on."""
        return sequence(self.id)


@dataclass(frozen=True, slots=True)
class StreamInfo:
    """What a stream holds: `length` messages, the newest of which is, or was, `last_id`."""

    length: int
    last_id: str

    @property
    def last_sequence(self) -> int:
        """The number of the newest message, in a stream that `xadd` fills."""
        return sequence(self.last_id)


@dataclass(frozen=True, slots=True)
class Change:
    """A change of a key, as a watch sees it.

    Attributes:
        revision: of the entry of the log that made it; changes of one entry share it.
        kind: `put`: it was written, or its expiry changed. `delete`. `expire`: its time was over.
            `stream`: a message was added to the stream, or the stream was trimmed. `change`: a
            hash, list, set or sorted set was written.
        key: the whole key.
        value: what was put; of a stream the id of its newest message; of a `change` the type of the
            key: `hash`, `list`, `set` or `zset`; otherwise None. A `put` of a string longer than
            32 KiB also has None: read the key to get its value. An empty string is `b""`.
    """

    revision: int
    kind: str
    key: bytes
    value: bytes | None


@dataclass(frozen=True, slots=True)
class StateHash:
    """A node's digests after it has applied the entry at `index`.

    Two nodes are equal when all four fields are; at different indices nothing can be said.

    Attributes:
        index: of the newest applied entry.
        history: hex BLAKE2b-256 of all entries so far.
        state: hex BLAKE2b-256 root of the incremental multiset hash over all records.
        keys: how many keys there are.
    """

    index: int
    history: str
    state: str
    keys: int


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """What a node says about itself, and what it sees of the others.

    Attributes:
        id: of the node.
        phase: `serving`, or why it does not: `bootstrapping`, `repairing`, `stopping`, `ended`.
        role: `leader`, `pre-candidate`, `candidate` or `follower`.
        ready: it leads and may serve: its first entry is committed.
        leader: the id of the leader it follows; 0 when it knows none.
        term: its current term.
        commit_index: entries up to here are committed, as far as it knows.
        applied_index: entries up to here are in its state.
        first_index: of its log in memory; what was before is in its checkpoint.
        last_index: of its log.
        keys: how many keys it holds.
        why: in plain words, why there is no leader or why a write waits; may be empty.
        fields: everything the node said, by name.
    """

    id: int
    phase: str
    role: str
    ready: bool
    leader: int
    term: int
    commit_index: int
    applied_index: int
    first_index: int
    last_index: int
    keys: int
    why: str
    fields: Mapping[str, Reply] = field(repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Member:
    """One member of the cluster.

    Attributes:
        id: of the node.
        role: `voter`; `learner`: it receives the log, and becomes a voter by itself; `incoming` or
            `outgoing` while the voters change.
        address: `host:port` where its peers reach it.
        client_address: `host:port` for clients; empty: not heard of yet.
        connected: as the node that was asked sees it.
        leads: it is the leader.
    """

    id: int
    role: str
    address: str
    client_address: str
    connected: bool
    leads: bool


@dataclass(frozen=True, slots=True)
class UpgradeStatus:
    """From one feature level of the cluster to the next.

    Attributes:
        level: what all nodes use now.
        next: the highest that the program of any member knows; `level`: there is none.
        missing: why the cluster cannot go on to `next`, in sentences; empty: it can.
    """

    level: int
    next: int
    missing: tuple[str, ...]


def text(reply: Reply) -> str:
    """A string, simple or bulk."""
    if isinstance(reply, bytes):
        return reply.decode("utf-8", "replace")
    return str(reply)


def mapping(reply: Reply) -> dict[str, Reply]:
    """A map: RESP3 has a type for it, RESP2 sends names and values in turn."""
    if isinstance(reply, dict):
        return {text(name): value for name, value in reply.items()}
    if isinstance(reply, list) and len(reply) % 2 == 0:
        names = [text(name) for name in reply[::2]]
        return dict(zip(names, reply[1::2], strict=True))
    raise Corruption(f"a map was expected, the node answered {reply!r}")


def state_hash(reply: Reply) -> StateHash:
    """The answer to KV.HASH."""
    fields = mapping(reply)
    return StateHash(
        index=int(fields["index"]),
        history=text(fields["history"]),
        state=text(fields["state"]),
        keys=int(fields["keys"]),
    )


def node_status(reply: Reply) -> NodeStatus:
    """The answer to KV.STATUS."""
    fields = mapping(reply)
    raft = mapping(fields["raft"])
    return NodeStatus(
        id=int(fields["id"]),
        phase=text(fields["phase"]),
        role=text(fields["role"]),
        ready=bool(fields["ready"]),
        leader=int(fields["leader"]),
        term=int(raft["term"]),
        commit_index=int(raft["commit_index"]),
        applied_index=int(raft["applied_index"]),
        first_index=int(raft["first_index"]),
        last_index=int(raft["last_index"]),
        keys=int(mapping(fields["state"])["keys"]),
        why=text(fields["why"]),
        fields=fields,
    )


def members(reply: Reply) -> list[Member]:
    """The answer to KV.MEMBER LIST."""
    return [
        Member(
            id=int(fields["id"]),
            role=text(fields["role"]),
            address=text(fields["address"]),
            client_address=text(fields["client-address"]),
            connected=bool(fields["connected"]),
            leads=bool(fields["leader"]),
        )
        for fields in map(mapping, reply)
    ]


def upgrade_status(reply: Reply) -> UpgradeStatus:
    """The answer to KV.UPGRADE STATUS."""
    fields = mapping(reply)
    return UpgradeStatus(
        level=int(fields["level"]),
        next=int(fields["next"]),
        missing=tuple(map(text, fields["missing"])),
    )


def key_values(reply: Reply) -> list[KeyValue]:
    """The answer to KV.RANGE."""
    return [KeyValue(bytes(key), bytes(value), int(revision)) for key, value, revision in reply]


def versioned(reply: Reply) -> Versioned | None:
    """The answer to KV.GET."""
    if reply is None:
        return None
    value, revision = reply
    return Versioned(bytes(value), int(revision))


def sequence(reply: Reply) -> int:
    """The `n` of an id `0-n`, or the first part of any other id."""
    first, second = map(int, text(reply).split("-"))
    return first or second


def stream_entries(reply: Reply) -> list[StreamEntry]:
    """The answer to XRANGE."""
    return [
        StreamEntry(
            text(entry), dict(zip(fields[::2], fields[1::2], strict=True)) if fields else {}
        )
        for entry, fields in reply
    ]


def streams(reply: Reply) -> dict[bytes, list[StreamEntry]]:
    """The answer to XREAD: a map in RESP3, pairs in RESP2, nil when there is nothing new."""
    if reply is None:
        return {}
    pairs = reply.items() if isinstance(reply, dict) else reply
    return {bytes(key): stream_entries(entries) for key, entries in pairs}


def stream_info(reply: Reply) -> StreamInfo:
    """The answer to XINFO STREAM."""
    fields = mapping(reply)
    return StreamInfo(int(fields["length"]), text(fields["last-generated-id"]))
