"""The lab's throughput and latency charts.

A child process draws them. In the lab's own process, matplotlib would hold the GIL and add to the
latencies that the charts show. The child reads one line of JSON per chart, and replies with one.
"""

import asyncio
import contextlib
import json
import math
import re
import sys
from collections.abc import Sequence
from typing import Any

from matplotlib.figure import Figure

from kvcluster.charts import render
from kvcluster.learn.lab.workload import HISTORY_SECONDS

_POINTS_PER_INCH = 72  # The page shows one point of the SVG as one pixel.
_HEIGHT = 180
_MAX_CHART_BYTES = 16 * 1024 * 1024


class ChartProcess:
    """Runs `draw` in a child process, which starts on first use."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._child: asyncio.subprocess.Process | None = None

    async def draw(self, **arguments: Any) -> str:
        """Returns a chart. Only `aclose` may follow a cancelled call, whose reply is unread."""
        async with self._lock:
            if self._child is None or self._child.returncode is not None:
                self._child = await asyncio.create_subprocess_exec(
                    *(sys.executable, "-P", "-c", f"import {__name__} as charts; charts.serve()"),
                    stdin=asyncio.subprocess.PIPE,
                    stdout=asyncio.subprocess.PIPE,
                    limit=_MAX_CHART_BYTES,
                    start_new_session=True,  # Ctrl-C must reach only the lab.
                )
            assert self._child.stdin and self._child.stdout
            self._child.stdin.write(json.dumps(arguments).encode() + b"\n")
            return str(json.loads(await self._child.stdout.readline()))

    async def aclose(self) -> None:
        """Ends the child without waiting for its chart."""
        if self._child is not None:
            with contextlib.suppress(ProcessLookupError):
                self._child.kill()
            await self._child.wait()


def serve() -> None:
    """Answers requests until the standard input is closed."""
    for line in sys.stdin:
        print(json.dumps(draw(**json.loads(line))), flush=True)


def draw(history: Sequence[dict[str, Any]], markers: Sequence[dict[str, Any]], width: int) -> str:
    """Returns an SVG element that is `width` pixels wide. lab.css colors its parts by their IDs."""
    end = max([HISTORY_SECONDS, *(sample["at"] for sample in history)])
    start = end - HISTORY_SECONDS
    figure = Figure(figsize=(width / _POINTS_PER_INCH, _HEIGHT / _POINTS_PER_INCH), frameon=False)
    margins = {"left": 50 / width, "right": 1 - 14 / width, "top": 0.97, "bottom": 0.17}
    rate, latency = figure.subplots(2, sharex=True, gridspec_kw=margins)
    times = [sample["at"] - 0.5 for sample in history]  # A sample covers the second before `at`.
    for axes, name in ((rate, "per_second"), (latency, "p50_ms"), (latency, "p99_ms")):
        values = [math.nan if sample[name] is None else sample[name] for sample in history]
        axes.plot(times, values, ".-", markersize=6, markeredgewidth=0, gid=name)
    peak = max((sample["per_second"] for sample in history), default=0)
    rate.set(ylabel="Writes/s", ylim=(0, max(10, 1.1 * peak)))
    if not peak:
        rate.text(start + HISTORY_SECONDS / 2, 5, "No writes in the last minute", ha="center")
    measured = [sample[name] for sample in history for name in ("p50_ms", "p99_ms") if sample[name]]
    latency.set(xlabel="Time since start (s)", xlim=(start, end), ylabel="Latency (ms)")
    latency.set_ylim(min([1, *measured]) / 1.5, max([100, *measured]) * 1.5)
    latency.set_yscale("log")
    latency.yaxis.set_major_formatter("{x:g}")
    latency.minorticks_off()
    for axes in (rate, latency):
        axes.patch.set_visible(False)
        axes.spines[["top", "right"]].set_visible(False)
        axes.tick_params(length=0)
        axes.grid(axis="y", alpha=0.25)
    for number, marker in enumerate(markers):
        if marker["at"] < start:
            continue
        at, name = min(marker["at"], end), f"{'fault' if marker['fault'] else 'recovery'}-{number}"
        rate.axvline(at, linestyle="--", gid=f"{name}-rate")
        latency.axvline(at, linestyle="--", gid=f"{name}-latency")
        style = {"rotation": 90, "ha": "right", "va": "bottom", "gid": f"{name}-label"}
        rate.text(at, 0.05, marker["label"], transform=rate.get_xaxis_transform(), **style)
    return _without_inline_styles(render(figure).element())


def _without_inline_styles(svg: str) -> str:
    """Turns styles into attributes, because the page's Content-Security-Policy forbids them."""
    svg = re.sub(r"<style.*?</style>", "", svg, flags=re.DOTALL)
    return re.sub(
        r'style="([^"]*)"', lambda style: re.sub(r"([\w-]+): ([^;]+);?", r'\1="\2"', style[1]), svg
    )
