"""Places: sorted sets whose members are found by where they are on the earth."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal, TypeAlias

from kvcluster.commands import Command, optional_float, optional_items, reading, writing
from kvcluster.replies import Key, Reply, Value
from kvcluster.shared_method import shared_method

Point: TypeAlias = tuple[float, float]
Size: TypeAlias = float | tuple[float, float]
Unit: TypeAlias = Literal["m", "km", "ft", "mi"]


@dataclass(frozen=True, slots=True)
class Place:
    """A member that a search has found. The distance is from its centre, in its unit."""

    member: bytes
    distance: float
    point: Point


class Places:
    """Places: sorted sets whose members are found by where they are on the earth.

    A point is `(longitude, latitude)` in degrees, and is kept to within a metre. `zrem` removes a
    member.
    """

    @shared_method
    def geoadd(self, key: Key, mapping: Mapping[Any, Point]) -> Command[int]:
        """Adds members at their points, or moves them; how many are new."""
        words = [word for member, point in mapping.items() for word in (*_texts(*point), member)]
        return writing(int, "GEOADD", key, *words)

    @shared_method
    def geopos(self, key: Key, *members: Value) -> Command[list[Point | None]]:
        """The point of each member; None where it is missing."""
        return reading(_points, "GEOPOS", key, *members)

    @shared_method
    def geohash(self, key: Key, *members: Value) -> Command[list[bytes | None]]:
        """The standard geohash of each member; None where it is missing."""
        return reading(optional_items, "GEOHASH", key, *members)

    @shared_method
    def geodist(
        self, key: Key, member: Value, other: Value, *, unit: Unit = "m"
    ) -> Command[float | None]:
        """The distance between two members; None when one is missing."""
        return reading(optional_float, "GEODIST", key, member, other, unit)

    @shared_method
    def geosearch(
        self,
        key: Key,
        centre: Point | Value,
        size: Size,
        *,
        unit: Unit = "m",
        count: int | None = None,
    ) -> Command[list[Place]]:
        """The members in a circle or a box, the nearest first.

        Args:
            centre: a point, or a member.
            size: the radius of a circle, or `(width, height)` of a box.
            count: at most so many.
        """
        words = _search(centre, size, unit, count)
        return reading(_places, "GEOSEARCH", key, *words, "ASC", "WITHDIST", "WITHCOORD")

    @shared_method
    def geosearchstore(
        self,
        target: Key,
        key: Key,
        centre: Point | Value,
        size: Size,
        *,
        unit: Unit = "m",
        count: int | None = None,
    ) -> Command[int]:
        """Stores what `geosearch` finds in the target; how many members that are."""
        return writing(int, "GEOSEARCHSTORE", target, key, *_search(centre, size, unit, count))


def _search(centre: Point | Value, size: Size, unit: Unit, count: int | None) -> list[Value]:
    words: list[Value] = (
        ["FROMLONLAT", *_texts(*centre)] if isinstance(centre, tuple) else ["FROMMEMBER", centre]
    )
    words += ["BYBOX", *_texts(*size)] if isinstance(size, tuple) else ["BYRADIUS", *_texts(size)]
    return [*words, unit] if count is None else [*words, unit, "COUNT", count]


def _texts(*numbers: float) -> list[str]:
    return [repr(float(number)) for number in numbers]


def _point(reply: Reply) -> Point:
    return float(reply[0]), float(reply[1])


def _points(reply: Reply) -> list[Point | None]:
    return [None if point is None else _point(point) for point in reply]


def _places(reply: Reply) -> list[Place]:
    return [Place(member, float(distance), _point(point)) for member, distance, point in reply]
