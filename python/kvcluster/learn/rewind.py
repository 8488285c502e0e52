"""A Raft test bench for notebooks, whose cells may run more than once."""

from copy import copy
from typing import Any

from kvcluster.native.raft import Bench, CoreEvent, Effects


class RewindingBench(Bench):
    """A `Bench` that can repeat a step. Cores cannot be copied, so it replays events."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._options = options
        self._events: list[tuple[int, int, CoreEvent]] = []  # With their time and server.
        self._beginnings: list[dict[str, Any]] = []

    def step(self, server: int, event: CoreEvent) -> Effects:
        self._events.append((self.now_us, server, event))
        return super().step(server, event)

    def begin(self, number: int) -> None:
        """Begins a step, counted from 1. Undoes that step and all later ones if they have run."""
        if number > len(self._beginnings) + 1:
            raise ValueError(f"run the cell with begin({len(self._beginnings) + 1}) first")
        if number > len(self._beginnings):
            names = ("now_us", "network", "disks", "applied", "trace_log", "_events")
            self._beginnings.append({name: _copy(getattr(self, name)) for name in names})
        del self._beginnings[number:]
        vars(self).update(_copy(self._beginnings[-1]))
        self.cores = Bench(**self._options).cores
        for now_us, server, event in self._events:
            self.cores[server].step(now_us, event)


def _copy(value: Any) -> Any:
    return {k: _copy(v) for k, v in value.items()} if isinstance(value, dict) else copy(value)
