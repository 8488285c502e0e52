"""A throttled leader transfers leadership, and the logs and status pages say why."""

import os
import signal
import threading
from functools import partial

from tests.harness.processes import in_background
from tests.py.support.clusters import StartCluster
from tests.py.support.health import fetch
from tests.py.support.timing import wait_for_log


def throttle(pid: int, stop: threading.Event) -> None:
    while not stop.wait(0.02):
        os.kill(pid, signal.SIGSTOP)
        stop.wait(0.4)
        os.kill(pid, signal.SIGCONT)


def test_throttled_leader_gives_way_and_is_named(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0})
    slow = cluster.wait_for_leader()
    first, second = sorted(cluster.followers())
    warning = f"Node {slow} is slow. Nodes {first}, {second} wait much longer for it"
    with in_background(partial(throttle, cluster.pid(slow))):
        wait_for_log(cluster, slow, "a majority finds this node slow")
        wait_for_log(cluster, slow, warning)
        cluster.wait_for(lambda: warning in fetch(cluster, "status", first), what="a report")
        assert 'kvcluster_warning{name="node_slow"} 1' in fetch(cluster, "metrics", slow)
        cluster.wait_for(lambda: cluster.leader() in (first, second), what="another leader")
