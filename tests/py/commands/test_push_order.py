"""A follower's replies do not overtake the invalidations and messages of earlier writes."""

import pytest
from redis.cache import CacheConfig

from kvcluster import LocalCluster
from tests.harness.resp import Connection

pytestmark = pytest.mark.usefixtures("data_in_memory")


def test_cache_reads_its_own_write_through_a_follower(cluster: LocalCluster) -> None:
    follower = cluster.followers()[0]
    with cluster.node_client(follower, protocol=3, cache_config=CacheConfig()) as client:
        for value in range(200):
            client.set("k", value)
            assert client.get("k") == b"%d" % value
        cache = client.get_cache()
        assert cache is not None
        assert cache.size == 1


@pytest.mark.parametrize(
    ("subscribe", "publish", "leave"),
    [
        ("SUBSCRIBE", "PUBLISH", "UNSUBSCRIBE"),
        ("PSUBSCRIBE", "PUBLISH", "PUNSUBSCRIBE"),
        ("SSUBSCRIBE", "SPUBLISH", "SUNSUBSCRIBE"),
        ("SUBSCRIBE", "PUBLISH", "RESET"),
    ],
)
def test_subscription_ends_after_the_acknowledged_messages(
    cluster: LocalCluster, subscribe: str, publish: str, leave: str
) -> None:
    leader, follower = cluster.wait_for_leader(), cluster.followers()[0]
    with (
        Connection(cluster.port(leader)) as publisher,
        Connection(cluster.port(follower)) as subscriber,
    ):
        subscriber.call([subscribe, "news"])
        cluster.delay(200, links=[(leader, follower)])
        publisher.call([publish, "news", "last"])
        assert subscriber.call([leave])[-2:] == [b"news", b"last"]
        confirmation = [leave.lower().encode(), b"news", 0]
        assert subscriber.receive() == (b"RESET" if leave == "RESET" else confirmation)
