"""Failover behavior of the blocking and asyncio clients."""

import asyncio
import random
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis

import kvcluster
from kvcluster import LocalCluster, Unavailable, WatchError
from kvcluster.client import attempts
from kvcluster.client.connection import FailoverConnection
from tests.py.support.both_clients import both_clients, maybe_await, using
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized


@pytest.fixture
def cluster(start_cluster: StartCluster) -> LocalCluster:
    """Has no link proxy, which would compete with the clients for the interpreter lock."""
    return start_cluster(faults=False)


def kill_node_of(cluster: LocalCluster, connection: Any) -> None:
    cluster.kill(next(node for node in cluster.ids if cluster.port(node) == connection.port))


async def increment(client: Any, key: str, method: str) -> list[int]:
    """Increments a key at least once, and returns each new value."""
    if method == "command":
        return [await maybe_await(client.incr(key))]
    if method == "script":
        return [
            await maybe_await(client.register_script("return redis.call('incr', KEYS[1])")([key]))
        ]
    pipeline = client.pipeline(method != "pipeline")
    if method != "watch":
        return list(await maybe_await(pipeline.incr(key).incr(key).incr(key).execute()))
    while True:
        await maybe_await(pipeline.watch(key))
        value = int(await maybe_await(pipeline.get(key)) or 0) + 1
        pipeline.multi()
        try:
            await maybe_await(pipeline.set(key, value).execute())
        except WatchError:
            continue
        return [value]


def test_increments_are_exact_through_repeated_kills(cluster: LocalCluster) -> None:
    methods = ("command", "pipeline", "transaction", "watch", "script")
    # Each key has two competing writers. One is pinned to a node, so follower kills affect it too.
    writers = [
        (api, method, home)
        for api in (kvcluster, kvcluster.asyncio)
        for index, method in enumerate(methods)
        for home in (None, cluster.nodes[index % 3])
    ]
    values: dict[str, list[int]] = {f"{api.__name__}:{method}": [] for api, method, _ in writers}
    stop = threading.Event()

    async def write(api: Any, method: str, home: str | None) -> None:
        key = f"{api.__name__}:{method}"
        async with using(api.Client(cluster.nodes, timeout=60, home=home)) as client:
            while not stop.is_set():
                values[key].extend(await increment(client, key, method))

    def all_advanced() -> Callable[[], bool]:
        before = {key: len(seen) for key, seen in values.items()}
        return lambda: all(len(values[key]) > count for key, count in before.items())

    with ThreadPoolExecutor(len(writers)) as threads:
        futures = [threads.submit(asyncio.run, write(*writer)) for writer in writers]
        try:
            for kill in range(sized(brief=6, full=20)):
                cluster.wait_for(all_advanced(), what="increments")
                leader = cluster.wait_for_leader()
                victim = leader % 3 + 1 if kill % 3 == 2 else leader
                cluster.kill(victim)
                cluster.restart(victim)
        finally:
            stop.set()
            for future in futures:
                future.result()
    with cluster.client() as client:
        for key, seen in values.items():
            assert sorted(seen) == list(range(1, int(client.get(key) or 0) + 1)), key


@pytest.mark.parametrize("cancelled", [0, 80])
async def test_only_cancelled_tasks_are_cancelled(cluster: LocalCluster, cancelled: int) -> None:
    async with cluster.async_client(timeout=60, attempt_timeout=30) as client:
        counts = [0] * 200
        stop = False

        async def count(task: int) -> None:
            while not stop:
                assert await client.incr(f"n{task}") == counts[task] + 1
                counts[task] += 1

        tasks = [asyncio.create_task(count(task)) for task in range(200)]
        victims = random.Random(1).sample(tasks, cancelled)
        for kill_number in range(2):
            await client.incr("progress")
            leader = await asyncio.to_thread(cluster.wait_for_leader)
            await asyncio.to_thread(cluster.kill, leader)
            for victim in victims[kill_number::2]:
                victim.cancel()
                await asyncio.wait([victim])
            await asyncio.to_thread(cluster.restart, leader)
        stop = True
        await asyncio.gather(*set(tasks) - set(victims))
        assert all(victim.cancelled() for victim in victims)
        for index, task in enumerate(tasks):
            unacknowledged = int(await client.get(f"n{index}") or 0) - counts[index]
            assert unacknowledged in ((0, 1) if task in victims else (0,))


async def test_timeouts_of_queued_tasks_do_not_add_up(cluster: LocalCluster) -> None:
    cluster.kill_all()
    async with cluster.async_client(timeout=1, max_connections=2) as client, asyncio.timeout(30):
        calls = [client.incr("n") for _ in range(200)]
        for error in await asyncio.gather(*calls, return_exceptions=True):
            assert isinstance(error, Unavailable)
            assert cluster.address(1) in str(error)


@both_clients
async def test_subscriber_resubscribes_on_another_node(api: Any, cluster: LocalCluster) -> None:
    seed = cluster.address(cluster.wait_for_leader())
    async with using(api.Client(seed, timeout=30)) as client, using(client.pubsub()) as subscriber:
        await maybe_await(subscriber.subscribe("news"))
        assert (await maybe_await(subscriber.get_message(timeout=30)))["type"] == "subscribe"
        kill_node_of(cluster, subscriber.connection)
        assert (await maybe_await(subscriber.get_message(timeout=30)))["type"] == "subscribe"
        await maybe_await(client.publish("news", "hello"))
        assert (await maybe_await(subscriber.get_message(timeout=30)))["data"] == b"hello"


async def test_subscribing_during_reconnect_loses_no_channel(cluster: LocalCluster) -> None:
    async with cluster.async_client(timeout=30) as client, client.pubsub() as subscriber:
        await subscriber.subscribe("a")
        await subscriber.get_message(timeout=30)
        cluster.kill_all()
        reader = asyncio.create_task(subscriber.get_message(timeout=30))
        await asyncio.wait([reader], timeout=0.05)
        subscribing = asyncio.create_task(subscriber.subscribe("b"))
        for node in cluster.ids:
            await asyncio.to_thread(cluster.restart, node)
        await subscribing
        messages = [await reader, await subscriber.get_message(timeout=30)]
        assert {message["channel"] for message in messages if message} == {b"a", b"b"}


@both_clients
async def test_single_connection_keeps_its_state(api: Any, cluster: LocalCluster) -> None:
    async with using(api.Client(cluster.nodes, timeout=30)) as pooled, using(pooled.client()) as kv:
        await maybe_await(kv.execute_command("ACL SETUSER app on >secret ~* +@all"))
        await maybe_await(kv.auth("secret", "app"))
        await maybe_await(kv.select(3))
        await maybe_await(kv.client_setname("worker"))
        await maybe_await(kv.incr("n"))
        kill_node_of(cluster, kv.connection)
        assert await maybe_await(kv.incr("n")) == 2
        info = await maybe_await(kv.client_info())
        assert (info["user"], info["db"], info["name"]) == ("app", 3, "worker")


@both_clients
async def test_paused_leader_is_abandoned(api: Any, cluster: LocalCluster) -> None:
    async with using(api.Client(cluster.nodes, timeout=30, attempt_timeout=0.3)) as client:
        await maybe_await(client.incr("n"))
        leader = cluster.wait_for_leader()
        cluster.pause(leader)
        assert await maybe_await(client.incr("n")) == 2
        cluster.resume(leader)
        assert await maybe_await(client.incr("n")) == 3


def test_scan_continues_after_failover(cluster: LocalCluster) -> None:
    names = {b"n%d" % number for number in range(600)}
    with cluster.client(timeout=20) as client:
        client.sadd("s", *names)
        members = client.sscan_iter("s", count=50)
        first = next(members)
        cluster.kill(cluster.wait_for_leader())
        assert {first, *members} == names


@both_clients
async def test_rejected_handshake_keeps_state(api: Any, cluster: LocalCluster) -> None:
    async with using(api.Client(cluster.nodes, timeout=30)) as admin, using(admin.client()) as kv:
        await maybe_await(admin.execute_command("ACL SETUSER app on >secret ~* +@all"))
        await maybe_await(kv.auth("secret", "app"))
        await maybe_await(kv.select(3))
        await maybe_await(admin.execute_command("ACL SETUSER app off"))
        await maybe_await(kv.connection.disconnect())
        for _ in range(2):
            with pytest.raises(redis.AuthenticationError):
                await maybe_await(kv.incr("n"))
        await maybe_await(admin.execute_command("ACL SETUSER app on"))
        info = await maybe_await(kv.client_info())
        assert (info["user"], info["db"]) == ("app", 3)


@pytest.mark.parametrize(("owner", "step"), [(FailoverConnection, "_exchange"), (attempts, "pack")])
def test_concurrent_disconnect_fails_watched_transaction(
    cluster: LocalCluster, owner: Any, step: str
) -> None:
    with cluster.client(timeout=30) as kv, kv.pipeline() as pipeline:
        pipeline.execute_command("WATCH", "k")
        kv.set("k", "theirs")
        pipeline.multi()
        pipeline.set("k", "ours")

        def disconnect_first(*args: Any) -> Any:
            patch.undo()
            kv.connection_pool.disconnect()
            return getattr(owner, step)(*args)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(owner, step, disconnect_first)
            with pytest.raises(WatchError):
                pipeline.execute()
        assert kv.get("k") == b"theirs"
