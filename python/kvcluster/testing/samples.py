"""Periodic sampling of node status."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Self

import redis.asyncio

from kvcluster.client.directory import parse_address
from kvcluster.client.replies import NodeStatus, node_status
from kvcluster.testing import clock
from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.tcp_proxy import EventLoop

INTERVAL_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class Sample:
    """The result of one status query.

    Attributes:
        at: Seconds since the epoch.
        node: ID of the queried node.
        status: The reply, or None if the query failed.
        error: The error message of a failed query.
    """

    at: float
    node: int
    status: NodeStatus | None
    error: str = ""


async def follow_node(
    node: int,
    address: str,
    callback: Callable[[Sample], None],
    *,
    interval: float = INTERVAL_SECONDS,
    timeout: float = 1.0,
    **options: Any,
) -> None:
    """Samples the node at `address` (`host:port`) until the task is cancelled.

    Args:
        interval: Seconds between samples. They are aligned to the clock, so that samples of
            different nodes are comparable.
        timeout: Seconds to wait for each reply.
        options: redis-py options, such as `LocalCluster.client_options`.
    """
    host, port = parse_address(address)
    # socket_timeout uses asyncio.wait_for, which can swallow a cancellation in Python 3.11.
    options |= {"retry": None, "socket_timeout": None}
    async with redis.asyncio.Redis(host=host, port=port, **options) as client:
        while True:
            status, error = None, ""
            try:
                async with asyncio.timeout(timeout):
                    status = node_status(await client.execute_command("KV.STATUS"))
            except TimeoutError:
                error = f"no reply from {address} within {timeout} s"
            except redis.RedisError as exc:
                error = str(exc)
            callback(Sample(clock.wall(), node, status, error))
            await asyncio.sleep(interval - clock.monotonic() % interval)


class Sampler:
    """Samples the current nodes of a cluster every `interval` seconds in a background thread.

    >>> with LocalCluster() as cluster, Sampler(cluster) as sampler:  # doctest: +SKIP
    ...     cluster.kill(cluster.wait_for_leader())
    ...     cluster.wait_for_leader()

    Attributes:
        samples: The samples so far, oldest first.
    """

    def __init__(self, cluster: ClusterView, *, interval: float = INTERVAL_SECONDS) -> None:
        self.samples: list[Sample] = []
        self._closed: Future[None] = Future()
        addresses = {node: cluster.address(node) for node in cluster.ids}
        sampling = self._sample(addresses, interval=interval, **cluster.client_options)

        def run() -> None:
            with asyncio.Runner(loop_factory=EventLoop) as runner:
                runner.run(sampling)

        self._thread = threading.Thread(target=run, name="kvcluster-samples", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stops sampling. Idempotent."""
        if not self._closed.done():
            self._closed.set_result(None)
        self._thread.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    async def _sample(self, addresses: dict[int, str], **options: Any) -> None:
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(follow_node(node, address, self.samples.append, **options))
                for node, address in addresses.items()
            ]
            await asyncio.wrap_future(self._closed)
            for task in tasks:
                task.cancel()
