"""Lists: elements in an order, quick to reach from both ends."""

from __future__ import annotations

from typing import Any, Literal, TypeAlias

from kvcluster.collections.overloaded import one_or_many, positions
from kvcluster.commands import Command, done, optional_bytes, optional_int, reading, writing
from kvcluster.replies import Key, Reply, Value
from kvcluster.shared_method import shared_method

End: TypeAlias = Literal["LEFT", "RIGHT"]


class Lists:
    """Lists: elements in an order, quick to reach from both ends.

    The first element has the index 0, the last one -1.
    """

    @shared_method
    def lpush(self, key: Key, *values: Value) -> Command[int]:
        """Puts elements before the first one, one after the other; the new length."""
        return writing(int, "LPUSH", key, *values)

    @shared_method
    def rpush(self, key: Key, *values: Value) -> Command[int]:
        """Puts elements behind the last one; the new length."""
        return writing(int, "RPUSH", key, *values)

    @shared_method
    def lpushx(self, key: Key, *values: Value) -> Command[int]:
        """As `lpush`, but only to a list that exists; 0: there is none."""
        return writing(int, "LPUSHX", key, *values)

    @shared_method
    def rpushx(self, key: Key, *values: Value) -> Command[int]:
        """As `rpush`, but only to a list that exists; 0: there is none."""
        return writing(int, "RPUSHX", key, *values)

    @shared_method
    def linsert(
        self, key: Key, where: Literal["BEFORE", "AFTER"], pivot: Value, value: Value
    ) -> Command[int]:
        """Puts an element beside the first one that is equal to `pivot`; the new length. -1: no
        element is; 0: there is no list."""
        return writing(int, "LINSERT", key, where, pivot, value)

    @one_or_many
    def lpop(self, key: Key, count: int | None = None) -> Command[bytes | list[bytes] | None]:
        """Takes the first element away and gives it, None when there is none. With a `count`: a
        list of at most so many."""
        return _popping("LPOP", key, count)

    @one_or_many
    def rpop(self, key: Key, count: int | None = None) -> Command[bytes | list[bytes] | None]:
        """As `lpop`, from the last element on."""
        return _popping("RPOP", key, count)

    @shared_method
    def lmpop(
        self, *keys: Key, end: End = "LEFT", count: int = 1
    ) -> Command[tuple[bytes, list[bytes]] | None]:
        """Takes up to `count` elements from the first list that has any; its key and the elements,
        None when none has."""
        return writing(key_and_elements, "LMPOP", len(keys), *keys, end, "COUNT", count)

    @shared_method
    def lrange(self, key: Key, start: int = 0, end: int = -1) -> Command[list[bytes]]:
        """The elements `start` to `end`, both included."""
        return reading(list, "LRANGE", key, start, end)

    @shared_method
    def lindex(self, key: Key, index: int) -> Command[bytes | None]:
        """The element at an index. None: there is none."""
        return reading(optional_bytes, "LINDEX", key, index)

    @positions
    def lpos(
        self, key: Key, value: Value, count: int | None = None, *, rank: int = 1, maxlen: int = 0
    ) -> Command[int | list[int] | None]:
        """The index of the first element that is equal to `value`, None when none is.

        Args:
            count: gives a list of at most so many indices; 0: of all.
            rank: 2 begins with the second match; -1 with the last one, and goes backwards.
            maxlen: looks at no more than so many elements; 0: at all.
        """
        words = ("LPOS", key, value, "RANK", rank, "MAXLEN", maxlen)
        if count is None:
            return reading(optional_int, *words)
        return reading(list, *words, "COUNT", count)

    @shared_method
    def llen(self, key: Key) -> Command[int]:
        """How many elements there are."""
        return reading(int, "LLEN", key)

    @shared_method
    def lset(self, key: Key, index: int, value: Value) -> Command[None]:
        """Replaces the element at an index.

        Raises:
            CommandError: there is none.
        """
        return writing(done, "LSET", key, index, value)

    @shared_method
    def lrem(self, key: Key, count: int, value: Value) -> Command[int]:
        """Removes the first `count` elements that are equal to `value`; how many there were.

        Args:
            count: 0: all of them; below 0: the last ones.
        """
        return writing(int, "LREM", key, count, value)

    @shared_method
    def ltrim(self, key: Key, start: int, end: int) -> Command[None]:
        """Keeps only the elements `start` to `end`, both included."""
        return writing(done, "LTRIM", key, start, end)

    @shared_method
    def lmove(
        self, source: Key, target: Key, from_end: End = "LEFT", to_end: End = "RIGHT"
    ) -> Command[bytes | None]:
        """Moves an element from one end of a list to one end of another, or the same, list; the
        element, None when there was none."""
        return writing(optional_bytes, "LMOVE", source, target, from_end, to_end)


def key_and_elements(reply: Reply) -> tuple[bytes, list[bytes]] | None:
    """The answer to LMPOP."""
    return None if reply is None else (bytes(reply[0]), list(reply[1]))


def _popping(name: str, key: Key, count: int | None) -> Command[Any]:
    if count is None:
        return writing(optional_bytes, name, key)
    return writing(_elements, name, key, count)


def _elements(reply: Reply) -> list[bytes]:
    return [] if reply is None else list(reply)
