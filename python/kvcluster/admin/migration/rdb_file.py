"""Imports an RDB file."""

import os
import secrets
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from kvcluster.admin.migration.snapshot import (
    CHUNK_BYTES,
    Progress,
    RdbReport,
    check_snapshot,
    load_snapshot,
)
from kvcluster.admin.migration.writer import OTHER_SOURCE, BatchWriter, Existing, ImportFailed
from kvcluster.admin.storage import Location, reading
from kvcluster.client import Client

_CHECKSUM_BYTES = 8


def check_rdb(source: Location, *, progress: Progress | None = None) -> RdbReport:
    """Verifies an RDB file, and reports what a cluster with default limits would import.

    Raises:
        ImportFailed: The file is corrupt, or its format is unknown.
        StorageError: The file cannot be read.
    """
    with _seekable(source, progress) as file:
        return check_snapshot(file, progress, keep_expired=False)


def import_rdb(
    client: Client,
    source: Location,
    *,
    existing: Existing = "refuse",
    skip_unsupported: bool = False,
    progress: Progress | None = None,
) -> RdbReport:
    """Imports an RDB file of Redis or Valkey. The whole file is verified before the first write.

    Calling it again after an interruption starts over, provided that the cluster holds nothing but
    a part of the same file.

    Args:
        client: A client of the cluster. Its timeout should allow for a failover.
        source: A file, `-` for standard input, or a URL such as `s3://bucket/key`. Anything but a
            regular file is first copied to the temporary directory.
        existing: For a cluster that has keys, `replace` deletes all keys and function libraries,
            and `merge` overwrites only those that the file has.
        skip_unsupported: Leave out the keys that the cluster cannot hold, instead of failing.
        progress: Called with the phase, the bytes processed and the total.

    Raises:
        ImportFailed: The file is corrupt or does not fit, or the cluster is not empty.
        StorageError: The file cannot be read, or the cluster's quota is exceeded.

    >>> import_rdb(client, "dump.rdb").keys  # doctest: +SKIP
    1200
    """
    writer = BatchWriter(client)
    limit = writer.max_request_bytes
    with _seekable(source, progress) as file:
        report = check_snapshot(file, progress, max_request_bytes=limit, keep_expired=False)
        if not skip_unsupported:
            report.require_fit()
        _begin(writer, _identity(file), existing)
        report = load_snapshot(
            file, writer, report, merge=existing == "merge", progress=progress, keep_expired=False
        )
    writer.finish()
    return report


def _identity(file: IO[bytes]) -> bytes:
    """Returns the prefix of this file's positions."""
    offset = file.seek(-_CHECKSUM_BYTES, os.SEEK_END)
    return f"file {offset} {file.read().hex()} ".encode()


def _begin(writer: BatchWriter, identity: bytes, existing: Existing) -> None:
    position = identity + secrets.token_hex(8).encode()
    record = writer.record()
    is_retry = record is not None and record.position.startswith(identity)
    if record and is_retry and existing == "refuse":
        writer.resume(record)
        writer.restart(position)
    elif record and not is_retry and record.state == "active" and existing != "replace":
        raise ImportFailed(OTHER_SOURCE)
    else:
        writer.begin(position, existing)


@contextmanager
def _seekable(source: Location, progress: Progress | None) -> Iterator[IO[bytes]]:
    if Path(source).is_file():
        with Path(source).open("rb") as file:
            yield file
        return
    with tempfile.TemporaryFile() as copy:
        with reading(source) as read:
            while chunk := read(CHUNK_BYTES):
                copy.write(chunk)
                if progress is not None:
                    progress("Receiving", copy.tell(), None)
        yield copy
