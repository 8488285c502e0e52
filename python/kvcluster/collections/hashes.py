"""Hashes: fields with a value each."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvcluster.collections.overloaded import one_or_many, picking
from kvcluster.commands import (
    Command,
    is_one,
    optional_bytes,
    optional_items,
    reading,
    writing,
)
from kvcluster.replies import Key, Value
from kvcluster.scans import Page, in_pairs, iterator_of, page
from kvcluster.shared_method import shared_method


class Hashes:
    """Hashes: fields with a value each."""

    @shared_method
    def hset(self, key: Key, mapping: Mapping[Any, Value]) -> Command[int]:
        """Sets fields, one at least; how many of them are new."""
        words = [word for pair in mapping.items() for word in pair]
        return writing(int, "HSET", key, *words)

    @shared_method
    def hsetnx(self, key: Key, field: Value, value: Value) -> Command[bool]:
        """Sets a field if it is missing. False: it is there, and stays as it is."""
        return writing(is_one, "HSETNX", key, field, value)

    @shared_method
    def hget(self, key: Key, field: Value) -> Command[bytes | None]:
        """The value of a field. None: there is none."""
        return reading(optional_bytes, "HGET", key, field)

    @shared_method
    def hmget(self, key: Key, *fields: Value) -> Command[list[bytes | None]]:
        """The values of some fields, in their order; None for one that is missing."""
        return reading(optional_items, "HMGET", key, *fields)

    @shared_method
    def hgetall(self, key: Key) -> Command[dict[bytes, bytes]]:
        """All fields with their values."""
        return reading(dict, "HGETALL", key)

    @shared_method
    def hkeys(self, key: Key) -> Command[list[bytes]]:
        """The names of all fields."""
        return reading(list, "HKEYS", key)

    @shared_method
    def hvals(self, key: Key) -> Command[list[bytes]]:
        """The values of all fields."""
        return reading(list, "HVALS", key)

    @shared_method
    def hstrlen(self, key: Key, field: Value) -> Command[int]:
        """How many bytes the value of a field has; 0 when there is none."""
        return reading(int, "HSTRLEN", key, field)

    @one_or_many
    def hrandfield(self, key: Key, count: int | None = None) -> Command[bytes | list[bytes] | None]:
        """As `srandmember`, of the names of the fields."""
        return picking("HRANDFIELD", key, count)

    @shared_method
    def hexists(self, key: Key, field: Value) -> Command[bool]:
        """Whether the hash has the field."""
        return reading(is_one, "HEXISTS", key, field)

    @shared_method
    def hlen(self, key: Key) -> Command[int]:
        """How many fields there are."""
        return reading(int, "HLEN", key)

    @shared_method
    def hdel(self, key: Key, *fields: Value) -> Command[int]:
        """Deletes fields; how many there were."""
        return writing(int, "HDEL", key, *fields)

    @shared_method
    def hincrby(self, key: Key, field: Value, by: int = 1) -> Command[int]:
        """Adds to an integer (a missing one is 0); the sum."""
        return writing(int, "HINCRBY", key, field, by)

    @shared_method
    def hincrbyfloat(self, key: Key, field: Value, by: float) -> Command[float]:
        """Adds to a number (a missing one is 0); the sum."""
        return writing(float, "HINCRBYFLOAT", key, field, repr(float(by)))

    @shared_method
    def hscan(
        self, key: Key, *, cursor: int = 0, match: Key | None = None, count: int | None = None
    ) -> Command[Page[tuple[bytes, bytes]]]:
        """As `scan`, of the pairs of a field and its value."""
        return page(in_pairs, "HSCAN", key, cursor, match=match, count=count)

    hscan_iter = iterator_of(hscan)
    """As `scan_iter`, of the pairs of a field and its value."""
