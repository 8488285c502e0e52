"""A run of one suite changes only its own part of the compatibility results."""

import shutil
from datetime import date
from pathlib import Path

import pytest

from kvcluster import __version__
from tests.campaigns.compatibility.outcomes import Outcome, PartResult
from tests.campaigns.compatibility.page import Section, update

DAY = date(2030, 1, 2)


@pytest.fixture
def page(repository: Path, tmp_path: Path) -> Path:
    for suffix in ".md", ".csv":
        shutil.copy(repository / f"docs/results/compatibility{suffix}", tmp_path)
    return tmp_path / "compatibility.md"


def test_own_suite_adds_one_row_with_its_parts(page: Path) -> None:
    update(page, Section("Old", "-", []), "Measured.", DAY)
    before = page.read_text().splitlines()
    update(page, Section("New", "-", [PartResult("a", 2, ())], parts=["a", "b"]), "Measured.", DAY)
    after = page.read_text().splitlines()
    after.remove(f"| New | a, b | - | {__version__}, 2030-01-02 | 2 | 2 |")
    assert after == before


def test_second_run_replaces_the_reasons_and_the_names(page: Path) -> None:
    def run(*failures: Outcome) -> tuple[str, str]:
        update(page, Section("New", "1.0", [PartResult("a", 2, failures)]), "Measured.", DAY)
        return page.read_text(), page.with_suffix(".csv").read_text()

    published_names = page.with_suffix(".csv").read_text()
    clean = run()
    assert clean[1] == published_names
    text, names = run(
        Outcome("a::x, y", "failed"), Outcome("a::z", "failed", "unknown command 'z'")
    )
    assert "| `Z` is missing | 1 |" in text.partition("## New")[2]
    added = set(names.splitlines()) - set(published_names.splitlines())
    assert added == {'New,result differs from Redis,"a::x, y"'}
    assert run() == clean
