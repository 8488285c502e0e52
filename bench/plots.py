"""Bar chart of the throughput relative to Redis."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median

from kvcluster.charts import new_figure, render


def plot_ratios(ratios: Mapping[str, Sequence[float]], file: Path) -> None:
    """Plots the median and range of each workload."""
    figure, [axis] = new_figure(8, 0.8 + 0.3 * len(ratios))
    spreads = ratios.values()
    errors = [[median(s) - min(s) for s in spreads], [max(s) - median(s) for s in spreads]]
    axis.barh(list(ratios), [median(s) for s in spreads], xerr=errors, color="#7f9db9", height=0.6)
    axis.axvline(1, color="#c0504d")
    axis.invert_yaxis()
    axis.set_xlabel("throughput of three nodes relative to one Redis with appendfsync always")
    axis.spines[["top", "right"]].set_visible(False)
    render(figure).save(file)
