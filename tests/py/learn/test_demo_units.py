"""Unit tests for the demonstrations and gates."""

import json
from pathlib import Path

import pytest

from kvcluster import Event
from kvcluster.learn.demo.chat import intervals_ms
from kvcluster.learn.demo.failover import FailoverDemo
from kvcluster.learn.demo.measure import measure_failover, summarize_latencies
from kvcluster.learn.demo.script import new_evidence_directory
from kvcluster.learn.gate.week11 import check_vote_rules
from kvcluster.process.timeline import leaders_by_term, parse_line, read_log, timeline_text

LINE = json.dumps(
    {
        "time": "2026-11-20T11:05:10.397909Z",
        "level": "info",
        "node": 3,
        "message": "became LEADER for term 4",
        "event": "became_leader",
        "term": 4,
        "peer": 0,
    }
)


def event(time: float, node: int, name: str, **fields: int) -> Event:
    return Event(time, node, name, name, fields)


def test_parse_log_line() -> None:
    result = parse_line(LINE)
    assert result is not None
    assert (result.node, result.name, result.term) == (3, "became_leader", 4)
    assert result.time == pytest.approx(1795172710.397909, abs=1e-5)


@pytest.mark.parametrize(
    "line", ["", "kvstore 1 ready", LINE[:40], '{"node": 1}', "[]", '{"time": "now"}']
)
def test_a_line_without_an_event_is_skipped(line: str) -> None:
    assert parse_line(line) is None


def test_truncated_last_line_is_skipped(tmp_path: Path) -> None:
    log = tmp_path / "node.log"
    log.write_text(f"kvstore 3 ready\n{LINE}\n{LINE[:30]}")
    assert [result.name for result in read_log(log)] == ["became_leader"]


def test_a_missing_log_has_no_events(tmp_path: Path) -> None:
    assert read_log(tmp_path / "missing.log") == []


def test_timeline_text_omits_redundant_fields() -> None:
    parsed = parse_line(LINE)
    assert parsed is not None
    assert (
        timeline_text([parsed], parsed.time - 1) == "    1.000 node 3: became LEADER for term 4\n"
    )


def test_leaders_are_grouped_by_term() -> None:
    events = [
        event(1, 1, "became_leader", term=2),
        event(2, 3, "became_leader", term=3),
        event(3, 2, "candidate", term=4),
    ]
    assert leaders_by_term(events) == {2: {1}, 3: {3}}


def test_a_failover_is_measured_from_the_kill() -> None:
    events = [
        event(1.0, 1, "became_leader", term=2),
        event(5.0, 0, "killed", peer=1),
        event(5.002, 2, "leader_lost", term=2),
        event(5.010, 2, "became_leader", term=3),
    ]
    result = measure_failover(events, killed=1, written=5.012)
    assert result is not None
    assert result.writable_ms == pytest.approx(12, abs=0.01)
    assert (result.leader, result.term, result.detected_by) == (2, 3, "leader_lost")
    assert result.detected_ms == pytest.approx(2, abs=0.01)
    assert result.elected_ms == pytest.approx(10, abs=0.01)


def test_incomplete_failover_is_not_measured() -> None:
    events = [event(5.0, 0, "killed", peer=1), event(5.002, 2, "leader_lost", term=2)]
    assert measure_failover(events, killed=1) is None


def test_latency_summary() -> None:
    result = summarize_latencies([float(number) for number in range(1, 101)])
    assert (result.writes, result.median_ms, result.max_ms) == (100, 50.5, 100)
    assert result.p99_ms == 100


def test_burst_counts_as_one_heartbeat() -> None:
    assert intervals_ms([1.0, 1.01, 1.8, 1.85, 2.6]) == pytest.approx([800, 800])
    assert intervals_ms([1.0]) == []
    assert intervals_ms([]) == []


def test_evidence_directories_are_unique(tmp_path: Path) -> None:
    first = new_evidence_directory("run", tmp_path)
    second = new_evidence_directory("run", tmp_path)
    assert first != second


def test_report_shows_failure(tmp_path: Path) -> None:
    text = FailoverDemo(tmp_path).report()
    assert "**FAIL**" in text
    assert "not measured" in text


def test_next_steps_are_the_first_problems_of_the_roadmap(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert FailoverDemo(tmp_path).report().endswith("See `docs/roadmap.md` in the source tree.\n")
    for name in ("pyproject.toml", "demo/failover.md", "docs/roadmap.md"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).touch()
    Path("docs/roadmap.md").write_text(
        "# Roadmap\n\n- See also.\n\n## A\n\n- One [long\n  wait](a.md#b).\n- Two.\n\n"
        "## B\n\n- Three.\n- Four.\n"
    )
    assert FailoverDemo(tmp_path).report().endswith(":\n\n- One long wait.\n- Two.\n- Three.\n")


def test_vote_rules_check_passes() -> None:
    assert "one vote per term" in check_vote_rules()
