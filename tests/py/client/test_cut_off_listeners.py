"""A node without a leader closes the connections that only listen, and our clients move on."""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import hiredis
import pytest

import kvcluster
from kvcluster import LocalCluster, Unavailable
from kvcluster.recipes.asyncio import Lock
from tests.harness.resp import ClosedError, Connection
from tests.py.support.both_clients import both_clients, maybe_await, using
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import ENDLESS

TIMEOUT = 30
# The commands that start each kind of listener.
LISTENERS = {
    "subscriber": ["SUBSCRIBE news"],
    "watcher": ["KV.WATCH key"],
    "tracking": ["CLIENT TRACKING ON", "GET key"],
}
# A node closes its listeners only after 5 s, so a brief run uses one client in such a test.
mainly_blocking = pytest.mark.parametrize(
    "api",
    [kvcluster, pytest.param(kvcluster.asyncio, marks=pytest.mark.full)],
    ids=["blocking", "asyncio"],
)
mainly_asyncio = pytest.mark.parametrize(
    "api",
    [pytest.param(kvcluster, marks=pytest.mark.full), kvcluster.asyncio],
    ids=["blocking", "asyncio"],
)


class Listener(Connection):
    """A RESP3 connection that never reconnects."""

    def __init__(self, port: int, lines: list[str]) -> None:
        super().__init__(port, timeout=TIMEOUT, encoding="utf-8")
        for line in ("HELLO 3", *lines):
            reply = self.call(line.split())
            assert not isinstance(reply, hiredis.ReplyError), f"{line}: {reply}"

    def receives(self, word: str) -> bool:
        """Returns whether a message contains `word` before the node closes the connection."""
        try:
            while repr(word) not in repr(self.receive()):
                pass
        except ClosedError:
            return False
        return True


@contextmanager
def listeners_on(cluster: LocalCluster, node: int) -> Iterator[dict[str, Listener]]:
    with ExitStack() as stack:
        yield {
            kind: stack.enter_context(Listener(cluster.port(node), lines))
            for kind, lines in LISTENERS.items()
        }


def notified(cluster: LocalCluster, writer: int, listeners: dict[str, Listener]) -> set[str]:
    """Makes a change for each kind of listener. Returns the kinds that were not closed instead."""
    with cluster.client(home=cluster.address(writer), timeout=TIMEOUT) as client:
        client.publish("news", "key")
        client.set("key", "value")
    return {kind for kind, listener in listeners.items() if listener.receives("key")}


def cut_off(cluster: LocalCluster, node: int) -> int:
    """Separates a node from its peers, and returns their leader."""
    cluster.isolate(node)
    return cluster.wait_for_leader()


async def next_message(subscriber: Any) -> tuple[str, Any]:
    message = await maybe_await(subscriber.get_message(timeout=TIMEOUT))
    assert message is not None
    return message["type"], message["data"]


async def assert_subscribed(cluster: LocalCluster, leader: int, subscriber: Any) -> None:
    assert await next_message(subscriber) == ("subscribe", 1)
    with cluster.node_client(leader) as publisher:
        publisher.publish("news", "hello")
    assert await next_message(subscriber) == ("message", b"hello")


def test_cut_off_follower_closes_listeners(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options=ENDLESS)  # The node closes all clients after `leader-wait-ms`.
    follower = cluster.wait_for_leader() % 3 + 1
    with listeners_on(cluster, follower) as listeners, cluster.node_client(follower) as bystander:
        bystander_id = bystander.client_id()
        assert notified(cluster, cut_off(cluster, follower), listeners) == set()
        assert bystander.client_id() == bystander_id


@pytest.mark.full
def test_election_closes_no_listener(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    first, second = (node for node in cluster.ids if node != leader)
    with listeners_on(cluster, first) as on_first, listeners_on(cluster, second) as on_second:
        cluster.kill(leader)
        cluster.wait_for_leader()
        with cluster.client() as client:  # Outlasts the 5 s for which a node may have no leader.
            assert client.blpop(["empty"], 6) is None
        assert notified(cluster, first, on_first) == set(LISTENERS)
        assert notified(cluster, second, on_second) == set(LISTENERS)


@mainly_blocking
@pytest.mark.parametrize("mode", ["proxy", pytest.param("reject", marks=pytest.mark.full)])
async def test_subscriber_leaves_cut_off_leader(
    api: Any, mode: str, start_cluster: StartCluster
) -> None:
    cluster = start_cluster(follower_mode=mode)
    leader = cluster.wait_for_leader()
    cluster.wait_for_convergence()
    async with (
        using(api.Client(cluster.address(leader), timeout=TIMEOUT)) as kv,
        using(kv.pubsub()) as subscriber,
    ):
        await maybe_await(subscriber.subscribe("news"))
        await assert_subscribed(cluster, leader, subscriber)
        await assert_subscribed(cluster, cut_off(cluster, leader), subscriber)


@mainly_asyncio
async def test_subscriber_that_may_not_read_leaves_cut_off_home(
    api: Any, cluster: LocalCluster
) -> None:
    with cluster.client() as admin:
        admin.execute_command("ACL SETUSER app on >secret &news +subscribe")
    cluster.wait_for_convergence()
    leader = cluster.wait_for_leader()
    home = leader % 3 + 1
    options = {"home": cluster.address(home), "username": "app", "password": "secret"}
    async with (
        using(api.Client(cluster.nodes, timeout=TIMEOUT, **options)) as kv,
        using(kv.pubsub()) as subscriber,
    ):
        await maybe_await(subscriber.subscribe("news"))
        await assert_subscribed(cluster, leader, subscriber)
        await assert_subscribed(cluster, cut_off(cluster, home), subscriber)


@mainly_asyncio
async def test_first_subscription_leaves_cut_off_node(api: Any, cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    async with (
        using(api.Client(cluster.nodes, timeout=TIMEOUT)) as kv,
        using(kv.pubsub()) as subscriber,
    ):
        await maybe_await(kv.set("key", "value"))  # The client now knows the leader.
        successor = cut_off(cluster, leader)
        cluster.wait_for(lambda: not cluster.status(leader).leader, what="a step-down")
        await maybe_await(subscriber.subscribe("news"))
        await assert_subscribed(cluster, successor, subscriber)


@mainly_blocking
async def test_subscriber_reports_outage_and_recovers(api: Any, cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    async with using(api.Client(cluster.nodes, timeout=3)) as kv, using(kv.pubsub()) as subscriber:
        await maybe_await(subscriber.subscribe("news"))
        await assert_subscribed(cluster, leader, subscriber)
        cluster.partition()
        with pytest.raises(Unavailable):
            await next_message(subscriber)
        cluster.heal()
        cluster.wait_for_convergence()
        await assert_subscribed(cluster, cluster.wait_for_leader(), subscriber)


@both_clients
async def test_watch_that_may_not_probe_leaves_cut_off_node(
    api: Any, cluster: LocalCluster
) -> None:
    with cluster.client() as admin:
        admin.execute_command("ACL SETUSER app on >secret ~key* +@all")
    cluster.wait_for_convergence()
    home = cluster.wait_for_leader() % 3 + 1
    options = {"home": cluster.address(home), "username": "app", "password": "secret"}
    client = api.Client(cluster.nodes, timeout=TIMEOUT, **options)
    async with using(client), using(client.watch_prefix("key")) as watch:
        with cluster.node_client(cut_off(cluster, home)) as writer:
            writer.set("key", "value")
        assert (await maybe_await(watch.poll(TIMEOUT))).value == b"value"


async def test_lock_waiter_leaves_cut_off_node(cluster: LocalCluster) -> None:
    leader = cluster.wait_for_leader()
    home = leader % 3 + 1
    async with (
        cluster.async_client() as first,
        cluster.async_client(home=cluster.address(home)) as second,
    ):
        holder, waiter = Lock(first, "lock", ttl=600), Lock(second, "lock", ttl=600)
        assert await holder.acquire()
        waiting = asyncio.create_task(waiter.acquire(timeout=TIMEOUT))
        await asyncio.to_thread(
            cluster.wait_for,
            lambda: int(cluster.info(home)["blocked_clients"]),
            what="a blocked waiter",
            timeout=TIMEOUT,
        )
        cut_off(cluster, home)
        await holder.release()
        assert await waiting
        await waiter.release()
