"""Checks the histories of chaos runs on three nodes with Porcupine."""

from __future__ import annotations

import argparse
import random
import shutil
import sys
import time
from collections.abc import Sequence
from functools import partial

from kvcluster import LocalCluster
from kvcluster.cli.polling import poll
from kvcluster.process.timeline import leaders_by_term
from kvcluster.testing.chaos import Kind, generate_plan
from kvcluster.testing.chaos.faults import Injector
from kvcluster.testing.chaos.run import NODE_OPTIONS
from kvcluster.testing.chaos.verdict import Check
from tests.campaigns.porcupine.checker import build_checker, check_history, read_all_keys, report
from tests.campaigns.porcupine.retries import Proxy, RetryingClient, check_closes
from tests.campaigns.porcupine.workload import FORMS, Client, History
from tests.harness import BUILD
from tests.harness.processes import in_background

_OUTPUT = BUILD / "porcupine"
_CLIENTS_PER_NODE = 3
_STEP_SECONDS = 0.02
_RECOVERY_TIMEOUT_SECONDS = 60.0
# A run that stays below these rates proves too little. A typical run reaches several times as much.
_MIN_CALLS_PER_MINUTE = 500  # For each node and form.
_MIN_FAULTS_PER_MINUTE = 15
_MIN_ELECTIONS_PER_MINUTE = 2
_MIN_UNKNOWN_PER_MINUTE = 5
_MIN_MOVES_PER_MINUTE = 5  # Of connections.


def _parse_arguments() -> argparse.Namespace:
    # tools/dev/commands/porcupine.sh describes the options.
    parser = argparse.ArgumentParser(prog="./dev porcupine", add_help=False)
    parser.add_argument("--minutes", type=float, default=2.0)
    parser.add_argument("--seed", type=int, default=random.randrange(2**31))
    parser.add_argument("--readonly", action="store_true")
    parser.add_argument("--only", choices=("direct", "proxies", "direct-retries"))
    arguments = parser.parse_args()
    if arguments.readonly and arguments.only not in (None, "direct"):
        parser.error("--readonly applies only to the run direct")
    return arguments


def _run(
    cluster: LocalCluster,
    history: History,
    clients: Sequence[Client],
    arguments: argparse.Namespace,
) -> Injector:
    """Runs the clients while it injects faults."""
    seconds, injector = 60 * arguments.minutes, Injector(cluster)
    kinds = [kind for kind in Kind if kind is not Kind.MEMBERS]  # Each client stays on its node.
    plan = generate_plan(arguments.seed, seconds, len(cluster.ids), kinds=kinds)
    with in_background(*(partial(client.run, arguments.seed) for client in clients)):
        started_at = time.monotonic()
        for _ in poll(seconds, _STEP_SECONDS):
            while plan and plan[0].at <= min(time.monotonic() - started_at, seconds):
                injector.begin(plan.pop(0))
            injector.step()
    injector.heal_all()
    cluster.wait_for_convergence(timeout=_RECOVERY_TIMEOUT_SECONDS)
    read_all_keys(cluster, history, clients[0], _RECOVERY_TIMEOUT_SECONDS)
    return injector


def _check(name: str, arguments: argparse.Namespace) -> list[Check]:
    """Makes the run of that name, and checks its history."""

    def enough(what: str, count: int, per_minute: int) -> Check:
        needed = max(round(per_minute * arguments.minutes), 1)
        return Check(f"enough {what}", count >= needed, f"{count:,}, at least {needed:,} needed")

    output, history = _OUTPUT / name, History()
    build_checker(output)
    print(f"{name}: seed {arguments.seed}, output in {output}", flush=True)
    with LocalCluster(seed=arguments.seed, options=NODE_OPTIONS, keep_logs=output) as cluster:
        # With proxies, a client's `node` only stands for its proxy.
        proxies = {node: Proxy(cluster) for node in cluster.ids if name == "proxies"}
        ports = {n: proxies[n].port if proxies else cluster.port(n) for n in cluster.ids}
        places = list(enumerate(cluster.ids * _CLIENTS_PER_NODE))
        if name == "direct":
            clients = [Client(i, n, ports[n], history, arguments.readonly) for i, n in places]
            injector = _run(cluster, history, clients, arguments)
            unknown = len(history.calls) - history.completed().total()
            checks = [enough("unknown outcomes", unknown, _MIN_UNKNOWN_PER_MINUTE)]
        else:
            retrying = [RetryingClient(i, n, ports[n], history, proxies.get(n)) for i, n in places]
            injector = _run(cluster, history, retrying, arguments)
            print(f"{sum(each.move_errors for each in retrying)} errors because of a move")
            checks = check_closes(cluster, retrying)
        if proxies:
            moves = sum(each.counter("resumed_connections") for each in proxies.values())
            checks.append(enough("moves of connections", moves, _MIN_MOVES_PER_MINUTE))
        elections = len(leaders_by_term(cluster.timeline())) - 1

    completed, anomalies = history.completed(), injector.anomalies + history.errors
    fewest = min(completed[node, form] for node in cluster.ids for form in FORMS)
    place = "proxy" if proxies else "node"
    print(f"{len(history.calls):,} calls")
    return [
        *check_history(history, output),
        *checks,
        enough(f"calls of each form on each {place}", fewest, _MIN_CALLS_PER_MINUTE),
        enough("faults", len(injector.injected), _MIN_FAULTS_PER_MINUTE),
        enough("elections", elections, _MIN_ELECTIONS_PER_MINUTE),
        Check("no unexpected exits or replies", not anomalies, "; ".join(anomalies[:5]) or "none"),
    ]


def main() -> int:
    arguments = _parse_arguments()
    shutil.rmtree(_OUTPUT, ignore_errors=True)
    only = "direct" if arguments.readonly else arguments.only
    return max(
        report(_check(name, arguments)) for name in ([only] if only else ["direct", "proxies"])
    )


if __name__ == "__main__":
    sys.exit(main())
