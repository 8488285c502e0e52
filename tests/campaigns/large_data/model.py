"""The data of the campaign, and the replies that a correct cluster may give.

A key is a number. Its contents follow from that number and its version, which counts the writes
since the initial load. The model therefore stores only the times of the writes.
"""

import math
import random
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from tests.harness.resp import Command

VALUE_BYTES = 1000
SHORT_TTL_SECONDS = 10
_LONG_TTL_SECONDS = 30 * 86_400
# A stall or a failover can move a deadline (docs/reference/guarantees.md#expiry).
_CLOCK_SECONDS = 5
_ELEMENTS = 8  # per hash or sorted set
# Each type has even and odd keys, so that deleting every second key affects all types alike.
_TYPES = ("string",) * 16 + ("hash",) * 2 + ("zset",) * 2
# It exceeds the window of Zstandard, so that a backup is nearly as large as the data.
_NOISE = random.Random(0).randbytes(16 << 20)
# A prime. Multiplying by it moves consecutive numbers far apart.
SCATTER = 2_654_435_761


@dataclass(slots=True)
class _Write:
    sent: float
    deletes: bool
    acknowledged: float = math.inf


def key_name(key: int) -> bytes:
    return b"key:%012d" % key


def _type(key: int) -> str:
    return _TYPES[key % len(_TYPES)]


def _value(key: int, version: int, size: int) -> bytes:
    label = b"%d:%d:" % (key, version)
    start = (key + version) * SCATTER % (len(_NOISE) - size)
    return label + _NOISE[start : start + size - len(label)]


def _element(key: int, version: int) -> tuple[bytes, bytes]:
    """Returns the field and value, or the member and score, that this version writes."""
    position, size = version % _ELEMENTS, VALUE_BYTES // _ELEMENTS
    if _type(key) == "hash":
        return b"%d" % position, _value(key, version, size)
    return _value(key, position, size), b"%d" % version


def _contents(key: int, version: int) -> bytes | dict[bytes, bytes]:
    if _type(key) == "string":
        return _value(key, version, VALUE_BYTES)
    return dict(_element(key, version - age) for age in range(_ELEMENTS))


def _is_near(deadline_ms: int, expected_ms: int) -> bool:
    return abs(deadline_ms - expected_ms) <= (_CLOCK_SECONDS * 1000 if expected_ms > 0 else 0)


def read_commands(key: int) -> list[Command]:
    name, kind = key_name(key), _type(key)
    if kind == "zset":
        return [("ZRANGE", name, 0, -1, "WITHSCORES"), ("PEXPIRETIME", name)]
    return [("GET" if kind == "string" else "HGETALL", name), ("PEXPIRETIME", name)]


class Model:
    """Times are Unix times in seconds. Not thread-safe.

    Invariant: only the last write of a key can be unacknowledged. A write with an unknown outcome
    may take effect at any later time, so its key is never written again.
    """

    def __init__(self, keys: int, now: float) -> None:
        self.keys = keys
        self.unknown: set[int] = set()
        self._loaded = now
        self._writes: dict[int, list[_Write]] = {}

    def load_commands(self, key: int) -> list[Command]:
        return self._commands(key, 0)

    def is_writable(self, key: int) -> bool:
        writes = self._writes.get(key)
        return not writes or (writes[-1].acknowledged < math.inf and not writes[-1].deletes)

    def is_deleted(self, key: int) -> bool:
        writes = self._writes.get(key)
        return writes[-1].deletes if writes else False

    def begin_write(self, key: int, now: float, *, deletes: bool = False) -> list[Command]:
        """Returns the commands of one atomic write. Requires: `is_writable(key)`."""
        writes = self._writes.setdefault(key, [])
        writes.append(_Write(now, deletes))
        if deletes:
            return [("DEL", key_name(key))]
        commands = self._commands(key, len(writes))
        return commands if len(commands) == 1 else [("MULTI",), *commands, ("EXEC",)]

    def acknowledge(self, key: int, now: float) -> None:
        self._writes[key][-1].acknowledged = now

    def refuse(self, key: int) -> None:
        self._writes[key].pop()

    def check(
        self,
        key: int,
        replies: Sequence[Any],
        read: tuple[float, float],
        as_of: tuple[float, float] | None = None,
    ) -> str | None:
        """Returns what is wrong with the replies to `read_commands`, if anything.

        Args:
            read: When the read began and ended.
            as_of: When the backup began and ended, if the data was restored from one.
        """
        begin, end = as_of or read
        oldest = newest = 0
        if writes := self._writes.get(key, []):
            oldest = bisect_left(writes, begin, key=lambda write: write.acknowledged)
            newest = bisect_right(writes, end, key=lambda write: write.sent)
        contents, deadline_ms = replies
        if isinstance(contents, list):
            contents = dict(zip(contents[::2], contents[1::2], strict=True)) or None
        # A write can fall between the two commands, so they may see different versions.
        has_contents = has_deadline = False
        for version in range(oldest, newest + 1):
            expected_ms = self._deadline_ms(key, version)
            gone_at = math.inf if expected_ms == -1 else expected_ms / 1000
            if version and writes[version - 1].deletes:
                gone_at = -math.inf
            if read[0] < gone_at + _CLOCK_SECONDS:
                has_contents |= contents == _contents(key, version)
                has_deadline |= _is_near(deadline_ms, expected_ms)
            if read[1] > gone_at - _CLOCK_SECONDS:
                has_contents |= contents is None
                has_deadline |= deadline_ms == -2
            if has_contents and has_deadline:
                return None
        return (
            f"{_type(key)} {key} must have a version from {oldest} to {newest} at {read[0]:.3f}, "
            f"but has the contents {contents!r:.60} and the expiry time {deadline_ms}"
        )

    def _deadline_ms(self, key: int, version: int) -> int:
        """A third of the keys have a long TTL. One string in 21 expires soon after a write."""
        written = self._writes[key][version - 1].sent if version else self._loaded
        if key % 3 == 0:
            # The deadlines of two versions must differ by more than the tolerance.
            return int((written + _LONG_TTL_SECONDS + 60 * version) * 1000)
        if key % 21 == 1 and version and _type(key) == "string":
            return int((written + SHORT_TTL_SECONDS) * 1000)
        return -1

    def _commands(self, key: int, version: int) -> list[Command]:
        name, kind, deadline_ms = key_name(key), _type(key), self._deadline_ms(key, version)
        if kind == "string":
            ttl = () if deadline_ms == -1 else ("PXAT", deadline_ms)
            return [("SET", name, _value(key, version, VALUE_BYTES), *ttl)]
        words = [b"HSET" if kind == "hash" else b"ZADD", name]
        for age in range(1 if version else _ELEMENTS):
            element = _element(key, version - age)
            words += element if kind == "hash" else element[::-1]
        return [words] if deadline_ms == -1 else [words, ("PEXPIREAT", name, deadline_ms)]
