"""Recording and checking histories, and `kvcluster check`."""

from __future__ import annotations

import itertools
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from typer.testing import CliRunner

from kvcluster import Client, CommandError, Corruption, LocalCluster, Timeout, Versioned
from kvcluster.cli.app import app
from kvcluster.native.check import (
    Finding,
    NotLinearizable,
    assert_linearizable,
    check,
    check_by_index,
)
from kvcluster.native.history import (
    History,
    Kind,
    Operation,
    Outcome,
    append,
    cas,
    cas_revision,
    delete,
    get,
    incr,
    on_collection,
    put,
)
from kvcluster.testing import RecordedClient


@pytest.fixture
def history() -> History:
    """A history whose clock advances by one on each reading."""
    return History(clock=itertools.count().__next__)


def test_empty_history_is_linearizable(history: History) -> None:
    assert check(history).linearizable


def test_stale_read_is_explained(history: History) -> None:
    history.invoke(1, put("x", "1")).ok()
    history.invoke(2, put("x", "2")).ok(True)
    history.invoke(3, get("x")).ok(b"1")
    verdict = check(history)
    assert verdict.finding is Finding.VIOLATION
    assert verdict.counterexample == tuple(history)
    assert "but #2 shows that it was another value in between" in verdict.explanation
    with pytest.raises(NotLinearizable, match="from the return of #1") as raised:
        assert_linearizable(history)
    assert raised.value.verdict == verdict


def test_client_return_values_are_accepted(history: History) -> None:
    history.invoke(1, get("x")).ok(None)
    history.invoke(1, put("x", "a", if_missing=True)).ok(True)
    history.invoke(1, put("x", "b", if_missing=True)).ok(False)
    history.invoke(1, put("y", "b", if_present=True)).ok(False)
    history.invoke(1, get("x")).ok(Versioned(b"a", 7))
    history.invoke(1, cas_revision("x", "b", revision=7)).ok(9)
    history.invoke(1, cas_revision("x", "c", revision=7)).ok(None)
    history.invoke(1, cas("x", "d", expected="b")).ok(True)
    history.invoke(1, delete("x")).ok(1)
    history.invoke(1, delete("x")).ok(0)
    history.invoke(1, incr("n", 5)).ok(5)
    history.invoke(1, append("n", "0")).ok(2)
    history.invoke(1, get("n"), incr("n")).ok(b"50", 51)
    assert_linearizable(history)


def test_wrong_reply_in_transaction_is_detected(history: History) -> None:
    history.invoke(1, incr("n")).ok(1)
    history.invoke(1, incr("n"), get("n")).ok(2, b"3")
    assert check(history).finding is Finding.VIOLATION


def test_pending_call_may_take_effect_later(history: History) -> None:
    history.invoke(1, put("x", "1"))
    history.invoke(2, get("x")).ok(None)
    history.invoke(2, get("x")).ok(b"1")
    assert next(iter(history)).outcome is Outcome.UNKNOWN
    assert_linearizable(history)


def test_failed_call_has_no_effect(history: History) -> None:
    history.invoke(1, put("x", "1")).fail()
    history.invoke(2, get("x")).ok(b"1")
    assert not check(history).linearizable


def test_call_completes_once_with_one_reply_per_action(history: History) -> None:
    call = history.invoke(1, get("x"))
    with pytest.raises(ValueError, match="got 2 replies for 1 actions"):
        call.ok(b"1", b"2")
    with pytest.raises(ValueError, match="a reply is required"):
        call.ok()
    call.unknown()
    with pytest.raises(ValueError, match="has already completed"):
        call.fail()
    with pytest.raises(ValueError, match="at least one action"):
        history.invoke(1)


def test_search_limit_gives_undecided(history: History) -> None:
    calls = [history.invoke(number, put("x", str(number % 2))) for number in range(6)]
    calls += [history.invoke(9, cas("x", "7", expected="1")) for _ in range(2)]
    for call in calls:
        call.ok(True)
    assert check(history, max_explored=1).finding is Finding.UNDECIDED
    assert check(history, max_memory_bytes=1).explanation.startswith("undecided")


def test_index_check_detects_reordering(history: History) -> None:
    history.invoke(1, put("x", "1")).ok(index=5)
    history.invoke(1, put("y", "1")).ok(index=4)
    assert check(history).linearizable
    assert check_by_index(history).finding is Finding.VIOLATION
    with pytest.raises(NotLinearizable, match="replies are inconsistent with log order"):
        assert_linearizable(history)


def test_pipelined_read_must_see_write_before_it(history: History) -> None:
    write = history.invoke(1, put("x", "1"), connection=7, sequence=1)
    read = history.invoke(1, get("x"), connection=7, sequence=2)
    write.ok()
    read.ok(None)
    assert check(history).finding is Finding.VIOLATION
    unpipelined = History(clock=itertools.count().__next__)
    write, read = unpipelined.invoke(1, put("x", "1")), unpipelined.invoke(1, get("x"))
    write.ok()
    read.ok(None)
    assert check(unpipelined).linearizable


def test_save_and_load_round_trip(history: History, tmp_path: Path) -> None:
    history.invoke(1, put(b"\xff\x00", "ü"), get("x")).ok(True, Versioned(b"\x80", 3), index=4)
    history.invoke(2, cas("x", "1", expected=None)).fail()
    history.invoke(2, delete("x"))
    history.invoke(3, get("x"), connection=7, sequence=2).ok(b"1")
    history.save(tmp_path / "history.jsonl")
    assert History.load(tmp_path / "history.jsonl").operations() == history.operations()


def test_malformed_line_is_reported(tmp_path: Path) -> None:
    file = tmp_path / "history.jsonl"
    file.write_text('{"process": 1}\n')
    with pytest.raises(Corruption, match=r"history\.jsonl:1: not an operation"):
        History.load(file)


def test_cli_output_and_exit_code(history: History, tmp_path: Path) -> None:
    file = tmp_path / "history.jsonl"
    history.invoke(1, put("x", "1")).ok()
    history.save(file)
    good = CliRunner().invoke(app, ["check", str(file)])
    assert (good.exit_code, good.output) == (0, "linearizable: 1 operations\n")
    history.invoke(2, get("x")).ok(None)
    history.save(file)
    bad = CliRunner().invoke(app, ["check", str(file)])
    assert bad.exit_code == 1
    assert 'not linearizable: "x" was absent' in bad.output


@pytest.mark.parametrize(
    ("error", "outcome"),
    [(Timeout("?"), Outcome.UNKNOWN), (CommandError("ERR no"), Outcome.FAILED)],
)
def test_error_is_recorded_with_its_outcome(
    history: History, error: Exception, outcome: Outcome
) -> None:
    client = RecordedClient(history, Mock(execute_command=Mock(side_effect=error)), process=1)
    with pytest.raises(type(error)):
        client.put("x", "1")
    assert [operation.outcome for operation in history] == [outcome]


@pytest.mark.parametrize(
    "command",
    [
        "SET x 1 PX 5000",
        "HVALS h",
        "ZADD z 0.5 a",
        "ZADD z NX CH 1 a",
        "ZRANGE z 0 -1 WITHSCORES",
        f"HINCRBY h n {2**31}",
        "DEL a b",
    ],
)
def test_unmodeled_command_is_not_sent(history: History, command: str) -> None:
    with Client(["127.0.0.1:1"]) as unreachable:
        client = RecordedClient(history, unreachable, process=1)
        with pytest.raises(ValueError, match="does not model"):
            client.execute_command(*command.split())
        with pytest.raises(ValueError, match="does not model"):
            client.pipeline().execute_command(*command.split()).execute()
    assert len(history) == 0


@pytest.mark.usefixtures("data_in_memory")
def test_counters_are_recorded_in_both_directions(kv: Client) -> None:
    history = History()
    client = RecordedClient(history, kv, process=1)
    assert client.setnx("stock", 10)
    assert [client.decr("stock"), client.decr("stock", 3), client.incr("stock")] == [9, 6, 7]
    with client.pipeline() as transaction:
        transaction.execute_command("decr", "stock")
        transaction.execute_command("INCR", "stock")
        assert transaction.execute() == [6, 7]
    assert client.unlink("stock") == 1
    assert len(history) == 6
    assert_linearizable(history)


def test_concurrent_clients_are_linearizable(cluster: LocalCluster) -> None:
    history = History()

    def work(process: int, plain: Client) -> None:
        client = RecordedClient(history, plain, process=process)
        rng = random.Random(process)
        for number in range(25):
            key = rng.choice("ab")
            current = client.get_versioned(key)
            client.cas(key, f"{process}-{number}", revision=current.revision if current else 0)
            client.incr("n")
            pipe = client.pipeline()
            pipe.get("a"), pipe.put("c", number), pipe.incr("n")
            pipe.execute()
            if rng.random() < 0.2:
                client.delete(key)
            client.put("d", number, if_missing=True)
            client.get("d")

    with cluster.client() as plain:
        threads = [threading.Thread(target=work, args=(number, plain)) for number in range(3)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert len(history) > 400
    assert_linearizable(history)
    duplicate = next(operation for operation in history if operation.actions[0].kind is Kind.INCR)
    assert not check([*history, duplicate]).linearizable


def use_collections(client: RecordedClient, name: str, score: int) -> None:
    """Runs every collection command that the checker models."""
    client.hset("h", mapping={name: score, "last": name})
    client.hincrby("h", "n", score)
    client.hget("h", "last"), client.hlen("h"), client.hgetall("h"), client.hdel("h", name)
    client.lpush("l", name), client.rpush("l", name, score), client.llen("l")
    client.lrange("l", 0, -1)
    client.lpop("l"), client.rpop("l", 2)
    client.sadd("s", name), client.sismember("s", name), client.scard("s"), client.smembers("s")
    client.zadd("z", {name: score}), client.zincrby("z", -2, name), client.zscore("z", name)
    client.zrank("z", name), client.zcard("z"), client.zrange("z", 0, -1), client.zpopmin("z")
    pipe = client.pipeline()
    pipe.srem("s", name), pipe.zrem("z", name), pipe.hset("h", "a", "1"), pipe.llen("h")
    with pytest.raises(CommandError, match="WRONGTYPE"):
        pipe.execute()


def test_collections_are_linearizable_across_failover(cluster: LocalCluster) -> None:
    history = History()
    started, killed = threading.Event(), threading.Event()

    def work(process: int, plain: Client) -> None:
        client = RecordedClient(history, plain, process=process)
        for number in itertools.count():
            is_last = killed.is_set()
            use_collections(client, f"{process}-{number}", number)
            started.set()
            if is_last:
                return

    with cluster.client() as plain, ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, process, plain) for process in range(3)]
        try:
            assert started.wait(30)
            cluster.kill(cluster.wait_for_leader())
        finally:
            killed.set()
        for worker in workers:
            worker.result()
    assert check(history).finding is Finding.LINEARIZABLE


def test_falsified_collection_reply_is_detected(history: History, client: Client) -> None:
    use_collections(RecordedClient(history, client, process=1), "a", 7)
    assert check(history).finding is Finding.LINEARIZABLE
    for at, operation in enumerate(history):
        first, *others = operation.actions
        falsified = history.operations()
        falsified[at] = replace(operation, actions=(first.with_reply(99), *others))
        assert check(falsified).finding is Finding.VIOLATION, operation


# Histories of a store that applies each operation atomically between call and return.
_STEPS = st.tuples(
    st.sampled_from(["get", "put", "incr", "cas"]),
    st.sampled_from("xy"),
    st.integers(0, 3),
    st.integers(0, 9),
    st.integers(0, 9),
)


def _simulate(steps: list[tuple[str, str, int, int, int]]) -> list[Operation]:
    store: dict[str, int] = {}
    operations = []
    for position, (verb, key, value, before, after) in enumerate(steps):
        action = {
            "get": get(key),
            "put": put(key, value),
            "incr": incr(key, value),
            "cas": cas(key, 9, expected=value),
        }[verb]
        reply: object = True
        if verb == "get":
            reply = str(store[key]) if key in store else None
        elif verb == "put":
            store[key] = value
        elif verb == "incr":
            reply = store[key] = store.get(key, 0) + value
        else:
            reply = store.get(key) == value
            if reply:
                store[key] = 9
        at = position * 10
        operations.append(
            Operation(1, at - before * 7, at + after * 7, Outcome.OK, (action.with_reply(reply),))
        )
    return operations


@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(_STEPS, max_size=30), st.randoms(use_true_random=False))
def test_valid_history_is_linearizable_in_any_input_order(
    steps: list[tuple[str, str, int, int, int]], rng: random.Random
) -> None:
    operations = _simulate(steps)
    rng.shuffle(operations)
    verdict = check(operations)
    assert verdict.linearizable, verdict.explanation


@settings(max_examples=100, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(_STEPS, max_size=30), st.data())
def test_impossible_read_is_detected_at_any_position(
    steps: list[tuple[str, str, int, int, int]], data: st.DataObject
) -> None:
    operations = _simulate(steps)
    wrong = Operation(2, 0, 400, Outcome.OK, (get("x").with_reply(b"never written"),))
    operations.insert(data.draw(st.integers(0, len(operations))), wrong)
    verdict = check(operations)
    assert verdict.finding is Finding.VIOLATION
    assert verdict.counterexample == (wrong,)


def test_collection_replies_are_checked(history: History) -> None:
    history.invoke(1, on_collection("HSET", "h", "a", 1, "b", "")).ok(2)
    history.invoke(1, on_collection("HGETALL", "h")).ok({b"b": b"", b"a": b"1"})
    history.invoke(1, on_collection("SISMEMBER", "s", "a")).ok(False)
    history.invoke(1, on_collection("LPOP", "l")).ok(None)
    history.invoke(1, on_collection("ZADD", "z", 7, "job")).unknown()
    history.invoke(2, on_collection("ZPOPMIN", "z")).ok([(b"job", 7.0)])
    assert_linearizable(history)
    history.invoke(3, on_collection("ZPOPMIN", "z")).ok([(b"job", 7.0)])
    assert check(history).finding is Finding.VIOLATION
