"""How `./dev compat` counts tests and classifies failures."""

from pathlib import Path

import pytest

from tests.compatibility.go_suite import result_of
from tests.compatibility.outcomes import (
    NO_REPLY,
    RESULT_MISMATCH,
    Outcome,
    PartResult,
    cause_of,
    compare,
    passing_tests,
    read_outcomes,
)
from tests.compatibility.page import Section, page
from tests.compatibility.sources import FetchError, fetch_resp_compatibility
from tests.compatibility.suites import suites

REDIS_OUTCOMES = """\
begun\tunit/scan::SCAN basic\t
passed\tunit/scan::SCAN basic\t
passed\tunit/scan::SCAN basic\t
passed\tunit/scan::SSCAN\t
failed\tunit/scan::flaky SCAN\tmissed
passed\tunit/scan::ZSCAN\t
passed\tunit/scan::never started\t
left_out\tunit/scan::Redis-only SCAN\tTag: needs:debug denied
"""
KVCLUSTER_OUTCOMES = """\
passed\tunit/scan::SCAN basic\t
failed\tunit/scan::SCAN basic\tExpected '1\\n2' to match '3'
failed\tunit/scan::SSCAN\tERR unknown command 'sadd', with args beginning with: 'a'
passed\tunit/scan::flaky SCAN\t
broken\tunit/scan::foreach\tERR unknown command 'lpush', with args
begun\tunit/scan::ZSCAN\t
silent\t\t
fail"""


def test_only_tests_that_pass_on_redis_are_counted() -> None:
    wanted = passing_tests(read_outcomes(REDIS_OUTCOMES))
    names = ["SCAN basic", "SCAN basic (2)", "SSCAN", "ZSCAN", "never started"]
    assert wanted == {"unit/scan": [f"unit/scan::{name}" for name in names]}
    unit = compare("unit/scan", wanted["unit/scan"], read_outcomes(KVCLUSTER_OUTCOMES))
    assert (unit.passed, unit.total) == (1, 5)
    assert [cause_of(failure) for failure in unit.failures] == [
        RESULT_MISMATCH,
        "`SADD` is missing",
        NO_REPLY,
        "`LPUSH` is missing",
    ]
    text = page(Section("Redis test suite", "Redis 7.0.15", [unit]))
    assert "| Redis test suite | Redis 7.0.15 | - | 1 | 4 | 5 |" in text
    assert "| `SADD` is missing | 1 |" in text
    assert f'"{RESULT_MISMATCH}":\n\n- `unit/scan::SCAN basic (2)`' in text
    assert "Expected" not in text


def test_rerun_replaces_only_its_section() -> None:
    def render(*sections: Section) -> str:
        text = ""
        for section in sections:
            text = page(section, text)
        return text

    failed = Outcome("a.py::test", "failed", "ERR no")
    before = Section("RQ", "RQ 1", [PartResult("a.py", 2, (failed,))])
    after = Section("RQ", "RQ 2", [PartResult("b.py", 3, ())])
    other = Section("Huey", "Huey 1", [PartResult("a.py", 1, (failed,))])
    text = render(before, other, after)
    assert text == render(after, other)
    assert "| RQ | RQ 2 | - | 3 | 0 | 3 |\n| Huey | Huey 1 | - | 0 | 1 | 1 |" in text
    assert "## RQ" not in text
    assert text.count("| `no` | 1 |") == 1


def test_expected_failure_matches_exact_test_name() -> None:
    names = "test_a[single]", "test_a[pool]", "test_ab"
    failures = tuple(Outcome(f"a.py::Tests::{name}", "failed", "ERR no") for name in names)
    section = Section(
        "Clients", "1", [PartResult("a.py", 5, failures)], reasons={"test_a": "By design."}
    )
    assert section.unexplained == [failures[2]]
    text = page(section)
    assert "| By design. | 2 |" in text
    assert "| `no` | 1 |" in text


@pytest.mark.parametrize(
    ("output", "code", "used_server", "result"),
    [
        ("--- PASS: TestA\nPASS", 0, True, ("passed", "")),
        ("--- PASS: TestA\nPASS", 0, False, ("left_out", "does not use the server")),
        ("--- SKIP: TestA", 0, True, ("left_out", "--- SKIP: TestA")),
        ("=== RUN TestA\n  a.go:7: got 1\n--- FAIL: TestA", 1, True, ("failed", "a.go:7: got 1")),
    ],
)
def test_go_test_counts_only_if_it_used_server(
    output: str, code: int, used_server: bool, result: tuple[str, str]
) -> None:
    assert result_of(output, code, used_server=used_server) == result


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ("ResponseError: unknown command 'LPUSH', with args beginning with:", "`LPUSH` is missing"),
        (
            "ERR unknown subcommand 'resetstat'. Supported CONFIG subcommands: get.",
            "`CONFIG RESETSTAT` is missing",
        ),
        ("ERR value 'x' of 12 is wrong", "`value … of … is wrong`"),
        ("Expected 'ERR no' to match 'OK'", "`no`"),
        ("Expected '*a*' to equal or match 'WRONGTYPE b'", "`WRONGTYPE b`"),
        ("I/O error reading reply", "connection lost"),
        ("AssertionError: assert 1 == 2", RESULT_MISMATCH),
    ],
)
def test_cause_is_derived_from_error_message(message: str, cause: str) -> None:
    assert cause_of(Outcome("unit/scan::SCAN", "failed", message)) == cause


def test_clone_failure_suggests_local_repository(tmp_path: Path) -> None:
    with pytest.raises(FetchError, match=r"(?s)nowhere.*--resp-repository FOLDER"):
        fetch_resp_compatibility(tmp_path, str(tmp_path / "nowhere"))


def test_redis_clone_needs_baseline_of_same_release(tmp_path: Path) -> None:
    (tmp_path / "src").mkdir()
    (tmp_path / "src" / "version.h").write_text('#define REDIS_VERSION "1.2.3"\n')
    with pytest.raises(FetchError, match=r"Put redis-server 1\.2 first in PATH"):
        suites(redis_repository=tmp_path)["tcl"](tmp_path)
