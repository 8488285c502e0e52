"""What a restart with a first password or other eviction settings changes, and what it keeps."""

from functools import partial

import pytest
import redis

from kvcluster import LocalCluster, admin

SMALL, LARGE = 1 << 20, 1 << 30
CACHE = {"max-data-bytes": str(SMALL), "maxmemory-policy": "allkeys-lru"}


def restart(cluster, node, options):
    cluster.stop(node)
    cluster.restart(node, options=options)
    cluster.wait_for_convergence()


def fill(client, keys=3000):
    pipeline = client.pipeline(transaction=False)
    for number in range(keys):
        pipeline.set(f"job:{number}", "x" * 1000)
    assert all(pipeline.execute())
    return client.dbsize()


def settings(cluster, node):
    with cluster.node_client(node) as client:
        values = client.config_get("max-data-bytes", "maxmemory-policy")
    return int(values["max-data-bytes"]), values["maxmemory-policy"]


def store(cluster, *pairs):
    with cluster.node_client(1) as client:
        client.config_set(*pairs)


def test_argument_that_evicts_less_ends_the_stored_value_at_every_start(start_cluster):
    jobs = {"max-data-bytes": str(LARGE), "maxmemory-policy": "noeviction"}
    cluster = start_cluster(nodes=1, faults=False, options=jobs)
    store(cluster, "maxmemory", SMALL, "maxmemory-policy", "allkeys-lru")
    cluster.restart(1)
    cluster.wait_for_leader()
    with cluster.node_client(1) as client:
        assert fill(client) == 3000
    cluster.wait_for(lambda: settings(cluster, 1) == (LARGE, "noeviction"), what="the arguments")


def test_stored_value_stays_while_a_member_would_evict_more(start_cluster):
    cluster = start_cluster(faults=False, options=CACHE)
    store(cluster, "maxmemory", 2 * SMALL)
    larger = CACHE | {"max-data-bytes": str(LARGE)}
    restart(cluster, 1, larger | {"priority": 9})
    cluster.wait_for(lambda: cluster.wait_for_leader() == 1, what="the large leader")
    with cluster.node_client(1) as client:
        assert fill(client) == 3000
    assert settings(cluster, 2) == (2 * SMALL, "allkeys-lru")
    for node in (2, 3):
        restart(cluster, node, larger)
    cluster.wait_for(lambda: settings(cluster, 2) == (LARGE, "allkeys-lru"), what="the argument")


def test_leader_with_a_smaller_quota_evicts_nothing(start_cluster):
    cluster = start_cluster(faults=False, node_options={3: CACHE | {"priority": 9}})
    cluster.wait_for(lambda: cluster.wait_for_leader() == 3, what="the small leader")
    with cluster.node_client(3) as client:
        assert fill(client) == 3000
        assert client.info()["evicted_keys"] == 0


@pytest.fixture
def secured(tmp_path):
    for name in ("password", "peer-secret"):
        (tmp_path / name).write_text(f"{name}-" * 6)
    return {
        "requirepass-file": str(tmp_path / "password"),
        "peer-secret-file": str(tmp_path / "peer-secret"),
    }


def can_log_in(cluster, node):
    port = cluster.port(node)
    with redis.Redis.from_url(f"redis://app:app@127.0.0.1:{port}", socket_timeout=30) as client:
        try:
            return client.set("k", "v")
        except redis.AuthenticationError:
            return False


def create_user(cluster, node):
    with cluster.node_client(node) as client:
        client.execute_command("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all")


def test_each_first_password_turns_the_users_off(start_cluster, secured):
    cluster = start_cluster(faults=False, options={"peer-secret-file": secured["peer-secret-file"]})
    for node in cluster.ids:
        create_user(cluster, node)
        cluster.wait_for(partial(can_log_in, cluster, node), what="the user")
        cluster.stop(node)
        cluster.restart(node, options=secured)
        cluster.wait_for((cluster.data_dir(node) / "PASSWORDS").exists, what="the record")
        assert not any(can_log_in(cluster, each) for each in cluster.ids)


def test_password_that_was_left_out_once_keeps_the_users_on(secured, tmp_path):
    for start, options in enumerate([secured, {}, secured]):
        with LocalCluster(1, faults=False, directory=tmp_path / "data", options=options) as cluster:
            if start == 0:
                create_user(cluster, 1)
            record = cluster.data_dir(1) / "PASSWORDS"
            cluster.wait_for(
                lambda: ("user:" in record.read_text()) != bool(options),  # noqa: B023
                what="the record",
            )
            assert can_log_in(cluster, 1)


def test_restore_and_join_keep_the_users_on(start_cluster, secured, tmp_path):
    original = start_cluster(nodes=1, faults=False, options=secured)
    create_user(original, 1)
    with original.client() as client:
        admin.take_backup(client, tmp_path / "backup")
    cluster = start_cluster(nodes=1, faults=False, options=secured, backup=tmp_path / "backup")
    assert can_log_in(cluster, cluster.add_node())
    restart(cluster, 1, secured)
    assert can_log_in(cluster, 1)
