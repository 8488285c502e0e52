"""Entry point of `./dev bench --outages`."""

from __future__ import annotations

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

import typer

from kvcluster.cli.help_format import in_range
from kvcluster.text.tables import markdown_table
from tests.campaigns.outages import clients, latency, report, summary, trial
from tests.harness import HarnessError
from tests.harness.commands import UNSHARE, python
from tests.harness.jobs.stores import process_in

_LATENCY = "proxy/latency"
_TRIALS = [_LATENCY, *(name for columns in report.TABLES.values() for name in columns)]


def main(
    *,
    only: Annotated[
        str, typer.Option(metavar="REGEX", help=f"Trials to run, of {', '.join(_TRIALS)}.")
    ] = "",
    client: Annotated[
        str, typer.Option(metavar="REGEX", help="Clients to run, such as 'redis-py 8$' or BullMQ.")
    ] = "",
    rate: Annotated[
        float,
        typer.Option(
            callback=in_range(0), help="Most numbers per second per client, or 0 for no limit."
        ),
    ] = 0,
    parallel: Annotated[
        int, typer.Option(callback=in_range(1), help="Number of concurrent trials.")
    ] = 1,
    output: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="Directory for data, logs and tables (default: build/outages-TIME)."
        ),
    ] = None,
) -> None:
    """Measure how long each library is out after a fault, and count what goes wrong.

    The exit code is 1 if a client of the proxy is out for over 10 s or loses a write, if the
    failure of one node is more than a pause for it, if a restart of the proxy repeats a write or
    loses a pop, or if a directly connected subscriber exits or is out for over 60 s.
    """
    folder = output or Path("build", time.strftime("outages-%Y%m%d-%H%M%S"))
    if not (names := [name for name in _TRIALS if re.search(only, name)]):
        raise typer.BadParameter(f"no trial matches {only}")
    everyone = clients.install()
    subscribers = clients.subscribers(everyone)

    def chosen(name: str) -> clients.Commands:
        setup = name.partition("/")[0]
        candidates = {"direct": subscribers, "proxy": {**everyone, **subscribers}}.get(
            setup, everyone
        )
        return {each: roles for each, roles in candidates.items() if re.search(client, each)}

    if not (names := list(filter(chosen, names))):
        raise typer.BadParameter(f"no client of these trials matches {client}")

    def run(name: str) -> Any:
        arguments = *name.split("/"), json.dumps(chosen(name)), 1 / rate if rate else 0
        argv = *UNSHARE, *python(), "-m", trial.__name__, *arguments
        with process_in(folder / name, *argv) as process:
            if process.child.wait() != 0:
                raise HarnessError(f"{name} failed. See {process.log}")
        typer.echo(f"{name} has finished")
        return json.loads((folder / name / trial.RESULT_FILE).read_text())

    typer.echo(f"Writing logs and results to {folder}")
    lines = []
    if _LATENCY in names:  # It runs alone.
        names.remove(_LATENCY)
        lines = [
            "## Latency",
            "",
            *markdown_table(latency.HEADINGS, run(_LATENCY), numeric_columns=6),
        ]
    with ThreadPoolExecutor(parallel) as pool:
        results = {
            name: {client: trial.Result(**fields) for client, fields in result.items()}
            for name, result in zip(names, pool.map(run, names), strict=True)
        }
    _write_results(folder, results, lines)
    text = "\n".join([*report.tables(results), *lines, ""])
    violations = sorted(report.violations(results))
    typer.echo("\n".join([text, *(f"FAIL: {each}" for each in violations)]))
    raise typer.Exit(1 if violations else 0)


def _write_results(folder: Path, results: report.Results, latency_lines: list[str]) -> None:
    """Writes the published rows, updated with this run, and the page's tables for them."""
    new_rows = summary.rows_of(results, datetime.now(UTC).date())
    rows = summary.merge(summary.read_rows(summary.PUBLISHED), new_rows)
    summary.write_rows(folder / summary.PUBLISHED.name, rows)
    sections = (f"## {title}\n\n{table}\n" for title, table in summary.tables(rows).items())
    (folder / "tables.md").write_text("\n".join([*sections, *latency_lines, ""]))


if __name__ == "__main__":
    typer.run(main)
