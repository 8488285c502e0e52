"""Publishes numbered messages with plain redis-py, and records which were acknowledged."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from itertools import count, islice
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.campaigns.fanout.messages import CHANNEL, message
from tests.harness.resp import pack

TIMEOUT_SECONDS = 60.0
_PIPELINE_DEPTH = 200


class Publisher:
    """Starts at `ports[number]`, and moves to the next port when its connection is lost.

    Unacknowledged messages are never retried.
    """

    def __init__(self, ports: Sequence[int], number: int) -> None:
        self.number = number
        self.acknowledged: list[bytes] = []
        self.unacknowledged: set[bytes] = set()
        self._ports = ports
        self._messages = (message(number, each) for each in count())
        self._deadline = time.monotonic() + TIMEOUT_SECONDS

    def publish(self, total: int) -> None:
        """Publishes until `total` messages are acknowledged."""
        port_index = self.number
        while len(self.acknowledged) < total:
            if time.monotonic() > self._deadline:
                raise TimeoutError(f"nothing was acknowledged for {TIMEOUT_SECONDS:.0f} s")
            port = self._ports[port_index % len(self._ports)]
            with (
                suppress(redis.ConnectionError, redis.TimeoutError),
                redis.Redis(
                    "127.0.0.1", port, socket_timeout=TIMEOUT_SECONDS, retry=Retry(NoBackoff(), 0)
                ) as node,
            ):
                self._publish_on(node.connection_pool.get_connection(), total)
            port_index += 1

    def _publish_on(self, connection: Any, total: int) -> None:
        # A redis-py pipeline would discard the replies that arrived before a connection loss.
        while len(self.acknowledged) < total and time.monotonic() < self._deadline:
            batch = list(
                islice(self._messages, min(_PIPELINE_DEPTH, total - len(self.acknowledged)))
            )
            self.unacknowledged.update(batch)
            connection.send_packed_command([pack(("PUBLISH", CHANNEL, each) for each in batch)])
            for payload in batch:
                with suppress(redis.ResponseError):
                    connection.read_response()
                    self.unacknowledged.remove(payload)
                    self.acknowledged.append(payload)
                    self._deadline = time.monotonic() + TIMEOUT_SECONDS
