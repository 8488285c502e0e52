"""The immutable results of kvcluster's own commands, and their parsers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from kvcluster.client.directory import Address
from kvcluster.errors import Corruption

# A parsed RESP2 or RESP3 value.
Reply: TypeAlias = Any
Key: TypeAlias = str | bytes
Value: TypeAlias = str | bytes | int | float


@dataclass(frozen=True, slots=True)
class Versioned:
    """A value and its revision, which is the log index of the write that stored it."""

    value: bytes
    revision: int


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A key with its value and revision, as returned by `range`."""

    key: bytes
    value: bytes
    revision: int


@dataclass(frozen=True, slots=True)
class Change:
    """A change of a key, as reported by a watch.

    Attributes:
        revision: The log index of the write. All changes of a transaction have the same revision.
        kind: `put` if a string was written or its expiry changed, `delete`, `expire`, `stream` if a
            stream was appended to or trimmed, or `change` for a hash, list, set or sorted set.
        key: The whole key, including the prefix.
        value: For `put`, the string, or None if it is longer than 32 KiB. For `stream`, the id of
            the newest entry. For `change`, the type: `hash`, `list`, `set` or `zset`. Otherwise
            None.
    """

    revision: int
    kind: str
    key: bytes
    value: bytes | None


@dataclass(frozen=True, slots=True)
class Checksums:
    """The checksums that a node updates with every write. Compare nodes only at the same index.

    Attributes:
        index: The index of the last applied entry.
        history: The checksum of all applied entries, in hex.
        state: The checksum of all records, in hex.
        keys: The number of keys.
    """

    index: int
    history: str
    state: str
    keys: int


@dataclass(frozen=True, slots=True)
class StateHash:
    """The cryptographic hash of a node's data, which the node computes on request.

    Attributes:
        index: The index of the last applied entry.
        state: The BLAKE2b-256 of all records in key order, in hex.
        keys: The number of keys.
    """

    index: int
    state: str
    keys: int


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """The status of a node.

    Attributes:
        id: The node id.
        phase: `serving`, `bootstrapping`, `repairing`, `fenced`, `stopping` or `ended`.
        role: `leader`, `pre-candidate`, `candidate` or `follower`.
        ready: Whether it is serving, has a leader and is caught up.
        is_leader: Whether it is the leader and has committed an entry of its term.
        leader: The id of its leader, or 0 if it knows none.
        term: Its current term.
        commit_index: The highest index that it knows to be committed.
        applied_index: The index of the last applied entry.
        first_index: The first index of its log in memory. The checkpoint covers earlier entries.
        last_index: The last index of its log.
        keys: The number of keys.
        message: A description of its state and problems, such as why there is no leader.
        fields: All fields of `KV.STATUS`, by name.
    """

    id: int
    phase: str
    role: str
    ready: bool
    is_leader: bool
    leader: int
    term: int
    commit_index: int
    applied_index: int
    first_index: int
    last_index: int
    keys: int
    message: str
    fields: Mapping[str, Reply] = field(repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Member:
    """A member of the cluster.

    Attributes:
        id: The node id.
        role: `voter`, `learner` (promoted automatically once it has caught up), or `incoming` or
            `outgoing` during a membership change.
        address: The `host:port` for peers.
        client_address: The `host:port` for clients, or empty if it is not known yet.
        connected: Whether the queried node is connected to it.
        is_leader: Whether it is the leader.
    """

    id: int
    role: str
    address: str
    client_address: str
    connected: bool
    is_leader: bool


def text(reply: Reply) -> str:
    """Decodes a reply as UTF-8, replacing invalid bytes."""
    if isinstance(reply, bytes):
        return reply.decode("utf-8", "replace")
    return str(reply)


def mapping(reply: Reply) -> dict[str, Reply]:
    """Parses a RESP3 map, or a RESP2 array of alternating names and values."""
    if isinstance(reply, dict):
        return {text(name): value for name, value in reply.items()}
    if isinstance(reply, list) and len(reply) % 2 == 0:
        names = [text(name) for name in reply[::2]]
        return dict(zip(names, reply[1::2], strict=True))
    raise Corruption(f"expected a map, but the node replied {reply!r}")


def state_hash(reply: Reply) -> StateHash:
    """Parses the reply to KV.HASH FULL."""
    index, state, keys = reply
    return StateHash(index=int(index), state=text(state), keys=int(keys))


def checksums(reply: Reply) -> Checksums:
    """Parses the reply to KV.HASH."""
    fields = mapping(reply)
    return Checksums(
        index=int(fields["index"]),
        history=text(fields["history"]),
        state=text(fields["state"]),
        keys=int(fields["keys"]),
    )


def node_status(reply: Reply) -> NodeStatus:
    """Parses the reply to KV.STATUS."""
    fields = mapping(reply)
    raft = mapping(fields["raft"])
    return NodeStatus(
        id=int(fields["id"]),
        phase=text(fields["phase"]),
        role=text(fields["role"]),
        ready=bool(fields["ready"]),
        is_leader=bool(fields["is_leader"]),
        leader=int(fields["leader"]),
        term=int(raft["term"]),
        commit_index=int(raft["commit_index"]),
        applied_index=int(raft["applied_index"]),
        first_index=int(raft["first_index"]),
        last_index=int(raft["last_index"]),
        keys=int(mapping(fields["state"])["keys"]),
        message=text(fields["message"]),
        fields=fields,
    )


def members(reply: Reply) -> list[Member]:
    """Parses the reply to KV.MEMBER LIST."""
    return [
        Member(
            id=int(fields["id"]),
            role=text(fields["role"]),
            address=text(fields["address"]),
            client_address=text(fields["client-address"]),
            connected=bool(fields["connected"]),
            is_leader=bool(fields["leader"]),
        )
        for fields in map(mapping, reply)
    ]


def key_values(reply: Reply) -> list[KeyValue]:
    """Parses the reply to KV.RANGE."""
    return [KeyValue(key, value, int(revision)) for key, value, revision in reply]


def versioned(reply: Reply) -> Versioned | None:
    """Parses the reply to KV.GET."""
    if reply is None:
        return None
    value, revision = reply
    return Versioned(value, int(revision))


def node_addresses(reply: Reply) -> list[Address]:
    """Parses the reply to KV.NODES. The leader comes first. An error gives no nodes."""
    if not isinstance(reply, list):
        return []
    return [(text(host), int(port)) for host, port in reply]
