"""The harness keeps its own time while a test freezes Python's clock."""

from collections.abc import Iterator
from contextlib import closing

import pytest
import redis
from freezegun import freeze_time

from kvcluster import LocalCluster, Timeout
from kvcluster.testing import Sampler, wait_until
from tests.py.support.clusters import StartCluster

pytestmark = pytest.mark.usefixtures("data_in_memory")


@pytest.fixture(autouse=True)
def frozen() -> Iterator[None]:
    with freeze_time("2020-01-01", ignore=["_pytest.timing"]):
        yield


def test_wait_times_out() -> None:
    with pytest.raises(Timeout):
        wait_until(bool, "nothing", timeout=0.01)


def test_delayed_write_succeeds(cluster: LocalCluster) -> None:
    cluster.delay(5)
    cluster.delay_connections(5)
    with closing(redis.from_url(cluster.url, socket_timeout=60)) as client:
        assert client.set("k", "v")


def test_certificates_are_valid(start_cluster: StartCluster) -> None:
    with start_cluster(nodes=1, tls=True).client() as client:
        assert client.set("k", "v")


def test_timeline_is_in_order(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    cluster.kill(1)
    assert cluster.timeline()[-1].name == "killed"


def test_sampler_continues(start_cluster: StartCluster) -> None:
    with Sampler(start_cluster(nodes=1)) as sampler:
        wait_until(lambda: len({sample.at for sample in sampler.samples}) > 2, "three samples")
