"""Tests KV.IMPORT on real nodes."""

import pytest
import redis

from kvcluster import CommandError, LocalCluster
from kvcluster.admin.migration.writer import encode


def test_idle_cluster_hides_expired_keys_but_keeps_them_for_the_importer(
    cluster: LocalCluster,
) -> None:
    leader = cluster.wait_for_leader()
    assert cluster.info(leader)["import_state"] == "none"
    first = encode(b"SET", b"a", b"1", b"PX", b"1") + encode(b"SET", b"b", b"1", b"PX", b"200")
    with cluster.node_client(leader) as node:
        node.execute_command("KV.IMPORT", "BEGIN", "", "0", "EMPTY")
        node.execute_command("KV.IMPORT", "APPLY", "0", "1", first)
        cluster.wait_for(lambda: node.exists("a", "b") == 0, what="expiry")

    cluster.kill(leader)
    successor = cluster.wait_for_leader()
    with cluster.node_client(successor) as node:
        node.execute_command("KV.IMPORT", "APPLY", "1", "2", encode(b"PERSIST", b"b"))
        assert cluster.info(successor)["import_state"] == "active"
        node.execute_command("KV.IMPORT", "FINISH")
        assert (node.exists("b"), node.dbsize()) == (1, 1)
    cluster.restart(leader)
    cluster.assert_hashes_equal()


def test_documented_permissions_suffice(shared_cluster: LocalCluster) -> None:
    rules = ["on", ">secret", "+kv.import", "+@write", "~*"]
    with shared_cluster.node_client(1) as node:
        node.execute_command("ACL", "SETUSER", "importer", *rules)
    with redis.Redis(port=shared_cluster.port(1), username="importer", password="secret") as user:
        assert user.execute_command("KV.IMPORT", "FINISH") == 0


@pytest.mark.parametrize(
    "rules",
    [
        "~* -@admin",
        "~* -@write",
        "~app:*",
        "%W~*",
        "~* -@all +@write",
        "~* -flushall",
        "~* -function|load",
    ],
)
def test_import_requires_admin_rights_all_writes_and_all_keys(
    shared_cluster: LocalCluster, rules: str
) -> None:
    with shared_cluster.node_client(1) as node:
        node.execute_command(*f"ACL SETUSER app reset on >secret +@all {rules}".split())
    with redis.Redis(port=shared_cluster.port(1), username="app", password="secret") as app:
        for prefix in ((), ("KV.ONCE", "client", "1")):
            with pytest.raises(redis.exceptions.NoPermissionError):
                app.execute_command(*prefix, "KV.IMPORT", "BEGIN", "", "0", "REPLACE")


def test_partly_applied_batch_has_unknown_outcome(cluster: LocalCluster) -> None:
    batch = encode(b"SET", b"a", b"1") + encode(b"LPUSH", b"a", b"x")
    with cluster.client() as client:
        client.execute_command("KV.IMPORT", "BEGIN", "", "0", "EMPTY")
        with pytest.raises(CommandError, match="IMPORTFAILED") as raised:
            client.execute_command("KV.IMPORT", "APPLY", "0", "1", batch)
        assert (raised.value.outcome, client.get("a")) == ("unknown", b"1")
