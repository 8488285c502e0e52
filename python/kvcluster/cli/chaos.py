"""`kvcluster chaos`."""

import random
from pathlib import Path
from typing import Annotated

import typer
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

from kvcluster.cli import Exit, show
from kvcluster.cli.help_format import in_range
from kvcluster.testing.chaos import ChaosOptions, run_chaos
from kvcluster.testing.chaos import run as chaos_run


def chaos(
    minutes: Annotated[
        float, typer.Option(metavar="MINUTES", help="Duration of the run.", callback=in_range(0.05))
    ] = 1.0,
    seed: Annotated[
        int | None,
        typer.Option(metavar="SEED", help="Seed for faults and workload. [default: random]"),
    ] = None,
    clients: Annotated[
        int,
        typer.Option(metavar="N", help="Number of clients (1 to 100).", callback=in_range(1, 100)),
    ] = 8,
    nodes: Annotated[
        int, typer.Option(metavar="N", help="Number of nodes (3 to 9).", callback=in_range(3, 9))
    ] = 3,
    artifacts: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Directory for logs, history, timeline and summary."),
    ] = None,
) -> None:
    """Inject faults under load, then check that no write was lost or repeated.

    Kills, pauses, partitions, bad links and disk failures occur about every 1.5 seconds. Exits
    with 1 if a check fails.
    """
    chosen = random.randrange(2**31) if seed is None else seed
    options = ChaosOptions(
        seed=chosen,
        seconds=minutes * 60,
        nodes=nodes,
        clients=clients,
        artifacts=artifacts,
    )
    columns = (
        TextColumn("chaos"),
        BarColumn(),
        TextColumn("operations: {task.fields[calls]}, faults: {task.fields[faults]}"),
        TextColumn("{task.description}", markup=False),
        TimeRemainingColumn(),
    )
    with Progress(*columns, console=show.SafeConsole(stderr=True), transient=True) as bar:
        task = bar.add_task("", total=options.seconds, calls=0, faults=0)

        def show_progress(now: chaos_run.Progress) -> None:
            bar.update(task, completed=now.seconds, calls=now.calls, faults=now.faults)
            if now.event:
                bar.update(task, description=now.event)

        report = run_chaos(options, show_progress)
    show.line(report.text())
    if artifacts is not None:
        show.line(f"artifacts: {artifacts}")
    if not report.passed:
        show.line(
            f"to reproduce: kvcluster chaos --seed {chosen} --minutes {minutes:g} --nodes {nodes} "
            f"--clients {clients}"
        )
        raise typer.Exit(Exit.FAILED)
