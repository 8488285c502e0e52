"""Connections that end early, because the client hangs up or the node stops."""

import asyncio
import socket
import ssl
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import pytest

from kvcluster import LocalCluster
from kvcluster.asyncio import Client as AsyncClient
from tests.harness.resp import ClosedError, Connection, pack
from tests.py.support.clusters import StartCluster
from tests.py.support.outages import start_steady
from tests.py.support.timing import cpu_seconds

# A stall of 2.5 heartbeats is an outage, which drops the writes of the clients that have hung up.
HEARTBEAT_MS = 800
# Each increments the key `count` once, and makes the node reply before it has parsed all input.
INCREMENTS = {
    "scripts": [["EVAL", "redis.call('INCR', KEYS[1])", "1", "count"]],
    "reads": [["GET", "count"], ["INCR", "count"]],
    "large replies": [["GET", "large"], ["INCR", "count"]],
    "transactions": [["WATCH", "count"], ["MULTI"], ["INCR", "count"], ["EXEC"]],
}
ENDLESS_WAITS = [
    "blmove a b LEFT LEFT 0",
    "blmpop 0 1 a LEFT",
    "blpop a 0",
    "brpop a 0",
    "brpoplpush a b 0",
    "bzmpop 0 1 a MIN",
    "bzpopmax a 0",
    "bzpopmin a 0",
    "wait 5 0",
    "waitaof 0 5 0",
    "xread BLOCK 0 STREAMS stream $",
    "xreadgroup GROUP group consumer BLOCK 0 STREAMS stream >",
]


def send_and_hang_up(cluster: LocalCluster, node: int, data: bytes, *, reset: bool) -> None:
    sender = socket.create_connection(("127.0.0.1", cluster.port(node)), timeout=30)
    sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if cluster.tls:
        context = ssl.create_default_context(cafile=cluster.client_options["ssl_ca_certs"])
        sender = context.wrap_socket(sender, server_hostname="127.0.0.1")
    with sender:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", reset, 0))
        cluster.pause(node)  # An early reply would make the sender's kernel drop unsent data.
        sender.sendall(data)
    cluster.resume(node)


def wait_for_blocked_clients(cluster: LocalCluster, node: int, count: int) -> None:
    cluster.wait_for(lambda: int(cluster.info(node)["blocked_clients"]) == count, what="the waits")


@pytest.mark.parametrize(
    ("tls", "reset"),
    [
        (False, True),
        (True, False),
        pytest.param(False, False, marks=pytest.mark.full),
        pytest.param(True, True, marks=pytest.mark.full),
    ],
)
@pytest.mark.usefixtures("data_in_memory", "no_system_cas")
def test_all_commands_run_after_hang_up(
    start_cluster: StartCluster, tls: bool, reset: bool
) -> None:
    cluster = start_steady(start_cluster, tls=tls, heartbeat_ms=HEARTBEAT_MS)
    with cluster.client() as client:
        client.set("large", bytes(1 << 20))
        for node in (cluster.wait_for_leader(), cluster.followers()[0]):
            for name, commands in INCREMENTS.items():
                client.delete("count")
                send_and_hang_up(cluster, node, pack(commands * 300), reset=reset)
                cluster.wait_for(lambda: client.get("count") == b"300", what=name)


@pytest.mark.parametrize("role", [pytest.param("leader", marks=pytest.mark.full), "follower"])
@pytest.mark.parametrize(
    "command",
    [["GETDEL", "large"], ["EVAL", "return redis.call('GETDEL', KEYS[1])", "1", "large"]],
    ids=["command", "script"],
)
@pytest.mark.usefixtures("data_in_memory")
def test_replays_for_closed_connections_do_not_delay_other_clients(
    start_cluster: StartCluster, role: str, command: list[str]
) -> None:
    cluster = start_steady(start_cluster, faults=False, heartbeat_ms=HEARTBEAT_MS)
    node = cluster.wait_for_leader() if role == "leader" else cluster.followers()[0]
    port = cluster.port(node)

    def work_done() -> float:
        return sum(cpu_seconds(cluster, each) for each in cluster.ids)

    value, replay = bytes(30 << 20), ["KV.ONCE", "client", "1", *command]
    with Connection(port, timeout=60) as other:
        assert other.pipeline([("SET", "large", value), replay]) == [b"OK", value]
        cluster.wait_for_convergence()
        start = work_done()
        assert other.call(replay) == value
        one_replay = work_done() - start
        for _ in range(200):
            with Connection(port) as client:
                client.send([*[replay] * 32, ["INCR", "done"]])
        assert other.call(["SET", "key", "value"]) == b"OK"
        cluster.wait_for(lambda: other.call(["GET", "done"]) == b"200", what="the rest", timeout=30)
        cost = (work_done() - start) / one_replay
        print(f"6,400 replays cost as much as {cost:.0f} of {one_replay:.3f} s")
        assert cost < 100
        assert other.call(replay) == value


def test_stopping_node_closes_every_endless_wait_without_reply(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with Connection(cluster.port(1), encoding="utf-8") as admin, ExitStack() as stack:
        names = {wait.split()[0] for wait in ENDLESS_WAITS}
        assert names == {row[0] for row in admin.call(["COMMAND"]) if "blocking" in row[2]}
        admin.call(["XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM"])
        waiters = [stack.enter_context(Connection(cluster.port(1))) for _ in ENDLESS_WAITS]
        for waiter, wait in zip(waiters, ENDLESS_WAITS, strict=True):
            waiter.send([wait.split()])
        wait_for_blocked_clients(cluster, 1, len(waiters))
        assert cluster.stop(1) == 0
        for waiter in waiters:
            with pytest.raises(ClosedError):
                waiter.receive()


@pytest.mark.parametrize("uses_asyncio", [False, True])
def test_python_client_keeps_waiting_when_its_node_stops(
    cluster: LocalCluster, uses_asyncio: bool
) -> None:
    async def pop() -> Any:
        addresses = [f"127.0.0.1:{cluster.port(node)}" for node in cluster.ids]
        if uses_asyncio:
            async with AsyncClient(addresses) as async_worker:
                return await async_worker.blpop(["jobs"], 60)
        with cluster.client() as worker:
            return worker.blpop(["jobs"], 60)

    def waiting_nodes() -> list[int]:
        return [node for node in cluster.ids if cluster.info(node)["blocked_clients"] == "1"]

    with cluster.client() as producer, ThreadPoolExecutor() as pool:
        popped = pool.submit(asyncio.run, pop())
        (node,) = cluster.wait_for(waiting_nodes, what="the wait")
        assert cluster.stop(node) == 0
        producer.rpush("jobs", "job")
        assert list(popped.result()) == [b"jobs", b"job"]
