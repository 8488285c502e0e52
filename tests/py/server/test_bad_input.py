"""A request that exceeds a limit gets one error, changes nothing and causes no election."""

from collections.abc import Sequence
from pathlib import Path

import pytest
import redis

from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.timing import SHORT_ELECTION_MS

Command = Sequence[str | bytes | int]
MEMORY_LIMIT = "max-request-memory-bytes"
TIME_LIMIT = "max-execution-time-ms"
# The strings differ at their start, because Lua compares each with those that have the same hash.
ALLOCATION_LOOP = "local s, t = ('x'):rep(1e5), {} for i = 1, 1e9 do t[i] = i .. s end"
HUGE_REPLY = "local s, t = ('x'):rep(1e6), {} for i = 1, 500 do t[i] = s end return t"
WRITE_LOOP = "local s = ('x'):rep(1e6) for i = 1, 1e9 do redis.call('SET', 'k', s) end"

HOSTILE: dict[str, tuple[list[Command], str]] = {
    "endless loop": ([("EVAL", "while true do end", 0)], TIME_LIMIT),
    "endless allocation": ([("EVAL", ALLOCATION_LOOP, 0)], MEMORY_LIMIT),
    "endless writes": ([("EVAL", WRITE_LOOP, 0)], "max-request-bytes"),
    "huge reply": ([("EVAL", HUGE_REPLY, 0)], "max-request-bytes"),
    "copies of a set": ([("COPY", "set", f"copy{i}") for i in range(1000)], MEMORY_LIMIT),
    "reads of a value": ([("GET", "value")] * 10_000, MEMORY_LIMIT),
    "random members": ([("SRANDMEMBER", "set", -(10**12))], MEMORY_LIMIT),
    "glob pattern": ([("KEYS", "*" + "?a" * 100_000 + "b*")], TIME_LIMIT),
    "Lua pattern": ([("EVAL", "string.find(('a'):rep(99), ('a*'):rep(30) .. 'b')", 0)], TIME_LIMIT),
}
ONE_PER_LIMIT = ["endless loop", "endless writes", "copies of a set"]


def peak_memory_mib(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


@pytest.mark.usefixtures("data_in_memory")
def test_hostile_transactions_abort_without_affecting_followers(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(faults=False, election_timeout_ms=SHORT_ELECTION_MS)
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    with cluster.node_client(leader, socket_timeout=None) as client:
        client.sadd("set", *(f"{i:0100}" for i in range(20_000)))
        client.mset({"value": "x" * 1_000_000, "a" * 1_000_000: ""})
        term = cluster.status(leader).term
        for name in sized(brief=ONE_PER_LIMIT, full=list(HOSTILE)):
            commands, setting = HOSTILE[name]
            client.config_set(TIME_LIMIT, 300 if setting == TIME_LIMIT else 60_000)
            transaction = client.pipeline().set("first", 1)
            for command in commands:
                transaction.execute_command(*command)
            with pytest.raises(redis.exceptions.ExecAbortError, match=setting):
                transaction.execute()
            assert client.dbsize() == 3, name
    cluster.assert_hashes_equal()
    assert cluster.status(leader).term == term
    assert peak_memory_mib(cluster.pid(leader)) < 1536
    assert peak_memory_mib(cluster.pid(follower)) < 150
