"""Bar chart of the jobs lost in each trial."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import matplotlib
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator

from kvcluster.charts import render
from kvcluster.text.wording import format_count
from tests.campaigns.job_queues.trial import SCENARIOS, STORES, Trial, Workload
from tests.harness.jobs.ledger import Tally, total_lost
from tests.harness.jobs.libraries import BACKLOG, LIBRARIES, RQ_ONE_QUEUE

Results = Mapping[Trial, Mapping[str, Tally]]


def plot_jobs(results: Results, workload: Workload, file: Path) -> None:
    """Writes an SVG file with one column per scenario and one bar per store and run."""
    groups = {
        "six libraries": LIBRARIES.keys() - {RQ_ONE_QUEUE, BACKLOG},
        "RQ with one queue": {RQ_ONE_QUEUE},
        "backlog with no worker": {BACKLOG},
    }
    rows = {
        title: {
            trial: total_lost({name: tallies[name] for name in tallies.keys() & names})
            for trial, tallies in results.items()
        }
        for title, names in groups.items()
    }
    figure = Figure(figsize=(10.4, 5.2), layout="constrained")
    panels = figure.subplots(len(rows), len(SCENARIOS), sharex="row", sharey=True)
    for row, (queues, lost) in zip(panels, rows.items(), strict=True):
        for panel, (scenario, title) in zip(row, SCENARIOS.items(), strict=True):
            _draw_scenario(panel, scenario, lost)
            panel.set_title(f"{title}: {queues}", fontsize=10, loc="left")
        row[0].set_xlim(0, 1.15 * max(1, *lost.values()))
    for panel in panels[-1]:
        panel.set_xlabel(f"Acknowledged jobs lost in {format_count(workload.faults, 'fault')}")
    first = panels[0, 0]
    first.invert_yaxis()
    figure.legend(*first.get_legend_handles_labels(), loc="outside right center", frameon=False)
    render(figure).save(file)


def _draw_scenario(axes: Any, scenario: str, lost: Mapping[Trial, int]) -> None:
    stores = list(dict.fromkeys(trial.store for trial in lost))
    runs = max(trial.run for trial in lost)
    height = 0.8 / runs
    for run in range(1, runs + 1):
        counts = [lost[Trial(run, store, scenario)] for store in stores]
        rows = [row + (run - (runs + 1) / 2) * height for row in range(len(stores))]
        color = matplotlib.colormaps["Oranges"](0.2 + 0.6 * run / runs)
        bars = axes.barh(rows, counts, 0.9 * height, color=color, label=f"Run {run}")
        axes.bar_label(bars, fmt="{:,.0f}", padding=3, fontsize=9)
    axes.set_yticks(range(len(stores)), [STORES[store] for store in stores])
    axes.xaxis.set_major_locator(MaxNLocator(5, integer=True))
    axes.xaxis.set_major_formatter("{x:,.0f}")
    axes.tick_params(axis="y", length=0)
    axes.spines[["top", "right"]].set_visible(False)
