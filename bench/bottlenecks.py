"""Explains missed goals from the measurements."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence

from bench.cases import SET_C1, SET_P1, SET_P16, SET_P64
from bench.experiments.outages import NO_FAULT
from bench.goals import OUTAGE_GOALS, RECOVERED_ENTRIES, ExperimentResults, Goal, Outage
from bench.rounds import Results, busy_cores, cpu, p50_us
from bench.systems import ETCD, KVCLUSTER, REDIS_ALWAYS, REDIS_WAIT
from bench.systems.cluster import Kvcluster

_PIPELINED = {SET_P16: "SET c=50 P=16", SET_P64: "SET c=50 P=64"}
_SATURATED = 0.9  # Above this utilization, the CPU is the bottleneck.


def bottlenecks(
    results: Results, goals: Sequence[Goal], experiments: ExperimentResults
) -> list[str]:
    """Returns one paragraph per bottleneck."""
    missed = [goal.name for goal in goals if goal.reached is False]

    def misses(*prefixes: str) -> bool:
        return any(name.startswith(prefixes) for name in missed)

    reasons: list[str] = []
    pipelined = [case for case, title in _PIPELINED.items() if misses(title)]
    for case in pipelined:
        reasons += _explain_throughput(results, case)
    if pipelined:
        reasons += _explain_profile(experiments)
    if misses("SET c=1 ", "SET c=50 P=1 "):
        reasons += _explain_latency(results, experiments)
    if misses("server CPU"):
        reasons += _explain_cpu_cost(results)
    reasons += _explain_failover(
        experiments, [fault for fault in OUTAGE_GOALS if misses(f"failover, {fault}")]
    )
    if misses("p99.9 of SET"):
        reasons += _explain_checkpoints(experiments)
    if misses("recovery"):
        reasons += _explain_recovery(experiments)
    if misses("throughput, data"):
        reasons += _explain_large_data(experiments)
    return reasons


def _explain_throughput(results: Results, case: str) -> Iterator[str]:
    busy = results.spread(case, KVCLUSTER, busy_cores)
    used = results.spread(case, KVCLUSTER, cpu)
    if busy is None or used is None:
        return
    # CPU seconds per 1000 writes equal CPU milliseconds per write.
    others = [
        f' "{name}" uses {other.median * 1000:.1f} us.'
        for name in (REDIS_ALWAYS, REDIS_WAIT)
        if (other := results.spread(case, name, cpu)) is not None
    ]
    cores = os.cpu_count() or 1
    limit = (
        "so the workload is CPU-bound"
        if busy.median >= _SATURATED * cores
        else "and otherwise wait for syncs or for each other"
    )
    yield (
        f"**{_PIPELINED[case]}.** A write uses {used.median * 1000:.1f} us of CPU time across the "
        f"three nodes.{''.join(others)} The nodes and the load generator use {busy.median:.1f} of "
        f"{cores} cores, {limit}."
    )


def _explain_profile(experiments: ExperimentResults) -> Iterator[str]:
    if not experiments.profile.parts:
        return
    largest = list(experiments.profile.parts.items())[:5]
    yield (
        "**CPU profile.** The largest categories are "
        + ", ".join(f"{part} {fraction:.0%}" for part, fraction in largest)
        + " (see the full profile above). The leader's event loop, a single thread that handles "
        f"every command, is busy for {experiments.profile.busiest_thread:.0%} of the time."
    )


def _explain_latency(results: Results, experiments: ExperimentResults) -> Iterator[str]:
    latency = results.spread(SET_C1, KVCLUSTER, p50_us)
    if experiments.syncs is None or latency is None:
        return
    contended_us = experiments.syncs.contended * 1000
    etcd = results.spread(SET_C1, ETCD, p50_us)
    yield (
        f"**Low concurrency.** A single write takes {latency.median / 1000:.2f} ms. All three "
        "nodes sync it to the same disk, and the commit waits for two of them. A sync takes "
        f"{experiments.syncs.contended:.2f} ms under this contention and "
        f"{experiments.syncs.uncontended:.2f} ms without it, as for a single Redis. The remainder "
        "is the round trips between client, leader and follower."
        + (
            " etcd waits for the same syncs. Excluding one sync, it takes "
            f"{(etcd.median - contended_us) / (latency.median - contended_us):.1f} times as long."
            if etcd is not None and latency.median > contended_us
            else ""
        )
    )


def _explain_cpu_cost(results: Results) -> Iterator[str]:
    ratio = results.ratio(SET_P1, KVCLUSTER, REDIS_ALWAYS, cpu)
    if ratio is None:
        return
    yield (
        "**CPU per write.** Each of the three nodes receives, logs, syncs and applies every "
        f"write. One node uses {ratio.median / Kvcluster.nodes:.2f} times the CPU of one Redis "
        "(SET c=50 P=1)."
    )


def _explain_failover(experiments: ExperimentResults, missed: Sequence[str]) -> Iterator[str]:
    baseline = experiments.outages.get(NO_FAULT)
    for fault in missed:
        outage = experiments.outages.get(fault)
        if outage is None or outage.election_ms is None:
            continue
        detection = (
            ""
            if outage.detection_ms is None
            else f"Peers detect the failure after {outage.detection_ms:.0f} ms (median), once the "
            "kernel has freed the leader's memory and closed its connections. "
        )
        yield (
            f"**Failover, {fault}.** {detection}A new leader is elected {outage.election_ms:.0f} "
            f"ms after the {fault} (median). The remainder of the outage is due to the first "
            "syncs of the new term, leader discovery by clients, and disk stalls."
            + (f" {_describe_baseline(baseline)}" if baseline else "")
        )


def _describe_baseline(baseline: Outage) -> str:
    return (
        f"Without a fault, writes stall for {baseline.p50:.0f} / {baseline.p99:.0f} / "
        f"{baseline.max:.0f} ms (p50 / p99 / max) in a window of the same length. Stalls below 4 "
        "ms count as 0."
    )


def _explain_checkpoints(experiments: ExperimentResults) -> Iterator[str]:
    result = experiments.checkpoints
    if result is None:
        return
    half = next((point for point in experiments.open_loop if point.fraction == 0.5), None)
    yield (
        f"**Checkpoints.** At {result.rate:,.0f} writes/s to {result.keys:,} keys, the "
        f"checkpointing nodes and the load generator use {result.cores:.1f} of "
        f"{os.cpu_count() or 1} cores. A concurrent sync of a small file on the shared disk took "
        f"up to {result.slowest_sync_ms:.0f} ms."
        + (
            f" Without checkpoints, p99.9 is {half.latency_ms['p99.9']:.1f} ms at this rate."
            if half
            else ""
        )
    )


def _explain_recovery(experiments: ExperimentResults) -> Iterator[str]:
    result = experiments.recovery.get(RECOVERED_ENTRIES)
    if result is None:
        return
    per_entry_us = result.cores * result.seconds / (Kvcluster.nodes * RECOVERED_ENTRIES) * 1e6
    yield (
        f"**Recovery.** The three nodes replay their logs concurrently and use {result.cores:.1f} "
        f"of {os.cpu_count() or 1} cores. Replay takes {per_entry_us:.1f} us of CPU time per "
        "entry, including the checksum and the history and state digests."
    )


def _explain_large_data(experiments: ExperimentResults) -> Iterator[str]:
    if experiments.large_data is None:
        return
    small, large = (
        experiments.large_data.small_bytes_per_write,
        experiments.large_data.large_bytes_per_write,
    )
    yield (
        f"**Large data.** The three nodes write {large:,.0f} bytes to disk per SET, compared with "
        f"{small:,.0f} when the data fits in the memtable. Checkpoints rewrite a full page for "
        "each scattered record."
    )
