"""A node reads keys that are not in memory without stopping its event loop."""

import re
from tempfile import TemporaryDirectory
from urllib.request import urlopen

from tests.py.support.clusters import PatientCluster
from tests.py.support.cold_data import SLOW_SCRUB, restart_with_cold_data

# Each value has a page of its own.
VALUES = {f"key:{i}": b"%04d" % i * 1000 for i in range(400)}


def counters(port: int) -> dict[str, float]:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
        samples = re.findall(r"^kvcluster_(\w+)_total (\S+)", response.read().decode(), re.M)
    return {name: float(value) for name, value in samples}


def test_evicted_keys_are_served_as_cold_reads(reserved_port: int) -> None:
    options = SLOW_SCRUB | {"http-port": reserved_port}
    with (
        TemporaryDirectory(dir="/var/tmp") as directory,  # /tmp may be in memory.
        PatientCluster(1, directory=directory, faults=False, options=options) as cluster,
    ):
        with cluster.node_client(1) as client:
            client.mset(VALUES)
        restart_with_cold_data(cluster, 1)

        before = counters(reserved_port)
        with cluster.node_client(1) as client:
            assert {key: client.get(key) for key in VALUES} == VALUES
        added = {name: value - before[name] for name, value in counters(reserved_port).items()}

    assert len(VALUES) / 2 < added["cold_reads"] <= len(VALUES)
    assert added["cold_read_wait_seconds"] > 0
    assert added["blocking_reads"] < len(VALUES) / 4
