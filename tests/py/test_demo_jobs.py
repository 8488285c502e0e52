"""`kvcluster demo jobs`, at a small size."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from kvcluster.demo.jobs.ledger import Tally, record, tally


def test_a_repeated_job_does_not_hide_a_lost_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for job in 1, 3, 3, 4:
        record(job)
    assert tally(tmp_path, {1, 2, 3}) == Tally(acknowledged=3, never_ran=[2], ran_again=1)


@pytest.mark.timeout(300)
def test_the_libraries_work_through_killed_nodes_of_both_stores(tmp_path: Path) -> None:
    options = ["--jobs=30", "--kills=0", "--patience=20", f"--evidence={tmp_path}"]
    command = [sys.executable, "-m", "kvcluster", "demo", "jobs", *options]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("killed node") == 6
    results = json.loads((tmp_path / "results.json").read_text())
    for store in "kvcluster", "Redis":
        assert [each["acknowledged"] for each in results[store].values()] == [30] * 4
    assert [each["never_ran"] for each in results["kvcluster"].values()] == [[]] * 4
