"""A byte queue on disk."""

import os
import tempfile
import threading
from collections import deque
from typing import IO

from kvcluster.admin.migration.writer import ImportFailed


class Spool:
    """A FIFO of bytes in unnamed temporary files, which are released as they are read.

    Thread-safe. The producer bounds the size by checking `is_full` before it writes.
    """

    def __init__(self, segment_bytes: int = 64 << 20, max_segments: int = 256) -> None:
        self._segment_bytes = segment_bytes
        self._max_segments = max_segments
        self._segments: deque[IO[bytes]] = deque()
        self._read_offset = 0  # In the first segment.
        self._unread_bytes = 0
        self._changed = threading.Condition()

    def is_full(self) -> bool:
        return len(self._segments) >= self._max_segments

    def write(self, data: bytes) -> None:
        with self._changed:
            if not self._segments or self._segments[-1].tell() >= self._segment_bytes:
                self._segments.append(temporary_file())
            append(self._segments[-1], data)
            self._unread_bytes += len(data)
            self._changed.notify()

    def read(self, max_bytes: int, timeout: float) -> bytes:
        """Removes and returns the oldest bytes, or nothing after `timeout` seconds."""
        with self._changed:
            if not self._changed.wait_for(lambda: self._unread_bytes, timeout):
                return b""
            if self._read_offset == self._segments[0].tell():
                self._segments.popleft().close()
                self._read_offset = 0
            size = min(max_bytes, self._unread_bytes)
            data = os.pread(self._segments[0].fileno(), size, self._read_offset)
            self._read_offset += len(data)
            self._unread_bytes -= len(data)
            return data

    def close(self) -> None:
        for segment in self._segments:
            segment.close()


def temporary_file() -> IO[bytes]:
    """Returns an unbuffered file that disappears even if the process is killed."""
    return tempfile.TemporaryFile(buffering=0)


def append(file: IO[bytes], data: bytes) -> None:
    """Writes all of `data` to a temporary file."""
    try:
        while data:
            data = data[file.write(data) :]
    except OSError as error:
        raise ImportFailed(
            f"cannot buffer the source's data in {tempfile.gettempdir()}: {error.strerror}. "
            "Set TMPDIR to a directory with more free space"
        ) from error
