"""Shared methods whose value has another type with one of their arguments."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeAlias, TypeVar, overload

from kvcluster.commands import Command, optional_bytes, reading
from kvcluster.replies import Key, Value
from kvcluster.shared_method import Shared, Soon, method_of

if TYPE_CHECKING:
    from kvcluster.batch import Batch

One = TypeVar("One", covariant=True)
Many = TypeVar("Many", covariant=True)
Members = TypeVar("Members", covariant=True)
Pairs = TypeVar("Pairs", covariant=True)

# An end of a range of scores. A number belongs to the range, "(5" is the first that does not.
Bound: TypeAlias = float | str
Scored: TypeAlias = tuple[bytes, float]
Aggregate: TypeAlias = Literal["SUM", "MIN", "MAX"]


class _OneOrMany(Protocol[One, Many]):
    @overload
    def __call__(self, key: Key) -> One: ...
    @overload
    def __call__(self, key: Key, count: int) -> Many: ...


def one_or_many(
    command: Callable[[Any, Key, int | None], Command[Any]],
) -> Shared[
    _OneOrMany[bytes | None, list[bytes]],
    _OneOrMany[Soon[bytes | None], Soon[list[bytes]]],
    _OneOrMany[Batch, Batch],
]:
    """With a count it gives a list."""
    return method_of(command)


def picking(name: str, key: Key, count: int | None) -> Command[Any]:
    """SRANDMEMBER and its kind."""
    return reading(optional_bytes, name, key) if count is None else reading(list, name, key, count)


class _Positions(Protocol[One, Many]):
    @overload
    def __call__(self, key: Key, value: Value, *, rank: int = 1, maxlen: int = 0) -> One: ...
    @overload
    def __call__(
        self, key: Key, value: Value, count: int, *, rank: int = 1, maxlen: int = 0
    ) -> Many: ...


def positions(
    command: Callable[..., Command[Any]],
) -> Shared[
    _Positions[int | None, list[int]],
    _Positions[Soon[int | None], Soon[list[int]]],
    _Positions[Batch, Batch],
]:
    """`lpos`: with a count it gives a list."""
    return method_of(command)


class _ByRank(Protocol[Members, Pairs]):
    @overload
    def __call__(
        self,
        key: Key,
        start: int = 0,
        end: int = -1,
        *,
        reverse: bool = False,
        with_scores: Literal[False] = False,
    ) -> Members: ...
    @overload
    def __call__(
        self,
        key: Key,
        start: int = 0,
        end: int = -1,
        *,
        reverse: bool = False,
        with_scores: Literal[True],
    ) -> Pairs: ...


def by_rank(
    command: Callable[..., Command[Any]],
) -> Shared[
    _ByRank[list[bytes], list[Scored]],
    _ByRank[Soon[list[bytes]], Soon[list[Scored]]],
    _ByRank[Batch, Batch],
]:
    """`zrange`: with scores it gives pairs."""
    return method_of(command)


class _ByScore(Protocol[Members, Pairs]):
    @overload
    def __call__(
        self,
        key: Key,
        low: Bound,
        high: Bound,
        *,
        offset: int = 0,
        count: int | None = None,
        reverse: bool = False,
        with_scores: Literal[False] = False,
    ) -> Members: ...
    @overload
    def __call__(
        self,
        key: Key,
        low: Bound,
        high: Bound,
        *,
        offset: int = 0,
        count: int | None = None,
        reverse: bool = False,
        with_scores: Literal[True],
    ) -> Pairs: ...


def by_score(
    command: Callable[..., Command[Any]],
) -> Shared[
    _ByScore[list[bytes], list[Scored]],
    _ByScore[Soon[list[bytes]], Soon[list[Scored]]],
    _ByScore[Batch, Batch],
]:
    """`zrangebyscore`: with scores it gives pairs."""
    return method_of(command)


class _Combined(Protocol[Members, Pairs]):
    @overload
    def __call__(
        self,
        *keys: Key,
        weights: Sequence[float] = (),
        aggregate: Aggregate = "SUM",
        with_scores: Literal[False] = False,
    ) -> Members: ...
    @overload
    def __call__(
        self,
        *keys: Key,
        weights: Sequence[float] = (),
        aggregate: Aggregate = "SUM",
        with_scores: Literal[True],
    ) -> Pairs: ...


def combined(
    command: Callable[..., Command[Any]],
) -> Shared[
    _Combined[list[bytes], list[Scored]],
    _Combined[Soon[list[bytes]], Soon[list[Scored]]],
    _Combined[Batch, Batch],
]:
    """`zunion` and `zinter`: with scores they give pairs."""
    return method_of(command)


class _Difference(Protocol[Members, Pairs]):
    @overload
    def __call__(self, *keys: Key, with_scores: Literal[False] = False) -> Members: ...
    @overload
    def __call__(self, *keys: Key, with_scores: Literal[True]) -> Pairs: ...


def difference(
    command: Callable[..., Command[Any]],
) -> Shared[
    _Difference[list[bytes], list[Scored]],
    _Difference[Soon[list[bytes]], Soon[list[Scored]]],
    _Difference[Batch, Batch],
]:
    """`zdiff`: with scores it gives pairs."""
    return method_of(command)
