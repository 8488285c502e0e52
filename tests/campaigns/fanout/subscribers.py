"""Subscribers that compare their raw bytes with those of the fastest subscriber."""

from __future__ import annotations

import selectors
import socket
import time
from collections.abc import Callable, Set
from dataclasses import dataclass

from tests.campaigns.fanout.messages import CHANNEL, END_MARKER, FRAME_BYTES, ViolationError, frame
from tests.campaigns.fanout.publisher import TIMEOUT_SECONDS
from tests.harness.resp import pack

_READ_BYTES = 1 << 16
_CONFIRMATION = b"*3\r\n$9\r\nsubscribe\r\n$%d\r\n%b\r\n:1\r\n" % (len(CHANNEL), CHANNEL)


def merge(stream: bytearray, position: int, received: bytes) -> None:
    """Checks bytes received at `position` against the stream, and appends any new bytes."""
    overlap = len(stream) - position
    if not stream.startswith(received[:overlap], position):
        raise ViolationError(f"two subscribers differ after {position // FRAME_BYTES} messages")
    stream += received[overlap:]


@dataclass
class _Subscriber:
    connection: socket.socket
    port: int
    position: int = 0
    connected: bool = True


class Subscribers:
    """Plain connections that never reconnect, all read by one thread.

    Invariant: each subscriber has received a prefix of `stream`.
    """

    def __init__(self) -> None:
        self.stream = bytearray()
        self._subscribers: list[_Subscriber] = []
        self._selector = selectors.DefaultSelector()

    @property
    def messages(self) -> int:
        return len(self.stream) // FRAME_BYTES

    @property
    def deliveries(self) -> int:
        return sum(each.position // FRAME_BYTES for each in self._subscribers)

    @property
    def connected(self) -> int:
        return sum(each.connected for each in self._subscribers)

    def add(self, port: int) -> None:
        """Subscribes and waits for the confirmation. Requires: publishing has not started."""
        connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self._subscribers.append(_Subscriber(connection, port))
        connection.sendall(pack([("SUBSCRIBE", CHANNEL)]))
        with connection.makefile("rb") as replies:
            reply = replies.read(len(_CONFIRMATION))
        if reply != _CONFIRMATION:
            raise ViolationError(f"unexpected reply to SUBSCRIBE: {reply!r}")
        connection.setblocking(False)
        self._selector.register(connection, selectors.EVENT_READ, self._subscribers[-1])

    def read_until(self, condition: Callable[[], bool]) -> None:
        last_read_time = time.monotonic()
        while not condition():
            for key, _ in self._selector.select(timeout=0.05):
                self._read(key.data)
                last_read_time = time.monotonic()
            if time.monotonic() - last_read_time > TIMEOUT_SECONDS:
                raise ViolationError(f"delivery stalled after {self.messages} messages")

    def all_finished(self) -> bool:
        """Whether every connected subscriber has received the end marker."""
        behind = any(
            each.connected and each.position < len(self.stream) for each in self._subscribers
        )
        return self.stream.endswith(frame(END_MARKER)) and not behind

    def check_connected(self, ports: Set[int]) -> None:
        """Checks that all subscribers on the given ports are still connected."""
        if closed := sum(each.port in ports and not each.connected for each in self._subscribers):
            raise ViolationError(f"running nodes disconnected {closed} subscribers")

    def close(self) -> None:
        self._selector.close()
        for each in self._subscribers:
            each.connection.close()

    def _read(self, subscriber: _Subscriber) -> None:
        try:
            received = subscriber.connection.recv(_READ_BYTES)
        except ConnectionResetError:
            received = b""
        if not received:
            self._selector.unregister(subscriber.connection)
            subscriber.connected = False
        merge(self.stream, subscriber.position, received)
        subscriber.position += len(received)
