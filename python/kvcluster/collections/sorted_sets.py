"""Sorted sets: members in the order of their scores, each of them once."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal, TypeAlias

from kvcluster.collections.overloaded import (
    Aggregate,
    Bound,
    Scored,
    by_rank,
    by_score,
    combined,
    difference,
    one_or_many,
    picking,
)
from kvcluster.commands import Command, optional_float, optional_int, reading, writing
from kvcluster.replies import Key, Reply, Value
from kvcluster.scans import Page, in_pairs, iterator_of, page
from kvcluster.shared_method import shared_method

Extreme: TypeAlias = Literal["MIN", "MAX"]


class SortedSets:
    """Sorted sets: members in the order of their scores, each of them once.

    The lowest score has the rank 0, the highest one -1. Equal scores are sorted by member. A range
    of scores includes both ends; `"(5"` leaves out the 5, `"-inf"` and `"+inf"` leave out nothing.
    """

    @shared_method
    def zadd(
        self,
        key: Key,
        mapping: Mapping[Any, float],
        *,
        if_missing: bool = False,
        if_present: bool = False,
        if_greater: bool = False,
        if_less: bool = False,
        count_changed: bool = False,
    ) -> Command[int]:
        """Adds members with their scores, or gives them new ones; how many members are new.

        Args:
            if_missing: changes no score, only adds.
            if_present: adds no member, only changes scores.
            if_greater: changes a score only to a higher one.
            if_less: changes a score only to a lower one.
            count_changed: also counts the members whose score has changed.
        """
        options = {
            "NX": if_missing,
            "XX": if_present,
            "GT": if_greater,
            "LT": if_less,
            "CH": count_changed,
        }
        words: list[Value] = [name for name, is_wanted in options.items() if is_wanted]
        for member, score in mapping.items():
            words += [_number(score), member]
        return writing(int, "ZADD", key, *words)

    @shared_method
    def zincrby(self, key: Key, by: float, member: Value) -> Command[float]:
        """Adds to the score of a member (a missing one has 0); the sum."""
        return writing(float, "ZINCRBY", key, _number(by), member)

    @shared_method
    def zrem(self, key: Key, *members: Value) -> Command[int]:
        """Removes members; how many there were."""
        return writing(int, "ZREM", key, *members)

    @shared_method
    def zremrangebyscore(self, key: Key, low: Bound, high: Bound) -> Command[int]:
        """Removes the members with scores from `low` to `high`; how many there were."""
        return writing(int, "ZREMRANGEBYSCORE", key, _number(low), _number(high))

    @shared_method
    def zremrangebyrank(self, key: Key, start: int, end: int) -> Command[int]:
        """Removes the members of rank `start` to `end`, both included; how many there were."""
        return writing(int, "ZREMRANGEBYRANK", key, start, end)

    @shared_method
    def zremrangebylex(self, key: Key, low: Value, high: Value) -> Command[int]:
        """Removes the members that `zrangebylex` would give; how many there were."""
        return writing(int, "ZREMRANGEBYLEX", key, low, high)

    @shared_method
    def zmpop(
        self, *keys: Key, end: Extreme = "MIN", count: int = 1
    ) -> Command[tuple[bytes, list[Scored]] | None]:
        """Takes up to `count` members from the first sorted set that has any; its key and the
        members with their scores, None when none has."""
        return writing(key_and_members, "ZMPOP", len(keys), *keys, end, "COUNT", count)

    @shared_method
    def zpopmin(self, key: Key, count: int = 1) -> Command[list[Scored]]:
        """Takes away the `count` members with the lowest scores; they, with their scores."""
        return writing(_pairs, "ZPOPMIN", key, count)

    @shared_method
    def zpopmax(self, key: Key, count: int = 1) -> Command[list[Scored]]:
        """As `zpopmin`, with the highest scores, the highest one first."""
        return writing(_pairs, "ZPOPMAX", key, count)

    @shared_method
    def zscore(self, key: Key, member: Value) -> Command[float | None]:
        """The score of a member. None: it is not there."""
        return reading(optional_float, "ZSCORE", key, member)

    @shared_method
    def zmscore(self, key: Key, *members: Value) -> Command[list[float | None]]:
        """The scores of some members, in their order; None for one that is missing."""
        return reading(lambda reply: list(map(optional_float, reply)), "ZMSCORE", key, *members)

    @one_or_many
    def zrandmember(
        self, key: Key, count: int | None = None
    ) -> Command[bytes | list[bytes] | None]:
        """As `srandmember`."""
        return picking("ZRANDMEMBER", key, count)

    @shared_method
    def zrank(self, key: Key, member: Value, *, reverse: bool = False) -> Command[int | None]:
        """How many members come before this one; with `reverse`: behind it. None: it is not
        there."""
        return reading(optional_int, "ZREVRANK" if reverse else "ZRANK", key, member)

    @shared_method
    def zcard(self, key: Key) -> Command[int]:
        """How many members there are."""
        return reading(int, "ZCARD", key)

    @shared_method
    def zcount(self, key: Key, low: Bound = "-inf", high: Bound = "+inf") -> Command[int]:
        """How many members have scores from `low` to `high`."""
        return reading(int, "ZCOUNT", key, _number(low), _number(high))

    @shared_method
    def zlexcount(self, key: Key, low: Value = "-", high: Value = "+") -> Command[int]:
        """How many members `zrangebylex` would give."""
        return reading(int, "ZLEXCOUNT", key, low, high)

    @by_rank
    def zrange(
        self,
        key: Key,
        start: int = 0,
        end: int = -1,
        *,
        reverse: bool = False,
        with_scores: bool = False,
    ) -> Command[list[bytes] | list[Scored]]:
        """The members of rank `start` to `end`, both included.

        Args:
            reverse: counts and lists them from the highest score on.
            with_scores: gives pairs of a member and its score.
        """
        words: list[Value] = ["REV"] if reverse else []
        return _members(with_scores, "ZRANGE", key, start, end, *words)

    @by_score
    def zrangebyscore(
        self,
        key: Key,
        low: Bound,
        high: Bound,
        *,
        offset: int = 0,
        count: int | None = None,
        reverse: bool = False,
        with_scores: bool = False,
    ) -> Command[list[bytes] | list[Scored]]:
        """The members with scores from `low` to `high`.

        Args:
            offset: leaves out so many of them first.
            count: gives at most so many.
            reverse: lists them from the highest score on.
            with_scores: gives pairs of a member and its score.
        """
        words = _between("BYSCORE", _number(low), _number(high), offset, count, reverse)
        return _members(with_scores, "ZRANGE", key, *words)

    @shared_method
    def zrangebylex(
        self,
        key: Key,
        low: Value,
        high: Value,
        *,
        offset: int = 0,
        count: int | None = None,
        reverse: bool = False,
    ) -> Command[list[bytes]]:
        """As `zrangebyscore`, with the members from `low` to `high`, where all have one score.

        `"[a"` includes the a, `"(a"` leaves it out, `"-"` and `"+"` leave out nothing.
        """
        return reading(list, "ZRANGE", key, *_between("BYLEX", low, high, offset, count, reverse))

    @combined
    def zunion(
        self,
        *keys: Key,
        weights: Sequence[float] = (),
        aggregate: Aggregate = "SUM",
        with_scores: bool = False,
    ) -> Command[list[bytes] | list[Scored]]:
        """The members that `zunionstore` would store, the lowest score first. `with_scores` gives
        pairs of a member and its score."""
        return _members(with_scores, "ZUNION", *_combining(keys, weights, aggregate))

    @combined
    def zinter(
        self,
        *keys: Key,
        weights: Sequence[float] = (),
        aggregate: Aggregate = "SUM",
        with_scores: bool = False,
    ) -> Command[list[bytes] | list[Scored]]:
        """As `zunion`, with the members that all of the keys have."""
        return _members(with_scores, "ZINTER", *_combining(keys, weights, aggregate))

    @difference
    def zdiff(self, *keys: Key, with_scores: bool = False) -> Command[list[bytes] | list[Scored]]:
        """As `zunion`, with the members of the first key that no other one has."""
        return _members(with_scores, "ZDIFF", len(keys), *keys)

    @shared_method
    def zintercard(self, *keys: Key, limit: int = 0) -> Command[int]:
        """How many members `zinter` would give. It stops counting at `limit`, unless that is 0."""
        return reading(int, "ZINTERCARD", len(keys), *keys, "LIMIT", limit)

    @shared_method
    def zrangestore(
        self, target: Key, key: Key, start: int = 0, end: int = -1, *, reverse: bool = False
    ) -> Command[int]:
        """Puts the members that `zrange` would give in place of what `target` held; how many."""
        return writing(int, "ZRANGESTORE", target, key, start, end, *(["REV"] if reverse else []))

    @shared_method
    def zunionstore(
        self, target: Key, *keys: Key, weights: Sequence[float] = (), aggregate: Aggregate = "SUM"
    ) -> Command[int]:
        """Puts the members that any of the keys has in place of what `target` held; how many.

        Args:
            weights: one for each key; its scores are multiplied by it.
            aggregate: makes one score of those that a member has.
        """
        return writing(int, "ZUNIONSTORE", target, *_combining(keys, weights, aggregate))

    @shared_method
    def zinterstore(
        self, target: Key, *keys: Key, weights: Sequence[float] = (), aggregate: Aggregate = "SUM"
    ) -> Command[int]:
        """As `zunionstore`, with the members that all of the keys have."""
        return writing(int, "ZINTERSTORE", target, *_combining(keys, weights, aggregate))

    @shared_method
    def zdiffstore(self, target: Key, *keys: Key) -> Command[int]:
        """As `zunionstore`, with the members of the first key that no other one has."""
        return writing(int, "ZDIFFSTORE", target, len(keys), *keys)

    @shared_method
    def zscan(
        self, key: Key, *, cursor: int = 0, match: Key | None = None, count: int | None = None
    ) -> Command[Page[Scored]]:
        """As `scan`, of the pairs of a member and its score."""
        return page(
            lambda items: _pairs(in_pairs(items)), "ZSCAN", key, cursor, match=match, count=count
        )

    zscan_iter = iterator_of(zscan)
    """As `scan_iter`, of the pairs of a member and its score."""


def key_and_members(reply: Reply) -> tuple[bytes, list[Scored]] | None:
    """The answer to ZMPOP."""
    return None if reply is None else (bytes(reply[0]), _pairs(reply[1]))


def _between(
    by: str, low: Value, high: Value, offset: int, count: int | None, reverse: bool
) -> list[Value]:
    words = [high, low, by, "REV"] if reverse else [low, high, by]
    if offset or count is not None:
        words += ["LIMIT", offset, -1 if count is None else count]
    return words


def _combining(keys: Sequence[Key], weights: Sequence[float], aggregate: Aggregate) -> list[Value]:
    weighted = ["WEIGHTS", *map(_number, weights)] if weights else []
    return [len(keys), *keys, *weighted, "AGGREGATE", aggregate]


def _members(with_scores: bool, *words: Value) -> Command[Any]:
    return reading(_pairs, *words, "WITHSCORES") if with_scores else reading(list, *words)


def _number(value: Bound) -> str:
    """With as many digits as make the same number again."""
    return value if isinstance(value, str) else repr(float(value))


def _pairs(reply: Reply) -> list[Scored]:
    return [(bytes(member), float(score)) for member, score in reply]
