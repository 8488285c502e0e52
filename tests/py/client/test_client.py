"""The blocking and asyncio clients against real nodes."""

import asyncio
import socket
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kvcluster import (
    Client,
    CommandError,
    KeyValue,
    LocalCluster,
    Timeout,
    Unavailable,
)
from kvcluster.client.blocking import BLOCKING_COMMANDS
from kvcluster.client.directory import parse_address
from kvcluster.client.reading_commands import READING_COMMANDS
from kvcluster.client.redis_versions import NO_DRIVER_INFO
from kvcluster.client.replies import text
from kvcluster.errors import AuthenticationError
from kvcluster.process.ports import ReservedPort
from tests.py.support.both_clients import both_clients, maybe_await, using
from tests.py.support.clusters import StartCluster
from tests.py.support.processes import HANG_SECONDS


def chain(pipeline: object) -> Any:
    """Casts to Any, because redis-py's annotations do not allow chained commands."""
    return pipeline


def test_keys_and_values_are_binary_safe(kv: Client) -> None:
    value = bytes(range(256)) + b"\r\n$-1\r\n"
    kv.put(b"\x00\xff", value)
    assert kv.get(b"\x00\xff") == value


def test_missing_key_is_none(kv: Client) -> None:
    assert kv.get("missing") is None


def test_conditional_put(kv: Client) -> None:
    assert kv.put("k", "1", if_present=True) is False
    assert kv.put("k", "1", if_missing=True) is True
    assert kv.put("k", "2", if_missing=True) is False
    assert kv.put("k", "2", if_present=True) is True
    assert kv.get("k") == b"2"


def test_delete_counts_existing_keys(kv: Client) -> None:
    kv.mset({"a": "1", "b": "2"})
    assert kv.delete("a", "b", "c") == 2


def test_incr_starts_at_zero(kv: Client) -> None:
    assert [kv.incr("n"), kv.incr("n", 41), kv.incr("n", -2)] == [1, 42, 40]


def test_incr_of_non_integer_fails(kv: Client) -> None:
    kv.put("k", "word")
    with pytest.raises(CommandError, match="not an integer"):
        kv.incr("k")


def test_cas_requires_current_revision(kv: Client) -> None:
    first = kv.cas("k", "1", revision=0)
    assert first is not None
    result = kv.get_versioned("k")
    assert result is not None
    assert (result.value, result.revision) == (b"1", first)
    second = kv.cas("k", "2", revision=first)
    assert second is not None and second > first
    assert kv.cas("k", "3", revision=first) is None
    assert kv.get("k") == b"2"


def test_range_is_sorted_and_half_open(kv: Client) -> None:
    kv.mset({key: key.upper() for key in "dbca"})
    assert [item.key for item in kv.range("a", "d")] == [b"a", b"b", b"c"]
    assert [item.key for item in kv.range("b")] == [b"b", b"c", b"d"]
    first = kv.range(limit=1)
    assert first == [KeyValue(b"a", b"A", first[0].revision)]


def test_key_expires(kv: Client, shared_cluster: LocalCluster) -> None:
    _, left_ms = chain(kv.pipeline()).put("k", "v", ttl=0.05).pttl("k").execute()
    assert 0 <= left_ms <= 50
    shared_cluster.wait_for(lambda: kv.get("k") is None, what="expiry")


def test_expire_sets_ttl(kv: Client) -> None:
    kv.put("k", "v")
    assert kv.ttl("k") == -1
    assert kv.expire("k", 100) is True
    ttl = kv.ttl("k")
    assert 90 < ttl <= 100
    assert kv.expire("missing", 100) is False


def test_mget_and_exists_take_several_keys(kv: Client) -> None:
    kv.mset({"a": 1, "b": 2})
    assert kv.mget("a", "missing", "b") == [b"1", None, b"2"]
    assert kv.exists("a", "missing", "b") == 2


def test_transaction_is_one_entry(kv: Client) -> None:
    assert kv.pipeline().put("a", 1).incr("a", 41).get("a").execute() == [True, 42, b"42"]
    revisions = {item.revision for item in kv.range()}
    kv.pipeline().put("x", 1).put("y", 2).execute()
    assert len({item.revision for item in kv.range("x")}) == 1
    assert revisions


def test_failed_command_does_not_abort_transaction(kv: Client) -> None:
    kv.put("word", "w")
    failed, stored = chain(kv.pipeline()).incr("word").put("k", "v").execute(raise_on_error=False)
    assert isinstance(failed, CommandError)
    assert stored is True
    assert kv.get("k") == b"v"


def test_threads_share_client(kv: Client) -> None:
    def count() -> None:
        for _ in range(50):
            kv.incr("n")

    threads = [threading.Thread(target=count) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert kv.get("n") == b"400"


def test_leader_is_discovered_from_one_follower(shared_cluster: LocalCluster) -> None:
    follower = shared_cluster.followers()[0]
    with Client([shared_cluster.address(follower)]) as client:
        client.put("one", "1")
        assert client.status().id == shared_cluster.wait_for_leader()


def test_execute_command(kv: Client) -> None:
    assert kv.execute_command("SET", "k", "v") is True
    assert kv.execute_command("PING") is True
    assert kv.execute_command("SCAN", 0) == (0, [b"k"])


def test_execute_command_with_large_reply(kv: Client) -> None:
    value = b"v" * 600_000
    kv.mset({"a": value, "b": value})
    assert kv.execute_command("MGET", "a", "b") == [value, value]


def test_command_sets_match_server_flags(kv: Client) -> None:
    kv.set_response_callback("COMMAND", lambda reply: reply)
    table = {text(info[0]).upper(): {*map(text, info[2])} for info in kv.execute_command("COMMAND")}
    readonly = {name for name, flags in table.items() if "readonly" in flags}
    blocking = {name for name, flags in table.items() if "blocking" in flags}
    assert blocking == BLOCKING_COMMANDS
    assert readonly - blocking == READING_COMMANDS, "run ./dev docs --tables"


def test_oversized_transaction_fails_with_known_outcome(kv: Client) -> None:
    with pytest.raises(CommandError, match="max-request-bytes"):
        kv.pipeline().put("k", b"x" * (65 << 20)).execute()
    assert kv.get("k") is None


def test_pipeline_error_formats_only_the_start_of_a_large_command(kv: Client) -> None:
    with (
        patch("textwrap.shorten", wraps=textwrap.shorten) as shorten,
        pytest.raises(CommandError, match=r"Command # 1 \(INCR k\.\.\.\)"),
    ):
        chain(kv.pipeline()).execute_command("INCR", "k", "x" * 100_000).execute()
    assert len(shorten.call_args.kwargs["text"]) < 1000


def test_hash_and_status_describe_one_node(kv: Client) -> None:
    kv.put("k", "v")
    result = kv.hash()
    assert result.keys == 1
    assert len(result.state) == len(result.history) == 64
    assert kv.status().applied_index >= result.index


def test_oversized_value_is_rejected(kv: Client) -> None:
    with pytest.raises(CommandError):
        kv.put("k", b"v" * (65 << 20))
    assert kv.get("k") is None


def test_closed_port_is_unavailable() -> None:
    unused = ReservedPort()
    with (
        Client([f"127.0.0.1:{unused.number}"], timeout=0.3) as client,
        pytest.raises(Unavailable, match="refused"),
    ):
        client.put("k", "v")
    unused.release()


def test_write_timeout_without_session_has_unknown_outcome(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.client(home=cluster.address(1), exactly_once=False) as patient:
        patient.put("k", "v")
        client = Client(connection_pool=patient.connection_pool, timeout=0.5)
        cluster.pause(1)
        with pytest.raises(Timeout, match="unknown"):
            client.put("k", "w")
        cluster.resume(1)


def test_password_authentication(start_cluster: StartCluster, tmp_path: Path) -> None:
    secret = tmp_path / "password"
    secret.touch(mode=0o600)
    secret.write_text("swordfish\n")
    cluster = start_cluster(nodes=1, options={"requirepass-file": str(secret)})
    with cluster.client(password="swordfish") as client:
        assert client.put("k", "v")
    with cluster.client() as client:  # Uses the cluster's password by default.
        assert client.get("k") == b"v"
    with (
        cluster.client(password=None) as client,
        pytest.raises(AuthenticationError, match=r"(?i)authenticat"),
    ):
        client.get("k")
    with (
        cluster.client(password="wrong") as client,
        pytest.raises(AuthenticationError, match="invalid username-password"),
    ):
        client.get("k")


def test_transaction_is_not_sent_on_closed_connection(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1)
    with cluster.client() as client:
        assert chain(client.pipeline()).incr("n").execute() == [1]
        cluster.restart(1)
        cluster.wait_for_leader()
        assert chain(client.pipeline()).incr("n").execute() == [2]


async def test_asyncio_transaction_is_not_sent_on_closed_connection(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(nodes=1)
    async with cluster.async_client() as client:
        assert await chain(client.pipeline()).incr("n").execute() == [1]
        await asyncio.to_thread(cluster.restart, 1)
        await asyncio.to_thread(cluster.wait_for_leader)
        assert await chain(client.pipeline()).incr("n").execute() == [2]


async def test_asyncio_basic_commands(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        await client.flushall()
        assert await client.put("k", "v")
        assert await client.get("k") == b"v"
        assert await client.incr("n", 2) == 2
        assert await chain(client.pipeline()).incr("n").get("n").execute() == [3, b"3"]
        assert await chain(client.pipeline(False)).get("k").get("missing").execute() == [b"v", None]
        assert [item.key for item in await client.range()] == [b"k", b"n"]
        assert await client.delete("k", "n") == 2


async def test_asyncio_tasks_share_client(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client(timeout=HANG_SECONDS, attempt_timeout=30) as client:
        await client.delete("tasks")
        await asyncio.gather(*(client.incr("tasks") for _ in range(2000)))
        assert await client.get("tasks") == b"2000"


async def test_cancelled_call_leaves_client_usable(shared_cluster: LocalCluster) -> None:
    async with shared_cluster.async_client() as client:
        await client.put("k", "v")
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await client.get("k")
        assert await client.get("k") == b"v"


def test_client_prefers_home_node_until_it_fails(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    follower = next(node for node in cluster.ids if node != leader)
    home = cluster.address(follower)
    with Client([home], home=home, timeout=60, attempt_timeout=20) as client:
        client.learn(cluster.nodes)
        client.put("k", "forwarded")
        assert client.get("k") == b"forwarded"
        assert client.node == parse_address(home)
        assert client.status().id == follower
        cluster.kill(follower)
        client.put("k", "at another node")
        assert client.node != parse_address(home)
        assert client.get("k") == b"at another node"


def test_long_pipeline_keeps_its_order(kv: Client) -> None:
    pipeline = kv.pipeline(transaction=False)
    for _ in range(3000):
        pipeline.incr("n")
    assert pipeline.execute() == list(range(1, 3001))


@both_clients
async def test_blocked_send_times_out(api: Any) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as other:

        def greet() -> socket.socket:
            connection, _ = listener.accept()
            connection.sendall(b"+OK\r\n")  # The reply to KV.HELLO.
            return connection

        greeted = other.submit(greet)
        node = listener.getsockname()
        without_handshake = {"protocol": 2, "driver_info": NO_DRIVER_INFO, "home": node}
        async with using(api.Client([node], timeout=1, **without_handshake)) as client:
            with pytest.raises(Timeout, match="no reply"):
                await maybe_await(client.set("k", bytes(32 << 20)))
        greeted.result().close()
