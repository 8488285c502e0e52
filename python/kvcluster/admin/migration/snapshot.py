"""Checks and loads an RDB snapshot. A first pass verifies all of it before anything is written."""

import os
import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import MappingProxyType
from typing import IO, TypeAlias

from kvcluster import _core
from kvcluster.admin.migration.writer import Batch, BatchWriter, ImportFailed
from kvcluster.errors import Corruption, StorageError

Progress: TypeAlias = Callable[[str, int, int | None], object]
"""Receives the name of a phase, the bytes processed so far, and the total if it is known."""

Databases: TypeAlias = Mapping[int, int]
"""The databases to import, each with its number in the cluster. An empty map selects all."""

ALL_DATABASES: Databases = MappingProxyType({})
DATABASE_COUNT = 16
CHUNK_BYTES = 256 << 10
# The batches that are in flight together. They share a round trip and a disk sync.
_WINDOW_BATCHES = 32
_WINDOW_BYTES = 4 << 20


@dataclass(frozen=True)
class Omission:
    """The data that an import leaves out for one reason, with the names of up to 10 keys."""

    reason: str
    count: int
    examples: Sequence[bytes]

    def __str__(self) -> str:
        if not self.examples:
            return self.reason
        names = ", ".join(repr(key)[1:] for key in self.examples)
        more = self.count - len(self.examples)
        return f"{self.reason}: {names}" + (f" and {more:,} more" if more else "")


@dataclass(frozen=True)
class RdbReport:
    """The contents of an RDB snapshot.

    Attributes:
        databases: The number of importable keys in each database.
        expired_keys: The number of keys that are left out because they have expired.
        libraries: The number of function libraries.
        aux: The properties of the file, such as `redis-ver`.
        unsupported: The keys that the cluster cannot hold.
        skipped_metadata: Other data that is left out, such as the search indexes of a module.
        size: The size of the snapshot in bytes.
        replaced_keys: The number of the cluster's keys that a merge has overwritten.
        warnings: The reasons why the source may lack writes.
    """

    databases: Mapping[int, int] = field(default_factory=dict)
    expired_keys: int = 0
    libraries: int = 0
    aux: Mapping[bytes, bytes] = field(default_factory=dict)
    unsupported: Sequence[Omission] = ()
    skipped_metadata: Sequence[Omission] = ()
    size: int = 0
    replaced_keys: int = 0
    warnings: Sequence[str] = ()

    @property
    def keys(self) -> int:
        """The number of importable keys."""
        return sum(self.databases.values())

    def require_fit(self) -> None:
        """Raises `ImportFailed` if the cluster cannot hold every key."""
        if self.unsupported:
            rows = "".join(f"  {omission}\n" for omission in self.unsupported)
            raise ImportFailed(
                f"the cluster cannot hold these keys:\n{rows}Nothing was imported. Change them in "
                "the source, or import the other keys with `kvcluster import --skip-unsupported`"
            )

    def require_keys(self, databases: Databases) -> None:
        """Raises `ImportFailed` if the selected databases are empty, which suggests a typo."""
        if databases and not self.keys:
            raise ImportFailed(
                "the selected databases have no keys, so --replace would only empty the cluster. "
                "Nothing was changed. Run --dry-run without --databases to list the databases"
            )


def describe_databases(databases: Databases) -> bytes:
    """Returns a word that identifies the selection. Raises `ValueError` if it is invalid."""
    targets = set(databases.values())
    if len(targets) < len(databases):
        raise ValueError("each imported database needs its own target. Import them one at a time")
    if not targets <= set(range(DATABASE_COUNT)) or min(databases, default=0) < 0:
        raise ValueError(f"a target database must be 0 to {DATABASE_COUNT - 1}. Use SOURCE:TARGET")
    return b",".join(b"%d:%d" % pair for pair in sorted(databases.items())) or b"all"


def check_snapshot(
    file: IO[bytes],
    progress: Progress | None = None,
    *,
    max_request_bytes: int = _core.migrate.DEFAULT_MAX_REQUEST_BYTES,
    keep_expired: bool = True,
    databases: Databases = ALL_DATABASES,
) -> RdbReport:
    """Reads a whole snapshot. Raises `ImportFailed` if it is corrupt or its format is unknown."""
    try:
        return _convert(
            file, None, progress, max_request_bytes, databases, keep_expired=keep_expired
        )
    except (Corruption, StorageError) as error:
        raise ImportFailed(f"{str(error).rstrip('.')}. Nothing was imported") from error


def load_snapshot(
    file: IO[bytes],
    writer: BatchWriter,
    report: RdbReport,
    *,
    merge: bool,
    progress: Progress | None = None,
    keep_expired: bool = True,
    databases: Databases = ALL_DATABASES,
) -> RdbReport:
    """Writes a checked snapshot. Each position is the writer's initial position and a number.

    Any exception gets a note that states how many keys were imported.
    """
    window = _Window(writer)
    try:
        loaded = _convert(
            file,
            window.add,
            progress,
            writer.max_request_bytes,
            databases,
            keep_expired=keep_expired,
            overwrite=merge,
        )
        window.flush()
    except BaseException as error:
        error.add_note(
            "The import is incomplete. The cluster has at least "
            f"{window.keys:,} of {report.keys:,} keys, and possibly a part of the next one."
        )
        raise
    record = writer.record() if merge else None
    return replace(
        report,
        databases=loaded.databases,
        expired_keys=loaded.expired_keys,
        replaced_keys=record.deleted_keys if record else 0,
    )


class _Window:
    """Collects batches and writes them together."""

    def __init__(self, writer: BatchWriter) -> None:
        self._writer = writer
        self._prefix = writer.position
        self._sequence = 0
        self._batches: list[Batch] = []
        self._keys_at = {writer.position: 0}

    @property
    def keys(self) -> int:
        """The number of keys that are known to be complete in the cluster."""
        return self._keys_at[self._writer.position]

    def add(self, commands: bytes, keys: int) -> None:
        self._sequence += 1
        position = b"%b %d" % (self._prefix, self._sequence)
        self._batches.append(Batch(commands, position))
        self._keys_at[position] = keys
        size = sum(len(batch.commands) for batch in self._batches)
        if len(self._batches) >= _WINDOW_BATCHES or size >= _WINDOW_BYTES:
            self.flush()

    def flush(self) -> None:
        self._writer.write_all(self._batches)
        self._batches = []
        self._keys_at = {self._writer.position: self.keys}


def _convert(
    file: IO[bytes],
    sink: Callable[[bytes, int], None] | None,
    progress: Progress | None,
    max_request_bytes: int,
    databases: Databases,
    *,
    keep_expired: bool,
    overwrite: bool = False,
) -> RdbReport:
    size = file.seek(0, os.SEEK_END)
    file.seek(0)

    def read() -> bytes:
        chunk = file.read(CHUNK_BYTES)
        if progress is not None:
            progress("Importing" if sink else "Checking", file.tell(), size)
        return chunk

    now_ms = None if keep_expired else time.time_ns() // 1_000_000
    report = _core.migrate.convert_rdb(
        read,
        size,
        sink,
        max_request_bytes=max_request_bytes,
        overwrite=overwrite,
        now_ms=now_ms,
        databases=dict(databases),
    )
    # `redis-cli --rdb -` cannot truncate its output, which ends with the transfer's delimiter.
    file.seek(report.size)
    has_delimiter = re.fullmatch(rb"[0-9a-f]{40}", file.read(41))
    return RdbReport(
        databases=report.keys_by_database,
        expired_keys=report.expired_keys,
        libraries=report.libraries,
        aux=report.aux_fields,
        unsupported=[Omission(*row) for row in report.unsupported],
        skipped_metadata=[Omission(*row) for row in report.skipped_metadata],
        size=size if has_delimiter else report.size,
    )
