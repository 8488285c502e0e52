"""Checks the history of a chaos run on three nodes with Porcupine."""

from __future__ import annotations

import argparse
import random
import shutil
import sys
import time
from functools import partial

from kvcluster import LocalCluster
from kvcluster.cli.polling import poll
from kvcluster.process.timeline import leaders_by_term
from kvcluster.testing.chaos import Kind, generate_plan
from kvcluster.testing.chaos.faults import Injector
from kvcluster.testing.chaos.run import NODE_OPTIONS
from kvcluster.testing.chaos.verdict import Check
from tests.campaigns.porcupine.checker import build_checker, check_history, read_all_keys, report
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


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev porcupine", description=__doc__)
    parser.add_argument("--minutes", type=float, default=2.0, help="duration [default: 2]")
    parser.add_argument("--seed", type=int, default=random.randrange(2**31), help="random seed")
    parser.add_argument("--readonly", action="store_true", help="use stale reads, which must fail")
    return parser.parse_args()


def _run(cluster: LocalCluster, history: History, arguments: argparse.Namespace) -> Injector:
    """Runs clients on every node while it injects faults."""
    seconds, injector = 60 * arguments.minutes, Injector(cluster)
    kinds = [kind for kind in Kind if kind is not Kind.MEMBERS]  # Each client stays on its node.
    plan = generate_plan(arguments.seed, seconds, len(cluster.ids), kinds=kinds)
    clients = [
        Client(number, node, cluster.port(node), history, arguments.readonly)
        for number, node in enumerate(cluster.ids * _CLIENTS_PER_NODE)
    ]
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


def main() -> int:
    arguments = _parse_arguments()
    shutil.rmtree(_OUTPUT, ignore_errors=True)
    build_checker(_OUTPUT)
    print(f"seed {arguments.seed}, output in {_OUTPUT}", flush=True)
    history = History()
    with LocalCluster(seed=arguments.seed, options=NODE_OPTIONS, keep_logs=_OUTPUT) as cluster:
        injector = _run(cluster, history, arguments)
        elections = len(leaders_by_term(cluster.timeline())) - 1

    def enough(what: str, count: int, per_minute: int) -> Check:
        needed = max(round(per_minute * arguments.minutes), 1)
        return Check(f"enough {what}", count >= needed, f"{count:,}, at least {needed:,} needed")

    completed, anomalies = history.completed(), injector.anomalies + history.errors
    fewest = min(completed[node, form] for node in cluster.ids for form in FORMS)
    checks = [
        *check_history(history, _OUTPUT),
        enough("calls of each form on each node", fewest, _MIN_CALLS_PER_MINUTE),
        enough("unknown outcomes", len(history.calls) - completed.total(), _MIN_UNKNOWN_PER_MINUTE),
        enough("faults", len(injector.injected), _MIN_FAULTS_PER_MINUTE),
        enough("elections", elections, _MIN_ELECTIONS_PER_MINUTE),
        Check("no unexpected exits or replies", not anomalies, "; ".join(anomalies[:5]) or "none"),
    ]
    print(f"{len(history.calls):,} calls")
    return report(checks)


if __name__ == "__main__":
    sys.exit(main())
