"""Runs the job queues on one store while its nodes fail repeatedly."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from kvcluster.native.binaries import BIN_DIR_VARIABLE
from tests.harness import HarnessError
from tests.harness.commands import UNSHARE, python
from tests.harness.jobs import libraries
from tests.harness.jobs.applications import RECONNECT_SECONDS, Applications
from tests.harness.jobs.balancer import Balancer, SingleRedisBalancer
from tests.harness.jobs.ledger import JOB_SECONDS, Tally
from tests.harness.jobs.stores import (
    ClusterStore,
    RedisStore,
    SingleRedisStore,
    Store,
    chart_flags,
    process_in,
    wait_for,
)

# Display names, keyed by the names used in directories and in results.json.
STORES = {"redis": "Redis with Sentinel", "kvcluster": "kvcluster"}
SCENARIOS = {"kill": "Primary killed", "partition": "Primary partitioned"}
# Scenarios in which the workers connect through a balancer. Each has its fault, whether the
# workers' node is the leader, and whether the fault hits that node or else the leader.
BALANCER_SCENARIOS = {
    "kill-own-leader": (Store.kill, True, True),
    "partition-own-leader": (Store.partition, True, True),
    "partition-own-follower": (Store.partition, False, True),
    "partition-other-leader": (Store.partition, False, False),
}
# The scenario to compare them with. The workers use a balancer in front of one Redis server.
RESTART = "restart"


@dataclass(frozen=True, slots=True)
class _Loss:
    """A scenario in which busy workers connect directly to a node that loses its peers' packets."""

    seconds: float
    role: str
    libraries: Collection[str]
    waiting_jobs: int  # In each queue. They must outlast a pause of the producer.


_ROLES = "leader", "follower"
_WITH_WORKERS = [name for name in libraries.LIBRARIES if name != libraries.BACKLOG]
# With the chart's timeouts, 1.7 s should be a pause, and 3.5 s is a long absence.
LOSS_SCENARIOS = {
    f"loss-{seconds}s-{role}": _Loss(seconds, role, _WITH_WORKERS, 300)
    for seconds in (1.7, 3.5)
    for role in _ROLES
}
RQ_LOSS_SCENARIOS = {
    f"rq-loss-3.5s-{role}": _Loss(3.5, role, libraries.RQ_COPIES, 100) for role in _ROLES
}
_BUSY_JOB_SECONDS = 0.02


@dataclass(frozen=True, slots=True)
class Workload:
    """Parameters shared by all trials. See the options of `tests.campaigns.job_queues.__main__`."""

    jobs_per_second: float
    faults: int
    min_fault_s: float
    idle_timeout_s: float
    sentinel_timeout_s: int


@dataclass(frozen=True, slots=True)
class Trial:
    """One run of one scenario on one store."""

    run: int
    store: str
    scenario: str

    @property
    def name(self) -> str:
        return f"{self.store}-{self.scenario}-{self.run}"


def run_trial(
    trial: Trial, workload: Workload, output: Path, bin_dir: Path | None = None
) -> dict[str, Tally]:
    """Runs the trial in a child process with a private network. Returns each library's tally.

    `bin_dir` is the directory of another version's `kvstore`.
    """
    env = ["env", f"{BIN_DIR_VARIABLE}={bin_dir.resolve()}"] if bin_dir else []
    folder = output / trial.name
    arguments = json.dumps(asdict(trial)), json.dumps(asdict(workload))
    with process_in(folder, *UNSHARE, *env, *python(), "-m", __name__, *arguments) as process:
        if process.child.wait() != 0:
            raise HarnessError(f"{trial.name} failed:\n{(folder / 'log.txt').read_text()}")
    tallies = json.loads((folder / "tallies.json").read_text())
    return {library: Tally(**fields) for library, fields in tallies.items()}


def _fail_primary(store: Store, applications: Applications, scenario: str, min_s: float) -> None:
    applications.run_for(RECONNECT_SECONDS)
    primary = wait_for(store.healthy_primary, "a healthy store")
    {"kill": store.kill, "partition": store.partition}[scenario](primary)
    start = time.monotonic()
    applications.run_until(lambda: store.has_replaced(primary), "a failover")
    elapsed_s = time.monotonic() - start
    print(f"{scenario} node {primary}: failover within {elapsed_s:.1f} s")
    applications.run_for(min_s - elapsed_s)
    store.recover()
    applications.run_until(store.healthy_primary, f"node {primary} to rejoin")


def _fail_behind_balancer(
    store: Store, applications: Applications, balancer: Balancer, scenario: str, seconds: float
) -> None:
    node = balancer.current_node()
    fault = Store.kill
    if isinstance(store, ClusterStore):
        fault, on_leader, hits_workers = BALANCER_SCENARIOS[scenario]
        leader = node if on_leader else node % len(store.hosts) + 1
        store.make_primary(leader)
        node = node if hits_workers else leader
    applications.run_for(RECONNECT_SECONDS)
    print(f"{scenario} node {node}")
    fault(store, node)
    applications.run_for(seconds)
    store.recover()
    applications.run_until(store.healthy_primary, f"node {node} to rejoin")


def _run_with_packet_loss(loss: _Loss, workload: Workload) -> dict[str, Tally]:
    node, other_node = 1, 2
    os.environ[JOB_SECONDS] = str(_BUSY_JOB_SECONDS)
    with ExitStack() as stack:
        store = ClusterStore(stack, Path.cwd(), chart_flags())
        wait_for(store.healthy_primary, "the store to start")
        applications = Applications(stack, store, loss.libraries, [store.hosts[node]])
        with applications.keeping_busy(loss.waiting_jobs):
            for _ in range(workload.faults):
                store.make_primary(node if loss.role == "leader" else other_node)
                applications.run_for(RECONNECT_SECONDS)
                waiting = {name: len(row.never_ran) for name, row in applications.tallies().items()}
                print(f"{time.strftime('%X')} packet loss, waiting jobs: {waiting}")
                store.lose_packets(node, loss.seconds)
                applications.run_for(loss.seconds)
                applications.run_until(store.healthy_primary, f"node {node} to rejoin")
        return applications.drain(workload.idle_timeout_s)


def _run_with_failures(trial: Trial, workload: Workload) -> dict[str, Tally]:
    with ExitStack() as stack:
        store: Store
        if trial.scenario == RESTART:
            store = SingleRedisStore(stack, Path.cwd())
        elif trial.store == "redis":
            store = RedisStore(stack, Path.cwd(), down_after_s=workload.sentinel_timeout_s)
        else:
            store = ClusterStore(stack, Path.cwd(), flags=())
        wait_for(store.healthy_primary, "the store to start")
        if trial.scenario in SCENARIOS:
            applications = Applications(stack, store, libraries.LIBRARIES)
            fail = partial(_fail_primary, store, applications)
        else:
            balancer_type = SingleRedisBalancer if trial.scenario == RESTART else Balancer
            balancer = balancer_type(stack, store)
            applications = Applications(stack, store, libraries.LIBRARIES, [Balancer.HOST])
            fail = partial(_fail_behind_balancer, store, applications, balancer)
        with applications.producing(workload.jobs_per_second):
            for _ in range(workload.faults):
                fail(trial.scenario, workload.min_fault_s)
        return applications.drain(workload.idle_timeout_s)


def _main(arguments: Sequence[str]) -> None:
    """Entry point of the child process that `run_trial` starts."""
    trial, workload = Trial(**json.loads(arguments[0])), Workload(**json.loads(arguments[1]))
    loss = (LOSS_SCENARIOS | RQ_LOSS_SCENARIOS).get(trial.scenario)
    tallies = _run_with_packet_loss(loss, workload) if loss else _run_with_failures(trial, workload)
    Path("tallies.json").write_text(json.dumps(tallies, default=asdict))


if __name__ == "__main__":
    _main(sys.argv[1:])
