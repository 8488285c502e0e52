"""Tests the job queue benchmark with a small workload."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.campaigns.job_queues.chart import plot_jobs
from tests.campaigns.job_queues.trial import BALANCER_SCENARIOS, SCENARIOS, Trial, Workload
from tests.harness.commands import UNSHARE
from tests.harness.jobs.ledger import Tally, record, tally
from tests.harness.jobs.libraries import BACKLOG, LIBRARIES, RQ_ONE_QUEUE
from tests.py.support.repository import ROOT


def test_duplicate_does_not_hide_lost_job(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for job in 1, 3, 3, 4:
        record(job)
    assert tally(tmp_path, {1, 2, 3}) == Tally(acknowledged=3, never_ran=[2], ran_again=1)


@pytest.mark.full
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("balancer", [False, True])
def test_both_stores_run_their_scenarios(tmp_path: Path, *, balancer: bool) -> None:
    options = ["--runs=1", "--faults=1", "--rate=2", "--fault-seconds=3", "--sentinel-timeout=2"]
    options += ["--idle-timeout=20", f"--output={tmp_path}", *["--balancer"] * balancer]
    command = [sys.executable, "-m", "tests.campaigns.job_queues", *options]
    process = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if subprocess.run([*UNSHARE, "true"], capture_output=True).returncode != 0:
        # This system forbids user namespaces. The benchmark must fail and name the cause.
        assert process.returncode != 0
        assert re.search(r"(unshare|mount): ", process.stdout + process.stderr)
        return
    assert process.returncode == 0, process.stdout + process.stderr
    results = json.loads((tmp_path / "results.json").read_text())
    if balancer:
        _check_balancer_run(results, tmp_path)
    else:
        _check_sentinel_run(results, tmp_path)


def _check_balancer_run(results: dict[str, Any], folder: Path) -> None:
    assert len(results) == len(BALANCER_SCENARIOS) + 1
    for tallies in results.values():
        assert tallies.keys() == LIBRARIES.keys()
        assert all(each["acknowledged"] > 2 for each in tallies.values())
    # Shows that the fault hit the node to which the balancer sent the workers.
    lost = "Connection to broker lost"
    assert lost in (folder / "redis-restart-1/Celery/log.txt").read_text()
    killed = folder / "kvcluster-kill-own-leader-1"
    assert re.search(r"using node \S+ instead of", (killed / "log.txt").read_text())
    assert lost not in (killed / "Celery/log.txt").read_text()


def _check_sentinel_run(results: dict[str, Any], folder: Path) -> None:
    assert len(results) == 4
    for name, tallies in results.items():
        assert (folder / name / "log.txt").read_text().count("failover within") == 1
        assert tallies.keys() == LIBRARIES.keys()
        assert all(each["acknowledged"] > 2 for each in tallies.values())
    for scenario in SCENARIOS:
        tallies = results[f"kvcluster-{scenario}-1"]
        assert {name for name, each in tallies.items() if each["never_ran"]} <= {RQ_ONE_QUEUE}
    # Shows that clients reached the partitioned primary, and that lost writes are detected.
    assert results["redis-partition-1"][BACKLOG]["never_ran"]
    assert "Redis with Sentinel" in (folder / "jobs.svg").read_text()


def test_chart_sums_libraries_and_separates_other_queues(tmp_path: Path) -> None:
    def lost(count: int) -> Tally:
        return Tally(acknowledged=999, never_ran=list(range(count)), ran_again=4)

    results = {
        Trial(1, "redis", "kill"): {
            "RQ": lost(100),
            "Huey": lost(1),
            RQ_ONE_QUEUE: lost(301),
            BACKLOG: lost(501),
        },
        Trial(1, "redis", "partition"): {
            "RQ": lost(199),
            "Huey": lost(2),
            RQ_ONE_QUEUE: lost(401),
            BACKLOG: lost(601),
        },
    }
    workload = Workload(10, faults=1, min_fault_s=0, idle_timeout_s=0, sentinel_timeout_s=1)
    file = tmp_path / "jobs.svg"
    plot_jobs(results, workload, file)
    assert re.findall(r">(\d01)<", file.read_text()) == [f"{n}01" for n in range(1, 7)]
