"""A cache that overflows the quota, beside a queue that must lose nothing."""

from collections.abc import Iterator

import pytest
import redis
from django.conf import settings
from django_redis.cache import RedisCache

from kvcluster import LocalCluster
from tests.py.support.clusters import PatientCluster

QUOTA = 4 << 20
CACHE_DATABASE = 1


@pytest.fixture
def cluster(data_in_memory: None) -> Iterator[LocalCluster]:
    options = {
        "max-data-bytes": str(QUOTA),
        "maxmemory-policy": "allkeys-lru",
        "eviction-databases": "1",
    }
    with PatientCluster(faults=False, options=options) as cluster:
        yield cluster


def test_django_cache_overflows_without_errors_beside_a_queue(cluster: LocalCluster) -> None:
    if not settings.configured:
        settings.configure()
    leader = cluster.wait_for_leader()
    port = cluster.port(leader % 3 + 1)
    cache = RedisCache(f"redis://127.0.0.1:{port}/{CACHE_DATABASE}", {})
    page, pages = "x" * 20_000, 10 * QUOTA // 20_000
    with redis.Redis(port=port) as queue:
        for number in range(pages):
            if number == pages // 2:
                cluster.kill(leader)
                cluster.wait_for_leader()
                cluster.restart(leader)
            cache.set(f"page:{number}", page, timeout=None)
            if number % 10 == 0:
                queue.rpush("jobs", number)
                queue.hset(f"job:{number}", "state", "waiting")
        assert queue.lrange("jobs", 0, -1) == [b"%d" % number for number in range(0, pages, 10)]
        assert queue.dbsize() == 1 + len(range(0, pages, 10))
        assert all(cache.get(f"page:{number}") == page for number in range(pages - 50, pages))
        info = queue.info()
    cache.client.disconnect()
    assert QUOTA * 0.9 < info["used_memory"] <= info["maxmemory"] == QUOTA
    assert info["evicted_keys"] == pages - info["db1"]["keys"]
    assert (info["maxmemory_policy"], info["quota_exceeded"]) == ("allkeys-lru", 0)
    cluster.assert_hashes_equal()


def test_lower_quota_evicts_and_notifies_on_every_node(cluster: LocalCluster) -> None:
    port = cluster.port(cluster.wait_for_leader() % 3 + 1)
    with redis.Redis(port=port, db=2) as client, client.pubsub() as events:
        client.config_set("notify-keyspace-events", "Eeg")
        client.mset({"old": "x" * 30_000})
        client.mset({"new": "x" * 30_000})
        events.psubscribe("__keyevent@2__:*")
        assert events.get_message(timeout=10)
        client.config_set("maxmemory", "50kb")
        with pytest.raises(redis.OutOfMemoryError):
            client.set("more", "x" * 1000)

        client.config_set("eviction-databases", "1,2")
        message = events.get_message(timeout=10)
        assert message
        assert (message["channel"], message["data"]) == (b"__keyevent@2__:evicted", b"old")
        assert client.set("more", "x" * 1000)
        assert client.keys() == [b"more", b"new"]
        assert client.config_get("maxmemory") == {"maxmemory": "51200"}


@pytest.mark.parametrize(
    ("name", "value"),
    [("maxmemory-policy", "lru"), ("eviction-databases", "16"), ("eviction-databases", "1,")],
)
def test_invalid_setting_is_refused(cluster: LocalCluster, name: str, value: str) -> None:
    with (
        cluster.node_client(1) as client,
        pytest.raises(redis.ResponseError, match="argument must be"),
    ):
        client.config_set(name, value)
