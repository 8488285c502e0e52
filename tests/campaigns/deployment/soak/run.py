"""Runs the soak test in the current directory and network namespace."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path

from kvcluster.text.wording import nodes
from tests.campaigns.deployment.soak.report import Report
from tests.campaigns.deployment.soak.usage import sampling
from tests.harness import HarnessError
from tests.harness.jobs.applications import RECONNECT_SECONDS, Applications
from tests.harness.jobs.balancer import Balancer
from tests.harness.jobs.stores import ClusterStore, wait_for
from tests.harness.processes import in_background

# A restart would hide a leak, so this node is never killed.
SURVIVOR = 1

# The buffers and the log must reach their limits in the first quarter. With the default sizes,
# they would still be filling after an hour at this load. The short log also causes snapshots.
_FLAGS = (f"--memory-bytes={32 << 20}", f"--retained-log-bytes={64 << 10}")
# A partition gives the sender an error at once. A packet loss is silent, so TCP backs off.
_KINDS = ("kill", "pause", "partition", "packet loss", "lossy link", "throttle")
_LOSSY_LINK_PERCENT = 20
_PROXY_RESTART = "restart", "proxy", (1.0, 2.0)
_PROXY_RESTARTS_PER_ROUND = 4
# These ranges lie below and above the 5 s after which the leader returns the pops of a silent
# node. Most of the longer faults also exceed the request timeout of 10 s.
_FAULT_SECONDS = ((0.5, 5.0), (5.0, 20.0))
_IDLE_TIMEOUT_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class Fault:
    kind: str
    role: str
    seconds: float

    def targets(self, members: Sequence[int], leader: int, rng: random.Random) -> list[int]:
        """Selects a node by role. Killing the survivor is replaced by killing all other nodes."""
        if self.role == "proxy":
            return []
        followers = [node for node in members if node != leader]
        target = leader if self.role == "leader" else rng.choice(followers)
        if self.kind == "kill" and target == SURVIVOR:
            return [node for node in members if node != SURVIVOR]
        return [target]

    def begin(self, store: ClusterStore, node: int, stack: ExitStack) -> None:
        """The fault ends with `stack`, or with `store.recover`."""
        actions: dict[str, Callable[[int], object]] = {
            "kill": store.kill,
            "pause": store.pause,
            "partition": store.partition,
            "packet loss": partial(store.lose_packets, seconds=self.seconds),
            "lossy link": lambda node: store.lose_packets(node, self.seconds, _LOSSY_LINK_PERCENT),
            "throttle": lambda node: stack.enter_context(
                in_background(partial(store.throttle, node))
            ),
        }
        actions[self.kind](node)


def schedule(rng: random.Random) -> Iterator[Fault]:
    """Yields shuffled rounds of all faults, so that the quarters are comparable."""
    cases = list(product(_KINDS, ("leader", "follower"), _FAULT_SECONDS))
    cases += [_PROXY_RESTART] * _PROXY_RESTARTS_PER_ROUND
    while True:
        rng.shuffle(cases)
        for kind, role, seconds in cases:
            yield Fault(kind, role, rng.uniform(*seconds))


def run_soak(duration_s: float, jobs_per_second: float, seed: int) -> Report:
    """Raises `HarnessError` if a node crashes or diverges, or if a node or a worker is stuck."""
    with ExitStack() as stack:
        store = ClusterStore(stack, Path.cwd(), _FLAGS)
        wait_for(store.healthy_primary, "the cluster to start")
        processes = {node: store.process(node) for node in store.hosts}
        proxy = Balancer(stack, store)
        hosts = [proxy.HOST]
        with ExitStack() as workers:
            applications = Applications(workers, store, ("BullMQ", "Celery"), hosts, hosts)
            with applications.producing(jobs_per_second), sampling(processes) as samples:
                faults = _inject_faults(store, proxy, applications, duration_s, random.Random(seed))
            print("Waiting for the remaining jobs")
            tallies = applications.drain(_IDLE_TIMEOUT_SECONDS)
        hashes = wait_for(partial(_comparable_hashes, store), "all nodes to reach the same index")
        _check_no_mismatch(store)
    return Report(duration_s, faults, tallies, hashes, samples)


def _inject_faults(
    store: ClusterStore,
    proxy: Balancer,
    applications: Applications,
    duration_s: float,
    rng: random.Random,
) -> dict[str, int]:
    """Returns the number of faults of each type."""
    counts: Counter[str] = Counter()
    faults, start = schedule(rng), time.monotonic()
    while (elapsed_s := time.monotonic() - start) < duration_s:
        _check_no_mismatch(store)
        fault = next(faults)
        leader = applications.run_until(store.healthy_primary, "a healthy cluster")
        targets = fault.targets(list(store.hosts), leader, rng)
        name = f"{fault.kind} {'majority' if len(targets) > 1 else fault.role}"
        counts[name] += 1
        jobs = ", ".join(
            f"{library} {tally.acknowledged} "
            f"({len(tally.never_ran)} pending, {tally.ran_again} repeated)"
            for library, tally in applications.tallies().items()
        )
        print(
            f"{time.strftime('%X')} {elapsed_s / duration_s:3.0%} {jobs}: "
            + (f"{name} ({nodes(targets)}) for {fault.seconds:.1f} s" if targets else name)
        )
        with ExitStack() as stack:
            # After an interrupt, a paused node would block the producers forever.
            stack.callback(store.recover)
            if fault.role == "proxy":
                proxy.process.restart("the proxy")
            for node in targets:
                fault.begin(store, node, stack)
            applications.run_for(fault.seconds)
        applications.run_until(store.healthy_primary, f"the cluster to recover from {name}")
        applications.run_for(RECONNECT_SECONDS)
    return dict(counts)


def _check_no_mismatch(store: ClusterStore) -> None:
    """Checks the nodes' own hash comparisons, because a repair would hide a divergence."""
    for node in store.hosts:
        status = wait_for(partial(store.query, node, "KV.STATUS"), f"the status of node {node}")
        if int(status["hash_checks"]["mismatches"]):
            raise HarnessError(f"node {node} found a hash mismatch. See {store.process(node).log}")


def _comparable_hashes(store: ClusterStore) -> dict[int, str] | None:
    """Returns the hashes of each node, or None unless all belong to the same log index."""
    checksums = {node: store.query(node, "KV.HASH") for node in store.hosts}
    if len({each and each["index"] for each in checksums.values()}) > 1:
        return None
    indexes, hashes = set(), {}
    for node, running in checksums.items():
        if running is None or (full := store.query(node, "KV.HASH", "FULL")) is None:
            return None
        indexes |= {running["index"], full[0]}
        hashes[node] = (
            f"history {running['history']:.16} state {running['state']:.16} records {full[1]:.16}"
        )
    return hashes if len(indexes) == 1 else None
