"""TIME as a command, in transactions and in scripts."""

from collections.abc import Iterator

import pytest

from kvcluster import LocalCluster
from tests.harness.resp import Connection

SCRIPT = "return redis.call('TIME')"
LIBRARY = f"#!lua name=clock\nredis.register_function('now', function() {SCRIPT} end)"
FORMS = [["TIME"], ["EVAL", SCRIPT, "0"], ["EVAL_RO", SCRIPT, "0"], ["FCALL", "now", "0"]]


@pytest.fixture(params=["leader", "follower"])
def node(shared_cluster: LocalCluster, request: pytest.FixtureRequest) -> Iterator[Connection]:
    ids = {"leader": shared_cluster.wait_for_leader(), "follower": shared_cluster.followers()[0]}
    with Connection(shared_cluster.port(ids[request.param])) as connection:
        connection.call(["FUNCTION", "LOAD", "REPLACE", LIBRARY])
        yield connection


def microseconds(reply: list[bytes]) -> int:
    return int(reply[0]) * 10**6 + int(reply[1])


def assert_rising(replies: list[list[bytes]]) -> None:
    times = [microseconds(reply) for reply in replies]
    assert times == sorted(set(times))


def test_time_rises_between_commands(node: Connection) -> None:
    assert_rising([node.call(command) for command in FORMS * 100])


def test_time_rises_in_a_pipeline(node: Connection) -> None:
    for command in FORMS:
        assert_rising(node.pipeline([command] * 500))
        assert_rising(node.pipeline([command, ["TIME"]] * 20))


def test_time_rises_in_a_transaction(node: Connection) -> None:
    assert_rising(node.pipeline([["MULTI"], *FORMS * 10, ["EXEC"]])[-1])


def test_time_in_a_transaction_needs_no_permission_for_scripts(node: Connection) -> None:
    node.call(["ACL", "SETUSER", "clock", "on", "nopass", "+@transaction", "+time"])
    assert node.call(["AUTH", "clock", "any"]) == b"OK"
    assert_rising(node.pipeline([["MULTI"], ["TIME"], ["TIME"], ["EXEC"]])[-1])


def test_time_is_constant_in_a_script(node: Connection) -> None:
    first, second = node.call(["EVAL", "return {redis.call('TIME'), redis.call('TIME')}", "0"])
    assert first == second


def test_time_is_not_behind_stream_ids(node: Connection) -> None:
    script = "return {redis.call('TIME'), redis.call('XADD', 's', '*', 'f', 'v')}"
    for time, entry_id in node.pipeline([["EVAL", script, "0"]] * 500):
        assert microseconds(time) // 1000 >= int(entry_id.split(b"-")[0])
