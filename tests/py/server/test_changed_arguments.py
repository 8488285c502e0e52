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
    record = cluster.data_dir(node) / "ARGUMENTS"
    wanted = [f"{name}={value}" for name, value in options.items() if name in CACHE]
    cluster.wait_for(lambda: set(wanted) <= set(record.read_text().split()), what="the record")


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


def test_changed_argument_that_evicts_less_ends_the_stored_value(start_cluster):
    cluster = start_cluster(nodes=1, faults=False)
    store(cluster, "maxmemory", SMALL, "maxmemory-policy", "allkeys-lru")
    restart(cluster, 1, {})
    assert settings(cluster, 1) == (SMALL, "allkeys-lru")

    jobs = {"max-data-bytes": str(LARGE), "maxmemory-policy": "noeviction"}
    cluster.stop(1)
    cluster.restart(1, options=jobs)
    cluster.wait_for_leader()
    with cluster.node_client(1) as client:
        assert fill(client) == 3000
    restart(cluster, 1, jobs)
    assert settings(cluster, 1) == (LARGE, "noeviction")

    store(cluster, "maxmemory", 8 * SMALL)
    restart(cluster, 1, jobs)
    assert settings(cluster, 1) == (8 * SMALL, "noeviction")


def test_stored_value_stays_if_the_argument_evicts_more(start_cluster):
    cluster = start_cluster(nodes=1, faults=False)
    store(cluster, "maxmemory", LARGE, "maxmemory-policy", "volatile-lru")
    restart(cluster, 1, CACHE)
    assert settings(cluster, 1) == (LARGE, "volatile-lru")


def test_removed_argument_keeps_the_stored_value(tmp_path):
    with LocalCluster(nodes=1, faults=False, directory=tmp_path, options=CACHE) as cluster:
        store(cluster, "maxmemory", 4 * SMALL, "maxmemory-policy", "allkeys-lfu")
    with LocalCluster(nodes=1, faults=False, directory=tmp_path) as cluster:
        record = cluster.data_dir(1) / "ARGUMENTS"
        cluster.wait_for(lambda: "lru" not in record.read_text(), what="the record")
        assert settings(cluster, 1) == (4 * SMALL, "allkeys-lfu")


def test_start_without_a_record_changes_nothing(start_cluster):
    cluster = start_cluster(nodes=1, faults=False)
    store(cluster, "maxmemory", SMALL)
    (cluster.data_dir(1) / "ARGUMENTS").unlink()
    restart(cluster, 1, {"max-data-bytes": str(LARGE)})
    assert settings(cluster, 1) == (SMALL, "noeviction")


def test_stored_value_stays_while_a_member_would_evict_more(start_cluster):
    cluster = start_cluster(faults=False, options=CACHE)
    store(cluster, "maxmemory", 8 * SMALL)
    larger = CACHE | {"max-data-bytes": str(LARGE)}
    restart(cluster, 1, larger)
    assert settings(cluster, 2) == (8 * SMALL, "allkeys-lru")
    for node in (2, 3):
        restart(cluster, node, larger)
    assert settings(cluster, 2) == (LARGE, "allkeys-lru")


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
                lambda: bool(record.read_text()) == bool(options),  # noqa: B023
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
