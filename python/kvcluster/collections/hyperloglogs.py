"""HyperLogLogs: estimates of how many different elements there are."""

from __future__ import annotations

from kvcluster.commands import Command, is_one, reading, writing
from kvcluster.replies import Key, Value
from kvcluster.shared_method import shared_method


class HyperLogLogs:
    """HyperLogLogs count different elements in 12 KiB, with a standard error of 0.81%."""

    @shared_method
    def pfadd(self, key: Key, *elements: Value) -> Command[bool]:
        """Adds elements. False: nothing has changed."""
        return writing(is_one, "PFADD", key, *elements)

    @shared_method
    def pfcount(self, *keys: Key) -> Command[int]:
        """About how many different elements the keys have together."""
        return reading(int, "PFCOUNT", *keys)

    @shared_method
    def pfmerge(self, target: Key, *keys: Key) -> Command[None]:
        """Adds the elements of the keys to the target."""
        return writing(lambda _: None, "PFMERGE", target, *keys)
