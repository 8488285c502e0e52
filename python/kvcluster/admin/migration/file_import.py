"""Imports an RDB file, or the result of an append-only file."""

import os
import secrets
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO

from kvcluster import _core
from kvcluster.admin.migration.append_only import find_files, starts_with_commands
from kvcluster.admin.migration.private_node import write_snapshot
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
from kvcluster.admin.migration.writer import OTHER_SOURCE, BatchWriter, Existing, ImportFailed
from kvcluster.admin.storage import Location, reading
from kvcluster.client.sync import Client

_CHECKSUM_BYTES = 8
_LONE_BASE = (
    "this is the base of an append-only file, which lacks all writes since the last rewrite. To "
    "get them, import the whole appendonlydir with --replace"
)


@dataclass(frozen=True)
class _Snapshot:
    """A verified RDB file, and the databases to take from it."""

    file: IO[bytes]
    report: RdbReport
    databases: Databases
    identity: bytes  # The prefix of the import's positions.


def check_file(
    source: Location, *, databases: Databases = ALL_DATABASES, progress: Progress = lambda *_: None
) -> RdbReport:
    """Verifies a source of `import_file`, and reports what a default cluster would import.

    Raises:
        ImportFailed: The file is corrupt, or its format is unknown.
        StorageError: The file cannot be read.
    """
    limit = _core.migrate.DEFAULT_MAX_REQUEST_BYTES
    with _verified(source, limit, databases, progress, skip_unsupported=True) as snapshot:
        return snapshot.report


def import_file(
    client: Client,
    source: Location,
    *,
    existing: Existing = "refuse",
    databases: Databases = ALL_DATABASES,
    skip_unsupported: bool = False,
    progress: Progress = lambda *_: None,
) -> RdbReport:
    """Imports an RDB or append-only file of Redis or Valkey, after verifying all of it.

    Calling it again after an interruption starts over, provided that the cluster holds nothing but
    a part of the same file.

    Args:
        client: A client of the cluster. Its timeout should allow for a failover.
        source: A file, an `appendonlydir` or its manifest, `-` for standard input, or the URL of a
            file, such as `s3://bucket/key`. A pipe or URL is first copied to `TMPDIR`. An
            append-only file is first replayed there.
        existing: For a cluster that has keys, `replace` deletes all keys and function libraries,
            and `merge` overwrites only those that the file has.
        databases: The databases to import, each with its number in the cluster. The default is all.
        skip_unsupported: Leave out the keys that the cluster cannot hold, instead of failing.
        progress: Called with the phase, the bytes processed and the total.

    Raises:
        ImportFailed: The file is corrupt or does not fit, or the cluster is not empty.
        StorageError: The file cannot be read, or the cluster's quota is exceeded.
        ValueError: `databases` is invalid.

    >>> import_file(client, "dump.rdb").keys  # doctest: +SKIP
    1200
    """
    writer = BatchWriter(client)
    limit = writer.max_request_bytes
    with _verified(source, limit, databases, progress, skip_unsupported=skip_unsupported) as found:
        if not skip_unsupported:
            found.report.require_fit()
        if existing == "replace":
            found.report.require_keys(databases)
        _begin(writer, found.identity, existing)
        report = load_snapshot(
            found.file,
            writer,
            found.report,
            merge=existing == "merge",
            progress=progress,
            keep_expired=False,
            databases=found.databases,
        )
    writer.require_room()
    writer.finish()
    return report


@contextmanager
def _verified(
    source: Location,
    limit: int,
    databases: Databases,
    progress: Progress,
    *,
    skip_unsupported: bool,
) -> Iterator[_Snapshot]:
    def check(file: IO[bytes], selected: Databases) -> RdbReport:
        return check_snapshot(
            file, progress, max_request_bytes=limit, keep_expired=False, databases=selected
        )

    selection = describe_databases(databases)
    with ExitStack() as stack:
        path = stack.enter_context(_local(source, progress))
        paths = find_files(path)
        identity = b"file %s %s " % (_fingerprint(paths), selection)
        file = stack.enter_context(paths[0].open("rb"))
        if paths == [path] and not starts_with_commands(file):
            report = check(file, databases)
            if report.size == path.stat().st_size:
                if report.aux.get(b"aof-base") == b"1" or path.name.endswith(".base.rdb"):
                    report = replace(report, warnings=[_LONE_BASE])
                yield _Snapshot(file, report, databases, identity)
                return
        result = stack.enter_context(tempfile.TemporaryFile())
        try:
            replayed = write_snapshot(
                paths, result, progress, databases, skip_unsupported=skip_unsupported
            )
        except ImportFailed as error:
            if "Nothing was imported" not in str(error):
                error.add_note("Nothing was imported.")
            raise
        if paths == [path] and path.name.endswith(".base.aof"):
            replayed = replace(replayed, warnings=[*replayed.warnings, _LONE_BASE])
        report = check(result, ALL_DATABASES)
        report = replace(
            report,
            aux=replayed.aux,
            unsupported=[*replayed.unsupported, *report.unsupported],
            skipped_metadata=replayed.skipped_metadata,
            warnings=replayed.warnings,
        )
        yield _Snapshot(result, report, ALL_DATABASES, identity)


def _fingerprint(paths: list[Path]) -> bytes:
    """Returns the total size and the last bytes, which are the checksum in an RDB file."""
    with paths[-1].open("rb") as file:
        file.seek(max(file.seek(0, os.SEEK_END) - _CHECKSUM_BYTES, 0))
        return f"{sum(path.stat().st_size for path in paths)} {file.read().hex()}".encode()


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
def _local(source: Location, progress: Progress) -> Iterator[Path]:
    if Path(source).is_file() or Path(source).is_dir():
        yield Path(source)
        return
    with tempfile.TemporaryDirectory(prefix="kvcluster-import-") as scratch:
        copy = Path(scratch, Path(source).name)  # The name shows whether the file is only a part.
        if copy.suffix == ".manifest":
            raise ImportFailed(f"{source} is not a local file. Download the whole appendonlydir")
        with copy.open("wb") as file, reading(source) as read:
            while chunk := read(CHUNK_BYTES):
                file.write(chunk)
                progress("Receiving", file.tell(), None)
        yield copy
