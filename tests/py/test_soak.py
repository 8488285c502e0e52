"""Tests the fault schedule and the checks of the soak test."""

import os
import random
from dataclasses import replace
from itertools import islice, product
from pathlib import Path

import pytest

from bench.jobs.ledger import Tally
from tests.deployment.soak.report import Report
from tests.deployment.soak.run import SURVIVOR, schedule
from tests.deployment.soak.usage import RESOURCES, Sample, measure

NODES = (1, 2, 3)
STABLE = Report(
    duration_s=4,
    faults={"kill leader": 1},
    tallies={"Celery": Tally(acknowledged=9, never_ran=[], ran_again=2)},
    hashes=dict.fromkeys(NODES, "abc"),
    samples=[
        Sample(second, node, dict.fromkeys(RESOURCES, value * node))
        for (second, value), node in product(enumerate([10, 100, 900, 150]), NODES)
    ],
)


def test_duplicates_and_growth_up_to_limit_pass() -> None:
    assert list(STABLE.failures()) == []
    assert "abc on nodes 1, 2 and 3" in str(STABLE)


def test_lost_job_fails() -> None:
    report = replace(STABLE, tallies={"Celery": Tally(9, never_ran=[7], ran_again=0)})
    assert list(report.failures()) == ["Celery lost 1 job: [7]"]


def test_different_hash_fails() -> None:
    report = replace(STABLE, hashes=STABLE.hashes | {2: "def"})
    assert list(report.failures()) == ["the hashes differ: abc on nodes 1 and 3, def on node 2"]


@pytest.mark.parametrize("resource", RESOURCES)
def test_growth_on_smallest_node_fails(resource: str) -> None:
    report = replace(STABLE, samples=[Sample(3, 1, {resource: 151}), *STABLE.samples])
    assert list(report.failures()) == [f"node 1: {resource} grew from 100 to 151 (limit 1.5x)"]


def test_missing_samples_fail() -> None:
    assert "no samples" in next(replace(STABLE, samples=STABLE.samples[:-1]).failures())


def test_measurement_detects_each_resource(tmp_path: Path) -> None:
    before = measure(os.getpid(), tmp_path)
    data = b"x" * (64 << 20)
    with (tmp_path / "file").open("wb", buffering=0) as file:
        file.write(data[: 1 << 20])
        after = measure(os.getpid(), tmp_path)
    assert all(after[resource] > before[resource] for resource in RESOURCES)


def test_round_has_every_fault_and_never_kills_survivor() -> None:
    rng = random.Random(1)
    faults = list(islice(schedule(rng), 12))
    assert len({(fault.kind, fault.role, fault.seconds > 5) for fault in faults}) == 12
    for fault, leader in product(faults, NODES):
        assert fault.kind != "kill" or SURVIVOR not in fault.targets(NODES, leader, rng)
