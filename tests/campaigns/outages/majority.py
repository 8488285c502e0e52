"""The ways in which the node of directly connected subscribers loses its majority."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from tests.harness import HarnessError
from tests.harness.jobs.stores import ClusterStore, wait_for

# A node closes its subscribers after 5 s without a leader, and stops serving after 10 s.
SECONDS = (8, 18, 60)
# Redisson reopens a pool of 25 connections. A client that reconnects at once opens thousands.
_CONNECTIONS_PER_SECOND_MAX = 100


@contextmanager
def lost(store: ClusterStore, node: int, fault: str, seconds: float) -> Iterator[None]:
    """Keeps `node` without a majority during the block, which must take `seconds`."""
    others = sorted(store.hosts.keys() - {node})
    store.make_primary(others[0] if fault == "others-paused" else node)
    if fault == "leader-cut-off":
        store.partition(node)
    else:
        for other in others:
            {"followers-killed": store.kill, "others-paused": store.pause}[fault](other)
    before = _accepted_connections(store, node)
    yield
    rate = (_accepted_connections(store, node) - before) / seconds
    print(f"{fault} for {seconds} s: {rate:.1f} connections per second")
    if rate > _CONNECTIONS_PER_SECOND_MAX:
        raise HarnessError(f"{fault}: a subscriber reconnects without a delay")
    if wait_for(partial(store.query, node, "KV.STATUS"), "the status")["leader"]:
        raise HarnessError(f"{fault}: node {node} has a leader at the end of the outage")
    store.recover()


def _accepted_connections(store: ClusterStore, node: int) -> int:
    info = wait_for(partial(store.query, node, "INFO", "stats"), "the statistics")
    (count,) = re.findall(r"total_connections_received:(\d+)", info)
    return int(count)
