"""Continuous archiving. `archive_catalog` describes the files, and `archive` restores them.

The nodes do not wait for the archiver, so reading the log must never wait for anything else. One
thread reads the log into a bounded buffer. A second one takes base backups and deletes old files.
The calling thread stores the log, writes all manifests and reports to the cluster.
"""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime

import redis

from kvcluster.admin.archive_catalog import Base, Catalog, LogFile, base_name, format_time
from kvcluster.admin.encryption import encrypting
from kvcluster.admin.log_reader import Batch, LogReader, Position
from kvcluster.admin.online_backup import record_backup, take_backup
from kvcluster.admin.storage import Location, join, make_directory, writing
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError

# Compressed log that waits for the target. It lasts 13 s at 20 MB/s of incompressible writes.
_BUFFER_BYTES = 256 << 20
# The memory of an empty batch, rounded up.
_BATCH_OVERHEAD_BYTES = 1 << 10
_TICK_SECONDS = 0.2
_RETRY_SECONDS = 1.0
_REPORT_SECONDS = 20.0
_PRUNE_SECONDS = 3600.0
# Each attempt makes a node write a checkpoint, so the pause after a failure doubles up to this.
_MAX_BACKUP_PAUSE_SECONDS = 600.0
_ACCESS_DENIED = ("NOAUTH", "WRONGPASS", "NOPERM")
_READING, _STORING, _BACKING_UP = "reading the log", "storing the log", "taking a base backup"


class Archiver:
    """Copies the log of a cluster into an archive. The cluster never waits for it.

    Only one archiver may write to an archive at a time. If the nodes compact entries before they
    are read, the archive has a gap. The archiver reports the gap and takes a new base backup.

    Args:
        client: A client of the cluster. Its timeout should be about 2 seconds, because the log is
            not read while the client waits for a leader that hangs.
        target: A directory or a URL. An existing archive is continued.
        backup_every: Seconds between base backups.
        keep: Retention period in seconds. The files that no restore within this period needs are
            deleted. The default is to keep everything.
        recipients: As in `take_backup`.
        log: Called with a message for each base backup, gap, failure and recovery.

    Raises:
        ValueError: The archive is encrypted and needs `recipients`.
        StorageError: The target cannot be read.

    >>> Archiver(client, "s3://bucket/cluster", log=print).run(threading.Event())  # doctest: +SKIP
    """

    def __init__(
        self,
        client: Client,
        target: Location,
        *,
        backup_every: float = 86_400.0,
        keep: float | None = None,
        recipients: Sequence[str] = (),
        log: Callable[[str], object] = lambda _: None,
    ) -> None:
        self._client = client
        self._target = target
        self._backup_every = backup_every
        self._keep = keep
        self._recipients = recipients
        self._log = log
        make_directory(target)
        catalog = Catalog(target)
        self._base = base = catalog.bases[-1] if catalog.bases else None
        if base and base.encrypted and not recipients:
            raise ValueError(f"{target} is encrypted. Give its public key with --recipient")
        # Invariant: all entries after `_last_missing` and up to `_last` are stored.
        self._last = self._last_missing = catalog.last_index if base else 0
        if base and catalog.last_index_from(base.index) == self._last:
            self._last_missing = base.index
        self._position: Position | None = None  # The newest one within those entries.
        self._has_stored = False
        self._reader = LogReader(client, base.cluster if base else None, self._last)
        self._buffer: list[Batch] = []
        self._failures: dict[str, str] = {}  # The current error of each activity.
        self._is_gap_unreported = base is not None and not self._is_restorable()
        self._is_backup_unreported = False
        self._backup_pause = _RETRY_SECONDS
        self._next_backup = self._next_prune = self._next_report = time.monotonic()

    @property
    def last_index(self) -> int:
        """The index of the last archived entry, or 0."""
        return self._last

    def run(self, stop: threading.Event, *, every: float = 5.0) -> None:
        """Archives until `stop` is set, and then stores the remaining entries.

        Failures of the cluster and of the target are logged and retried.

        Args:
            stop: Ends the call. A base backup that is in progress is abandoned.
            every: Seconds after which new entries are stored. Under load, they are stored earlier.

        Raises:
            ValueError: The archive belongs to another cluster, or a recipient is invalid.
            CommandError: The user may not take backups.
            KvError: The remaining entries could not be read or stored after `stop`.
        """
        done = threading.Event()
        backup: Future[Base] | None = None
        with ThreadPoolExecutor(1) as reader, ThreadPoolExecutor(1) as worker:
            reading = reader.submit(self._read_until, done, every)
            try:
                # stop.wait() would hold a lock that a signal handler needs to set the event.
                while not stop.is_set() and not reading.done():
                    time.sleep(_RETRY_SECONDS if _STORING in self._failures else _TICK_SECONDS)
                    if self._buffer:
                        with self._retried(_STORING):
                            self._store_buffer()
                    if self._is_prune_due():
                        worker.submit(self._prune_or_log)
                    if backup is None and self._is_backup_due():
                        backup = worker.submit(self._take_backup, done)
                    if backup and backup.done() and self._finish_backup(backup):
                        backup = None
                    self._report()
            finally:
                done.set()
            reading.exception()  # Waits for the thread.
            self._store_buffer()
            reading.result()
            self._catch_up()
        if backup and not backup.exception():
            self._finish_backup(backup)
        if not self._is_restorable():
            self._log("warning: the new entries cannot be restored, for lack of a base backup")
        self._next_report = time.monotonic()
        self._report()

    def step(self) -> bool:
        """Archives the committed entries once, and returns whether there were any.

        A base backup that is due is taken in the same thread. Use `run` for a busy cluster.

        Raises:
            ValueError: As in `run`.
            KvError: The cluster or the target failed. The call can be retried.
        """
        before = self._last
        self._catch_up()
        if self._is_backup_due():
            base = self._take_backup(threading.Event())
            self._catch_up()
            self._add_base(base)
        self._report()
        if self._is_prune_due():
            self._prune()
        return 0 < before < self._last

    @contextmanager
    def _retried(self, activity: str) -> Iterator[None]:
        """Logs and suppresses a failure that a retry may fix. A repeated one is logged once."""
        try:
            yield
        except redis.RedisError as error:
            if isinstance(error, CommandError) and error.code in _ACCESS_DENIED:
                raise
            self._note_failure(activity, error)
        else:
            self._note_success(activity)

    def _note_failure(self, activity: str, error: Exception) -> None:
        if self._failures.get(activity) != str(error):
            self._log(f"warning: {activity} failed, and will be retried: {error}")
        self._failures[activity] = str(error)

    def _note_success(self, activity: str) -> None:
        if self._failures.pop(activity, None) is not None:
            self._log(f"{activity} works again")

    def _read_until(self, done: threading.Event, every: float) -> None:
        while not done.is_set():
            # The copy is needed because the other thread removes batches.
            used = sum(len(batch.data) + _BATCH_OVERHEAD_BYTES for batch in self._buffer.copy())
            if used < _BUFFER_BYTES:
                with self._retried(_READING):
                    # A short batch after a failure shows at once that reading works again.
                    self._read(0 if _READING in self._failures else every, done)
            if used >= _BUFFER_BYTES or _READING in self._failures:
                done.wait(_TICK_SECONDS)

    def _read(self, seconds: float, stop: threading.Event) -> None:
        batch = self._reader.read(seconds, stop)
        self._buffer.append(batch._replace(error=None))
        if batch.error:
            raise batch.error

    def _catch_up(self) -> None:
        """Stores every write that was acknowledged before the call."""
        began = datetime.now(UTC)
        while self._position is None or self._position.time < began:
            try:
                self._read(0, threading.Event())
            finally:
                self._store_buffer()

    def _store_buffer(self) -> None:
        for batch in self._buffer.copy():
            self._store(batch)
            del self._buffer[0]
        self._extend_base()

    def _store(self, batch: Batch) -> None:
        if not self._has_stored:
            Catalog(self._target).delete_unfinished()
        if batch.first > self._last + 1:
            self._skip_to(batch.first)
        if batch.last >= batch.first:
            location = join(self._target, LogFile(batch.first, batch.last).name)
            with writing(location) as stored, encrypting(stored, self._recipients) as file:
                file.write(batch.data)
        self._last, self._position = batch.last, batch.position or self._position
        if self._base and not self._has_stored:
            self._log(f"{self._target}: archived up to entry {self._last}")
        self._has_stored = True

    def _skip_to(self, first: int) -> None:
        self._extend_base()
        if self._base or self._has_stored:
            start = format_time(self._base.end_time) if self._base else "its start"
            self._log(
                f"warning: the archive has a gap between {start} and the next base backup. The "
                f"nodes discarded entries {self._last + 1} to {first - 1} before they were read. "
                "To allow longer delays, raise retained-log-bytes"
            )
            self._is_gap_unreported = True
            self._next_report = time.monotonic()
        self._last = self._last_missing = first - 1
        self._position = None

    def _is_restorable(self) -> bool:
        """Returns whether the stored log continues the newest base backup."""
        return self._base is not None and self._base.index >= self._last_missing

    def _extend_base(self) -> None:
        base, position = self._base, self._position
        if not (base and position and self._is_restorable()):
            return
        if position.last >= base.end_index and position.time > base.end_time:
            base = replace(base, end_index=position.last, end_time=position.time)
            base.store(self._target)
            self._base = base

    def _is_backup_due(self) -> bool:
        # The log must be read first, so that it has every entry after the backup.
        if not self._has_stored or time.monotonic() < self._next_backup:
            return False
        if self._base is None or not self._is_restorable():
            return True
        age = (datetime.now(UTC) - self._base.taken).total_seconds()
        return age >= self._backup_every or self._base.encrypted != bool(self._recipients)

    def _take_backup(self, cancel: threading.Event) -> Base:
        def check_cancelled(*_: int) -> None:
            if cancel.is_set():
                raise CancelledError

        check_cancelled()
        began = datetime.now(UTC)
        number = self._base.number + 1 if self._base else 1
        location = join(self._target, base_name(number))
        info = take_backup(
            self._client,
            location,
            cluster=self._reader.cluster,
            recipients=self._recipients,
            progress=check_cancelled,
        )
        return Base(
            number=number,
            cluster=info.cluster,
            encrypted=bool(self._recipients),
            taken=began,
            index=info.index,
            time=info.time if info.time.timestamp() else began,  # 0 before the first write.
            end_index=info.index,
            end_time=max(began, info.time),
        )

    def _finish_backup(self, backup: Future[Base]) -> bool:
        """Returns False if the call must be repeated later."""
        if backup.exception():
            self._next_backup = time.monotonic() + self._backup_pause
            self._backup_pause = min(2 * self._backup_pause, _MAX_BACKUP_PAUSE_SECONDS)
            with self._retried(_BACKING_UP):
                backup.result()
            return True
        base = backup.result()
        if self._is_restorable() and self._last < base.index:
            return False  # The listing would show a gap until the log has reached the backup.
        with self._retried(_BACKING_UP):
            self._add_base(base)
        return _BACKING_UP not in self._failures

    def _add_base(self, base: Base) -> None:
        previous = self._base
        if previous and previous.end_index >= base.index and previous.end_time > base.end_time:
            base = replace(base, end_index=previous.end_index, end_time=previous.end_time)
        base.store(self._target)
        self._base = base
        self._log(f"{self._target}: stored base backup {base.number} as of entry {base.index}")
        self._backup_pause = _RETRY_SECONDS
        self._is_backup_unreported = True
        self._next_prune = time.monotonic()

    def _is_prune_due(self) -> bool:
        """Also true without a new base backup, which a full target may have no space for."""
        if time.monotonic() < self._next_prune or not self._reader.is_verified:
            return False
        self._next_prune = time.monotonic() + _PRUNE_SECONDS
        return True

    def _prune(self) -> None:
        if self._keep is not None:
            Catalog(self._target).prune(self._keep)

    def _prune_or_log(self) -> None:
        with self._retried("deleting old files"):
            self._prune()

    def _report(self) -> None:
        """Reports progress and gaps to the cluster. The health report warns if this stops."""
        is_working = self._has_stored and not self._failures.keys() & {_READING, _STORING}
        if not self._is_restorable() and (_BACKING_UP in self._failures or self._base is None):
            is_working = False
        if time.monotonic() < self._next_report or not (is_working or self._is_gap_unreported):
            return
        self._next_report = time.monotonic() + _REPORT_SECONDS
        try:
            if self._is_backup_unreported:
                record_backup(self._client)
                self._is_backup_unreported = False
            gap = ["GAP"] if self._is_gap_unreported else []
            self._client.execute_command("KV.BACKUP", "ARCHIVED", *gap)
            self._is_gap_unreported = False
        except redis.RedisError as error:
            self._note_failure("reporting to the cluster", error)
        else:
            self._note_success("reporting to the cluster")
