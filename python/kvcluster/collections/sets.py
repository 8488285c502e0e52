"""Sets: members without an order, each of them once."""

from __future__ import annotations

from kvcluster.collections.overloaded import one_or_many, picking
from kvcluster.commands import Command, flags, is_one, optional_bytes, reading, writing
from kvcluster.replies import Key, Value
from kvcluster.scans import Page, iterator_of, page
from kvcluster.shared_method import shared_method


class Sets:
    """Sets: members without an order, each of them once."""

    @shared_method
    def sadd(self, key: Key, *members: Value) -> Command[int]:
        """Adds members; how many of them are new."""
        return writing(int, "SADD", key, *members)

    @shared_method
    def srem(self, key: Key, *members: Value) -> Command[int]:
        """Removes members; how many there were."""
        return writing(int, "SREM", key, *members)

    @shared_method
    def smembers(self, key: Key) -> Command[set[bytes]]:
        """All members."""
        return reading(set, "SMEMBERS", key)

    @shared_method
    def sismember(self, key: Key, member: Value) -> Command[bool]:
        """Whether the set has the member."""
        return reading(is_one, "SISMEMBER", key, member)

    @shared_method
    def smismember(self, key: Key, *members: Value) -> Command[list[bool]]:
        """Whether the set has each of the members, in their order."""
        return reading(flags, "SMISMEMBER", key, *members)

    @shared_method
    def scard(self, key: Key) -> Command[int]:
        """How many members there are."""
        return reading(int, "SCARD", key)

    @one_or_many
    def spop(self, key: Key, count: int | None = None) -> Command[bytes | list[bytes] | None]:
        """Takes any member away and gives it, None when there is none. With a `count`: a list of at
        most so many."""
        if count is None:
            return writing(optional_bytes, "SPOP", key)
        return writing(list, "SPOP", key, count)

    @one_or_many
    def srandmember(
        self, key: Key, count: int | None = None
    ) -> Command[bytes | list[bytes] | None]:
        """Any member, None when there is none. With a `count`: a list of at most so many; below 0:
        of exactly so many, in which a member may come again."""
        return picking("SRANDMEMBER", key, count)

    @shared_method
    def smove(self, source: Key, target: Key, member: Value) -> Command[bool]:
        """Moves a member to another set. False: it was not there."""
        return writing(is_one, "SMOVE", source, target, member)

    @shared_method
    def sinter(self, *keys: Key) -> Command[set[bytes]]:
        """The members that all of the sets have."""
        return reading(set, "SINTER", *keys)

    @shared_method
    def sintercard(self, *keys: Key, limit: int = 0) -> Command[int]:
        """How many members `sinter` would give. It stops counting at `limit`, unless that is 0."""
        return reading(int, "SINTERCARD", len(keys), *keys, "LIMIT", limit)

    @shared_method
    def sunion(self, *keys: Key) -> Command[set[bytes]]:
        """The members that any of the sets has."""
        return reading(set, "SUNION", *keys)

    @shared_method
    def sdiff(self, *keys: Key) -> Command[set[bytes]]:
        """The members of the first set that no other one has."""
        return reading(set, "SDIFF", *keys)

    @shared_method
    def sinterstore(self, target: Key, *keys: Key) -> Command[int]:
        """Puts what `sinter` would give in place of what `target` held; how many they are."""
        return writing(int, "SINTERSTORE", target, *keys)

    @shared_method
    def sunionstore(self, target: Key, *keys: Key) -> Command[int]:
        """Puts what `sunion` would give in place of what `target` held; how many they are."""
        return writing(int, "SUNIONSTORE", target, *keys)

    @shared_method
    def sdiffstore(self, target: Key, *keys: Key) -> Command[int]:
        """Puts what `sdiff` would give in place of what `target` held; how many they are."""
        return writing(int, "SDIFFSTORE", target, *keys)

    @shared_method
    def sscan(
        self, key: Key, *, cursor: int = 0, match: Key | None = None, count: int | None = None
    ) -> Command[Page[bytes]]:
        """As `scan`, of the members."""
        return page(list, "SSCAN", key, cursor, match=match, count=count)

    sscan_iter = iterator_of(sscan)
    """As `scan_iter`, of the members."""
