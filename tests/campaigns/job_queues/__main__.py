"""Entry point of `./dev bench --job-queues`."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from itertools import product
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.cli.help_format import in_range
from kvcluster.text.tables import table
from kvcluster.text.wording import format_count
from tests.campaigns.job_queues.chart import Results, plot_jobs
from tests.campaigns.job_queues.trial import (
    BALANCER_SCENARIOS,
    LOSS_SCENARIOS,
    RESTART,
    RQ_LOSS_SCENARIOS,
    SCENARIOS,
    STORES,
    Trial,
    Workload,
    run_trial,
)
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness.jobs.ledger import Tally, total_lost
from tests.harness.jobs.libraries import RQ_ONE_QUEUE
from tests.harness.servers import redis_command

_BASELINE = "baseline"


def main(
    *,
    runs: Annotated[
        int, typer.Option(callback=in_range(1), help="Runs per store and scenario.")
    ] = 3,
    rate: Annotated[
        float, typer.Option(callback=in_range(1), help="Jobs per second per queue.")
    ] = 10,
    faults: Annotated[int, typer.Option(callback=in_range(0), help="Faults per run.")] = 5,
    fault_seconds: Annotated[
        float,
        typer.Option(
            callback=in_range(0), help="Minimum fault duration. A fault lasts until failover."
        ),
    ] = 15,
    idle_timeout: Annotated[
        float,
        typer.Option(
            callback=in_range(0), help="Seconds without progress before jobs count as lost."
        ),
    ] = 60,
    sentinel_timeout: Annotated[
        int,
        typer.Option(
            callback=in_range(1), help="Seconds until Redis Sentinel considers a primary down."
        ),
    ] = 30,
    parallel: Annotated[
        int, typer.Option(callback=in_range(1), help="Number of concurrent runs.")
    ] = 5,
    redis: Annotated[bool, typer.Option(help="Also test Redis.")] = True,
    balancer: Annotated[
        bool,
        typer.Option(
            help="Keep the workers on one node with the proxy, and compare with a restart of Redis."
        ),
    ] = False,
    packet_loss: Annotated[
        bool,
        typer.Option(
            help="Drop packets for 1.7 and 3.5 s under busy workers, and compare with the last "
            "release. Ignores --rate and --fault-seconds."
        ),
    ] = False,
    only_rq: Annotated[
        bool, typer.Option(help="With --packet-loss, run eight copies of RQ with one queue.")
    ] = False,
    baseline: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Directory of a kvstore that replaces the last release."),
    ] = None,
    output: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="Directory for logs and results (default: build/jobs-TIME)."
        ),
    ] = None,
) -> None:
    """Count the jobs that job queue libraries lose when the primary fails.

    The exit code is 1 if kvcluster lost a job. RQ with one queue is reported but does not count,
    because RQ itself gives up on a job whose reply was lost. With --packet-loss, it is 1 if more
    jobs were lost or more workers exited than with the last release.
    """
    folder = output or Path("build", time.strftime("jobs-%Y%m%d-%H%M%S"))
    cases = list(product(STORES, SCENARIOS))
    if balancer:
        cases = [("redis", RESTART), *product(["kvcluster"], BALANCER_SCENARIOS)]
    if packet_loss:
        scenarios = RQ_LOSS_SCENARIOS if only_rq else LOSS_SCENARIOS
        # The versions alternate, so that they share the machine's load.
        cases = [(store, each) for each in scenarios for store in (_BASELINE, "kvcluster")]
        baseline = baseline or LAST_RELEASE.build()
    elif redis:
        redis_command()  # Fail before the first trial starts.
    cases = [(store, scenario) for store, scenario in cases if redis or store != "redis"]
    trials = [Trial(run, *case) for run, case in product(range(1, runs + 1), cases)]
    workload = Workload(rate, faults, fault_seconds, idle_timeout, sentinel_timeout)

    def run(trial: Trial) -> dict[str, Tally]:
        tallies = run_trial(trial, workload, folder, baseline if trial.store == _BASELINE else None)
        typer.echo(f"{trial.name}: {format_count(total_lost(tallies), 'job')} lost")
        return tallies

    typer.echo(f"Writing logs and results to {folder}")
    with ThreadPoolExecutor(parallel) as pool:
        results = dict(zip(trials, pool.map(run, trials), strict=True))
    by_name = {trial.name: tallies for trial, tallies in results.items()}
    (folder / "results.json").write_text(json.dumps(by_name, default=asdict, indent=2))
    if not balancer and not packet_loss:
        plot_jobs(results, workload, folder / "jobs.svg")
    _print_table(results)
    passed, summary = _compare_with_baseline(results) if packet_loss else _check_losses(results)
    typer.echo(f"{'PASS' if passed else 'FAIL'}: {summary}")
    raise typer.Exit(0 if passed else 1)


def _print_table(results: Results) -> None:
    rows = [
        (trial.name, name, row.acknowledged, len(row.never_ran), row.ran_again, row.worker_exits)
        for trial, tallies in results.items()
        for name, row in tallies.items()
    ]
    headings = "run", "library", "acknowledged", "lost", "duplicated", "worker exits"
    for line in table(headings, sorted(rows)):
        typer.echo(line)


def _compare_with_baseline(results: Results) -> tuple[bool, str]:
    def totals(store: str) -> tuple[int, int]:
        rows = [row for trial in results if trial.store == store for row in results[trial].values()]
        return sum(len(row.never_ran) for row in rows), sum(row.worker_exits for row in rows)

    (lost, exits), (old_lost, old_exits) = totals("kvcluster"), totals(_BASELINE)
    return lost <= old_lost and exits <= old_exits, (
        f"{format_count(lost, 'job')} lost (baseline: {old_lost}), "
        f"{format_count(exits, 'worker exit')} (baseline: {old_exits})"
    )


def _check_losses(results: Results) -> tuple[bool, str]:
    lost = sum(
        len(tally.never_ran)
        for trial, tallies in results.items()
        for library, tally in tallies.items()
        if trial.store == "kvcluster" and library != RQ_ONE_QUEUE
    )
    return not lost, f"{format_count(lost, 'job')} lost on kvcluster, excluding {RQ_ONE_QUEUE}"


if __name__ == "__main__":
    typer.run(main)
