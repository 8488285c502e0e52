"""Imports from a running Redis or Valkey server by attaching to it as a replica."""

import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from typing import IO

from kvcluster.admin.migration.command_stream import CommandStream
from kvcluster.admin.migration.receiver import Receiver
from kvcluster.admin.migration.snapshot import (
    ALL_DATABASES,
    CHUNK_BYTES,
    Databases,
    Progress,
    RdbReport,
    check_snapshot,
    describe_databases,
    load_snapshot,
)
from kvcluster.admin.migration.source import (
    Link,
    LinkLost,
    Position,
    RedisSource,
    SourceUnavailable,
    reconnect,
)
from kvcluster.admin.migration.spool import append, temporary_file
from kvcluster.admin.migration.writer import (
    NOT_EMPTY,
    OTHER_SOURCE,
    BatchWriter,
    Existing,
    ImportFailed,
    ImportRecord,
)
from kvcluster.client.sync import Client

_MAX_SNAPSHOT_ATTEMPTS = 5
_SNAPSHOT = b"snapshot "  # The prefix of positions within a snapshot.
_REMEDIES: dict[str | None, str] = {
    "IMPORTREJECTED": "Stop using that command, and then start over with --replace.",
    "IMPORTFAILED": "The next transaction may be partly applied. Start over with --replace.",
}
_WAITING = "Waiting for the source"


@dataclass(frozen=True)
class FollowStatus:
    """The state of an import that follows its source.

    Attributes:
        offset: The replication offset up to which all writes are durable in the cluster.
        lag_bytes: The amount of the stream that was received but is not applied yet.
        problem: The reason why the source may have more writes than were received, or None.
        other_writes: In the final status, whether other clients have written to the cluster.
    """

    offset: int
    lag_bytes: int
    problem: str | None
    other_writes: bool = False


def _ignore(*_: object) -> None:
    pass


def check_redis(
    source: RedisSource, *, databases: Databases = ALL_DATABASES, progress: Progress = _ignore
) -> RdbReport:
    """Like `check_file`, for a snapshot of a running server."""
    describe_databases(databases)
    with _one_snapshot(source, progress) as (_, file):
        return check_snapshot(file, progress, keep_expired=False, databases=databases)


class RedisImport:
    """An import from a running server. The snapshot and the backlog are buffered in `TMPDIR`.

    The options are those of `import_file`. Methods raise `ImportFailed` and the client's errors.

    >>> RedisImport(client, RedisSource.from_url("redis://old")).copy().keys  # doctest: +SKIP
    1200
    """

    def __init__(
        self,
        client: Client,
        source: RedisSource,
        *,
        existing: Existing = "refuse",
        databases: Databases = ALL_DATABASES,
        skip_unsupported: bool = False,
        progress: Progress = _ignore,
    ) -> None:
        self._client = client
        self._source = source
        self._existing = existing
        self._databases = databases
        self._selection = describe_databases(databases)
        self._skip_unsupported = skip_unsupported
        self._progress = progress
        self._writer = BatchWriter(client)
        self._token = secrets.token_hex(8).encode()  # Fences off other importers.

    def copy(self) -> RdbReport:
        """Imports one snapshot."""
        self._find_unfinished_import()
        with _one_snapshot(self._source, self._progress) as (start, file):
            self._require_same_history(start)
            report = self._load(file, keep_expired=False)
        self._writer.require_room()
        self._writer.finish()
        return report

    def follow(
        self,
        stop: threading.Event,
        *,
        on_snapshot: Callable[[RdbReport], object] = _ignore,
        on_status: Callable[[FollowStatus], object] = _ignore,
    ) -> FollowStatus:
        """Imports a snapshot or resumes an unfinished import, and then applies the source's writes.

        Once `stop` is set, this applies the writes that the source has accepted so far and returns.
        The import stays resumable until `finish_import` is called. If the source's backlog no
        longer reaches back far enough, a new snapshot replaces the imported data.
        """
        self._find_unfinished_import()
        connect = Link.attach  # The first attempt fails fast, because the address may be wrong.
        try:
            for _ in range(_MAX_SNAPSHOT_ATTEMPTS):
                link, start = connect(self._source, self._position, self._report_waiting)
                connect = reconnect
                try:
                    with closing(link), self._synchronized(link, start, on_snapshot) as receiver:
                        return self._apply_stream(receiver, stop, on_status)
                except LinkLost as error:
                    cause = error
            raise ImportFailed(
                f"replication started over {_MAX_SNAPSHOT_ATTEMPTS} times: {cause}. Check the "
                "source's log, and raise its repl-backlog-size and client-output-buffer-limit"
            )
        except BaseException as error:
            self._note_outcome(error)
            raise

    @property
    def _position(self) -> Position | None:
        return Position.decode(self._writer.position)

    def _note_outcome(self, error: BaseException) -> None:
        if position := self._position:
            error.add_note(f"The source's writes are imported up to offset {position.offset}.")
            if isinstance(error, ImportFailed) and error.status_code in _REMEDIES:
                error.add_note(_REMEDIES[error.status_code])
            elif isinstance(error, SourceUnavailable) or not isinstance(error, ImportFailed):
                error.add_note("To resume, run the import again within an hour.")
        elif not self._writer.position and "Nothing was imported" not in str(error):
            error.add_note("Nothing was imported.")

    def _report_waiting(self) -> None:
        self._progress(_WAITING, 0, None)

    def _find_unfinished_import(self) -> None:
        """Adopts an unfinished import, or fails before the source has to produce a snapshot."""
        record = self._writer.record()
        if self._existing == "replace":
            return
        has_keys = bool(self._client.info("keyspace"))
        if record is None or (record.other_writes and not has_keys):  # A client ran FLUSHALL.
            if has_keys and self._existing == "refuse":
                raise ImportFailed(NOT_EMPTY)
        elif record.position.startswith(_SNAPSHOT) or Position.decode(record.position):
            self._writer.resume(record)
            if self._position and not record.position.endswith(b" " + self._selection):
                raise ImportFailed(
                    "the unfinished import has a different selection of databases. Resume it with "
                    "the same --databases, or start over with --replace"
                )
            if self._position and record.other_writes and self._existing != "merge":
                raise ImportFailed(
                    "other clients have written to the cluster, and resuming could overwrite their "
                    "data. If you have switched, run `kvcluster import --finish`. Otherwise, "
                    "resume with --merge, or delete all keys and start over with --replace"
                )
        else:
            raise ImportFailed(OTHER_SOURCE)

    def _require_same_history(self, start: Position) -> None:
        """If the source has lost its data, a reload would destroy the only remaining copy."""
        if (position := self._position) and position.replication_id != start.replication_id:
            raise ImportFailed(
                f"{self._source} cannot continue the unfinished import, because it was restarted "
                "or is a different server. Keep the keys with `kvcluster import --finish`, "
                "or delete them and start over with --replace"
            )

    @contextmanager
    def _synchronized(
        self, link: Link, start: Position, on_snapshot: Callable[[RdbReport], object]
    ) -> Iterator[Receiver]:
        """Brings the cluster to `start`, and receives the stream from there."""
        with temporary_file() as file:
            if link.has_snapshot:
                self._require_same_history(start)
                _download(link, file, self._progress)
            with closing(Receiver(link, start)) as receiver:
                if link.has_snapshot:
                    report = self._load(file, keep_expired=True)
                    file.close()
                    start = replace(start, database=int(report.aux.get(b"repl-stream-db", 0)))
                self._commit(b"", start, receiver)
                if link.has_snapshot:
                    on_snapshot(report)
                yield receiver

    def _load(self, file: IO[bytes], *, keep_expired: bool) -> RdbReport:
        writer, progress = self._writer, self._progress
        limit = writer.max_request_bytes
        report = check_snapshot(
            file,
            progress,
            max_request_bytes=limit,
            keep_expired=keep_expired,
            databases=self._databases,
        )
        if not self._skip_unsupported:
            report.require_fit()
        if self._existing == "replace":
            report.require_keys(self._databases)
        self._begin()
        merge = self._existing == "merge"
        return load_snapshot(
            file,
            writer,
            report,
            merge=merge,
            progress=progress,
            keep_expired=keep_expired,
            databases=self._databases,
        )

    def _begin(self) -> None:
        position = _SNAPSHOT + secrets.token_hex(8).encode()
        if not self._writer.position:
            self._writer.begin(position, self._existing)
            return
        try:
            self._writer.restart(position)
        except ImportFailed as error:
            if error.status_code != "IMPORTNOTEMPTY":
                raise
            raise ImportFailed(
                "the unfinished import needs a new snapshot, but the cluster also has data from "
                "other clients. Use --replace to delete all keys. Alternatively, run `kvcluster "
                "import --finish` and import with --merge, which keeps keys that the source deleted"
            ) from error

    def _apply_stream(
        self, receiver: Receiver, stop: threading.Event, on_status: Callable[[FollowStatus], object]
    ) -> FollowStatus:
        start, record = self._position, self._writer.record()
        assert start is not None
        stream = CommandStream(
            start,
            self._writer.max_request_bytes,
            databases=self._databases,
            merged=record is not None and (record.merged or record.other_writes),
            skip_unsupported=self._skip_unsupported,
        )
        batch_bytes = min(CHUNK_BYTES, self._writer.max_request_bytes // 4)

        def status() -> FollowStatus:
            lag_bytes = receiver.received.offset - stream.offset
            return FollowStatus(stream.offset, lag_bytes, receiver.link_error)

        def apply_batch() -> None:
            on_status(status())
            commands = stream.feed(receiver.read(batch_bytes))
            if stream.offset > receiver.applied_offset:
                end = Position(receiver.received.replication_id, stream.offset, stream.database)
                self._commit(commands, end, receiver)

        while not stop.is_set():
            apply_batch()
        source_offset, problem = self._source.current_offset()
        end_offset = max(source_offset, receiver.received.offset)
        while stream.fed_offset < end_offset:
            apply_batch()
        record = self._writer.record()
        other_writes = record is not None and record.other_writes
        return replace(status(), problem=problem or receiver.link_error, other_writes=other_writes)

    def _commit(self, commands: bytes, position: Position, receiver: Receiver) -> None:
        self._writer.write(commands, b" ".join((position.encode(), self._token, self._selection)))
        receiver.applied_offset = position.offset


@contextmanager
def _one_snapshot(source: RedisSource, progress: Progress) -> Iterator[tuple[Position, IO[bytes]]]:
    with temporary_file() as file:
        link, start = Link.attach(source, None, lambda: progress(_WAITING, 0, None))
        try:
            _download(link, file, progress)
        except ImportFailed as error:
            error.add_note("Nothing was imported.")
            raise
        finally:
            link.close()
        yield start, file


def _download(link: Link, file: IO[bytes], progress: Progress) -> None:
    try:
        size, chunks = link.snapshot()
        for chunk in chunks:
            append(file, chunk)
            progress("Receiving", file.tell(), size)
    except LinkLost as error:
        raise LinkLost(f"the snapshot ended at offset {file.tell()}: {error}") from error


def finish_import(client: Client) -> ImportRecord | None:
    """Ends the unfinished import, so that the cluster reclaims expired keys again.

    Stop the importer first. The import cannot be resumed afterward. Returns its final record, or
    None if there was no import.
    """
    writer = BatchWriter(client)
    if record := writer.record():
        writer.resume(record)
        # Ending any other import gives it up, and a cache must then be able to evict again.
        if Position.decode(record.position) and not record.error:
            writer.require_room()
        try:
            writer.finish()
        except ImportFailed as error:
            raise ImportFailed("an importer is still writing. Stop it first") from error
    return record
