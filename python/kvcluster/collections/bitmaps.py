"""Bitmaps: the bits of a string."""

from __future__ import annotations

from typing import Literal

from kvcluster.commands import Command, is_one, reading, writing
from kvcluster.replies import Key, Reply, Value
from kvcluster.shared_method import shared_method


class Bitmaps:
    """Bitmaps: the bits of a string. Bit 0 is the highest of the first byte.

    A range includes both ends and counts bytes, or bits with `in_bits`; -1 is the last one.
    """

    @shared_method
    def setbit(self, key: Key, offset: int, bit: bool = True) -> Command[bool]:
        """Sets or clears a bit; what it was. The string grows as needed."""
        return writing(is_one, "SETBIT", key, offset, int(bit))

    @shared_method
    def getbit(self, key: Key, offset: int) -> Command[bool]:
        """Whether a bit is set."""
        return reading(is_one, "GETBIT", key, offset)

    @shared_method
    def bitcount(
        self, key: Key, first: int = 0, last: int = -1, *, in_bits: bool = False
    ) -> Command[int]:
        """How many bits of the range are set."""
        return reading(int, "BITCOUNT", key, first, last, "BIT" if in_bits else "BYTE")

    @shared_method
    def bitpos(
        self, key: Key, bit: bool, first: int = 0, last: int | None = None, *, in_bits: bool = False
    ) -> Command[int | None]:
        """The offset of the first such bit in the range, None when there is none. Without `last`
        and `in_bits` the string counts as followed by zeros."""
        words: list[Value] = [int(bit), first]
        if last is not None or in_bits:
            words += [-1 if last is None else last, "BIT" if in_bits else "BYTE"]
        return reading(_offset, "BITPOS", key, *words)

    @shared_method
    def bitop(
        self, operator: Literal["AND", "OR", "XOR", "NOT"], target: Key, *keys: Key
    ) -> Command[int]:
        """Combines strings bit by bit and stores the result; its length in bytes."""
        return writing(int, "BITOP", operator, target, *keys)

    @shared_method
    def bitfield(
        self,
        key: Key,
        *actions: tuple[Literal["GET"], str, int] | tuple[Literal["SET", "INCRBY"], str, int, int],
        overflow: Literal["WRAP", "SAT", "FAIL"] = "WRAP",
    ) -> Command[list[int | None]]:
        """Reads and changes integers inside a string: `("INCRBY", "u8", 16, 1)` adds 1 to the
        unsigned 8 bits at offset 16. GET and SET give the old number, INCRBY the new one; None
        where an overflow made the action fail."""
        words = [word for action in actions for word in action]
        if all(action[0] == "GET" for action in actions):
            return reading(list, "BITFIELD_RO", key, *words)
        return writing(list, "BITFIELD", key, "OVERFLOW", overflow, *words)


def _offset(reply: Reply) -> int | None:
    return None if reply < 0 else int(reply)
