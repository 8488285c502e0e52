"""Receives the replication stream in the background."""

import threading
import time
from concurrent.futures import CancelledError, ThreadPoolExecutor

from kvcluster.admin.migration.source import POLL_SECONDS, Link, LinkLost, Position, reconnect
from kvcluster.admin.migration.spool import Spool


class Receiver:
    """Copies the stream to a spool, and reconnects when the link drops.

    The source disconnects a replica that stops reading or acknowledging. A thread therefore does
    both while the importer loads the snapshot or waits for a new leader.

    Attributes:
        received: The end of the spooled stream.
        applied_offset: The offset to acknowledge. The consumer sets it after each commit, so that
            WAIT on the source waits until a write is durable in the cluster.
        link_error: The reason why the link is down, or None.
    """

    def __init__(self, link: Link, start: Position) -> None:
        self.received = start
        self.applied_offset = 0
        self.link_error: str | None = None
        self._link = link
        self._spool = Spool()
        self._closed = threading.Event()
        self._executor = ThreadPoolExecutor(1, "replication")
        self._task = self._executor.submit(self._run)

    def read(self, max_bytes: int) -> bytes:
        """Returns the next bytes, or nothing after `POLL_SECONDS`.

        An error of the thread is raised after all received bytes have been read. `LinkLost` means
        that only a new snapshot can continue the import.
        """
        has_ended = self._task.done()
        data = self._spool.read(max_bytes, POLL_SECONDS)
        if has_ended and not data:
            self._task.result()
        return data

    def close(self) -> None:
        self._closed.set()
        self._executor.shutdown()
        self._link.close()
        self._spool.close()

    def _run(self) -> None:
        while True:
            try:
                self._copy()
            except LinkLost as error:
                self.link_error = str(error)
            self._link.close()
            self._link, start = reconnect(self._link.source, self.received, self._wait)
            if self._link.has_snapshot:
                self._link.close()
                raise LinkLost(f"the source's backlog no longer has offset {self.received.offset}")
            self.received, self.link_error = start, None

    def _copy(self) -> None:
        next_acknowledgment = 0.0
        while True:
            self._wait()
            # Frequent acknowledgments make a reply to REPLCONF GETACK unnecessary.
            if time.monotonic() >= next_acknowledgment:
                self._link.acknowledge(self.applied_offset)
                next_acknowledgment = time.monotonic() + POLL_SECONDS
            if self._spool.is_full():
                self._wait(POLL_SECONDS)
            elif data := self._link.receive():
                end = self.received.offset + len(data)
                self.received = Position(self.received.replication_id, end)
                self._spool.write(data)

    def _wait(self, seconds: float = 0) -> None:
        """Ends the thread if the receiver is closed within `seconds`."""
        if self._closed.wait(seconds):
            raise CancelledError
