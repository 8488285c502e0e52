"""Direct access to a node's write-ahead log.

>>> with Wal.create(directory, node=1) as wal:  # doctest: +SKIP
...     wal.append(entries=[Entry(1, 1, EntryKind.COMMAND, b"x")], hard_state=HardState(1, 1))
...     wal.sync()
>>> with Wal.open(directory, node=1) as wal:  # doctest: +SKIP
...     wal.recovered.entries
(Entry(term=1, index=1, kind=<EntryKind.COMMAND: 1>, payload=b'x'),)

An open log locks its directory, as a running node does.
docs/internals/format.md specifies the format.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from kvcluster import _core
from kvcluster._core.wal import WalIdentity, WalOptions, WalPosition, WalRecovered
from kvcluster.errors import StorageError, Unavailable
from kvcluster.native.raft import Entry, EntryId, HardState, PersistBatch

NO_INCARNATION = bytes(16)
"""The incarnation of a log that does not belong to the data directory of a node."""


class _DirectoryLock:
    """An exclusive lock on a data directory's LOCK file."""

    def __init__(self, directory: Path) -> None:
        try:
            self._fd = os.open(directory / "LOCK", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise StorageError(f"{directory}: {error.strerror}") from error
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(self._fd)
            raise Unavailable(f"{directory} is held by a running process: stop it first") from None
        self._owner_pid = os.getpid()

    def release(self) -> None:
        if self._fd >= 0:
            if self._owner_pid == os.getpid():
                # A forked child's copy of the descriptor would otherwise keep the lock.
                fcntl.flock(self._fd, fcntl.LOCK_UN)
            os.close(self._fd)
            self._fd = -1


class Wal:
    """An open log, returned by `create` or `open`. Thread-safe, and a context manager.

    A failed write or sync is never retried. Every later call raises the same error.
    """

    def __init__(self, native: _core.wal.Wal, lock: _DirectoryLock) -> None:
        self._native = native
        self._lock = lock
        self._recovered = native.recovered  # This object keeps the converted entries.

    @classmethod
    def create(
        cls,
        directory: Path | str,
        *,
        node: int,
        incarnation: bytes = NO_INCARNATION,
        options: WalOptions | None = None,
    ) -> Self:
        """Durably creates an empty log in `directory/wal` and opens it.

        Args:
            node: ID of the node that owns the log.
            incarnation: 16 bytes that distinguish this data directory from earlier ones of the
                same node.

        Raises:
            ValueError: A log already exists, or the options are invalid.
            StorageError: An I/O operation failed.
            Unavailable: The directory is locked.
        """
        Path(directory).mkdir(mode=0o700, parents=True, exist_ok=True)
        return cls._start(directory, WalIdentity(node, incarnation), options, create=True)

    @classmethod
    def open(
        cls,
        directory: Path | str,
        *,
        node: int | None = None,
        incarnation: bytes = NO_INCARNATION,
        options: WalOptions | None = None,
    ) -> Self:
        """Opens the log in `directory`, truncates a torn tail and syncs the rest.

        Pass the `node` and `incarnation` given to `create`. Omit them for a node's data directory.

        Raises:
            Corruption: Durable data is corrupt or missing.
            StorageError: The log belongs to another node, or an I/O operation failed.
            Unavailable: The directory is locked.
        """
        identity = (
            _core.wal.identity_of(str(directory))
            if node is None
            else WalIdentity(node, incarnation)
        )
        return cls._start(directory, identity, options, create=False)

    @classmethod
    def _start(
        cls,
        directory: Path | str,
        identity: WalIdentity,
        options: WalOptions | None,
        *,
        create: bool,
    ) -> Self:
        options = options or WalOptions()
        lock = _DirectoryLock(Path(directory))
        try:
            if create:
                _core.wal.Wal.create(str(directory), options, identity)
            return cls(_core.wal.Wal(str(directory), options, identity), lock)
        except BaseException:
            lock.release()
            raise

    def append(
        self,
        *,
        entries: Sequence[Entry] = (),
        hard_state: HardState | None = None,
        truncate_from: int | None = None,
    ) -> None:
        """Appends a batch: the hard state, then the truncation, then the entries.

        The batch is durable after the next `sync`. An earlier crash preserves a prefix of it.

        Args:
            entries: Entries that continue the log after the truncation.
            hard_state: The new hard state. Its term must not decrease.
            truncate_from: First index to remove.

        Raises:
            ValueError: The batch does not continue the log. Nothing was appended.
            StorageError: The disk is full or failed. Reopen the log.
        """
        self._native.append(
            PersistBatch(hard_state=hard_state, truncate_from=truncate_from, entries=tuple(entries))
        )

    def append_batch(self, batch: PersistBatch) -> None:
        """Like `append`, for a batch from a Raft `Core`. A `log_reset` is durable on return."""
        self._native.append(batch)

    def sync(self) -> None:
        """Makes all appended batches durable: one write, one sync. Releases the GIL."""
        self._native.sync()

    def write_mark(self) -> None:
        """Records the durable position, so that recovery can tell corruption from a torn write.

        The mark itself is not synced.
        """
        self._native.write_mark()

    def reset(self, *, base: EntryId, hard_state: HardState) -> None:
        """Durably discards the log and continues after `base`, as after installing a snapshot."""
        self._native.reset(base, hard_state)

    def compact(self, *, through: int) -> None:
        """Discards the oldest segments that contain no entry after index `through`."""
        self._native.compact(through)

    def close(self) -> None:
        """Closes the log without a sync and unlocks the directory. Idempotent."""
        self._native.close()
        self._lock.release()

    @property
    def recovered(self) -> WalRecovered:
        """The contents of the log when it was opened."""
        return self._recovered

    @property
    def base(self) -> EntryId:
        """The ID of the entry before the first retained entry."""
        return self._native.base

    @property
    def last(self) -> EntryId:
        """The ID of the last entry."""
        return self._native.last

    @property
    def hard_state(self) -> HardState:
        """The most recently appended hard state."""
        return self._native.hard_state

    @property
    def durable_position(self) -> WalPosition:
        """The end of the synced data."""
        return self._native.durable_position

    @property
    def appended_position(self) -> WalPosition:
        """The end of the appended data."""
        return self._native.appended_position

    @property
    def segment_count(self) -> int:
        """The number of segment files."""
        return self._native.segment_count

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()


__all__ = ["NO_INCARNATION", "Wal", "WalOptions", "WalPosition", "WalRecovered"]
