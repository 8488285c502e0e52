"""Scans: the keys of a database or the elements of a collection, a page at a time."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import Any, ParamSpec, TypeAlias, TypeVar, cast

from kvcluster.commands import Command, reading
from kvcluster.replies import Reply, Value
from kvcluster.shared_method import Shared, Soon

P = ParamSpec("P")
T = TypeVar("T")

# The cursor of the next page, 0 after the last one, and the items of this page.
Page: TypeAlias = tuple[int, list[T]]


def page(
    read: Callable[[Reply], Iterable[T]], *words: Value, **options: Value | None
) -> Command[Page[T]]:
    """One step of a scan. `read` makes its items; an option that is None is not sent."""
    for name, value in options.items():
        if value is not None:
            words += (name.upper(), value)
    return reading(lambda reply: (int(reply[0]), list(read(reply[1]))), *words)


def in_pairs(items: Reply) -> Iterator[tuple[bytes, bytes]]:
    """Names and values, which a scan sends in turns."""
    return zip(items[::2], items[1::2], strict=True)


def iterator_of(
    step: Shared[Callable[P, Page[T]], Any, Any],
) -> Shared[Callable[P, Iterator[T]], Callable[P, AsyncIterator[T]], None]:
    """Makes a method that takes the arguments of `step` and yields the items of all its pages."""
    send = cast("Callable[..., Any]", step)

    def method(self: Any, *args: Any, cursor: int = 0, **options: Any) -> Any:
        if hasattr(self, "commands"):
            raise TypeError("a batch cannot follow a cursor: iterate with a client")
        items = _async_items if inspect.iscoroutinefunction(self._one) else _items
        return items(lambda at: send(self, *args, cursor=at, **options), cursor)

    method.__doc__ = f"Iterates over the items of all pages of `{send.__name__}`."
    return cast("Shared[Any, Any, None]", method)


def _items(step: Callable[[int], Page[T]], cursor: int) -> Iterator[T]:
    while True:
        cursor, items = step(cursor)
        yield from items
        if cursor == 0:
            return


async def _async_items(step: Callable[[int], Soon[Page[T]]], cursor: int) -> AsyncIterator[T]:
    while True:
        cursor, items = await step(cursor)
        for item in items:
            yield item
        if cursor == 0:
            return
