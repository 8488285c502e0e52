"""What a start decides, for each state of Redis's directory. None of these paths exists."""

import re
from pathlib import Path
from typing import Any

import pytest

from kvcluster.admin.migration.redis_files import RedisFiles
from kvcluster.admin.migration.start_plan import Facts, LoadFailed, OwnData, StartOptions, decide

DUMP, SINGLE, AOF = Path("/d/dump"), Path("/d/one"), Path("/d/aof")
FILES = RedisFiles(Path("/d"), Path("/d/node"), DUMP, SINGLE, AOF)
YES, NO = {"appendonly": True}, {"appendonly": False}
REDIS = {"manifest": "foreign"}
SHARED = {"has_other_manifests": True}
ALONE = {"own": OwnData(has_keys=True, has_peers=False, written_at=50)}
MEMBER = {"own": OwnData(has_keys=True, has_peers=True, written_at=50)}
EMPTY_MEMBER = {"own": OwnData(has_keys=False, has_peers=True, written_at=50)}

# The options, the found paths with their times, the other facts, and the start of the outcome.
TABLE: list[tuple[dict[str, Any], dict[Path, float], dict[str, Any], str]] = [
    ({}, {}, {}, "load nothing$"),
    (YES, {}, {"manifest": "own", "data_dir": "empty"}, "load nothing$"),
    (YES, {}, {"manifest": "own"}, "stop: /d/aof has no data"),
    (YES | {"in_cluster": True}, {}, {"manifest": "own"}, "load nothing$"),
    (NO, {}, {"manifest": "own"}, "load nothing$"),
    # Another server shares the directory, or appendfilename is wrong.
    ({}, {}, SHARED, "load nothing$"),
    ({}, {DUMP: 1}, SHARED, "load dump$"),
    (YES, {AOF: 1}, SHARED | REDIS, "load one.manifest$"),
    (YES, {}, SHARED | {"data_dir": "node"}, "load nothing$"),
    (YES, {}, SHARED, "stop: /d/aof/one.manifest is missing"),
    (YES, {DUMP: 1}, SHARED, "stop: /d/aof/one.manifest is missing"),
    ({}, {}, {"link_user": AOF / "b.manifest"}, "stop: /d/aof/b.manifest belongs to another"),
    # The first swap.
    (YES, {DUMP: 1}, {}, "load dump$"),
    ({}, {DUMP: 1}, {"data_dir": "node"}, "load dump$"),
    ({}, {DUMP: 1}, {"data_dir": "other files"}, "stop: .*contains other files"),
    ({}, {DUMP: 1}, {"dump_is_empty": True}, "stop: /d/dump is empty"),
    ({"joins": True}, {DUMP: 1}, {}, "stop: .*only a new cluster"),
    (YES, {SINGLE: 1}, {}, "load one$"),
    (NO, {SINGLE: 1}, {}, "load one warn: .*may be stale"),
    (YES, {AOF: 1}, {}, "stop: /d/aof/one.manifest is missing"),
    (YES, {DUMP: 1, AOF: 2}, {"manifest": "own"}, "load dump$"),
    (YES, {DUMP: 11, AOF: 1}, REDIS, "load one.manifest info: "),
    (YES, {DUMP: 12, AOF: 1}, REDIS, "load one.manifest warn: /d/dump is 11 s newer"),
    ({}, {DUMP: 1, AOF: 2}, REDIS, "load one.manifest info: .* warn: .*may be stale"),
    ({}, {DUMP: 2, AOF: 1}, REDIS, "load dump warn: /d/aof is not loaded"),
    (NO, {DUMP: 2, AOF: 1}, REDIS, "load dump warn: /d/aof is not loaded"),
    (NO, {DUMP: 1, AOF: 2}, REDIS, "stop: appendonly is no"),
    # The node has data.
    (YES, {AOF: 60}, ALONE | REDIS, "stop: .*Redis's data is newer.*restore /d/aof/one.manifest"),
    (YES, {AOF: 40}, MEMBER | REDIS, "stop: .*The node's data is newer.*empty volumes"),
    ({}, {DUMP: 60}, ALONE | {"dump_saved_at": 60}, "stop: .*Redis's data is newer"),
    ({}, {DUMP: 60}, ALONE | {"dump_saved_at": 40}, "stop: .*The node's data is newer"),
    (
        {},
        {DUMP: 60},
        ALONE,
        "stop: .*node's data is probably newer.*discards.*mv /d/dump.*discards",
    ),
    ({}, {DUMP: 40}, ALONE, "stop: /d/dump is not the dump that this node wrote last"),
    ({}, {DUMP: 40}, EMPTY_MEMBER, "stop: .*would serve no keys"),
    ({}, {DUMP: 60}, MEMBER, "stop: .*may have newer data"),
    ({}, {DUMP: 40}, MEMBER, "load nothing warn: Not loading"),
]


@pytest.mark.parametrize(("options", "found", "other", "expected"), TABLE)
def test_decision(
    options: dict[str, Any], found: dict[Path, float], other: dict[str, Any], expected: str
) -> None:
    facts = Facts(found, list(found), Path("/d/unused"), **other)
    try:
        source, notes = decide(FILES, StartOptions(**options), facts)
        outcome = f"load {source.name if source else 'nothing'}"
        outcome += "".join(f" {level}: {message}" for level, message in notes)
    except LoadFailed as error:
        outcome = f"stop: {error}"
    assert re.match(expected, outcome, re.DOTALL), outcome
