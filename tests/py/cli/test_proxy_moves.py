"""Tests the proxy's moves with plain redis-py and real nodes. The simulator covers rare cases."""

import random
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import redis
from redis.cache import CacheConfig

from kvcluster import LocalCluster
from tests.harness.processes import in_background
from tests.py.support.clusters import CALL_SECONDS, StartCluster

Connect = Callable[..., redis.Connection]

pytestmark = pytest.mark.usefixtures("data_in_memory")


@pytest.fixture
def connect(cluster: LocalCluster) -> Iterator[Connect]:
    """Opens connections through the proxy. Unlike a pool, they do not hide a close."""
    with ExitStack() as stack:

        def open_connection(**options: Any) -> redis.Connection:
            client = stack.enter_context(plain_client(cluster, **options))
            return client.connection_pool.get_connection()

        yield open_connection


def plain_client(cluster: LocalCluster, **options: Any) -> redis.Redis:
    return cluster.proxy().client(retry=None, socket_timeout=CALL_SECONDS, **options)


def call(connection: redis.Connection, *commands: str) -> Any:
    """Sends the commands at once, and returns the last reply."""
    connection.send_packed_command(connection.pack_commands(each.split() for each in commands))
    return [connection.read_response() for _ in commands][-1]


def kill(cluster: LocalCluster, wait_for_work: Callable[[], None]) -> None:
    cluster.kill(cluster.proxy().node())


def pause(cluster: LocalCluster, wait_for_work: Callable[[], None]) -> None:
    cluster.pause(node := cluster.proxy().node())
    wait_for_work()
    cluster.resume(node)


def restart_each(cluster: LocalCluster, wait_for_work: Callable[[], None]) -> None:
    for node in cluster.ids:
        cluster.stop(node)
        cluster.restart(node)
        cluster.wait_for(partial(has_leader, cluster, node), what="the restart")
        wait_for_work()


def remove(cluster: LocalCluster, wait_for_work: Callable[[], None]) -> None:
    cluster.remove_node(cluster.proxy().node())


def restart_all(cluster: LocalCluster, wait_for_work: Callable[[], None]) -> None:
    cluster.kill_all()
    for node in cluster.ids:
        cluster.restart(node)


def has_leader(cluster: LocalCluster, node: int) -> bool:
    return bool(cluster.status(node).leader)


@pytest.mark.parametrize("fault", [kill, pause, restart_each, remove, restart_all])
def test_busy_clients_see_only_a_pause(
    cluster: LocalCluster, connect: Connect, fault: Callable[..., None]
) -> None:
    work = {
        "counter": ["INCR counter"],
        "transaction": ["MULTI", "INCR sold", "DECR stock", "EXEC"],
        "script": ["EVAL return(redis.call('INCR',KEYS[1])) 1 calls"],
        "producer": ["EVAL return(redis.call('RPUSH','jobs',redis.call('INCR','made'))) 0"],
        "worker": ["BLPOP jobs 0.2"],
    }
    replies: dict[str, list[Any]] = {name: [] for name in work}

    def repeat(name: str, connection: redis.Connection, stop: threading.Event) -> None:
        while not stop.is_set():
            replies[name].append(call(connection, *work[name]))

    def wait_for_work() -> None:
        goals = {name: len(replies[name]) + 20 for name in work}
        cluster.wait_for(
            lambda: (
                any(task.done() for task in tasks)  # The end of the block raises its error.
                or all(len(replies[name]) >= goals[name] for name in work)
            ),
            what="the clients' progress",
        )

    with in_background(*(partial(repeat, name, connect()) for name in [*work] * 2)) as tasks:
        wait_for_work()
        fault(cluster, wait_for_work)
        wait_for_work()

    def numbers(name: str) -> list[int]:
        return list(range(1, len(replies[name]) + 1))

    assert sorted(replies["counter"]) == numbers("counter")
    assert sorted(replies["script"]) == numbers("script")
    assert sorted(replies["transaction"]) == [[n, -n] for n in numbers("transaction")]
    connection = connect()
    totals = [len(replies[name]) for name in ("counter", "transaction", "script", "producer")]
    assert list(map(int, call(connection, "MGET counter sold calls made"))) == totals
    jobs = [reply[1] for reply in replies["worker"] if reply] + call(connection, "LRANGE jobs 0 -1")
    if fault is restart_all:  # A node that restarts before the move returns its pending pops.
        jobs = list(set(jobs))
    assert sorted(map(int, jobs)) == numbers("producer")


def test_state_survives(start_cluster: StartCluster, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("an oak and a harbor\n")
    cluster = start_cluster(options={"requirepass-file": str(tmp_path / "password")})
    with cluster.client() as admin:
        admin.execute_command("ACL", "SETUSER", "ada", "on", ">spoons", "~*", "+@all")
    options = {"username": "ada", "password": "spoons", "db": 3, "client_name": "shop"}
    with plain_client(cluster, protocol=3, **options) as client:
        connection = client.connection_pool.get_connection()
        call(connection, "HSET cart tea 1", "WATCH cart", "MULTI", "HGETALL cart")
        cluster.kill(cluster.proxy().node())
        assert call(connection, "EXEC") == [{b"tea": b"1"}]
        info = call(connection, "CLIENT INFO").split()
        assert {b"user=ada", b"db=3", b"resp=3", b"name=shop"} <= set(info)


@pytest.mark.parametrize("protocol", [2, 3])
def test_subscriber_gets_each_message_once(
    cluster: LocalCluster, connect: Connect, protocol: int
) -> None:
    subscriber, publisher, count = connect(protocol=protocol), connect(), 2000
    subscriber.send_command("SUBSCRIBE", "news")
    receive = partial(subscriber.read_response, push_request=True)
    assert receive() == [b"subscribe", b"news", 1]
    publisher.send_packed_command(
        publisher.pack_commands(("PUBLISH", "news", n) for n in range(count))
    )
    assert receive() == [b"message", b"news", b"0"]
    cluster.kill(cluster.proxy().node())
    publisher.send_command("PUBLISH", "news", count)
    assert [int(receive()[2]) for _ in range(count)] == list(range(1, count + 1))


def test_cache_keeps_its_connection_and_no_stale_value(cluster: LocalCluster) -> None:
    options = {"protocol": 3, "cache_config": CacheConfig()}
    with plain_client(cluster, **options) as reader, plain_client(cluster) as writer:
        writer.set("price", 1)
        assert reader.get("price") == b"1"
        identity = reader.client_id()
        cluster.kill(cluster.proxy().node())
        for price in b"2", b"3":  # The move itself empties the cache only once.
            writer.set("price", price)
            cluster.wait_for(partial(has_price, reader, price), what="the invalidation")
        assert reader.client_id() == identity


def has_price(client: redis.Redis, price: bytes) -> bool:
    return client.get("price") == price


def test_quit_and_client_kill_are_final(cluster: LocalCluster, connect: Connect) -> None:
    quitting, killed, other = connect(), connect(), connect()
    node, identity = cluster.proxy().node(), call(other, "CLIENT ID")
    assert call(quitting, "QUIT") == b"OK"
    assert call(other, f"CLIENT KILL ID {call(killed, 'CLIENT ID')}") == 1
    for connection in (quitting, killed):
        with pytest.raises(redis.ConnectionError):
            connection.read_response()
    assert (cluster.proxy().node(), call(other, "CLIENT ID")) == (node, identity)


def test_large_values_and_long_pipelines_pass_intact(cluster: LocalCluster) -> None:
    value, count = random.randbytes(20 << 20), 20_000
    with plain_client(cluster) as client:
        client.set("large", value)
        assert client.get("large") == value
        pipeline = client.pipeline(transaction=False)
        for _ in range(count):
            pipeline.incr("n")
        assert pipeline.execute() == list(range(1, count + 1))


def test_long_pipeline_continues_after_a_kill(cluster: LocalCluster, connect: Connect) -> None:
    connection, count = connect(), 20_000
    connection.send_packed_command(connection.pack_commands([("INCR", "n")] * count))
    assert connection.read_response() == 1
    cluster.kill(cluster.proxy().node())
    assert [connection.read_response() for _ in range(count - 1)] == list(range(2, count + 1))


def test_clients_share_one_connection_to_the_node(cluster: LocalCluster, connect: Connect) -> None:
    assert call(connect(), "PING") == b"PONG"
    descriptors = Path(f"/proc/{cluster.proxy().pid}/fd")
    before = len(list(descriptors.iterdir()))
    assert [call(connect(), "INCR n") for _ in range(50)] == list(range(1, 51))
    assert len(list(descriptors.iterdir())) < before + 75


def test_client_that_does_not_read_stops_no_other(cluster: LocalCluster, connect: Connect) -> None:
    slow, other, count = connect(), connect(), 30
    assert call(other, "SETRANGE large 999999 x") == 1_000_000
    slow.send_packed_command(slow.pack_commands([("GET", "large")] * count))
    assert [call(other, "INCR n") for _ in range(100)] == list(range(1, 101))
    assert [len(slow.read_response()) for _ in range(count)] == [1_000_000] * count
