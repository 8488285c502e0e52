"""Tests `LocalCluster.url` and its faults, with clients that do not retry."""

import select
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import redis

from kvcluster import LocalCluster
from kvcluster.testing import FaultNotFired
from tests.py.support.clusters import CALL_SECONDS, PatientCluster, StartCluster
from tests.py.support.effort import sized


def connect(cluster: LocalCluster, protocol: int = 3) -> redis.Redis:
    return redis.Redis.from_url(
        cluster.url,
        protocol=protocol,
        db=1,
        client_name="application",
        health_check_interval=CALL_SECONDS,
        socket_timeout=CALL_SECONDS,
        socket_connect_timeout=CALL_SECONDS,
    )


def exchange(url: str, commands: bytes) -> bytes:
    """Sends the commands, half-closes the connection, and returns all output."""
    address = ("127.0.0.1", urlsplit(url).port or 0)
    with socket.create_connection(address, CALL_SECONDS) as raw, raw.makefile("rb") as output:
        raw.sendall(commands)
        raw.shutdown(socket.SHUT_WR)
        return output.read()


@pytest.fixture(scope="module")
def shared_node() -> Iterator[LocalCluster]:
    with PatientCluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def single(shared_node: LocalCluster) -> LocalCluster:
    shared_node.heal()
    assert exchange(shared_node.url, b"FLUSHALL\r\nSCRIPT FLUSH\r\n") == b"+OK\r\n+OK\r\n"
    return shared_node


Action = Callable[[LocalCluster, int], object]
LOSSES: dict[str, tuple[Action, Action]] = {
    "kill": (LocalCluster.kill, LocalCluster.restart),
    "stop": (LocalCluster.stop, LocalCluster.restart),
    "pause": (LocalCluster.pause, LocalCluster.resume),
    "isolate": (LocalCluster.isolate, lambda cluster, _: cluster.heal()),
    "remove": (LocalCluster.remove_node, lambda cluster, _: cluster.add_node()),
}


@pytest.mark.parametrize("loss", sized(brief=["kill", "isolate"], full=list(LOSSES)))
def test_url_survives_loss_of_two_leaders_in_turn(cluster: LocalCluster, loss: str) -> None:
    lose, recover = LOSSES[loss]
    with connect(cluster) as client:
        assert client.incr("n") == 1
        lose(cluster, first := cluster.wait_for_leader())
        assert client.incr("n") == 2
        recover(cluster, first)
        cluster.wait_for_convergence()
        lose(cluster, cluster.wait_for_leader())
        assert client.incr("n") == 3


def test_url_reaches_added_node(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, election_timeout_ms=(1500, 2000))
    with connect(cluster) as client:
        assert client.incr("n") == 1
        cluster.add_node(replaces=1)
        assert client.incr("n") == 2


def test_connections_survive_loss_of_other_nodes(cluster: LocalCluster) -> None:
    with connect(cluster) as client:
        before = client.client_info()
        for node in cluster.ids:
            if cluster.address(node) != before["laddr"]:
                cluster.kill(node)
                assert client.client_info()["addr"] == before["addr"]
    assert exchange(cluster.url, b"ECHO alone\r\n") == b"$5\r\nalone\r\n"


def test_connection_moves_when_majority_returns_elsewhere(cluster: LocalCluster) -> None:
    with connect(cluster) as client:
        address = client.client_info()["laddr"]
        others = [node for node in cluster.ids if cluster.address(node) != address]
        cluster.kill(others[0])
        cluster.partition(others)
        cluster.restart(others[0])
        assert client.incr("n") == 1


def test_url_without_faults_survives_full_restart(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, faults=False)
    with pytest.raises(ValueError, match="faults=True"):
        cluster.lose_next_reply()
    with connect(cluster) as client:
        assert client.incr("n") == 1
        cluster.kill_all()
        with pytest.raises(redis.ConnectionError):
            client.incr("n")
        cluster.restart(1)
        assert client.incr("n") == 2


def increment_often(client: redis.Redis, *, transaction: bool) -> None:
    with client.pipeline(transaction) as pipeline:
        for _ in range(10):
            pipeline.incr("n")
        pipeline.execute()


# Each adds 10 to the counter. The script first fails with NOSCRIPT.
WRITES: dict[str, Callable[[redis.Redis], object]] = {
    "command": lambda client: client.incr("n", 10),
    "pipeline": lambda client: increment_often(client, transaction=False),
    "transaction": lambda client: increment_often(client, transaction=True),
    "script": lambda client: client.register_script("redis.call('INCRBY', KEYS[1], 10)")(["n"]),
}


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("write", WRITES)
def test_write_is_applied_when_reply_is_lost(
    single: LocalCluster, write: str, protocol: int
) -> None:
    lost = single.lose_next_reply()  # The handshake comes first.
    with connect(single, protocol) as client:
        with pytest.raises(redis.ConnectionError):
            WRITES[write](client)
        assert lost.is_set()
        assert client.get("n") == b"10"


@pytest.mark.parametrize(
    ("command", "sent", "received", "is_lost"),
    [
        (None, "PING,,GET n,PING", "+PONG", True),
        ("incr", "GET n,SET n 1,INCR n", "$-1,+OK", True),
        ("INCR", "MULTI,INCR n,EXEC", "+OK,+QUEUED", True),
        ("INCR", "MULTI,INCR n,DISCARD,MULTI,EXEC", "+OK,+QUEUED,+OK,+OK,*0", False),
        ("INCR", "WATCH n,SET n 1,MULTI,INCR n,EXEC", "+OK,+OK,+OK,+QUEUED,*-1", False),
        (None, "CLIENT REPLY SKIP,INCR n,PING", "+PONG", False),
    ],
)
def test_only_matching_reply_is_lost(
    single: LocalCluster, command: str | None, sent: str, received: str, is_lost: bool
) -> None:
    lost = single.lose_next_reply(command)
    output = exchange(single.url, f"{sent},".replace(",", "\r\n").encode())
    assert output.decode().split() == received.split(",")
    assert lost.is_set() == is_lost
    single.heal()


def test_push_message_is_not_a_reply(single: LocalCluster) -> None:
    with connect(single) as client:
        client.execute_command("CLIENT", "TRACKING", "ON", "BCAST")
        single.lose_next_reply("GET")
        assert [client.incr("n") for _ in range(3)] == [1, 2, 3]
        with pytest.raises(redis.ConnectionError):
            client.pipeline(transaction=False).incr("n").get("n").blpop(["never"]).execute()
        assert client.get("n") == b"4"


def test_each_fault_loses_one_reply_until_healed(single: LocalCluster) -> None:
    faults = [single.lose_next_reply() for _ in range(3)]
    assert [exchange(single.url, b"INCR n\r\n") for _ in range(2)] == [b"", b""]
    single.heal()
    assert exchange(single.url, b"INCR n\r\n") == b":3\r\n"
    assert [lost.is_set() for lost in faults] == [True, True, False]
    assert "reply to INCR n lost" in [event.message for event in single.timeline()]


@pytest.mark.parametrize("protocol", [2, 3])
def test_subscriber_gets_messages_until_cut(single: LocalCluster, protocol: int) -> None:
    single.lose_next_reply()
    with connect(single, protocol) as client, client.pubsub() as subscriber:
        subscriber.subscribe("news")
        assert next(subscriber.listen())["type"] == "subscribe"
        with pytest.raises(redis.ConnectionError):
            client.publish("news", "hello")
        assert next(subscriber.listen())["data"] == b"hello"
        single.cut_connections()
        with pytest.raises(redis.ConnectionError):
            subscriber.get_message(timeout=CALL_SECONDS)
        assert client.incr("n") == 1


def test_large_binary_value_is_unchanged(single: LocalCluster) -> None:
    value = b"*2\r\n$5\r\n\xff" * 300_000
    with connect(single) as client:
        client.hset("h", mapping={"large": value, "empty": ""})
        assert client.hgetall("h") == {b"large": value, b"empty": b""}


@pytest.mark.usefixtures("no_system_cas")
def test_faults_work_with_password_and_tls(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (file := tmp_path / "password").touch(mode=0o600)
    file.write_text("p@ss:/?#%41-long-enough\n")
    with (
        PatientCluster(nodes=1, tls=True, options={"requirepass-file": str(file)}) as cluster,
        connect(cluster) as client,
    ):
        cluster.lose_next_reply()
        with pytest.raises(redis.ConnectionError):
            client.incr("n")
        assert client.incr("n") == 2
        cluster.cut_connections()
        assert client.incr("n") == 3
        cluster.restart(1)
        assert client.incr("n") == 4
    assert not [record for record in caplog.records if record.name == "asyncio"]


def test_close_releases_port_and_threads() -> None:
    threads = set(threading.enumerate())
    cluster = PatientCluster(nodes=1)
    with pytest.raises(ValueError, match="not running"):
        connect(cluster)
    with cluster, connect(cluster) as client:
        assert client.ping()
        cluster.close()
        with pytest.raises(redis.ConnectionError):
            client.ping()
    assert set(threading.enumerate()) <= threads
    with pytest.raises(ValueError, match="not running"):
        connect(cluster)


def test_close_releases_everything_if_its_warning_is_an_error() -> None:
    threads = set(threading.enumerate())
    with pytest.raises(FaultNotFired), PatientCluster(nodes=1) as cluster:
        cluster.lose_next_reply("HSET")
        with cluster.client() as client:
            client.set("k", "v")
    assert set(threading.enumerate()) <= threads
    assert not cluster.directory.exists()


def test_many_holds_block_neither_new_connections_nor_close() -> None:
    with ExitStack() as sockets, PatientCluster(nodes=1) as cluster:
        for _ in range(40):  # More than the threads of any default executor.
            held = cluster.on_command("INCR").hold_request()
            sockets.enter_context(open_raw(cluster)).sendall(b"INCR n\r\n")
            assert held.wait(CALL_SECONDS)
        assert exchange(cluster.url, b"EXISTS n\r\n") == b":0\r\n"


@pytest.mark.parametrize("tls", [False, True])
def test_held_request_outlasts_replies_to_a_closed_client(tls: bool) -> None:
    with PatientCluster(nodes=1, tls=tls) as cluster, connect(cluster) as client:
        reply = cluster.on_command("GET").hold_reply()
        request = cluster.on_command("INCR").hold_request()
        connection = client.connection_pool.get_connection()
        connection.send_packed_command([b"GET n\r\nINCR n\r\n"])
        assert reply.wait(CALL_SECONDS) and request.wait(CALL_SECONDS)
        connection.disconnect()
        reply.release()
        assert not client.exists("n")
        request.release()
        assert client.get("n") == b"1"


@pytest.mark.parametrize("tls", [False, True])
async def test_aimed_faults_hit_a_connected_asyncio_client(tls: bool) -> None:
    with PatientCluster(nodes=1, tls=tls) as cluster:
        async with cluster.async_client() as client:
            await client.set("stock", 10)
            faults = [cluster.on_command("DECR").lose_request(), cluster.lose_next_reply("DECR")]
            assert await client.decr("stock") == 9
            assert all(fault.is_set() for fault in faults)


def test_own_client_connects_directly_unless_a_fault_is_aimed(single: LocalCluster) -> None:
    def is_direct() -> bool:
        with single.client(single_connection_client=True) as client:
            address = client.client_info()["addr"]
            return bool(address == "{}:{}".format(*client.connection._sock.getsockname()))

    assert is_direct()
    single.lose_next_reply("HSET")
    assert not is_direct()
    single.heal()
    assert is_direct()


def test_faults_of_url_spare_a_client_behind_a_proxy(single: LocalCluster) -> None:
    single.lose_next_reply("HSET")
    with single.client() as client:
        address = client.client_info()["addr"]
        single.cut_connections()
        single.silence_connections()
        assert client.client_info()["addr"] == address
    single.heal()


def open_raw(cluster: LocalCluster, timeout: float = CALL_SECONDS) -> socket.socket:
    return socket.create_connection(("127.0.0.1", urlsplit(cluster.url).port or 0), timeout)


def test_delays_of_a_pipeline_overlap_and_keep_the_order(single: LocalCluster) -> None:
    single.delay_connections(200)
    start = time.monotonic()
    # One delay after another would exceed the timeout of the exchange many times.
    replies = exchange(single.url, b"INCR n\r\n" * 5000)
    assert time.monotonic() - start >= 0.2
    assert replies == b"".join(b":%d\r\n" % n for n in range(1, 5001))


@pytest.mark.parametrize("new", [True, False])
def test_silenced_connection_gets_nothing_until_healed(single: LocalCluster, new: bool) -> None:
    with open_raw(single) as old, open_raw(single) as unused:
        old.sendall(b"SUBSCRIBE news\r\n")
        with old.makefile("rb") as replies:
            assert b":1\r\n" in replies
        single.silence_connections(new=new)
        unused.sendall(b"SET k v\r\n")
        with single.node_client(1) as direct:
            direct.publish("news", "unheard")
        single.restart(1)  # Not even the end of the node's connection gets through.
        if new:
            with pytest.raises(TimeoutError):
                open_raw(single, timeout=0.3)
        else:
            assert exchange(single.url, b"PING\r\n") == b"+PONG\r\n"
        assert select.select([old, unused], [], [], 0.3)[0] == []
        single.heal()
        assert old.recv(100) == b""
    assert exchange(single.url, b"EXISTS k\r\n") == b":0\r\n"


def test_silence_and_delay_work_with_tls(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, tls=True)
    with connect(cluster) as client:
        cluster.delay_connections(20)
        assert client.incr("n") == 1
        connection = client.connection_pool.get_connection()
        cluster.silence_connections()
        cluster.silence_connections()
        assert not connection.can_read(timeout=0.3)
        cluster.heal()
        assert client.incr("n") == 2
