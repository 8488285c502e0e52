"""Tests the faults that are aimed at a command. They hold for both kinds of cluster."""

import threading
from collections.abc import Callable
from typing import Any

import pytest
import redis

from kvcluster.testing import CommandTarget, FaultNotFired, Trial
from tests.py.support.clusters import CALL_SECONDS


def connect(cluster, **options: Any) -> redis.Redis:
    """Returns a client that does not retry."""
    return redis.Redis.from_url(cluster.url, **{"socket_timeout": CALL_SECONDS} | options)


def is_lost(call: Callable[..., object], *args: object) -> bool:
    try:
        call(*args)
    except redis.ConnectionError:
        return True
    return False


def test_fault_selects_name_key_count_and_client(any_cluster) -> None:
    with connect(any_cluster, client_name="shop") as shop, connect(any_cluster) as other:
        fault = any_cluster.on_command("decr", key="stock", count=2, client="shop").lose_reply()
        other.decr("stock")
        shop.incr("stock")
        shop.decr("credit")
        shop.decr("stock")
        assert not fault.is_set()
        assert is_lost(shop.decr, "stock")
        assert str(fault.command) == "DECRBY stock 1"
        assert shop.get("stock") == b"-2"


def test_each_fault_counts_the_commands_that_others_hit(any_cluster) -> None:
    for count in (4, 2, 2):
        any_cluster.on_command("INCR", count=count).lose_reply()
    with connect(any_cluster) as client:
        assert [is_lost(client.incr, "n") for _ in range(5)] == [False, True, True, True, False]


def test_each_command_of_a_transaction_counts(any_cluster) -> None:
    any_cluster.on_command("INCR", count=2).lose_reply()
    with connect(any_cluster) as client:
        assert is_lost(client.pipeline().incr("n").incr("n").execute)
        assert client.get("n") == b"2"


def test_lost_request_ends_a_pipeline(any_cluster) -> None:
    with connect(any_cluster) as client:
        any_cluster.on_command("INCR").lose_request()
        assert is_lost(client.incr, "n")
        any_cluster.on_command("INCR", count=2).lose_request()
        assert is_lost(client.pipeline(transaction=False).incr("n").incr("n").incr("n").execute)
        assert client.get("n") == b"1"


def test_empty_poll_leaves_the_fault_for_the_job(any_cluster) -> None:
    with connect(any_cluster) as worker:
        fault = any_cluster.lose_next_reply()
        assert worker.lpop("jobs") is None
        assert worker.blpop(["jobs"], 0.01) is None
        with any_cluster.node_client(any_cluster.wait_for_leader()) as producer:
            producer.rpush("jobs", "job")
        assert not fault.is_set()
        assert is_lost(worker.blpop, ["jobs"], 1)
        assert worker.llen("jobs") == 0


def test_held_request_runs_after_its_client_has_gone(any_cluster) -> None:
    with connect(any_cluster, socket_timeout=0.5) as hasty, connect(any_cluster) as client:
        held = any_cluster.on_command("SET").hold_request()
        with pytest.raises(redis.TimeoutError):
            hasty.pipeline().set("k", "old").incr("n").execute()
        assert held.wait(CALL_SECONDS)
        client.set("k", "new")
        held.release()
        assert client.mget("k", "n") == [b"old", b"1"]


def test_heal_delivers_a_held_reply(any_cluster) -> None:
    replies: list[object] = []
    with connect(any_cluster) as client:
        held = any_cluster.on_command("INCR").hold_reply()
        thread = threading.Thread(target=lambda: replies.append(client.incr("n")))
        thread.start()
        assert held.wait(CALL_SECONDS)
        assert (client.get("n"), replies) == (b"1", [])
        any_cluster.heal()
        thread.join()
    assert replies == [1]


def test_hold_ends_after_its_time(any_cluster) -> None:
    target = any_cluster.on_command("INCR")
    faults = [target.hold_request(0.05), target.hold_reply(0.05)]
    with connect(any_cluster) as client:
        assert client.incr("n") == 1
    assert all(fault.is_set() for fault in faults)


def test_kill_before_the_reply_loses_it_after_the_function(any_cluster) -> None:
    leaders = []

    def replace_leader() -> None:
        any_cluster.kill(any_cluster.wait_for_leader())
        leaders.append(any_cluster.wait_for_leader())

    any_cluster.on_command("INCR").before_reply(replace_leader)
    with connect(any_cluster) as client:
        assert is_lost(client.incr, "n")
        assert leaders
        assert client.get("n") == b"1"


def test_error_of_the_function_is_raised(any_cluster) -> None:
    any_cluster.on_command().before_reply(lambda: 1 / 0)
    with connect(any_cluster) as client:
        assert client.incr("n") == 1
    with pytest.raises(ZeroDivisionError):
        any_cluster.check_faults()


@pytest.mark.parametrize("single", [False, True])
def test_connected_client_applies_a_write_once(any_cluster, single: bool) -> None:
    with any_cluster.client(single_connection_client=single) as client:
        client.set("stock", 10)
        target = any_cluster.on_command("DECR", key="stock")
        faults = [target.lose_request(), target.lose_reply()]
        assert client.decr("stock") == 9
        assert all(fault.is_set() for fault in faults)


def test_client_retries_after_a_kill_before_the_reply(any_cluster) -> None:
    leader = any_cluster.wait_for_leader()
    with any_cluster.client(home=any_cluster.address(leader)) as client:
        any_cluster.on_command("INCR").before_reply(lambda: any_cluster.kill(leader))
        retry = any_cluster.on_command("INCR", count=2).hold_request(0)
        assert client.incr("n") == 1
        assert retry.is_set()


def test_aiming_a_fault_does_not_end_a_watch(any_cluster) -> None:
    with any_cluster.client() as client:
        with client.pipeline() as pipeline:
            pipeline.watch("n")
            fault = any_cluster.lose_next_reply("DECR")
            pipeline.get("n")
            pipeline.multi()
            assert pipeline.incr("n").execute() == [1]
        assert client.decr("n") == 0
        assert fault.is_set()


def test_queries_of_the_cluster_take_no_fault(any_cluster) -> None:
    faults = [any_cluster.on_command(name).lose_request() for name in (None, "KV.STATUS")]
    any_cluster.local_range(any_cluster.wait_for_leader())
    any_cluster.assert_hashes_equal()
    assert not any(fault.is_set() for fault in faults)
    any_cluster.heal()


@pytest.mark.parametrize(
    ("fault", "totals"),
    [(CommandTarget.lose_reply, [9, 10, 10]), (CommandTarget.lose_request, [10, 9, 10])],
)
def test_each_command_fails_in_turn(any_cluster, fault: Any, totals: list[int]) -> None:
    found = []
    with connect(any_cluster) as client:

        def check(_: Trial[Any]) -> None:
            found.append(sum(map(int, client.mget("from", "to"))))

        trials = any_cluster.fail_each_command(
            lambda: (client.decr("from"), client.incr("to")),
            setup=lambda: client.mset({"from": 10, "to": 0}),
            check=check,
            fault=fault,
        )
    assert found == totals
    assert [str(each.command) for each in trials] == ["DECRBY from 1", "INCRBY to 1", "None"]
    assert [each.result for each in trials] == [None, None, (9, 1)]


def test_failed_check_names_its_command(any_cluster) -> None:
    def check(trial: Trial[Any]) -> None:
        assert trial.error is None

    with connect(any_cluster) as client, pytest.raises(AssertionError, match="INCRBY n 1 lost"):
        any_cluster.fail_each_command(lambda: client.incr("n"), check=check)


def test_operation_without_commands_is_refused(any_cluster) -> None:
    with pytest.raises(ValueError, match="no fault fired"):
        any_cluster.fail_each_command(lambda: None, check=lambda _: None)


def test_fault_that_never_fired_warns_once(any_cluster) -> None:
    with connect(any_cluster) as client:
        for _ in range(2):
            any_cluster.lose_next_reply("HSET")
            client.set("k", "v")
            with pytest.warns(FaultNotFired, match="reply to HSET lost.* sent SET"):
                any_cluster.check_faults()
            client.get("k")
            any_cluster.recover()


def test_disk_fault_that_never_fired_warns(any_cluster) -> None:
    any_cluster.break_disk(1, file="wal*")
    any_cluster.crash_at(2, 10**6)
    with pytest.warns(FaultNotFired, match=r"'wal\*' of node 1; .* of node 2"):
        any_cluster.recover()


def test_heal_withdraws_pending_faults(any_cluster) -> None:
    any_cluster.lose_next_reply()
    any_cluster.break_disk(1, file="wal*")
    any_cluster.heal()
    any_cluster.check_faults()
    with connect(any_cluster) as client:
        assert client.incr("n") == 1
