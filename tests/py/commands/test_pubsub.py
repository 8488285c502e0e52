"""Checks the Pub/Sub guarantees of docs/reference/guarantees.md on real nodes."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import hiredis
import pytest

from kvcluster import Client, CommandError, LocalCluster
from tests.harness.resp import Connection
from tests.py.support.clusters import StartCluster, wait_for_peers
from tests.py.support.outages import start_steady
from tests.py.support.timing import wait_for_log

pytestmark = pytest.mark.usefixtures("data_in_memory")


class Subscriber(Connection):
    def execute(self, line: str) -> Any:
        return self.call(line.split())

    def messages_before(self, last: str) -> list[str]:
        return list(iter(lambda: self.receive()[-1], last))


# Connects to a node and runs the given commands, which must succeed.
Connect = Callable[..., Subscriber]


@pytest.fixture
def connect() -> Iterator[Connect]:
    with ExitStack() as stack:

        def connect_to(cluster: LocalCluster, node: int, *lines: str) -> Subscriber:
            subscriber = stack.enter_context(Subscriber(cluster.port(node), encoding="utf-8"))
            for line in lines:
                reply = subscriber.execute(line)
                assert not isinstance(reply, hiredis.ReplyError), f"{line}: {reply}"
            return subscriber

        yield connect_to


def wait_until_logged(cluster: LocalCluster, node: int, subscriber: Subscriber) -> None:
    log = cluster.log(node)
    cluster.wait_for(lambda: subscriber.address in log.read_text(), what="a log line")


def test_delivery_order_is_consistent_across_failover(
    cluster: LocalCluster, client: Client, connect: Connect
) -> None:
    def publish(node: int) -> list[str]:
        messages = [f"{node}:{number}" for number in range(200)]
        with cluster.client(home=cluster.address(node), timeout=30) as publisher:
            for message in messages:
                publisher.publish("news", message)
        return messages

    subscribers = {node: connect(cluster, node, "SUBSCRIBE news") for node in cluster.ids}
    leader = cluster.wait_for_leader()
    with ThreadPoolExecutor() as pool:
        published = pool.map(publish, cluster.ids)
        prefix = subscribers.pop(leader).messages_before("1:30")
        cluster.kill(leader)
    client.publish("news", "end")
    first, second = (each.messages_before("end") for each in subscribers.values())
    assert first == second
    assert first[: len(prefix)] == prefix
    for node, messages in zip(cluster.ids, published, strict=True):
        assert [message for message in first if message.startswith(f"{node}:")] == messages


def test_lagging_node_skips_messages_published_before_subscribe(
    cluster: LocalCluster, client: Client, connect: Connect
) -> None:
    leader = cluster.wait_for_leader()
    node = leader % 3 + 1
    cluster.delay(80, links=[(leader, node)])
    client.publish("news", "before")
    subscriber = connect(cluster, node, "SUBSCRIBE news")
    client.publish("news", "after")
    assert subscriber.messages_before("after") == []


@pytest.mark.parametrize("protocol", [2, 3])
def test_channels_patterns_and_shard_channels_are_independent(
    cluster: LocalCluster, connect: Connect, protocol: int
) -> None:
    wait_for_peers(cluster)
    lines = "SELECT 5", "SUBSCRIBE a1", "PSUBSCRIBE a[0-9]", "SSUBSCRIBE a1"
    subscriber = connect(cluster, 1, f"HELLO {protocol}", *lines)
    local, remote = connect(cluster, 1), connect(cluster, 2)
    assert local.execute("PUBLISH a1 first") == 2
    assert local.execute("PUBLISH ax nobody") == 0
    assert local.execute("SPUBLISH a1 second") == 1
    assert remote.execute("PUBLISH a2 third") == 1
    received = [subscriber.receive() for _ in range(4)]
    assert received == [
        ["message", "a1", "first"],
        ["pmessage", "a[0-9]", "a1", "first"],
        ["smessage", "a1", "second"],
        ["pmessage", "a[0-9]", "a2", "third"],
    ]
    assert {type(each) is list for each in received} == {protocol == 2}  # RESP3 uses pushes.


def test_only_applied_commands_publish(cluster: LocalCluster, connect: Connect) -> None:
    subscriber = connect(cluster, 1, "SUBSCRIBE c")
    publisher = connect(cluster, 1, "MULTI", "PUBLISH c discarded", "DISCARD")
    for line in "MULTI", "PUBLISH c transaction":
        publisher.execute(line)
    assert publisher.execute("EXEC") == [1]
    assert publisher.execute("EVAL return(redis.call('publish','c','script')) 0") == 1
    wait_for_peers(cluster)
    assert publisher.execute("CONFIG SET max-execution-time-ms 1000") == "OK"
    infinite_loop = "redis.call('publish','c','undone')repeat(type)(1)until(false)"
    assert "compiling" not in str(publisher.execute(f"EVAL {infinite_loop} 0"))
    for line in ["KV.ONCE me 1 PUBLISH c once"] * 2 + ["PUBLISH c end"]:
        publisher.execute(line)
    assert subscriber.messages_before("end") == ["transaction", "script", "once"]


def test_acl_restricts_channels(cluster: LocalCluster, connect: Connect) -> None:
    connect(cluster, 1, "ACL SETUSER ann on >pw +@all ~* resetchannels &news:*")
    cluster.wait_for_convergence()
    ann = connect(cluster, 2, "AUTH ann pw", "PUBLISH news:1 x")
    for line in (
        "SUBSCRIBE news:1 secret",
        "SSUBSCRIBE secret",
        "PSUBSCRIBE *",
        "PSUBSCRIBE news:1*",  # A pattern must equal one of the user's patterns.
        "PUBLISH secret x",
        "SPUBLISH secret x",
        "KV.ONCE ann 1 PUBLISH secret x",
    ):
        assert str(ann.execute(line)).startswith("NOPERM"), line
    assert "channel" in str(ann.execute("EVAL return(redis.call('publish','secret','x')) 0"))
    assert ann.execute("PSUBSCRIBE news:*") == ["psubscribe", "news:*", 1]
    connect(cluster, 1, "ACL SETUSER ann resetchannels", "PUBLISH news:1 late")
    with pytest.raises(ConnectionResetError):
        ann.receive()


def test_slow_subscriber_is_disconnected_and_reported(
    start_cluster: StartCluster, connect: Connect
) -> None:
    cluster = start_cluster(nodes=1, options={"max-output-bytes": 1 << 20})
    idle, active = (connect(cluster, 1, "SUBSCRIBE c") for _ in range(2))
    publisher, message = connect(cluster, 1), "m" * 100_000
    for _ in range(500):
        receivers = publisher.execute(f"PUBLISH c {message}")
        assert active.receive()[-1] == message
        if receivers == 1:
            break
    with pytest.raises(ConnectionResetError):
        idle.messages_before("never")
    assert cluster.info(1)["client_output_buffer_limit_disconnections"] == "1"
    wait_until_logged(cluster, 1, idle)


def test_snapshot_install_disconnects_subscribers(
    start_cluster: StartCluster, connect: Connect
) -> None:
    options = {"retained-log-bytes": 1, "wal-checkpoint-bytes": 65536}
    cluster = start_steady(start_cluster, options=options)  # A long absence closes all clients.
    node = cluster.wait_for_leader() % 3 + 1
    others = set(cluster.ids) - {node}
    subscriber, bystander = connect(cluster, node, "SUBSCRIBE c"), connect(cluster, node, "PING")
    cluster.partition(others)
    # A cut link buffers up to 256 in-flight messages and delivers them after healing.
    max_buffered_index = cluster.status(node).last_index + 300
    with cluster.client(home=cluster.address(min(others)), timeout=30) as client:

        def write_until_compacted() -> bool:
            for _ in range(50):
                client.put("key", "v" * 2000)
            return all(cluster.status(peer).first_index > max_buffered_index for peer in others)

        cluster.wait_for(write_until_compacted, what="compacted logs")
    cluster.heal()
    with pytest.raises(ConnectionResetError):
        subscriber.receive()
    assert bystander.execute("PING") == "PONG"
    wait_until_logged(cluster, node, subscriber)


def test_notification_setting_is_replicated_and_persistent(
    cluster: LocalCluster, client: Client, connect: Connect
) -> None:
    client.config_set("notify-keyspace-events", "Ex")
    cluster.kill_all()
    for node in cluster.ids:
        cluster.restart(node)
    cluster.wait_for_convergence()
    subscribers = [connect(cluster, node, "PSUBSCRIBE *") for node in cluster.ids]
    connect(cluster, 1, "SELECT 3", "SET session x PX 1")
    for subscriber in subscribers:
        assert subscriber.receive()[2:] == ["__keyevent@3__:expired", "session"]


def test_failover_publishes_switch_master_on_all_survivors(
    cluster: LocalCluster, connect: Connect
) -> None:
    old = cluster.wait_for_leader()
    survivors = [node for node in cluster.ids if node != old]
    lines = "SENTINEL GET-MASTER-ADDR-BY-NAME jobs", "SUBSCRIBE +switch-master"
    listeners = [connect(cluster, node, *lines) for node in survivors]
    assert connect(cluster, survivors[0]).execute("PUBLISH +switch-master forged") == 0
    cluster.kill(old)
    switches = [f"127.0.0.1 {cluster.port(old)} 127.0.0.1 {cluster.port(new)}" for new in survivors]
    for listener in listeners:
        for name in ("mymaster", "jobs"):
            kind, channel, text = listener.receive()
            assert (kind, channel) == ("message", "+switch-master")
            assert text in [f"{name} {switch}" for switch in switches]


def test_keymiss_events_are_refused(kv: Client) -> None:
    with pytest.raises(CommandError, match="keymiss events are not supported"):
        kv.config_set("notify-keyspace-events", "Em")


def test_a_start_with_keymiss_events_only_warns(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1, options={"notify-keyspace-events": "KEAm"})
    wait_for_log(cluster, 1, "keymiss events are not supported")
