"""Reading the backup file format: a snapshot stream compressed with Zstandard.

>>> with open("monday.kvbackup", "rb") as file:  # doctest: +SKIP
...     verify(file.read).keys
1200
"""

from __future__ import annotations

import os
import secrets
import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

import zstandard

from kvcluster import _core
from kvcluster.errors import Corruption

READ_BYTES = 1 << 20
_MAGIC = zstandard.FRAME_HEADER
# The magic number, the version and the cluster ID. See docs/internals/format.md.
_SNAPSHOT_PREFIX = struct.Struct("<4sH2x16s")
# The settings follow the snapshot in a frame that Zstandard skips: header, text and checksum.
_TRAILER = struct.Struct("<8s244sI")
_TRAILER_HEADER = struct.pack("<II", 0x184D2A50, _TRAILER.size - 8)

Read = Callable[[int], bytes]


@dataclass(frozen=True, slots=True)
class BackupInfo:
    """Summary of a verified backup. IDs and checksums are hexadecimal.

    Attributes:
        cluster: ID of the source cluster.
        index: Index of the last log entry included.
        term: Term of that entry.
        time: Wall-clock time of that entry.
        keys: Number of keys.
        sessions: Number of exactly-once client sessions.
        size: Uncompressed size in bytes.
        history: Checksum of all entries, as in `Checksums.history`.
        state: Checksum of the state, as in `Checksums.state`.
        records: Checksum of the records alone. A restore to the same feature level preserves it.
        settings: The nodes' own eviction limits, and whether they had a password, as lines of
            `name=value`. It is empty if a node before version 0.9.0 provided the data.
    """

    cluster: str
    index: int
    term: int
    time: datetime
    keys: int
    sessions: int
    size: int
    history: str
    state: str
    records: str
    settings: str = ""


def backup_info(summary: _core.backup.Summary, settings: str) -> BackupInfo:
    """Converts a native summary."""
    return BackupInfo(
        cluster=summary.cluster_id.hex(),
        index=summary.applied.index,
        term=summary.applied.term,
        time=datetime.fromtimestamp(summary.wall_ms / 1000, UTC),
        keys=summary.keys,
        sessions=summary.sessions,
        size=summary.size,
        history=summary.history.hex(),
        state=summary.state.hex(),
        records=summary.records.hex(),
        settings=settings,
    )


def encode_trailer(settings: str) -> bytes:
    """Returns the end of a backup file that records `settings`."""
    text = settings.encode()
    return _TRAILER.pack(_TRAILER_HEADER, text, zlib.crc32(text)) if text else b""


def _decode_trailer(tail: bytes) -> str:
    header, text, checksum = _TRAILER.unpack(tail.rjust(_TRAILER.size))
    text = text.rstrip(b"\0")
    is_intact = bool(text) and zlib.crc32(text) == checksum
    if is_intact and header == _TRAILER_HEADER:
        return str(text.decode())
    if is_intact or _TRAILER_HEADER in tail:
        raise Corruption("the file is truncated, or its settings are corrupt")
    return ""


def unix_millis(time: datetime) -> int:
    """Converts a time to the resolution of the log, rounding down."""
    return round(time.timestamp() * 1e6) // 1000


def verify(read: Read, sink: Callable[[bytes], object] = lambda data: None) -> BackupInfo:
    """Reads a backup, recomputes its checksums and passes the decompressed stream to `sink`.

    Raises:
        Corruption: The input is corrupt, truncated or not a backup.
        StorageError: A newer version wrote the backup.
    """
    check = _core.backup.Check()
    tail = b""

    def read_with_tail(size: int) -> bytes:
        nonlocal tail
        data = read(size)
        tail = (tail + data[-_TRAILER.size :])[-_TRAILER.size :]
        return data

    for data in decompress(read_with_tail):
        check.feed(data)
        sink(data)
    if not check.complete:
        raise Corruption("the file is truncated")
    return backup_info(check.finish(), _decode_trailer(tail))


def read_cluster(read: Read) -> str:
    """Returns the cluster ID in the header of a backup, without reading or verifying the rest.

    Raises:
        Corruption: The input does not begin like a backup of format 4.
    """
    prefix = next(decompress(read, _SNAPSHOT_PREFIX.size), b"")
    if len(prefix) == _SNAPSHOT_PREFIX.size:
        magic, version, cluster = _SNAPSHOT_PREFIX.unpack(prefix)
        if (magic, version) == (b"KVSN", 4):
            return bytes(cluster).hex()
    raise Corruption("the file is not a kvcluster backup of format 4")


def restore(
    read: Read,
    data_dir: str | os.PathLike[str],
    *,
    node: int = 1,
    min_revision: int = 0,
    resume_ttls: bool = False,
) -> BackupInfo:
    """Creates the data directory of a new cluster's first node from a backup.

    See `kvcluster.admin.restore_backup` for the arguments and errors.
    """
    with new_directory(data_dir, node, min_revision) as directory:
        info = verify(read, directory.feed)
        directory.keep_settings(info.settings)
        if resume_ttls:
            directory.resume_ttls(unix_millis(info.time))
        directory.finish()
    return info


@contextmanager
def new_directory(
    data_dir: str | os.PathLike[str], node: int, min_revision: int
) -> Iterator[_core.backup.Restore]:
    """Creates a data directory, and discards it unless the block calls `finish`."""
    restore = _core.backup.Restore(os.fspath(data_dir), node, secrets.token_bytes(16), min_revision)
    try:
        yield restore
    finally:
        restore.abandon()


def decompress(read: Read, chunk_bytes: int = READ_BYTES) -> Iterator[bytes]:
    """Yields the contents of a Zstandard file in chunks. Raises `Corruption` if it is invalid."""
    header = b""
    while len(header) < len(_MAGIC) and (data := read(len(_MAGIC) - len(header))):
        header += data
    if header in (b"REDI", b"VALK"):
        raise Corruption(
            "the file is an RDB file instead of a backup. Use kvcluster import or restore --replace"
        )
    if header != _MAGIC:
        raise Corruption("the file is not a kvcluster backup" if header else "the file is empty")
    file = _TerminatedFile(header, read)
    stream = zstandard.ZstdDecompressor().stream_reader(file, read_across_frames=True)
    try:
        while data := stream.read(chunk_bytes):
            yield data
    except zstandard.ZstdError as error:
        problem = "truncated" if file.at_end else f"corrupt ({error})"
        raise Corruption(f"the file is {problem}") from error


class _TerminatedFile:
    """Yields `header`, the rest of the file, and an empty frame.

    zstandard silently accepts a truncated frame. The extra frame turns that into an error.
    """

    def __init__(self, header: bytes, read: Read) -> None:
        self._header = header
        self._read = read
        self.at_end = False

    def read(self, size: int = READ_BYTES, /) -> bytes:
        header, self._header = self._header, b""
        if data := header or self._read(size):
            return data
        was_at_end, self.at_end = self.at_end, True
        return b"" if was_at_end else zstandard.compress(b"")
