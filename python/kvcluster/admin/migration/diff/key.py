"""Compares one key, a page at a time. `left` is the source's reply and `right` the target's."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, zip_longest
from typing import Any

from kvcluster.admin.migration.diff.difference import DifferenceKind as Kind
from kvcluster.admin.migration.diff.difference import contrast, only_in, quote
from kvcluster.admin.migration.diff.hyperloglog import same_sketch
from kvcluster.admin.migration.diff.pipeline import Command, ReplyError, Steps, both

_PAGE_BYTES = 64 << 10  # Exceeds the size of any HyperLogLog.
_ELEMENT_OVERHEAD_BYTES = 48  # A bytes object and a reference to it.
_FIRST_PAGE_ELEMENTS = 16
_MAX_PAGE_ELEMENTS = _PAGE_BYTES // _ELEMENT_OVERHEAD_BYTES
_MAX_PAGE_GROWTH = 8
_MAX_EXPIRING_MS = 1000  # Covers clock skew. A large TTL tolerance must not hide missing data.
_NO_TTL, _ABSENT = -1, -2
_MAX_STREAM_ID = b"%d-%d" % (2**64 - 1, 2**64 - 1)
_STREAM_PROPERTIES = (b"length", b"last-generated-id", b"max-deleted-entry-id", b"entries-added")
_CONCURRENT_CHANGE_ERRORS = ("WRONGTYPE", "NOGROUP", "no such key")


@dataclass(frozen=True, slots=True)
class TtlRules:
    """How to compare TTLs.

    Attributes:
        command: `PEXPIRETIME`, or `PTTL` if a server is older than Redis 7.0.
        has_field_ttls: Whether the source and the target support field TTLs.
    """

    tolerance_ms: int
    command: str
    has_field_ttls: Sequence[bool]

    def mismatch(self, left: int, right: int) -> str | None:
        if left == right or _ABSENT in (left, right):
            return None
        if _NO_TTL in (left, right):
            return f"expires {only_in(source=right == _NO_TTL)}"
        if (gap_ms := abs(left - right)) <= self.tolerance_ms:
            return None
        return f"expires {gap_ms / 1000} s {'later' if right > left else 'earlier'} in the target"

    def are_expiring(self, *ttls_ms: int) -> bool:
        return _NO_TTL not in ttls_ms and max(ttls_ms) <= min(self.tolerance_ms, _MAX_EXPIRING_MS)


class KeyComparison:
    """The comparison of one key.

    A `_..._page` method takes a position and returns the next one, or None when it is done.

    Attributes:
        found: The first difference of each kind.
    """

    def __init__(self, key: bytes, rules: TtlRules) -> None:
        self.key = key
        self.found: dict[Kind, str] = {}
        self._rules = rules
        self._count = _FIRST_PAGE_ELEMENTS

    def steps(self) -> Steps[None]:
        left, right = yield both("TYPE", self.key)
        if b"none" in (left, right):
            self._report(
                Kind.EXTRA if left == b"none" else Kind.MISSING, only_in(source=left != b"none")
            )
        elif left != right:
            self._report(Kind.TYPE, contrast(left, right))
        else:
            ttls = yield both(self._rules.command, self.key)
            if detail := self._rules.mismatch(*ttls):
                self._report(Kind.TTL, detail)
            try:
                yield from self._value(left)
            except ReplyError as error:
                if not any(text in str(error) for text in _CONCURRENT_CHANGE_ERRORS):
                    raise
                self._report(Kind.VALUE, "changed during the comparison")
        if self.found and self._rules.are_expiring(*(yield both("PTTL", self.key))):
            self.found.clear()

    def _report(self, kind: Kind, detail: str) -> None:
        self.found.setdefault(kind, detail)

    def _value(self, type_name: bytes) -> Steps[None]:
        match type_name:
            case b"string":
                return _pages(self._string_page, 0)
            case b"list":
                return _pages(self._list_page, 0)
            case b"zset":
                return _pages(self._sorted_set_page, 0)
            case b"set":
                return _pages(self._set_page, (b"0", b"0"))
            case b"hash":
                return _pages(self._hash_page, (b"0", b"0"))
            case b"stream":
                return self._stream()
        return self._opaque(type_name)

    def _resize_page(self, page: Iterable[bytes]) -> None:
        """Chooses the next page's element count from the size of this page."""
        size = sum(len(element) + _ELEMENT_OVERHEAD_BYTES for element in page)
        fitting = self._count * _PAGE_BYTES // (size or 1)
        self._count = max(1, min(fitting, self._count * _MAX_PAGE_GROWTH, _MAX_PAGE_ELEMENTS))

    def _opaque(self, type_name: bytes) -> Steps[None]:
        left, right = yield both("DUMP", self.key)
        if left != right:
            self._report(Kind.VALUE, f"the DUMP payloads of type {quote(type_name)} differ")

    def _string_page(self, start: int) -> Steps[int | None]:
        left, right = yield both("GETRANGE", self.key, start, start + _PAGE_BYTES - 1)
        if left != right and not (start == 0 and same_sketch(left, right)):
            self._report(Kind.VALUE, f"differs at byte {start + _first_mismatch(left, right)[0]}")
            return None
        return start + _PAGE_BYTES if len(left) == _PAGE_BYTES else None

    def _list_page(self, start: int) -> Steps[int | None]:
        left, right = yield both("LRANGE", self.key, start, start + self._count - 1)
        if left != right:
            self._report(Kind.VALUE, f"differs at index {start + _first_mismatch(left, right)[0]}")
        elif len(left) == self._count:
            self._resize_page(left)
            return start + len(left)
        return None

    def _sorted_set_page(self, start: int) -> Steps[int | None]:
        left, right = yield both("ZRANGE", self.key, start, start + self._count - 1, "WITHSCORES")
        if left != right and _scored(left) != _scored(right):
            rank = start + _first_mismatch(_scored(left), _scored(right))[0]
            self._report(Kind.VALUE, f"the member or score at rank {rank} differs")
        elif len(left) == 2 * self._count:
            self._resize_page(left)
            return start + len(left) // 2
        return None

    def _scan(self, name: str, cursors: Any) -> Steps[tuple[Any, list[bytes], list[bytes]]]:
        """Returns the next cursors and a page of each server. A finished scan's cursor is None."""
        replies = yield (
            cursors[0] and (name, self.key, cursors[0], "COUNT", self._count),
            cursors[1] and (name, self.key, cursors[1], "COUNT", self._count),
        )
        (left_cursor, left), (right_cursor, right) = (reply or (b"0", []) for reply in replies)
        if left_cursor == right_cursor == b"0":
            return None, left, right
        self._resize_page(left + right)
        return [None if each == b"0" else each for each in (left_cursor, right_cursor)], left, right

    def _set_page(self, cursors: Any) -> Steps[Any]:
        cursors, left, right = yield from self._scan("SSCAN", cursors)
        left, right = list(set(left) - set(right)), list(set(right) - set(left))
        if not (left or right):
            return cursors
        in_source, in_target = yield (
            ("SMISMEMBER", self.key, *right) if right else None,
            ("SMISMEMBER", self.key, *left) if left else None,
        )
        for members, present in ((left, in_target), (right, in_source)):
            if members and not all(present):
                member = quote(members[present.index(0)])
                self._report(Kind.VALUE, f"member {member} is {only_in(source=members is left)}")
                return None
        return cursors

    def _hash_page(self, cursors: Any) -> Steps[Any]:
        # HLEN cannot replace the target's scan, because Redis counts expired fields.
        cursors, left, right = yield from self._scan("HSCAN", cursors)
        fields = left[::2]
        unmatched = {field for field, _ in _pairs(left).items() ^ _pairs(right).items()}
        del left, right  # Values may be large, and hundreds of comparisons are suspended at once.
        if unmatched and Kind.VALUE not in self.found:
            yield from self._field_values(sorted(unmatched))
        if fields and any(self._rules.has_field_ttls):
            for field, *ttls in (yield from self._field_ttls("HPEXPIRETIME", fields)):
                if detail := self._rules.mismatch(*ttls):
                    self._report(Kind.FIELD_TTL, f"field {quote(field)} {detail}")
        return cursors

    def _field_values(self, fields: list[bytes]) -> Steps[None]:
        replies = yield both("HMGET", self.key, *fields)
        details = {
            field: f"is {only_in(source=right is None)}" if None in (left, right) else "differs"
            for field, left, right in zip(fields, *replies, strict=True)
            if left != right
        }
        del replies
        if details:
            for field, *ttls in (yield from self._field_ttls("HPTTL", list(details))):
                if not self._rules.are_expiring(*ttls):
                    self._report(Kind.VALUE, f"field {quote(field)} {details[field]}")

    def _field_ttls(
        self, name: str, fields: list[bytes]
    ) -> Steps[Iterable[tuple[bytes, int, int]]]:
        command: Command = (name, self.key, "FIELDS", len(fields), *fields)
        in_source, in_target = self._rules.has_field_ttls
        left, right = yield command if in_source else None, command if in_target else None
        persistent = [_NO_TTL] * len(fields)
        return zip(fields, left or persistent, right or persistent, strict=True)

    def _stream(self) -> Steps[None]:
        left, right = map(_pairs, (yield both("XINFO", "STREAM", self.key)))
        for name in _STREAM_PROPERTIES:
            if name in left and name in right and left[name] != right[name]:
                self._report(Kind.VALUE, f"{name.decode()} is {contrast(left[name], right[name])}")
        left, right = map(_by_name, (yield both("XINFO", "GROUPS", self.key)))
        yield from _pages(self._message_page, b"-")
        for group in sorted(left.keys() ^ right.keys()):
            self._report(Kind.GROUP, f"group {quote(group)} is {only_in(source=group in left)}")
        for group in sorted(left.keys() & right.keys()):
            # `entries-read` and `lag` can differ even between Redis and its own replicas.
            ids = left[group][b"last-delivered-id"], right[group][b"last-delivered-id"]
            if ids[0] != ids[1]:
                self._report(Kind.GROUP, f"group {quote(group)} is at {contrast(*ids)}")
            yield from self._consumers(group)
            yield from _pages(partial(self._pending_page, group), b"-")

    def _consumers(self, group: bytes) -> Steps[None]:
        left, right = map(_by_name, (yield both("XINFO", "CONSUMERS", self.key, group)))
        for name in sorted(left.keys() ^ right.keys()):
            where = only_in(source=name in left)
            self._report(Kind.CONSUMER, f"{quote(name)} of group {quote(group)} is {where}")

    def _message_page(self, start: bytes) -> Steps[bytes | None]:
        left, right = yield both("XRANGE", self.key, start, "+", "COUNT", self._count)
        if left != right:
            self._report(
                Kind.VALUE, f"message {_first_mismatch(left, right)[1][0].decode()} differs"
            )
        elif len(left) == self._count:
            self._resize_page(chain.from_iterable((id_, *fields) for id_, fields in left))
            return _after(left[-1][0])
        return None

    def _pending_page(self, group: bytes, start: bytes) -> Steps[bytes | None]:
        left, right = yield both("XPENDING", self.key, group, start, "+", self._count)
        # An entry has an ID, an owner, an idle time and a delivery count.
        for ours, theirs in zip_longest(left, right, fillvalue=list[Any]()):
            if ours[:2] != theirs[:2]:
                message = (ours or theirs)[0].decode()
                self._report(Kind.GROUP, f"pending messages of {quote(group)} differ at {message}")
                return None
            if ours[3] != theirs[3]:
                what = f"the delivery count of {ours[0].decode()} in group {quote(group)}"
                self._report(Kind.CONSUMER, f"{what} is {contrast(ours[3], theirs[3])}")
        if len(left) < self._count:
            return None
        self._resize_page(chain.from_iterable(entry[:2] for entry in left))
        return _after(left[-1][0])


def _pages(compare_page: Callable[[Any], Steps[Any]], position: object) -> Steps[None]:
    while position is not None:
        position = yield from compare_page(position)


def _first_mismatch(left: Iterable[Any], right: Iterable[Any]) -> tuple[int, Any]:
    """Returns the index of the first differing element, and that element of either side."""
    return next((i, a or b) for i, (a, b) in enumerate(zip_longest(left, right)) if a != b)


def _pairs(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[::2], reply[1::2], strict=True))


def _by_name(reply: list[Any]) -> dict[bytes, Any]:
    return {item[b"name"]: item for item in map(_pairs, reply)}


def _scored(reply: list[bytes]) -> list[tuple[bytes, float]]:
    """Parses the scores, because servers print the same number with different digits."""
    return list(zip(reply[::2], map(float, reply[1::2]), strict=True))


def _after(message_id: bytes) -> bytes | None:
    return None if message_id == _MAX_STREAM_ID else b"(" + message_id
