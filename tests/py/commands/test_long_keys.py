"""Keys of any length, and the empty key, on real nodes."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

import pytest
import redis

from kvcluster import LocalCluster
from tests.py.support.clusters import PatientCluster

KEYS = [b"", b"k" * 600, b"k" * 100_000]


def test_keys_survive_restart() -> None:
    with PatientCluster(nodes=1, faults=False) as cluster:
        with cluster.client() as client:
            for key in KEYS:
                assert client.get(key) is None
                client.put(key, key, ttl=300)
        cluster.stop(1)
        cluster.restart(1)
        cluster.wait_for_leader()
        with cluster.client() as client:
            assert [client.get(key) for key in KEYS] == KEYS
            assert [record.key for record in client.range()] == KEYS


@pytest.mark.parametrize("key", KEYS, ids=len)
def test_write_notifies_all_waiters_and_watchers(shared_cluster: LocalCluster, key: bytes) -> None:
    follower_port = shared_cluster.port(shared_cluster.wait_for_leader() % 3 + 1)
    with ExitStack() as stack:

        def connect(*commands: tuple[Any, ...]) -> Any:
            connection: Any = redis.Connection(
                host="127.0.0.1", port=follower_port, socket_timeout=20, protocol=2
            )
            stack.callback(connection.disconnect)
            for command in commands:
                connection.send_command(*command)
                connection.read_response()
            return connection

        client = stack.enter_context(shared_cluster.client())
        client.config_set("notify-keyspace-events", "Kl")
        stack.callback(client.config_set, "notify-keyspace-events", "")
        changes = stack.enter_context(client.watch_prefix(key))
        subscriber = connect(("SUBSCRIBE", b"__keyspace@0__:" + key))
        transaction = connect(("WATCH", key), ("MULTI",))
        tracker = connect()
        tracker.send_command("CLIENT", "ID")
        tracker_id = tracker.read_response()
        tracker.send_command("SUBSCRIBE", "__redis__:invalidate")
        tracker.read_response()
        waiter = connect(("CLIENT", "TRACKING", "ON", "REDIRECT", tracker_id), ("LLEN", key))
        waiter.send_command("BLPOP", key, 0)

        client.rpush(key, "job")

        assert waiter.read_response() == [key, b"job"]
        assert next(iter(changes)).key == key
        assert subscriber.read_response()[2] == b"rpush"
        assert tracker.read_response()[2] == [key]
        transaction.send_command("EXEC")
        assert transaction.read_response() is None
