"""Tests how the outage benchmark measures and judges, and that it runs the guide's settings."""

import re
from datetime import date
from pathlib import Path

import pytest

from tests.campaigns.outages import clients, summary
from tests.campaigns.outages.clients import History, Queue
from tests.campaigns.outages.report import violations
from tests.campaigns.outages.trial import Result
from tests.harness.clients import PROGRAMS
from tests.py.support.repository import ROOT


def test_write_sent_before_the_fault_does_not_end_the_outage() -> None:
    assert History(sent={1: 9, 2: 13}, done={1: 11, 2: 14}).back_at(since=10) == 14


def test_later_error_prolongs_the_outage() -> None:
    history = History(sent={1: 11, 2: 12, 3: 16}, done={1: 11}, errors=[15])
    assert history.back_at(since=10) is None
    history.done[3] = 17
    assert history.back_at(since=10) == 17


@pytest.mark.parametrize(
    ("trial", "result", "fails"),
    [
        ("proxy/dead-host", Result(10), False),
        ("proxy/dead-host", Result(1, errors=1), True),
        ("proxy/dead-host", Result(1, repeated=1), True),
        ("proxy/dead-host", Result(1, lost_pops=1), True),
        ("proxy/dead-host", Result(1, closed=1), True),
        ("proxy/dead-host", Result(1, missed=1), True),
        ("proxy/dead-host", Result(1, failed_reads=1), True),
        ("proxy/outage", Result(1, errors=1, missed=1, repeated=1, lost_pops=1, closed=1), False),
        ("proxy/dead-host", Result(10.1), True),
        ("proxy/dead-host", Result(None), True),
        ("proxy/dead-host", Result(1, lost=1), True),
        ("proxy/restart", Result(1, repeated=1), True),
        ("proxy/stop", Result(1, errors=2, missed=9, closed=1), False),
        ("proxy/stop", Result(1, repeated=1), True),
        ("proxy/stop", Result(1, lost_pops=1), True),
        ("service/dead-host", Result(None, lost=1), False),
        ("direct/others-paused", Result(59, errors=5), False),
        ("direct/others-paused", Result(None), True),
        ("direct/others-paused", Result(1, has_exited=True), True),
    ],
)
def test_requirements_depend_on_the_setup(trial: str, result: Result, *, fails: bool) -> None:
    assert any(violations({trial: {"library": result}})) == fails


@pytest.mark.parametrize("client", ["library subscriber", "Celery"])
def test_no_client_may_reconnect_in_a_rolling_restart(client: str) -> None:
    assert any(violations({"proxy/restart": {client: Result(1, closed=1)}}))


def test_message_is_missed_if_it_was_acknowledged_after_the_first_that_arrived() -> None:
    history = History(done={2: 10, 5: 11})
    assert history.missed(acknowledged=[1, 2, 3, 5, 6]) == len([3, 6])


def test_lost_pop_is_neither_received_nor_left_nor_part_of_lost_writes() -> None:
    queue = Queue(pushed={1, 2, 3, 4}, popped=[1])
    assert queue.lost_pops(remaining=[4], lost_writes=[3]) == 1


def test_element_that_was_received_and_is_still_queued_is_repeated() -> None:
    assert Queue(pushed={1, 2}, popped=[1, 2]).repeated(remaining=[2]) == 1


def test_slow_library_is_excused_only_by_the_same_outage_of_redis() -> None:
    slow = {"library": Result(12)}
    results = {"proxy/outage": slow, "proxy/kill": slow, "redis/outage": slow}
    assert list(violations(results)) == ["proxy/kill: library: 12.0"]


def test_page_agrees_with_its_csv_file() -> None:
    page = summary.PUBLISHED.with_suffix(".md").read_text()
    for title, table in summary.tables(summary.read_rows(summary.PUBLISHED)).items():
        assert table in page.partition(f"\n## {title}\n")[2].partition("\n## ")[0]


def test_partial_run_replaces_only_its_own_rows(tmp_path: Path) -> None:
    published = summary.read_rows(summary.PUBLISHED)
    results = {"proxy/kill": {"Celery": Result(61, lost=1000)}}
    file = tmp_path / "rows.csv"
    summary.write_rows(file, summary.merge(published, summary.rows_of(results, date(2030, 1, 2))))
    rows = summary.read_rows(file)
    [changed] = [new for old, new in zip(published, rows, strict=True) if new != old]
    assert (changed["client"], changed["outcome"], changed["seconds"]) == ("Celery", "out", "")
    table = summary.tables(rows)["With the proxy"]
    assert re.search(r"\| Killed process \| 25 \| \S+ \| 1,000 \|", table)


def test_programs_use_the_timeouts_of_the_guide() -> None:
    def normalized(text: str) -> str:
        return re.sub(r"""[\s"']""", "", text).replace("=", ":")

    guide = (ROOT / "docs/guides/connecting.md").read_text()
    section = guide.partition("## Timeouts without the proxy")[2].partition("\n## ")[0]
    cells = "".join(re.findall(r"(?m)^\|[^|]+\|([^|]+)\|", section))
    settings = re.findall(r"`([^`]+)`", cells)
    files = [
        Path(clients.__file__),
        *filter(lambda path: path.suffix != ".pyc", PROGRAMS.rglob("*.*")),
    ]
    sources = normalized("".join(file.read_text() for file in files))
    assert len(settings) > 10
    assert [each for each in settings if normalized(each) not in sources] == []
