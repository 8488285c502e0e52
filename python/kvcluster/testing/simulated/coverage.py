"""Records which kinds of fault have hit which places, and aims the next run at the others."""

from __future__ import annotations

import math
import random
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from kvcluster.testing.simulated.places import Place
from kvcluster.text.wording import format_count, format_list

_ALL_KINDS_TURNS = 16  # A place needs about this many faults to get each of the 12 kinds.


@dataclass(slots=True)
class _Record:
    uses: int = 0  # In the first run that reached the place.
    turns: int = 0
    openings: int = 0  # The runs that were to begin their faults here.
    opened: set[str] = field(default_factory=set)  # The kinds of their first faults.
    tries: Counter[str] = field(default_factory=Counter)  # It has every kind that applies.
    hits: set[str] = field(default_factory=set)


class Coverage:
    """What the passing runs of a search have covered. Its `repr` is a summary in one line.

    Attributes:
        seeds: The number of seeds that have passed.
        faults: The number of their faults, including those that the test has injected itself.
    """

    def __init__(self) -> None:
        self.seeds = self.faults = 0
        self._places: defaultdict[Place, _Record] = defaultdict(_Record)
        self._usual: list[Place] = []  # Those of a run without faults, in its order.

    @property
    def never_hit(self) -> list[Place]:
        """The places that sent a command during the random faults, but got none of them."""
        return [place for place, record in self._places.items() if not record.hits]

    def gaps(self) -> list[str]:
        """Describes the places that no fault has hit, and then those that some kinds have not."""
        return [f"never hit: {place}" for place in self.never_hit] + [
            f"not hit by {format_list(kinds)}: {place}"
            for place, record in self._places.items()
            if record.hits and (kinds := [each for each in record.tries if each not in record.hits])
        ]

    def __repr__(self) -> str:
        passed = f"{format_count(self.seeds, 'seed')} passed"
        if not self.faults:
            return f"{passed}, but no fault was injected"
        places = f"; {len(self.never_hit)} of {format_count(len(self._places), 'place')} never hit"
        return f"{passed} with {format_count(self.faults, 'fault')}{places if self._places else ''}"

    def _add_survey(self, uses: Mapping[Place, int]) -> None:
        self._usual = list(uses)
        self._add_places(uses, ())

    def _add_places(self, uses: Mapping[Place, int], hits: Iterable[tuple[Place, str]]) -> None:
        for place, count in uses.items():
            self._places[place].uses = self._places[place].uses or count
        for place, kind in hits:
            self._places[place].hits.add(kind)


class Plan:
    """The faults of one run of a search.

    The usual places take turns in the order of their first use. A run begins its faults at the one
    with the fewest turns, so nothing keeps it from that place, and its tasks still overlap there.
    An earlier fault can hide a race. So once all have had every kind, they take turns to be first.
    Any other place, such as one in an error handler, gets a fault if it is reached and is behind.
    """

    def __init__(self, coverage: Coverage, seed: int, max_faults: int) -> None:
        self._records, usual = coverage._places, coverage._usual
        self._random = random.Random(f"plan {seed}")
        self._targets: dict[Place, set[int]] = {place: set() for place in usual}
        self._first, self._round = None, math.inf
        if not usual:
            return
        turns = {place: self._records[place].turns for place in usual}
        openings = {place: self._records[place].openings for place in usual}
        self._round = min(turns.values())
        self._first = min(
            usual, key=(turns if self._round < _ALL_KINDS_TURNS else openings).__getitem__
        )
        self._records[self._first].openings += 1
        place, later = self._first, usual[usual.index(self._first) :]
        # A fault can hide the effect of its neighbor, so some runs have fewer or scattered faults.
        if self._random.random() < 0.5:
            self._random.shuffle(later)
        for _ in range(min(max_faults, self._random.randint(1, max(1, max_faults) + len(usual)))):
            turns[place] += 1
            self._aim_at(place)
            place = min(later, key=turns.__getitem__)
        # Its turn counts even if this seed does not reach it.
        self._records[self._first].turns = turns[self._first]

    def choose(self, place: Place, use: int, weights: Mapping[str, float]) -> str | None:
        """Returns the kind of fault, if any, for this use of the place. Uses count from 1.

        Args:
            weights: The kinds that apply. The untried ones come first, in this order. So do those
                with a weight of at least 1 that have never begun a run at this place.
        """
        record = self._records[place]
        record.tries.update(dict.fromkeys(weights, 0))
        if place not in self._targets:
            self._targets[place] = set()
            if record.turns <= self._round:
                self._aim_at(place)
        if use not in self._targets[place]:
            return None
        record.turns += place != self._first
        jitter = self._random.uniform
        kind = min(weights, key=lambda each: record.tries[each] / weights[each] * jitter(1, 2))
        if place == self._first and use == min(self._targets[place]):
            main = (each for each in weights if weights[each] >= 1 and each not in record.opened)
            record.opened.add(kind := next(main, kind))
        record.tries[kind] += 1
        return kind

    def _aim_at(self, place: Place) -> None:
        """Prefers the first use, as later ones are often polls. A further fault may hit a retry."""
        targets = self._targets[place]
        last = max(1, self._records[place].uses) + bool(targets)
        is_first = not targets and self._random.random() < 0.5
        targets.add(1 if is_first else self._random.randint(1, last))
