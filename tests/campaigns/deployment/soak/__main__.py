"""Command line of the soak test."""

from __future__ import annotations

import json
import os
import random
import sys
import time
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.cli.help_format import in_range
from tests.campaigns.deployment.soak.run import run_soak
from tests.harness.commands import UNSHARE
from tests.harness.failures import FAILURES


def main(
    *,
    minutes: Annotated[float, typer.Option(callback=in_range(1), help="Duration.")] = 60,
    rate: Annotated[
        float, typer.Option(callback=in_range(1), help="Jobs per second per queue.")
    ] = 20,
    seed: Annotated[
        int | None, typer.Option(help="Seed of the fault schedule (default: random).")
    ] = None,
    output: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="New directory for logs and results (default: build/soak-TIME)."
        ),
    ] = None,
    isolated: Annotated[bool, typer.Option(hidden=True)] = False,
) -> None:
    """Run BullMQ and Celery through the proxy, with kills, sick nodes and restarts of the proxy.

    The exit code is 1 if a job is lost, the hashes differ, a node crashes, or resource use grows.
    Runs shorter than 20 minutes can report growth because the buffers are still filling.
    """
    if not isolated:
        command = [sys.executable, "-u", "-m", __package__, *sys.argv[1:], "--isolated"]
        os.execvp(UNSHARE[0], [*UNSHARE, *command])
    folder = output or Path("build", time.strftime("soak-%Y%m%d-%H%M%S"))
    if folder.exists():
        raise typer.BadParameter(f"{folder} already exists", param_hint="--output")
    folder.mkdir(parents=True)
    os.chdir(folder)
    seed = random.randrange(2**32) if seed is None else seed
    typer.echo(f"Seed {seed}. Writing logs and results to {folder}")
    try:
        report = run_soak(minutes * 60, rate, seed)
    except FAILURES as error:
        sys.exit(f"FAIL: {error}")
    Path("results.json").write_text(json.dumps(asdict(report)))
    typer.echo(f"\n{report}\n")
    if failures := [f"FAIL: {failure}" for failure in report.failures()]:
        sys.exit("\n".join(failures))
    typer.echo("PASS: no job was lost, the hashes agree, and resource use is stable")


if __name__ == "__main__":
    typer.run(main)
