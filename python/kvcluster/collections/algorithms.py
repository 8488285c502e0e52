"""Sorting and comparing values on the node."""

from __future__ import annotations

from collections.abc import Sequence

from kvcluster.commands import Command, optional_items, reading, writing
from kvcluster.replies import Key, Value
from kvcluster.shared_method import shared_method


class Algorithms:
    """Sorting and comparing values on the node."""

    @shared_method
    def sort(
        self,
        key: Key,
        *,
        by: Key | None = None,
        get: Key | Sequence[Key] = (),
        alpha: bool = False,
        reverse: bool = False,
        offset: int = 0,
        count: int | None = None,
    ) -> Command[list[bytes | None]]:
        """The elements of a list, set or sorted set, sorted as numbers.

        Args:
            by: sorts by other keys: `"age/*"`, or `"user/*->age"` for the field of a hash. The `*`
                stands for the element.
            get: patterns whose values are given instead of each element, None where there is none.
                `"#"` is the element itself.
            alpha: sorts by bytes.
        """
        words = _sorting(by, get, alpha, reverse, offset, count)
        return reading(optional_items, "SORT_RO", key, *words)

    @shared_method
    def sort_store(
        self,
        target: Key,
        key: Key,
        *,
        by: Key | None = None,
        get: Key | Sequence[Key] = (),
        alpha: bool = False,
        reverse: bool = False,
        offset: int = 0,
        count: int | None = None,
    ) -> Command[int]:
        """Puts what `sort` would give into a list, in place of what `target` held; its length."""
        words = _sorting(by, get, alpha, reverse, offset, count)
        return writing(int, "SORT", key, *words, "STORE", target)

    @shared_method
    def lcs(self, key: Key, other: Key) -> Command[bytes]:
        """The longest common subsequence of two strings."""
        return reading(bytes, "LCS", key, other)


def _sorting(
    by: Key | None,
    get: Key | Sequence[Key],
    alpha: bool,
    reverse: bool,
    offset: int,
    count: int | None,
) -> list[Value]:
    words: list[Value] = ["LIMIT", offset, -1 if count is None else count]
    if by is not None:
        words += ["BY", by]
    for pattern in [get] if isinstance(get, str | bytes) else get:
        words += ["GET", pattern]
    if alpha:
        words.append("ALPHA")
    return [*words, "DESC" if reverse else "ASC"]
