"""Starts a local cluster, puts load on it and reads the state of its nodes."""

import random
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import redis

from kvcluster import Client, LocalCluster
from kvcluster.asyncio import Client as AsyncClient
from kvcluster.learn.demo.measure import measure_failover
from tests.harness.processes import in_background

# The type of the `start_cluster` fixture.
StartCluster = Callable[..., LocalCluster]

# Longer than a stall of a busy machine. A killed leader is still replaced at once.
ELECTION_TIMEOUT_MS = (1500, 2000)
CALL_SECONDS = 30


class PatientCluster(LocalCluster):
    """A cluster whose nodes and clients do not mistake a busy machine for a failure."""

    def __init__(self, nodes: int = 3, **options: Any) -> None:
        # With any of these, a test may intend that a node stays behind.
        self._is_uniform = not options.keys() & {"node_options", "directory", "backup"}
        if nodes > 1 and "election_timeout_ms" not in options:
            # The primary starts the first election without waiting for the timeout.
            primary = random.randint(1, nodes)
            flags = dict(options.get("node_options") or {})
            flags[primary] = {"primary": True, **flags.get(primary, {})}
            options |= {"election_timeout_ms": ELECTION_TIMEOUT_MS, "node_options": flags}
        super().__init__(nodes, **options)

    def __enter__(self) -> LocalCluster:
        """Also waits for the followers, because a leader needs only one of them."""
        with ExitStack() as on_failure:
            on_failure.push(self.start())
            if self._is_uniform:
                self.wait_for_convergence()
            on_failure.pop_all()
        return self

    def client(self, **options: Any) -> Client:
        return super().client(**{"timeout": CALL_SECONDS} | options)

    def async_client(self, **options: Any) -> AsyncClient:
        return super().async_client(**{"timeout": CALL_SECONDS} | options)

    def node_client(self, node: int, **options: Any) -> redis.Redis:
        return super().node_client(node, **{"socket_timeout": CALL_SECONDS} | options)


@contextmanager
def background_writes(cluster: LocalCluster) -> Iterator[list[int]]:
    """Increments a counter in a thread. Yields a list holding the last acknowledged value."""
    acknowledged = [0]

    def write(stop: threading.Event) -> None:
        with cluster.client(timeout=CALL_SECONDS) as client:
            while not stop.is_set():
                acknowledged[0] = client.incr("count")

    with in_background(write):
        yield acknowledged


def wait_for_peers(cluster: LocalCluster) -> None:
    """Waits until every node gets answers from all others, as for CLIENT LIST and CONFIG SET."""

    def reaches_all(node: int) -> bool:
        with cluster.node_client(node) as client:
            return len({each["laddr"] for each in client.client_list()}) == len(cluster.running)

    cluster.wait_for_convergence()  # This leaves a connection open to each node.
    cluster.wait_for(lambda: all(map(reaches_all, cluster.running)), what="the peers")


def failover_after(cluster: LocalCluster, killed: int) -> Any:
    """Waits for the new leader's log line, which is written asynchronously."""
    return cluster.wait_for(
        lambda: measure_failover(cluster.timeline(), killed),
        what="waiting for the new leader's log line",
    )
