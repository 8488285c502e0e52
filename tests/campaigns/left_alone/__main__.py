"""Checks that load, distance and uniform slowness are not mistaken for a sick node.

python -m tests.campaigns.left_alone [--seconds 120] [--only REGEX]
"""

from __future__ import annotations

import re
import resource
import threading
import time
from contextlib import ExitStack, suppress
from functools import partial
from subprocess import TimeoutExpired
from typing import Annotated, NamedTuple
from urllib.parse import urlsplit

import redis
import typer
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster import LocalCluster
from kvcluster.testing.cluster_proxy import ClusterProxy
from kvcluster.testing.local_proxy import LocalProxy
from kvcluster.text.tables import markdown_table
from tests.campaigns.left_alone.scenarios import LARGE_BYTES, LARGE_KEY, SCENARIOS, Scenario
from tests.harness.jobs.stores import chart_flags
from tests.harness.processes import Process, in_background

_HEADINGS = "Scenario", "Errors", "Moves", "Transfers", "New leaders", "Longest wait, s"


class Result(NamedTuple):
    errors: list[str]
    moves: int
    transfers: int
    new_leaders: int
    longest_wait_seconds: float

    @property
    def has_passed(self) -> bool:
        return not self.errors and max(self.moves, self.transfers, self.new_leaders) <= 1


def _observe(proxy: ClusterProxy, stop: threading.Event) -> tuple[list[str], float]:
    """Returns the errors and the longest wait of a client that never retries."""
    errors, longest_wait = [], 0.0
    with proxy.client(retry=Retry(NoBackoff(), 0), socket_timeout=60) as client:
        while not stop.wait(0.05):
            sent_at = time.monotonic()
            try:
                client.incr("observer")
            except redis.RedisError as error:
                errors.append(repr(error))
            longest_wait = max(longest_wait, time.monotonic() - sent_at)
    return errors, longest_wait


def run(scenario: Scenario, seconds: float) -> Result:
    flags = dict(flag.removeprefix("--").split("=") for flag in chart_flags())
    with ExitStack() as stack:
        cluster = stack.enter_context(
            LocalCluster(faults=scenario.prepare is not None, options={**flags, **scenario.flags})
        )
        if scenario.prepare:
            scenario.prepare(cluster)
        proxy = cluster.proxy()
        assert isinstance(proxy, LocalProxy)
        with proxy.client() as client:
            client.set(LARGE_KEY, b"x" * LARGE_BYTES)
        started_at, earlier_moves = time.time(), proxy.moves()
        log = cluster.directory / "load.log"
        command = "redis-benchmark", "-p", urlsplit(proxy.url).port, "--csv", "-n", 2_000_000_000
        load = stack.enter_context(Process(*command, *scenario.load, log=log))
        if scenario.task:
            stack.enter_context(in_background(partial(scenario.task, cluster)))
        # The load ends early only at its first error or closed connection.
        with in_background(partial(_observe, proxy)) as (observer,), suppress(TimeoutExpired):
            load.child.wait(seconds)
        errors, longest_wait = observer.result()
        if load.exit_code is not None:
            errors.append(f"redis-benchmark: {log.read_text().strip()}")
        events = [event.name for event in cluster.timeline() if event.time >= started_at]
        changes = events.count("transfer_started"), events.count("became_leader")
        result = Result(errors, proxy.moves() - earlier_moves, *changes, longest_wait)
        if not result.has_passed:
            typer.echo("\n".join([*errors[:5], proxy.report()]))
        return result


def main(
    *,
    seconds: Annotated[float, typer.Option(help="Duration of each scenario.")] = 120,
    only: Annotated[
        str, typer.Option(metavar="REGEX", help=f"Scenarios to run, of {', '.join(SCENARIOS)}.")
    ] = "",
) -> None:
    """Load a healthy cluster through its proxy, with the timeouts of the Helm chart.

    The exit code is 1 after an error, a second move of the proxy or a second change of the leader.
    """
    if not (names := [name for name in SCENARIOS if re.search(only, name)]):
        raise typer.BadParameter(f"no scenario matches {only}")
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    results = {}
    for name in names:
        results[name] = result = run(SCENARIOS[name], seconds)
        typer.echo(f"{name} has {'passed' if result.has_passed else 'FAILED'}")
    rows = [
        [name, str(len(errors)), *map(str, counts), f"{wait:.1f}"]
        for name, (errors, *counts, wait) in results.items()
    ]
    typer.echo("\n".join(markdown_table(_HEADINGS, rows, numeric_columns=5)))
    raise typer.Exit(0 if all(result.has_passed for result in results.values()) else 1)


if __name__ == "__main__":
    typer.run(main)
