"""Hashes, lists, sets, sorted sets, bitmaps and more, by the names of Redis's commands.

`Client`, `AsyncClient` and `Batch` all have these methods. Each stands here once, and shows the
command that it makes: of a `Command[int]` a client returns the int, an `AsyncClient` when it is
awaited, and a batch yields it. `execute` sends whatever is not here.

A key that is missing is an empty collection, and one that becomes empty is gone. Where the key
holds something else, each method raises a `CommandError` with the code `WRONGTYPE`.
"""

from __future__ import annotations

from kvcluster.collections.algorithms import Algorithms
from kvcluster.collections.bitmaps import Bitmaps
from kvcluster.collections.hashes import Hashes
from kvcluster.collections.hyperloglogs import HyperLogLogs
from kvcluster.collections.lists import Lists
from kvcluster.collections.places import Place, Places
from kvcluster.collections.sets import Sets
from kvcluster.collections.sorted_sets import SortedSets
from kvcluster.collections.stream_groups import StreamGroups

__all__ = [
    "Algorithms",
    "Bitmaps",
    "Collections",
    "Hashes",
    "HyperLogLogs",
    "Lists",
    "Place",
    "Places",
    "Sets",
    "SortedSets",
    "StreamGroups",
]


class Collections(
    Hashes, Lists, Sets, SortedSets, Bitmaps, HyperLogLogs, Places, Algorithms, StreamGroups
):
    """All of them."""
