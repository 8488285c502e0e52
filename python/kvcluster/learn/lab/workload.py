"""The lab's reads and writes, and their metrics."""

import asyncio
import contextlib
import itertools
import math
from collections import deque
from collections.abc import Callable
from typing import Any

from kvcluster.asyncio import Client
from kvcluster.errors import KvError, Timeout

WINDOW_SECONDS = 5.0
HISTORY_SECONDS = 60
_RATES = (0, 10, 100, 500)
_MAX_IN_FLIGHT = 64
_MAX_KEY_BYTES = 511
_MAX_VALUE_BYTES = 64 * 1024


class Meter:
    """Counts writes by outcome and keeps a sliding window of latencies. Times are in seconds."""

    def __init__(self) -> None:
        self.counts = {"acknowledged": 0, "not_applied": 0, "unknown": 0, "dropped": 0}
        self._window: deque[tuple[float, float]] = deque()
        self._history: deque[dict[str, Any]] = deque(maxlen=HISTORY_SECONDS)

    def acknowledge(self, now: float, latency: float) -> None:
        """Records a successful write."""
        self._advance(now)
        self.counts["acknowledged"] += 1
        self._window.append((now, latency))

    def json(self, now: float) -> dict[str, Any]:
        """Returns the counts, a summary of the window, and a summary of each recent second."""
        self._advance(now)
        summary = _summarize([latency for _, latency in self._window], WINDOW_SECONDS)
        return {**self.counts, **summary, "history": list(self._history)}

    def _advance(self, now: float) -> None:
        """Adds the completed seconds to the history and drops expired latencies."""
        first = self._history[-1]["at"] if self._history else 0
        for second in range(max(first, int(now) - HISTORY_SECONDS), int(now)):
            latencies = [latency for at, latency in self._window if int(at) == second]
            self._history.append({"at": second + 1, **_summarize(latencies, 1.0)})
        while self._window and self._window[0][0] < now - WINDOW_SECONDS:
            self._window.popleft()


def _summarize(latencies: list[float], seconds: float) -> dict[str, float | None]:
    """Returns the rate and percentiles. The percentiles are None if there were no writes."""
    ordered = sorted(round(latency * 1000, 2) for latency in latencies)
    return {
        "per_second": round(len(ordered) / seconds, 1),
        "p50_ms": ordered[math.ceil(0.5 * len(ordered)) - 1] if ordered else None,
        "p99_ms": ordered[math.ceil(0.99 * len(ordered)) - 1] if ordered else None,
    }


class Workload:
    """Implements the read, write and load actions. `clock` returns monotonic seconds."""

    def __init__(self, client: Client, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._client = client
        self._meter = Meter()
        self._rate = 0
        self._rate_changed = asyncio.Event()

    def json(self) -> dict[str, Any]:
        """Returns the target rate and the metrics."""
        return {"rate": self._rate, **self._meter.json(self._clock())}

    async def write(self, key: str, value: str) -> str:
        """Stores a value and records the outcome."""
        if not 1 <= len(key.encode()) <= _MAX_KEY_BYTES:
            raise ValueError(f"the lab accepts keys of 1 to {_MAX_KEY_BYTES} bytes")
        if len(value.encode()) > _MAX_VALUE_BYTES:
            raise ValueError(f"the lab accepts values of at most {_MAX_VALUE_BYTES} bytes")
        start = self._clock()
        try:
            await self._client.set(key, value)
        except KvError as error:
            self._meter.counts["unknown" if isinstance(error, Timeout) else "not_applied"] += 1
            raise
        now = self._clock()
        self._meter.acknowledge(now, now - start)
        return f"{key} stored in {(now - start) * 1000:.1f} ms"

    async def read(self, key: str) -> str:
        """Reads a value."""
        value = await self._client.get(key.encode())
        if isinstance(value, bytes):
            return f"{key} = {value.decode(errors='replace')}"
        return f"{key} not found"

    async def set_rate(self, rate: int) -> str:
        """Sets the background load in writes per second."""
        if rate not in _RATES:
            raise ValueError(f"the rate must be one of {', '.join(map(str, _RATES))}")
        self._rate = rate
        self._rate_changed.set()
        return f"load set to {rate} writes per second" if rate else "load stopped"

    async def run(self) -> None:
        """Generates open-loop load until cancelled."""
        slots = asyncio.Semaphore(_MAX_IN_FLIGHT)

        async def write(number: int) -> None:
            async with slots:
                with contextlib.suppress(KvError):  # The meter has counted it.
                    await self.write(f"load-{number % 100:02}", str(number))

        due = self._clock()
        async with asyncio.TaskGroup() as writes:
            for number in itertools.count():
                while not self._rate:
                    self._rate_changed.clear()
                    await self._rate_changed.wait()
                    due = self._clock()
                due = max(due + 1 / self._rate, self._clock() - 1)  # Catch up by at most 1 s.
                await asyncio.sleep(due - self._clock())
                if slots.locked():
                    self._meter.counts["dropped"] += 1
                else:
                    writes.create_task(write(number))
