"""Streams by the ids of their messages, and consumer groups."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import chain
from typing import Any

from kvcluster import replies
from kvcluster.blocking import timeout_word
from kvcluster.commands import Command, blocking, done, is_one, reading, writing
from kvcluster.replies import Key, Reply, StreamEntry, Value, text
from kvcluster.shared_method import shared_method


@dataclass(frozen=True, slots=True)
class PendingEntry:
    """A message that `consumer` was given `idle` seconds ago and has not acknowledged."""

    id: str
    consumer: bytes
    idle: float
    deliveries: int


@dataclass(frozen=True, slots=True)
class Claimed:
    """What `xautoclaim` did.

    Attributes:
        next: where the next call goes on; "0-0" at the end.
        entries: the messages that were claimed.
        deleted: the ids of pending messages that the stream no longer has.
    """

    next: str
    entries: list[StreamEntry]
    deleted: list[str]


@dataclass(frozen=True, slots=True)
class GroupInfo:
    """A consumer group. `lag` counts the messages that it has yet to deliver, if that is known."""

    name: bytes
    consumers: int
    pending: int
    last_delivered_id: str
    lag: int | None


@dataclass(frozen=True, slots=True)
class ConsumerInfo:
    """A consumer, which was last served `idle` seconds ago."""

    name: bytes
    pending: int
    idle: float


class StreamGroups:
    """Streams by the ids of their messages, and consumer groups."""

    @shared_method
    def xadd_with_id(
        self, key: Key, fields: Mapping[Any, Value], id: str = "*", *, maxlen: int | None = None
    ) -> Command[str]:
        """Adds a message and returns its id, which "*" makes from the cluster's time."""
        trim = _option("MAXLEN", maxlen)
        return writing(text, "XADD", key, *trim, id, *chain.from_iterable(fields.items()))

    @shared_method
    def xdel(self, key: Key, *ids: str) -> Command[int]:
        """Deletes messages; how many there were."""
        return writing(int, "XDEL", key, *ids)

    @shared_method
    def xtrim(
        self, key: Key, *, maxlen: int | None = None, minid: str | None = None
    ) -> Command[int]:
        """Keeps the newest `maxlen` messages, or those from `minid` on; how many were deleted."""
        return writing(int, "XTRIM", key, *_option("MAXLEN", maxlen), *_option("MINID", minid))

    @shared_method
    def xsetid(self, key: Key, id: str) -> Command[None]:
        """Sets the last id: new messages get higher ones."""
        return writing(done, "XSETID", key, id)

    @shared_method
    def xgroup_create(self, key: Key, group: Value, after: str = "$") -> Command[None]:
        """Creates a group that reads what comes after an id, and the stream if it is missing.

        Raises:
            CommandError: `BUSYGROUP`, the group exists.
        """
        return writing(done, "XGROUP", "CREATE", key, group, after, "MKSTREAM")

    @shared_method
    def xgroup_setid(self, key: Key, group: Value, after: str) -> Command[None]:
        """Lets a group go on after another id."""
        return writing(done, "XGROUP", "SETID", key, group, after)

    @shared_method
    def xgroup_destroy(self, key: Key, group: Value) -> Command[bool]:
        """Removes a group; whether it existed."""
        return writing(is_one, "XGROUP", "DESTROY", key, group)

    @shared_method
    def xgroup_createconsumer(self, key: Key, group: Value, consumer: Value) -> Command[bool]:
        """Adds a consumer, as its first delivery would; whether it is new."""
        return writing(is_one, "XGROUP", "CREATECONSUMER", key, group, consumer)

    @shared_method
    def xgroup_delconsumer(self, key: Key, group: Value, consumer: Value) -> Command[int]:
        """Removes a consumer; how many pending messages were dropped with it."""
        return writing(int, "XGROUP", "DELCONSUMER", key, group, consumer)

    @shared_method
    def xreadgroup(
        self,
        group: Value,
        consumer: Value,
        after: Mapping[Any, str],
        *,
        count: int | None = None,
        noack: bool = False,
        block: float | None = None,
    ) -> Command[dict[bytes, list[StreamEntry]]]:
        """Gives messages to a consumer; they are pending until `xack`.

        Args:
            after: by stream, ">" for new messages, or an id for the consumer's pending ones after
                it. A pending message that was deleted comes without fields.
            count: at most so many from each stream.
            noack: new messages count as acknowledged at once.
            block: seconds to wait for a new message, or `math.inf`. Like `blpop` it is then not
                repeated when its node is lost: what it was given is found among the pending.
        """
        words: list[Value] = ["XREADGROUP", "GROUP", group, consumer, *_option("COUNT", count)]
        if noack:
            words.append("NOACK")
        if block is not None:
            words += ["BLOCK", round(float(timeout_word(block)) * 1000)]
        words += ["STREAMS", *after.keys(), *after.values()]
        return blocking(writing(replies.streams, *words))

    @shared_method
    def xack(self, key: Key, group: Value, *ids: str) -> Command[int]:
        """Acknowledges messages; how many of them were pending."""
        return writing(int, "XACK", key, group, *ids)

    @shared_method
    def xpending(
        self,
        key: Key,
        group: Value,
        *,
        start: str = "-",
        count: int = 100,
        consumer: Value | None = None,
    ) -> Command[list[PendingEntry]]:
        """The pending messages of a group, or of one consumer, from the id `start` on."""
        owner = [] if consumer is None else [consumer]
        return reading(_pending, "XPENDING", key, group, start, "+", count, *owner)

    @shared_method
    def xclaim(
        self, key: Key, group: Value, consumer: Value, *ids: str, min_idle: float
    ) -> Command[list[StreamEntry]]:
        """Takes over those of these messages that have been pending for `min_idle` seconds."""
        idle_ms = round(min_idle * 1000)
        return writing(replies.stream_entries, "XCLAIM", key, group, consumer, idle_ms, *ids)

    @shared_method
    def xautoclaim(
        self,
        key: Key,
        group: Value,
        consumer: Value,
        *,
        min_idle: float,
        start: str = "0-0",
        count: int = 100,
    ) -> Command[Claimed]:
        """Takes over up to `count` messages that have been pending for `min_idle` seconds."""
        idle_ms = round(min_idle * 1000)
        return writing(_claimed, "XAUTOCLAIM", key, group, consumer, idle_ms, start, "COUNT", count)

    @shared_method
    def xinfo_groups(self, key: Key) -> Command[list[GroupInfo]]:
        """The groups of a stream, by name."""
        return reading(_groups, "XINFO", "GROUPS", key)

    @shared_method
    def xinfo_consumers(self, key: Key, group: Value) -> Command[list[ConsumerInfo]]:
        """The consumers of a group, by name."""
        return reading(_consumers, "XINFO", "CONSUMERS", key, group)


def _option(name: str, value: Value | None) -> list[Value]:
    return [] if value is None else [name, value]


def _pending(reply: Reply) -> list[PendingEntry]:
    return [
        PendingEntry(text(message), consumer, idle_ms / 1000, deliveries)
        for message, consumer, idle_ms, deliveries in reply
    ]


def _claimed(reply: Reply) -> Claimed:
    cursor, entries, deleted = reply
    return Claimed(text(cursor), replies.stream_entries(entries), list(map(text, deleted)))


def _groups(reply: Reply) -> list[GroupInfo]:
    return [
        GroupInfo(
            row["name"],
            row["consumers"],
            row["pending"],
            text(row["last-delivered-id"]),
            row["lag"],
        )
        for row in map(replies.mapping, reply)
    ]


def _consumers(reply: Reply) -> list[ConsumerInfo]:
    return [
        ConsumerInfo(row["name"], row["pending"], row["idle"] / 1000)
        for row in map(replies.mapping, reply)
    ]
