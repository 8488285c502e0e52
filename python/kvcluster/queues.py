"""Blocking pops, and publishing."""

from __future__ import annotations

import math

from kvcluster.blocking import timeout_word
from kvcluster.collections.lists import End, key_and_elements
from kvcluster.collections.overloaded import Scored
from kvcluster.collections.sorted_sets import Extreme, key_and_members
from kvcluster.commands import Command, blocking, done, optional_bytes, writing
from kvcluster.replies import Key, Reply, Value
from kvcluster.shared_method import shared_method


class Queues:
    """Blocking pops, and publishing.

    A pop takes from the first of its keys that has an element. It waits up to `timeout` seconds
    for one, on top of the client's own timeout, and then gives None. In a transaction it does not
    wait.

    Unlike other writes, a blocking pop is not repeated when its node is lost: it raises `Timeout`,
    and may have taken an element. So may one whose task is cancelled. `blmove` leaves that element
    where it can be found, and `kvstore --return-pops` puts it back unless its node confirms it.
    """

    @shared_method
    def blpop(self, *keys: Key, timeout: float = math.inf) -> Command[tuple[bytes, bytes] | None]:
        """Takes the first element of a list; the key and the element."""
        return blocking(writing(_element, "BLPOP", *keys, timeout_word(timeout)))

    @shared_method
    def brpop(self, *keys: Key, timeout: float = math.inf) -> Command[tuple[bytes, bytes] | None]:
        """Takes the last element of a list; the key and the element."""
        return blocking(writing(_element, "BRPOP", *keys, timeout_word(timeout)))

    @shared_method
    def blmove(
        self,
        source: Key,
        target: Key,
        from_end: End = "LEFT",
        to_end: End = "RIGHT",
        *,
        timeout: float = math.inf,
    ) -> Command[bytes | None]:
        """As `lmove`, but waits for an element."""
        words = source, target, from_end, to_end, timeout_word(timeout)
        return blocking(writing(optional_bytes, "BLMOVE", *words))

    @shared_method
    def bzpopmin(
        self, *keys: Key, timeout: float = math.inf
    ) -> Command[tuple[bytes, bytes, float] | None]:
        """Takes the member with the lowest score; the key, the member and its score."""
        return blocking(writing(_member, "BZPOPMIN", *keys, timeout_word(timeout)))

    @shared_method
    def bzpopmax(
        self, *keys: Key, timeout: float = math.inf
    ) -> Command[tuple[bytes, bytes, float] | None]:
        """Takes the member with the highest score; the key, the member and its score."""
        return blocking(writing(_member, "BZPOPMAX", *keys, timeout_word(timeout)))

    @shared_method
    def blmpop(
        self, *keys: Key, end: End = "LEFT", count: int = 1, timeout: float = math.inf
    ) -> Command[tuple[bytes, list[bytes]] | None]:
        """As `lmpop`, but waits for an element."""
        words = timeout_word(timeout), len(keys), *keys, end, "COUNT", count
        return blocking(writing(key_and_elements, "BLMPOP", *words))

    @shared_method
    def bzmpop(
        self, *keys: Key, end: Extreme = "MIN", count: int = 1, timeout: float = math.inf
    ) -> Command[tuple[bytes, list[Scored]] | None]:
        """As `zmpop`, but waits for a member."""
        words = timeout_word(timeout), len(keys), *keys, end, "COUNT", count
        return blocking(writing(key_and_members, "BZMPOP", *words))

    @shared_method
    def publish(self, channel: Key, message: Value) -> Command[None]:
        """Sends a message, once, to the subscribers of a channel on all nodes."""
        return writing(done, "PUBLISH", channel, message)


def _element(reply: Reply) -> tuple[bytes, bytes] | None:
    return None if reply is None else (bytes(reply[0]), bytes(reply[1]))


def _member(reply: Reply) -> tuple[bytes, bytes, float] | None:
    return None if reply is None else (bytes(reply[0]), bytes(reply[1]), float(reply[2]))
