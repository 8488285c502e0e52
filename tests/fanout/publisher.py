"""Publishes numbered messages as a plain client does, and notes which were acknowledged."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import count, islice, zip_longest

from kvcluster.connection import Connection
from kvcluster.errors import Unavailable
from tests.fanout.messages import CHANNEL, message

PATIENCE_SECONDS = 60.0
_PIPELINE = 200


class Publisher:
    """Begins at the port with its number, and takes the next when its connection is lost.

    No message is sent twice: one that is not acknowledged is followed by a new one.
    """

    def __init__(self, ports: Sequence[int], number: int) -> None:
        self.number = number
        self.acknowledged: list[bytes] = []
        self.unacknowledged: list[bytes] = []
        self._ports = ports
        self._messages = (message(number, each) for each in count())
        self._deadline = time.monotonic() + PATIENCE_SECONDS

    def publish(self, wanted: int) -> None:
        """Returns when so many are acknowledged."""
        turn = self.number
        while len(self.acknowledged) < wanted:
            if time.monotonic() > self._deadline:
                raise Unavailable(f"nothing was acknowledged for {PATIENCE_SECONDS:.0f} s")
            address = "127.0.0.1", self._ports[turn % len(self._ports)]
            with suppress(Unavailable), closing(Connection(address, timeout=10)) as connection:
                self._publish_on(connection, wanted)
            turn += 1

    def _publish_on(self, connection: Connection, wanted: int) -> None:
        while connection.usable and time.monotonic() < self._deadline:
            batch = list(islice(self._messages, min(_PIPELINE, wanted - len(self.acknowledged))))
            if not batch:
                return
            commands = [("PUBLISH", CHANNEL, payload) for payload in batch]
            replies = connection.exchange(commands, PATIENCE_SECONDS).replies
            for payload, reply in zip_longest(batch, replies):
                if isinstance(reply, int):
                    self.acknowledged.append(payload)
                    self._deadline = time.monotonic() + PATIENCE_SECONDS
                else:
                    self.unacknowledged.append(payload)
