"""Chaos plans, checks and reports, and a short end-to-end run."""

from pathlib import Path

import pytest
import typer

from kvcluster.cli import chaos as command
from kvcluster.client.replies import Versioned
from kvcluster.native.history import Action, Operation, Outcome, cas_revision, get, incr, put
from kvcluster.testing.chaos import ChaosOptions, Fault, Kind, Report, generate_plan, run_chaos
from kvcluster.testing.chaos.clients import Workload
from kvcluster.testing.chaos.faults import InjectedFault, Injector
from kvcluster.testing.chaos.verdict import check_counters, check_linearizability, check_progress
from kvcluster.testing.local_cluster import LocalCluster
from tests.py.support.effort import sized


def test_plan_is_deterministic() -> None:
    assert generate_plan(7, 60, 3) == generate_plan(7, 60, 3)
    assert generate_plan(7, 60, 3) != generate_plan(8, 60, 3)


def test_long_plan_covers_all_fault_kinds() -> None:
    plan = generate_plan(1, 600, 3)
    assert len(plan) > 300
    assert {fault.kind for fault in plan} == set(Kind)
    assert [fault.at for fault in plan] == sorted(fault.at for fault in plan)


def test_plan_without_kinds_is_rejected() -> None:
    with pytest.raises(ValueError):
        generate_plan(1, 60, 3, kinds=())


def completed(at: float, action: Action, reply: object) -> Operation:
    """Returns a successful operation that starts at `at` seconds and takes 0.5 s."""
    times = (int(at * 1e9), int((at + 0.5) * 1e9))
    return Operation(1, *times, Outcome.OK, (action.with_reply(reply),))


def test_progress_check_requires_successful_write() -> None:
    unknown = Operation(2, 0, None, Outcome.UNKNOWN, (incr("c"),))
    assert not check_progress([completed(1, get("c"), None), unknown]).passed
    assert check_progress([completed(1, get("c"), None), completed(2, incr("c"), 1)]).passed


def test_duplicate_increment_reply_is_detected() -> None:
    assert check_counters([completed(1, incr("c"), 1), completed(2, incr("c"), 2)]).passed
    assert not check_counters([completed(1, incr("c"), 1), completed(2, incr("c"), 1)]).passed


def test_lost_increment_is_detected() -> None:
    calls = [completed(number, incr("c"), number) for number in range(1, 4)]
    assert check_counters([*calls, completed(9, get("c"), b"3")]).passed
    assert not check_counters([*calls, completed(9, get("c"), b"2")]).passed


def test_increment_with_unknown_outcome_is_optional() -> None:
    calls = [completed(1, incr("c"), 1), Operation(2, 0, None, Outcome.UNKNOWN, (incr("c"),))]
    for last, passes in ((b"1", True), (b"2", True), (b"3", False)):
        assert check_counters([*calls, completed(9, get("c"), last)]).passed is passes


def test_both_checkers_detect_stale_read() -> None:
    calls = [
        completed(1, put("k", "a"), True),
        completed(2, cas_revision("k", "b", revision=5), 9),
        completed(3, get("k"), Versioned(b"a", 5)),
    ]
    assert [check.passed for check in check_linearizability(calls)] == [False, False]
    calls[-1] = completed(3, get("k"), Versioned(b"b", 9))
    assert [check.passed for check in check_linearizability(calls)] == [True, True]


def injected(kind: Kind, started_at: float, ended_at: float, *nodes: int) -> InjectedFault:
    fault = Fault(started_at, kind, 0, ended_at - started_at, 0.5, (1, 2, 3))
    return InjectedFault(fault, nodes, started_at, ended_at=ended_at)


def sample_report() -> Report:
    """Returns a 10 s report with a kill and a pause that overlap from 5 s to 6 s."""
    report = Report(seed=1, seconds=10, nodes=3, started_at=0.0, wall_offset=1000.0)
    report.faults = [injected(Kind.KILL, 2, 6, 1), injected(Kind.PAUSE, 5, 8, 2)]
    report.calls = [completed(at, put("k", "v"), True) for at in (0, 1.5, 3, 4, 6.5, 7, 8, 9)]
    return report


def test_faults_are_counted_by_kind() -> None:
    report = sample_report()
    assert "\nfaults: 2: kill 1, pause 1\n" in report.text()
    report.skipped = 1
    assert "pause 1; 1 skipped (no free target)\n" in report.text()


def test_time_without_healthy_majority_is_not_counted() -> None:
    report = sample_report()
    assert report.healthy_spans() == [(0.0, 5), (6, 10.0)]
    assert report.gaps()[0].seconds == 1.5  # from the write at 2.0 to the one at 3.5
    assert max(gap.seconds for gap in report.gaps() if gap.started_at >= 6) == 1.0


def test_report_without_checks_has_not_passed() -> None:
    assert not sample_report().passed


def test_unwritable_artifacts_fail_before_run(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(OSError, match="file"):
        run_chaos(ChaosOptions(seed=1, seconds=600, artifacts=tmp_path / "file" / "kept"))


def test_replay_command_includes_all_options(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(command, "run_chaos", lambda options, progress: sample_report())
    with pytest.raises(typer.Exit):
        command.chaos(minutes=0.1, seed=7, clients=4, nodes=5)
    output = capsys.readouterr().out
    assert "kvcluster chaos --seed 7 --minutes 0.1 --nodes 5 --clients 4\n" in output


def test_transfer_fault_changes_leader(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    target, third = (node for node in cluster.ids if node != leader)
    Injector(cluster).begin(Fault(0, Kind.TRANSFER, 0, 0, 0.5, (target, leader, third)))
    cluster.wait_for_leader(among=[target])


@pytest.mark.usefixtures("data_in_memory")
def test_every_kind_of_call_succeeds_without_faults(cluster: LocalCluster) -> None:
    cluster.wait_for_leader()
    workload = Workload(cluster.nodes, clients=3, seed=1, pipelines=0, pause_seconds=0)
    workload.start()
    try:
        cluster.wait_for(lambda: len(workload.history) > 1000, what="1,000 calls")
    finally:
        workload.stop()
    assert workload.read_all_keys()[1] == 0
    assert not workload.errors
    calls = list(workload.history)
    for check in [check_counters(calls), *check_linearizability(calls)]:
        assert check.passed, check


@pytest.mark.usefixtures("data_in_memory")
def test_short_run_passes_all_checks(tmp_path: Path) -> None:
    seconds, faults, calls = sized(brief=(8, 5, 270), full=(15, 10, 500))
    report = run_chaos(
        ChaosOptions(seed=20, seconds=seconds, interval_seconds=0.8, artifacts=tmp_path / "kept")
    )
    assert report.passed, report.text()
    assert len(report.faults) >= faults, report.text()
    assert report.outcomes()["ok"] > max(calls, len(report.calls) / 2), report.text()
    succeeded = (call for call in report.calls if call.outcome is Outcome.OK)
    kinds = {action.kind.value for call in succeeded for action in call.actions}
    assert {"read_collection", "write_collection"} <= kinds
    names = {file.name for file in (tmp_path / "kept").iterdir()}
    assert {"summary.txt", "timeline.txt", "history.jsonl", "node-1.log"} <= names
