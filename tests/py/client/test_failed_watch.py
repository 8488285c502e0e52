"""A failed `WATCH` aborts the next transaction. Our clients recover from that."""

from typing import Any

import pytest

from kvcluster import CommandError, LocalCluster
from tests.harness.resp import Connection
from tests.py.support.both_clients import both_clients, maybe_await, using


@pytest.mark.parametrize(
    "commit", [["EXEC"], pytest.param(["KV.ONCE", "client", "1", "EXEC"], marks=pytest.mark.full)]
)
def test_watch_during_outage_aborts_transaction(cluster: LocalCluster, commit: list[str]) -> None:
    leader = cluster.wait_for_leader()
    followers = [node for node in cluster.ids if node != leader]
    with Connection(cluster.port(leader)) as connection:
        connection.call(["KV.HELLO"])  # Otherwise the node closes the connection after the error.
        for node in followers:
            cluster.pause(node)
        assert isinstance(connection.call(["WATCH", "k"]), Exception)
        for node in followers:
            cluster.resume(node)
        cluster.wait_for_leader()
        connection.call(["MULTI"])
        connection.call(["SET", "k", "unguarded"])
        assert str(connection.call(commit)).startswith("EXECABORT ")
    with cluster.client() as client:
        assert client.get("k") is None


@both_clients
async def test_failed_watch_does_not_affect_next_user_of_connection(
    shared_cluster: LocalCluster, api: Any
) -> None:
    with shared_cluster.client() as admin:
        admin.execute_command("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all")
    async with using(api.Client(shared_cluster.nodes, username="app", password="secret")) as kv:
        async with using(kv.pipeline()) as pipeline:
            with pytest.raises(CommandError, match="permission"):
                await maybe_await(pipeline.watch("forbidden"))
        assert await maybe_await(kv.pipeline().set("app:k", 1).execute()) == [True]
