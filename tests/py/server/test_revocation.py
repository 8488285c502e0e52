"""Tests that a node which has not yet applied a change neither grants nor delivers too much."""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from threading import Event
from typing import Any

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster import LocalCluster
from tests.harness.processes import in_background
from tests.py.support.clusters import StartCluster

pytestmark = pytest.mark.usefixtures("data_in_memory")

ALL_RULES = ("reset", "on", ">secret", "~*", "&*", "+@all")
MODES = ("proxy", "reject")


class Lagging:
    """A cluster with a follower that hears from the leader 200 ms late."""

    def __init__(self, cluster: LocalCluster, stack: ExitStack) -> None:
        self._cluster = cluster
        self._stack = stack
        leader = cluster.wait_for_leader()
        self._follower = next(node for node in cluster.ids if node != leader)
        self.admin = stack.enter_context(cluster.node_client(leader))
        cluster.delay(200, links=[(leader, self._follower)])

    def set_user(self, *rules: str, name: str = "app") -> None:
        assert self.admin.execute_command("ACL", "SETUSER", name, *rules) == b"OK"

    def connect(self, *, log_in: bool = True) -> redis.Connection:
        """Returns a connection to the follower. Logging in makes the follower catch up."""
        connection = redis.Connection(
            port=self._cluster.port(self._follower),
            protocol=2,
            socket_timeout=10,
            retry=Retry(NoBackoff(), 0),
        )
        self._stack.callback(connection.disconnect)
        if log_in:
            self.set_user(*ALL_RULES)
            assert call(connection, "AUTH app secret") == b"OK"
        return connection


def call(connection: redis.Connection, command: str) -> Any:
    connection.send_command(*command.split())
    return connection.read_response()


@pytest.fixture
def lagging(start_cluster: StartCluster, request: pytest.FixtureRequest) -> Iterator[Lagging]:
    mode = getattr(request, "param", "proxy")
    cluster = start_cluster(follower_mode=mode)
    with ExitStack() as stack:
        yield Lagging(cluster, stack)


def test_revoked_commands_fail(lagging: Lagging) -> None:
    for rule, command in [
        ("-get", "GET k"),
        ("resetkeys", "SET k v"),
        ("resetkeys", "KV.ONCE c 1 INCR k"),
        ("-eval", "EVAL return(redis.call('set','k',1)) 0"),
        ("resetkeys", "BLPOP k 0"),
        ("resetkeys", "WATCH k"),
        ("resetchannels", "PUBLISH c m"),
        ("-acl", "ACL SETUSER app +@all"),
        ("-@admin", "KV.BACKUP BEGIN"),
    ]:
        user = lagging.connect()
        lagging.set_user(rule)
        with pytest.raises(redis.exceptions.NoPermissionError):
            call(user, command)
    assert lagging.admin.dbsize() == 0


def test_deleted_administrator_cannot_recreate_itself(lagging: Lagging) -> None:
    user = lagging.connect()
    assert lagging.admin.acl_deluser("app") == 1
    with pytest.raises(redis.ConnectionError):
        call(user, "ACL SETUSER app on nopass +@all")
    assert lagging.admin.acl_getuser("app") is None


def test_new_connection_needs_new_default_password(lagging: Lagging) -> None:
    lagging.set_user(">secret", name="default")
    anonymous = lagging.connect(log_in=False)
    with pytest.raises((redis.exceptions.NoPermissionError, redis.AuthenticationError)):
        call(anonymous, "SET k v")
    assert lagging.admin.dbsize() == 0


@pytest.mark.parametrize("lagging", MODES, indirect=True)
def test_revoked_login_and_subscription_fail(lagging: Lagging) -> None:
    for rule, command, error in [
        ("off", "AUTH app secret", redis.AuthenticationError),
        ("<secret", "HELLO 2 AUTH app secret", redis.AuthenticationError),
        ("resetchannels", "SUBSCRIBE c", redis.exceptions.NoPermissionError),
        ("-monitor", "MONITOR", redis.exceptions.NoPermissionError),
    ]:
        user = lagging.connect()
        lagging.set_user(rule)
        with pytest.raises(error):
            call(user, command)


@pytest.mark.parametrize("lagging", MODES, indirect=True)
def test_subscriber_receives_no_earlier_message(lagging: Lagging) -> None:
    subscriber = lagging.connect()
    lagging.admin.execute_command("KV.ONCE", "c", 1, "PUBLISH", "c", "before")
    assert call(subscriber, "SUBSCRIBE c") == [b"subscribe", b"c", 1]
    lagging.admin.publish("c", "after")
    assert subscriber.read_response() == [b"message", b"c", b"after"]


def test_subscriber_receives_nothing_after_revocation(lagging: Lagging) -> None:
    subscriber = lagging.connect()
    call(subscriber, "SUBSCRIBE c")
    lagging.set_user("resetchannels")
    lagging.admin.publish("c", "secret")
    lagging.set_user("&*")
    with pytest.raises(redis.ConnectionError, match="closed"):
        subscriber.read_response()


def test_grants_fail_no_request(cluster: LocalCluster) -> None:
    def count(node: int, done: Event) -> None:
        with cluster.node_client(node, username="app", password="secret") as user:
            total = 0
            while total == 0 or not done.is_set():
                pipeline = user.pipeline(transaction=total % 20 == 0)
                for _ in range(10):
                    pipeline.incr(f"n{node}").get(f"n{node}")
                expected = [total + 1 + i // 2 for i in range(20)]
                assert [int(reply) for reply in pipeline.execute()] == expected
                total += 10
                assert user.eval("return redis.call('RPUSH', KEYS[1], 1)", 1, f"n{node}q") == 1
                assert user.blpop([f"n{node}q"])

    with cluster.node_client(cluster.wait_for_leader()) as admin:
        admin.execute_command("ACL", "SETUSER", "app", "on", ">secret", "~n*", "+@all")
        with in_background(*(partial(count, node) for node in cluster.ids)):
            for rule in (f"{kind}more{n}" for n in range(70) for kind in "~&>"):
                admin.execute_command("ACL", "SETUSER", "app", rule)
    cluster.assert_hashes_equal()


def test_node_without_leader_admits_only_the_default_user(cluster: LocalCluster) -> None:
    with cluster.node_client(1) as admin:
        admin.execute_command("ACL", "SETUSER", "app", *ALL_RULES)
    cluster.kill(2)
    cluster.kill(3)
    with cluster.node_client(1) as operator:
        operator.execute_command("KV.HELLO")
        with pytest.raises(redis.RedisError, match=r"no leader|in time"):
            operator.execute_command("AUTH", "app", "secret")
        assert operator.info("server")
        assert operator.execute_command("KV.STATUS")
