"""Backup files.

A backup is the snapshot stream that nodes send to each other, compressed with Zstandard. It
includes expiry times and client sessions, so a write retried after a restore is still applied once.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO

import zstandard

from kvcluster import _core
from kvcluster.admin.backup_series import newest_backup
from kvcluster.admin.encryption import Read, decrypting
from kvcluster.admin.migration.snapshot import Progress
from kvcluster.admin.storage import Location, is_directory, reading
from kvcluster.native.backup import BackupInfo, backup_info, encode_trailer, restore, verify


class BackupWriter:
    """Verifies a snapshot stream and compresses it into a file."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._check = _core.backup.Check()
        # The default level 3 saves about 5 % of the bytes, but takes three times as long or more.
        self._compressor = zstandard.ZstdCompressor(level=1, write_checksum=True).compressobj()

    def write(self, chunk: bytes) -> None:
        self._check.feed(chunk)
        self._file.write(self._compressor.compress(chunk))

    def finish(self, settings: str) -> BackupInfo:
        """Flushes the output. Raises Corruption if the stream is incomplete or corrupt."""
        info = backup_info(self._check.finish(), settings)
        self._file.write(self._compressor.flush() + encode_trailer(settings))
        return info


def verify_backup(
    source: Location, *, identities: Sequence[str] = (), progress: Progress = lambda *_: None
) -> BackupInfo:
    """Reads a backup and recomputes its checksums. Needs no cluster.

    Args:
        source: A file, `-` for standard input, or a URL such as `s3://bucket/key`. A directory
            that `kvcluster backup` writes to selects its newest backup.
        identities: The age private keys to try if the backup is encrypted.
        progress: Called with the phase, the bytes processed in it, and the total if it is known.

    Raises:
        ValueError: No identity decrypts the backup, or the backups in the directory may belong to
            different clusters.
        Corruption: The file is corrupt, truncated or not a backup.
        StorageError: The file cannot be read, or a newer version wrote it.

    >>> verify_backup("monday.kvbackup").keys  # doctest: +SKIP
    1200
    """
    with open_backup(source, identities, progress) as read:
        return verify(read)


def restore_backup(
    source: Location,
    data_dir: str | os.PathLike[str],
    *,
    node: int = 1,
    min_revision: int = 0,
    resume_ttls: bool = False,
    identities: Sequence[str] = (),
    progress: Progress = lambda *_: None,
) -> BackupInfo:
    """Creates the first data directory of a new cluster from a backup.

    Start one node on this directory and the others on empty ones. The new cluster has its own ID,
    so members of the old cluster cannot join it. A failed restore leaves `data_dir` as it was.
    The new cluster evicts no more than the old one. If that had a password, the first start needs
    a password or `--allow-no-password`.

    Args:
        source: As in `verify_backup`.
        data_dir: The directory to create. It must be empty or missing.
        node: The ID of the node that will use the directory.
        min_revision: Lower bound for the revisions (key version numbers) of new writes. Revisions
            always exceed the backup's index and the Unix time in microseconds at the first start.
        resume_ttls: When the new cluster forms, give each key and hash field the TTL that it had
            left at `BackupInfo.time`. By default, the time since then counts against the TTL.
        identities: As in `verify_backup`.
        progress: As in `verify_backup`.

    Raises:
        ValueError: As in `verify_backup`, or `data_dir` is not empty.
        Corruption: As in `verify_backup`.
        StorageError: As in `verify_backup`, or the disk is full.

    >>> restore_backup("monday.kvbackup", "data/new/node-1")  # doctest: +SKIP
    """
    with open_backup(source, identities, progress) as read:
        return restore(
            read, data_dir, node=node, min_revision=min_revision, resume_ttls=resume_ttls
        )


@contextmanager
def open_backup(source: Location, identities: Sequence[str], progress: Progress) -> Iterator[Read]:
    """Yields a function that reads the decrypted file."""
    if is_directory(source):
        source = newest_backup(source, identities)
    with reading(source) as read_stored, decrypting(read_stored, identities) as read:
        total = Path(source).stat().st_size if Path(source).is_file() else None
        done = 0

        def read_with_progress(size: int) -> bytes:
            nonlocal done
            data = read(size)
            done += len(data)
            progress("Unpacking", done, total)
            return data

        yield read_with_progress
