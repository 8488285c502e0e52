"""The quota and the volume that a cache needs. Its data often takes more space than in Redis."""

import math
import re
from collections.abc import Iterable
from pathlib import Path

MIB = 2**20
# The defaults of --min-free-disk-bytes and --wal-segment-bytes.
RESERVED_BYTES = (64 + 64) * MIB
# A value of 1.4 kB can have a page to itself, so the checkpoint file takes up to 3 times the data.
# The disk budget (cpp/node/quota.cpp) needs 3.125 times that file and a margin, which makes 10. A
# dump and its successor take 2 more, and so do the checkpoints in progress.
DISK_BYTES_PER_DATA_BYTE = 14
HEADER_BYTES = 256  # Only the version and the word size precede a dump's ctime and used-mem.
_HEADROOM_DIVISOR = 32  # kHeadroomDivisor in cpp/replica/writes/evictor.cpp
_GROWTH = 1.25  # Without room to grow, the first writes would evict keys.
_FULL = 0.9  # A Redis that evicts stays at maxmemory, less the keys that have just expired.


def space_mib(maxmemory: int) -> int:
    return RESERVED_BYTES // MIB + DISK_BYTES_PER_DATA_BYTE * math.ceil(maxmemory / MIB)


def volume_mib(maxmemory: int, file_bytes: int = 0) -> int:
    """A file system keeps up to an eighth of a volume for itself."""
    return (space_mib(maxmemory) + file_bytes // MIB + 1) * 8 // 7


def maxmemory_mib(data_bytes: int) -> int:
    """Returns a maxmemory that keeps all keys."""
    return math.ceil(data_bytes * _GROWTH / MIB)


def would_evict(data_bytes: int, quota: int, policy: str) -> bool:
    return policy != "noeviction" and 0 < quota - quota // _HEADROOM_DIVISOR < data_bytes


def was_full(used_memory: int, maxmemory: int) -> bool:
    return used_memory >= _FULL * maxmemory


def read_used_memory(files: Iterable[Path]) -> int:
    """Returns the memory that Redis used when it wrote its newest snapshot, or 0 if unknown."""
    for path in sorted(files, key=lambda path: path.stat().st_mtime, reverse=True):
        with path.open("rb") as file:
            header = file.read(HEADER_BYTES)
        # A number above 31 bits is stored as a string.
        if field := re.search(rb"(?s)\xfa\x08used-mem(?:\xc2(.{4})|.(\d+))", header):
            return int.from_bytes(field[1], "little") if field[1] else int(field[2])
    return 0
