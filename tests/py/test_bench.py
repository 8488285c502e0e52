"""The calculations and reports of the benchmark harness."""

import os
import subprocess
import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

import pytest

from bench.bottlenecks import bottlenecks
from bench.cases import SET_C1, SET_P1, SET_P16, SET_P64, Case
from bench.experiments.checkpoints import CheckpointResult
from bench.experiments.large_data import LargeDataResult
from bench.experiments.outages import (
    count_elections,
    median_delay_ms,
    nearest_rank,
    outages_ms,
)
from bench.experiments.profile import Profile, classify_stack, parse_stacks
from bench.experiments.python_client import Overhead
from bench.experiments.recovery import Recovery
from bench.experiments.syncs import SyncLatency, measure_syncs, slowest_sync_ms
from bench.goals import ExperimentResults, Goal, Outage, goals
from bench.load import Load, Sample, parse_sample
from bench.machine import is_in_memory
from bench.page import page
from bench.process import (
    BenchError,
    Processes,
    anonymous_bytes,
    cpu_seconds,
    file_system,
    peak_rss_bytes,
    thread_seconds,
)
from bench.record import Record
from bench.rounds import Results, Spread, cpu, rate, run_rounds
from bench.suite import Plan, SuiteResults, run_suite
from bench.systems import KVCLUSTER, REDIS_ALWAYS, System, all_systems
from bench.systems.cluster import Kvcluster
from bench.tables import background_load_warning, comparison_table, goals_table, markdown
from kvcluster.testing.timeline import Event


def sample(throughput: float, p50: float = 100.0, cpu_per_1000: float = 0.01) -> Sample:
    latency = dict.fromkeys(("p50", "p90", "p99", "p99.9", "max"), p50)
    return Sample(throughput, latency, cpu_per_1000, 10 << 20, 0)


def results_of(case: str, **by_system: list[Sample]) -> Results:
    names = {"ours": KVCLUSTER, "redis": REDIS_ALWAYS}
    results = Results([Case(case, f"title of {case}", Load(), tuple(names[n] for n in by_system))])
    results.samples = {
        (case, names[name]): dict(enumerate(samples)) for name, samples in by_system.items()
    }
    return results


def test_spread_is_median_and_range() -> None:
    assert Spread.of([3.0, 1.0, 2.0, 10.0]) == Spread(median=2.5, min=1.0, max=10.0)


def test_ratio_pairs_samples_by_round() -> None:
    # The machine is ten times slower after the first round.
    results = results_of(
        SET_P16,
        ours=[sample(800), sample(90), sample(60), sample(7)],
        redis=[sample(1000), sample(100), sample(100)],
    )
    assert results.ratio(SET_P16, KVCLUSTER, REDIS_ALWAYS, rate) == Spread(0.8, 0.6, 0.9)
    del results.samples[SET_P16, KVCLUSTER][0]  # Simulates a failed run.
    assert results.ratio(SET_P16, KVCLUSTER, REDIS_ALWAYS, rate) == Spread(0.75, 0.6, 0.9)


def test_ratio_without_baseline_is_none() -> None:
    results = results_of(SET_P16, ours=[sample(10)])
    assert results.ratio(SET_P16, KVCLUSTER, REDIS_ALWAYS, rate) is None


def test_system_order_rotates_each_round(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    class FakeSystem(Kvcluster):
        def skip_reason(self) -> None:
            return None

        def version(self) -> str:
            return "1"

    order: list[System] = []

    def run(system: System, _case: Case, _scratch: Path) -> Sample:
        order.append(system)
        return sample(1)

    monkeypatch.setattr("bench.rounds.run_once", run)
    a, b, c = FakeSystem(), FakeSystem(), FakeSystem()
    run_rounds(
        [Case("x", "x", Load(), ("a", "b", "c"))],
        {"a": a, "b": b, "c": c},
        rounds=4,
        warmup_s=0,
        duration_s=1,
        scratch=tmp_path,
        log=lambda _: None,
    )
    assert order == [a, b, c, b, c, a, c, a, b, a, b, c]


def goal_named(all_goals: list[Goal], name: str) -> Goal:
    return next(goal for goal in all_goals if goal.name == name)


def test_goal_threshold_is_inclusive() -> None:
    assert (
        Goal("more is better", Spread(0.8, 0.1, 2), 0.8, higher_is_better=True).verdict == "reached"
    )
    assert (
        Goal("more is better", Spread(0.79, 0, 9), 0.8, higher_is_better=True).verdict
        == "NOT reached"
    )
    assert Goal("less is better", 30, 30, higher_is_better=False, unit=" ms").verdict == "reached"
    assert (
        Goal("less is better", 30.1, 30, higher_is_better=False, unit=" ms").verdict
        == "NOT reached"
    )


def test_unmeasured_goal_reports_reason() -> None:
    goal = Goal("something", None, 1, higher_is_better=True, error="no disk")
    assert goal.reached is None
    assert goal.measured_text == "not measured: no disk"
    assert goal.verdict == "-"


def test_empty_results_leave_all_goals_unmeasured() -> None:
    assert {goal.reached for goal in goals(Results([]), ExperimentResults(outages={}))} == {None}


def test_goals_use_matching_measurements() -> None:
    results = results_of(
        SET_P1, ours=[sample(70, cpu_per_1000=0.05)], redis=[sample(100, cpu_per_1000=0.01)]
    )
    outage = Outage(20, 101, 250, trials=7, max_latency_ms=9, errors=0, elections=7)
    report = goals(
        results,
        ExperimentResults(outages={"SIGKILL": outage}, recovery={1_000_000: Recovery(2.5, 1.8)}),
    )
    assert goal_named(report, "SET c=50 P=1 / Redis fsync always").verdict == "reached"
    used = goal_named(report, "server CPU per 1000 SETs, c=50 P=1 / Redis fsync always")
    assert str(used.measured) == "5.00 (5.00-5.00)"
    assert used.verdict == "NOT reached"
    assert goal_named(report, "failover, SIGKILL, p50 of 7").verdict == "reached"
    assert goal_named(report, "failover, SIGKILL, p99 of 7").verdict == "NOT reached"
    assert goal_named(report, "failover, SIGTERM, p50").reached is None
    assert goal_named(report, "recovery of 1M log entries").verdict == "reached"


def test_latency_goal_compares_latencies() -> None:
    results = results_of(SET_C1, ours=[sample(1, p50=200)], redis=[sample(9, p50=100)])
    report = goal_named(
        goals(results, ExperimentResults(outages={})), "SET c=1 latency p50 / Redis fsync always"
    )
    assert report.measured == Spread(2, 2, 2)
    assert report.verdict == "NOT reached"


def test_outage_is_longest_gap_overlapping_window() -> None:
    windows = [(1_000, 2_000), (5_000, 6_000), (9_000, 9_500)]
    gaps = [
        (900_000, 990_000),
        (400, 1_000),  # Ends when the first window starts.
        (990, 3_000_990),  # Spans all windows.
    ]
    assert outages_ms(windows[:1], gaps[:2]) == [0]
    assert outages_ms(windows, gaps) == [3.0, 3.0, 3.0]
    assert outages_ms([(1_000, 2_000)], [(1_200, 1_300), (1_500, 1_900)]) == [400 / 1e6]


@pytest.mark.parametrize(("percent", "expected"), [(50, 50), (99, 99), (100, 100), (0, 1)])
def test_nearest_rank_percentile(percent: float, expected: float) -> None:
    assert nearest_rank([float(value) for value in range(100, 0, -1)], percent) == expected


def test_cpu_cost_includes_warmup() -> None:
    report = {
        "operations": 10,
        "operations_in_all": 2000,
        "operations_per_second": 5.0,
        "latency_us": {"p50": 1.0},
        "errors": 0,
    }
    assert cpu(parse_sample(report, 4.0, 1)) == pytest.approx(2.0)


def test_run_without_replies_fails() -> None:
    with pytest.raises(BenchError, match="no request completed"):
        parse_sample({"operations": 0}, 1.0, 1)


def test_plan_keeps_only_selected_parts() -> None:
    plan = Plan.quick()
    plan.select([SET_P1, "recovery"])
    assert plan.names() == [SET_P1, "recovery"]


def test_types_selects_all_data_type_cases() -> None:
    plan = Plan.full()
    plan.select(["types"])
    assert [case.name for case in plan.cases] == ["hset", "lpush-rpop", "sadd", "zadd", "eval"]
    assert plan.experiments == []


def test_unknown_part_lists_valid_names() -> None:
    with pytest.raises(BenchError, match=r"unknown part set-p1\. Choose from: .*set-c50-p1"):
        Plan.quick().select(["set-p1"])


def test_part_names_are_unique() -> None:
    names = Plan.full().names()
    assert len(names) == len(set(names))


def test_every_case_names_known_systems() -> None:
    known = all_systems()
    assert [c.name for c in Plan.full().cases if not set(c.systems) <= known.keys()] == []


def test_failed_experiment_is_recorded_and_others_continue(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> NoReturn:
        raise subprocess.TimeoutExpired("kv_bench", 60)

    def fail_without_message(*_: object) -> NoReturn:
        raise AssertionError

    overhead = Overhead(kvcluster=5, redis_py=10, ratio=Spread(0.5, 0.4, 0.6))
    monkeypatch.setattr("bench.suite.measure_recovery", fail)
    monkeypatch.setattr("bench.suite.measure_profile", fail_without_message)
    monkeypatch.setattr("bench.suite.measure_python_client", lambda *_: {"sync": overhead})
    plan = Plan.quick()
    plan.select(["recovery", "profile", "python-client"])
    suite = run_suite(plan, tmp_path, lambda _: None)
    assert suite.experiments.errors == {
        "recovery": "Command 'kv_bench' timed out after 60 seconds",
        "profile": "AssertionError",
    }
    assert suite.experiments.python_client == {"sync": overhead}
    assert "timed out" in goal_named(suite.goals, "recovery of 1M log entries").measured_text
    assert [failure.split(":")[0] for failure in suite.failures()] == ["recovery", "profile"]


def test_checkpoint_experiment_adds_peak_load_case() -> None:
    plan = Plan.quick()
    plan.select(["checkpoint"])
    assert [case.name for case in plan.cases] == [SET_P64]
    assert plan.experiments == ["checkpoint"]


def test_missing_system_is_reported_with_reason() -> None:
    results = results_of(SET_P16, ours=[sample(50_000)], redis=[])
    results.skipped[REDIS_ALWAYS] = "redis-server is missing"
    text = markdown(comparison_table(results))
    assert "not measured: redis-server is missing" in text
    assert "50.0k (50.0-50.0)" in text


def test_busy_machine_is_reported() -> None:
    results = results_of(SET_P16, ours=[replace(sample(80), background_cpu=0.42)])
    assert "42% of the CPU" in (background_load_warning(results) or "")
    assert background_load_warning(results_of(SET_P16, ours=[sample(80)])) is None
    assert background_load_warning(Results([])) is None


def test_page_lists_results_failures_and_commands(tmp_path: Path) -> None:
    results = results_of(SET_P16, ours=[sample(80)], redis=[sample(100)])
    results.versions = {KVCLUSTER: "1.2.3", REDIS_ALWAYS: "7.0"}
    results.failed = [(SET_P16, KVCLUSTER, "no request completed")]
    experiments = ExperimentResults(outages={"SIGTERM": Outage(1, 2, 3, 4, 5, 6, 4)})
    record = Record(
        SuiteResults(results, experiments), "./dev bench", rounds=1, machine={"kernel": "6"}
    )
    path = tmp_path / "kept"
    record.save(path)
    text = page(Record.load(path), None)
    assert text == page(record, None)
    assert text.split("\n## ")[1].startswith("Comparison")
    assert "| SET c=50 P=16 / Redis fsync always | >= 0.8 | 0.80 (0.80-0.80) | reached |" in text
    assert f"{SET_P16}, {KVCLUSTER}: no request completed" in text
    assert "**kvcluster** 1.2.3, 3 nodes" in text
    assert "kv_bench --command set -c 50 -P 1 " in text
    assert "| SIGTERM | 4 | 1 / 2 / 3 | 5 | 6 |" in text


_PERF_SCRIPT = """
        ffffffff81a4 copy_folio_from_iter_atomic ([kernel.kallsyms])
        ffffffff81b0 __x64_sys_pwrite64 ([kernel.kallsyms])
            7f00c0de __pwrite64 (/usr/lib/x86_64-linux-gnu/libc.so.6)

            7f00b2b2 blake2b_update_avx (/usr/lib/x86_64-linux-gnu/libb2.so.1.0.4)

            55d9aaaa kvcluster::raft::Log::append(kvcluster::raft::Entry) (/build/kvstore)
            55d9bbbb kvcluster::replica::Replica::Impl::step(int) (/build/kvstore)

            55d9cccc absl::container_internal::btree<int>::find (/build/kvstore)
"""


def test_profile_classifies_stacks() -> None:
    parts = [classify_stack(stack) for stack in parse_stacks(_PERF_SCRIPT.splitlines())]
    assert parts == [
        "kernel: WAL writes",
        "BLAKE2b digests",
        "kvstore: raft",
        "kvstore: other",
    ]


@pytest.mark.parametrize(
    ("busy", "limit"),
    [(1.0, "CPU-bound"), (0.5, "wait for syncs or for each other")],
)
def test_cpu_bottleneck_requires_high_utilization(busy: float, limit: str) -> None:
    cores = os.cpu_count() or 1
    # The nodes and the load generator each account for half of the CPU time.
    used = replace(
        sample(1000, cpu_per_1000=cores * busy / 2),
        fields={"generator_cpu_seconds": cores * busy, "seconds": 2.0},
    )
    ratio = Spread(0.5, 0.4, 0.6)
    missed = Goal("SET c=50 P=16 / Redis fsync always", ratio, 0.8, higher_is_better=True)
    profile = Profile({"BLAKE2b digests": 0.2, "memory allocation": 0.1}, busiest_thread=0.6)
    experiments = ExperimentResults(outages={}, profile=profile)
    results = results_of(SET_P16, ours=[used])
    cause, breakdown = bottlenecks(results, [missed], experiments)
    assert limit in cause
    assert "categories are BLAKE2b digests 20%, memory allocation 10%" in breakdown
    assert "for 60% of the time" in breakdown


def test_each_missed_goal_has_explanation() -> None:
    experiments = ExperimentResults(
        outages={
            "SIGTERM": Outage(11, 12, 13, 4, 5, 6, 4, election_ms=7.4),
            "nothing": Outage(1, 8, 21, 4, 5, 6, 0),
        },
        syncs=SyncLatency(uncontended=0.17, contended=0.7),
        checkpoints=CheckpointResult(
            p999_ms=179,
            slowest_sync_ms=83.2,
            cores=1.94,
            rate=150_000,
            keys=200_000,
            min_checkpoints=3,
        ),
        recovery={1_000_000: Recovery(seconds=6, cores=1.5)},
        large_data=LargeDataResult(
            Spread(0.35, 0.3, 0.4), small_bytes_per_write=900, large_bytes_per_write=12_345
        ),
    )
    results = results_of(SET_C1, ours=[sample(1, p50=200)], redis=[sample(9, p50=100)])
    single_writes = results_of(
        SET_P1, ours=[sample(70, cpu_per_1000=0.06)], redis=[sample(70, cpu_per_1000=0.01)]
    )
    results.samples |= single_writes.samples
    report = goals(results, experiments)
    reasons = bottlenecks(results, report, experiments)
    for fragment in (
        "and 0.17 ms without it",
        "elected 7 ms after",
        "1 / 8 / 21 ms",
        "use 1.9 of",
        "up to 83 ms",
        "uses 2.00 times the CPU of one Redis",
        "3.0 us of CPU time per entry",
        "12,345 bytes",
    ):
        assert sum(fragment in reason for reason in reasons) == 1, fragment
    assert len(reasons) == 6
    assert bottlenecks(results, [goal for goal in report if goal.reached], experiments) == []


def test_missing_or_outdated_record_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(BenchError, match="Run the full benchmark first"):
        Record.load(tmp_path / "kept")
    (tmp_path / "kept").write_bytes(b"cbench.record\nRecords\n.")
    with pytest.raises(BenchError, match="written by another version"):
        Record.load(tmp_path / "kept")


def test_next_election_is_found_in_each_window() -> None:
    to_wall = time.time() - time.monotonic()
    events = [Event(to_wall + at, 1, "became_leader", "") for at in (1.0, 5.02, 9.03)]
    windows = [(at * 10**9, (at + 1) * 10**9) for at in (5, 9, 20)]
    assert median_delay_ms("became_leader", events, windows) == pytest.approx(20, abs=1)
    assert median_delay_ms("leader_lost", events, windows) is None
    assert median_delay_ms("became_leader", events, [*windows, (30, 31), (40, 41)]) is None


def test_elections_are_counted_per_window() -> None:
    to_wall = time.time() - time.monotonic()
    events = [Event(to_wall + at, 1, "became_leader", "") for at in (1.0, 5.02)]
    first, second = (900_000_000, 1_500_000_000), (5_000_000_000, 6_500_000_000)
    assert count_elections(events, [first, second]) == 2
    assert count_elections(events[:1], [first, second]) == 1


def test_failed_kvcluster_run_is_reported_at_end() -> None:
    results = results_of(SET_P16, ours=[sample(80)])
    results.failed = [(SET_P16, KVCLUSTER, "3 requests failed"), (SET_P16, REDIS_ALWAYS, "ignored")]
    suite = SuiteResults(results, ExperimentResults(outages={}))
    assert suite.failures() == [f"{SET_P16}: 3 requests failed"]


def test_sync_measurement_removes_its_files(tmp_path: Path) -> None:
    results = measure_syncs(tmp_path)
    assert results.uncontended > 0
    assert results.contended > 0
    with slowest_sync_ms(tmp_path) as slowest:
        assert slowest == []
    assert len(slowest) == 1
    assert slowest[0] > 0
    assert list(tmp_path.iterdir()) == []


def test_summary_table_has_verdict_in_each_row() -> None:
    rows = goals_table(goals(Results([]), ExperimentResults(outages={}))).rows
    assert all(row[3] in ("reached", "NOT reached", "-") for row in rows)
    assert len(rows) == 25


def test_process_resource_usage(tmp_path: Path) -> None:
    processes = Processes()
    try:
        process = processes.start(["cat"], tmp_path / "log", piped=True)
        assert process.pid in processes.pids
        assert cpu_seconds(processes.pids) >= 0
        assert set(thread_seconds(processes.pids)) == {process.pid}
        assert peak_rss_bytes(processes.pids) > 0
        assert anonymous_bytes(os.getpid()) > 1 << 20
    finally:
        processes.close()
    assert process.poll() is not None


def test_restart_replaces_each_process(tmp_path: Path) -> None:
    with closing(Processes()) as processes:
        old = processes.start(["cat"], tmp_path / "log", piped=True)
        processes.restart()
        assert old.poll() is not None
        [pid] = processes.pids
        assert pid != old.pid
        assert Path(f"/proc/{pid}").exists()


def test_in_memory_file_system_is_detected(tmp_path: Path) -> None:
    assert file_system(Path("/proc")) == "proc"
    assert is_in_memory(Path("/dev/shm"))
    assert file_system(tmp_path) != "unknown"
