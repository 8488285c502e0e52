"""Reads the committed log of a running cluster, for the archiver.

A node keeps only `retained-log-bytes` of log behind a checkpoint. The default of 32 MiB lasts 1.6
seconds at 20 MB/s, so a reader must never pause for that long.
"""

import threading
import time
from collections import deque
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

import redis
import zstandard
from redis.client import NEVER_DECODE

from kvcluster.client.replies import text
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError

_BATCH_BYTES = 16 << 20
# A shorter reply to KV.BACKUP LOG ends with the last entry that the node can send.
_FULL_REPLY_BYTES = 1 << 20
_POLL_SECONDS = 0.2
# A node sends only entries that it has synced. A leader steps down if a sync takes this long.
_SYNC_WAIT_SECONDS = 2.0
_SYNC_POLL_SECONDS = 0.01


class Position(NamedTuple):
    """The entries up to `last` include every write that was acknowledged before `time`."""

    last: int
    time: datetime


class Batch(NamedTuple):
    """The entries from `first` to `last`, which may be none.

    Attributes:
        data: The entries, compressed with Zstandard.
        position: A position that the log reaches with this batch.
        error: The failure that ended the batch early.
    """

    first: int
    last: int
    data: bytes
    position: Position | None
    error: Exception | None


class LogReader:
    """Divides the log into batches. Only one thread may use a reader.

    Each batch continues the previous one, unless all nodes have compacted the entries in between.

    Args:
        client: A client of the cluster.
        cluster: The ID that the cluster must have, or None for a new archive.
        last: The entry after which to start. A new archive starts at the end of the log.

    Attributes:
        cluster: The ID of the cluster. A new archive has it once `is_verified` is true.
        is_verified: Whether the ID of the cluster has been checked. It has before the first batch.
    """

    def __init__(self, client: Client, cluster: str | None, last: int) -> None:
        self._client = client
        self.cluster = cluster
        self.is_verified = False
        self._is_at_gap = False
        self._first = self._next = last + 1
        self._data = bytearray()
        self._positions: deque[Position] = deque()  # Those that no batch has reached yet.

    def read(self, seconds: float, stop: threading.Event) -> Batch:
        """Follows the log for some time or until `stop`, and returns early if the batch is full.

        Raises:
            ValueError: The cluster has another ID.
            KvError: The cluster cannot be reached at the start or after a gap. Otherwise, such
                a failure is returned in `Batch.error`.
        """
        if self._is_at_gap or not self.is_verified:
            self._start()
            seconds = 0  # The archiver may be waiting for this batch to begin a base backup.
        error = None
        try:
            self._follow(time.monotonic() + seconds, stop)
        except redis.RedisError as failure:  # The entries so far may be the cluster's last ones.
            error = failure
        reached = None
        while self._positions and self._positions[0].last < self._next:
            reached = self._positions.popleft()
        data = zstandard.ZstdCompressor(write_checksum=True).compress(self._data)
        batch = Batch(self._first, self._next - 1, data, reached, error)
        self._first, self._data = self._next, bytearray()
        return batch

    def _start(self) -> None:
        skips = self._is_at_gap or self.cluster is None
        position = self._position()
        if skips:
            self._first = self._next = position.last + 1
            self._positions.clear()
        self.is_verified, self._is_at_gap = True, False

    def _follow(self, deadline: float, stop: threading.Event) -> None:
        while not self._is_complete() and not stop.is_set() and time.monotonic() < deadline:
            if not self._fetch():
                stop.wait(_POLL_SECONDS)
                self._client.dbsize()  # Leaves a node that is cut off from the leader.
        position = self._position()
        if self._positions and self._positions[-1].last == position.last:
            self._positions.pop()
        self._positions.append(position)
        deadline = time.monotonic() + _SYNC_WAIT_SECONDS
        last = position.last
        while self._next <= last and not self._is_complete() and time.monotonic() < deadline:
            if not self._fetch() and self._next <= last:
                time.sleep(_SYNC_POLL_SECONDS)

    def _is_complete(self) -> bool:
        return len(self._data) >= _BATCH_BYTES or self._is_at_gap

    def _position(self) -> Position:
        now = datetime.now(UTC)
        self._client.dbsize()  # Finds the leader, which has committed every acknowledged write.
        status = self._client.status()
        cluster = text(status.fields["cluster_id"])
        if self.cluster not in (None, cluster):
            raise ValueError(
                f"the target is the archive of another cluster, {self.cluster}. "
                "Use a new directory, also for a restored cluster"
            )
        self.cluster = cluster
        return Position(status.commit_index, now)

    def _fetch(self) -> bool:
        """Reads the next entries, and returns whether more may be waiting."""
        try:
            return self._fetch_from(self._client)
        except CommandError as error:
            if error.code != "COMPACTED":
                raise
        # Each member releases its log on its own, so another one may still have the entries.
        missing = self._next
        for address in self._client.nodes:
            with suppress(redis.RedisError), self._client.node_client(address) as node:
                while self._fetch_from(node) and not self._is_complete():
                    pass
            if self._next > missing:
                return True
        self._is_at_gap = True
        return True

    def _fetch_from(self, node: redis.Redis) -> bool:
        self._next, entries = node.execute_command(
            "KV.BACKUP", "LOG", self._next, **{NEVER_DECODE: True}
        )
        self._data += entries
        return len(entries) >= _FULL_REPLY_BYTES
