"""The checks of `./dev large-data-test` accept correct outcomes and reject all others."""

import time
from collections.abc import Iterator
from typing import Any

import pytest

from kvcluster import LocalCluster
from tests.campaigns.large_data.model import SHORT_TTL_SECONDS, Model, key_name, read_commands
from tests.campaigns.large_data.report import Step
from tests.harness.resp import Connection

# The keys that are divisible by 3 have a long TTL.
KEYS = {"string": 2, "string-ttl": 3, "hash": 16, "hash-ttl": 36, "zset": 19, "zset-ttl": 18}
MISSING = [None, -2]


@pytest.fixture(scope="module")
def connection() -> Iterator[Connection]:
    with LocalCluster(1, faults=False) as cluster, Connection(cluster.port(1)) as connection:
        yield connection


@pytest.mark.parametrize("key", KEYS.values(), ids=KEYS.keys())
@pytest.mark.parametrize("deletes", [False, True])
@pytest.mark.parametrize(
    ("outcome", "backup", "allowed"),
    [
        ("acknowledged", None, {"new"}),
        ("unknown", None, {"old", "new"}),
        ("refused", None, {"old"}),
        ("acknowledged", (0, 1), {"old"}),
        ("acknowledged", (1, 3), {"old", "new"}),
        ("acknowledged", (5, 6), {"new"}),
    ],
)
def test_a_read_must_match_the_outcome_of_a_write(
    connection: Connection,
    key: int,
    deletes: bool,
    outcome: str,
    backup: tuple[int, int] | None,
    allowed: set[str],
) -> None:
    now = time.time()
    model = Model(100, now)
    connection.pipeline([("DEL", key_name(key)), *model.load_commands(key)])
    replies = {"old": connection.pipeline(read_commands(key))}
    connection.pipeline(model.begin_write(key, now + 2, deletes=deletes))
    replies["new"] = connection.pipeline(read_commands(key))
    replies["wrong TTL"] = [replies["new"][0], 1]
    if not deletes:
        replies["lost"] = MISSING
    if outcome == "acknowledged":
        model.acknowledge(key, now + 4)
    elif outcome == "refused":
        model.refuse(key)
    read = (now + 7, now + 8)
    as_of = (now + backup[0], now + backup[1]) if backup else None
    assert {name for name in replies if not model.check(key, replies[name], read, as_of)} == allowed


@pytest.mark.parametrize(
    ("late", "allowed"), [(-6, [True, False]), (0, [True, True]), (6, [False, True])]
)
def test_a_key_must_expire_on_time(late: int, allowed: list[bool]) -> None:
    model = Model(100, 0)
    [(_, _, value, _, deadline_ms)] = model.begin_write(1, 0)
    model.acknowledge(1, 1)
    read = (SHORT_TTL_SECONDS + late, SHORT_TTL_SECONDS + late)
    replies: list[list[Any]] = [[value, deadline_ms], MISSING]
    assert [model.check(1, each, read) is None for each in replies] == allowed


@pytest.mark.parametrize(
    ("step", "failures"),
    [
        (Step("a", gap_seconds=4.9), []),
        (Step("a", gap_seconds=5), ["a: writes stopped for 5.0 s (limit 5 s)"]),
        (Step("a", elections=1), ["a: elections without a fault: 1"]),
        (Step("a", kills_leader=True, gap_seconds=9, elections=2), []),
        (Step("a", kills_leader=True, oom_kills=1), ["a: processes killed for their memory: 1"]),
    ],
)
def test_a_step_fails_beyond_its_bounds(step: Step, failures: list[str]) -> None:
    assert step.failures() == failures


def test_a_step_counts_repeated_failures() -> None:
    step = Step("a", kills_leader=True)
    step.fail("wrong data", "first")
    step.fail("wrong data", "second")
    assert step.failures() == ["a: wrong data (2): first"]
