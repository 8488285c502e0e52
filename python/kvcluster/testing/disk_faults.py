"""Disk fault injection through LD_PRELOAD, without root or support in the node.

The preloaded library intercepts libc calls that modify files under one directory. It reads its
instructions from a shared memory-mapped file, so changes take effect immediately. It cannot lose
unsynced writes, which the simulator covers, or alter reads.
"""

from __future__ import annotations

import mmap
import os
import signal
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, IntFlag
from errno import EDQUOT, EIO, ENOSPC
from pathlib import Path

from kvcluster.native.binaries import find_library

LIBRARY = "libkvcluster_disk_fault.so"
_DIRECTORY_VARIABLE = "KVCLUSTER_DISK_FAULT_DIRECTORY"
_CONTROL_VARIABLE = "KVCLUSTER_DISK_FAULT_CONTROL"
_ORDER_SUFFIX = ".order"
_VERSION = 2
_PATTERN_BYTES = 256
_CONTROL_BYTES = 4096
_UNLIMITED = 2**64 - 1
# Exit codes of kvstore.
EXIT_STORAGE = 3
EXIT_DISK_FULL = 5


class Operation(IntFlag):
    """Kinds of disk operation. A write with O_DSYNC also counts as a sync."""

    WRITE = 1
    SYNC = 2
    DIRECTORY_SYNC = 4
    RENAME = 8
    REMOVE = 16
    RESIZE = 32
    ANY = 63


class When(Enum):
    """The point in an operation at which to crash. `TORN` stores the first half of a write."""

    BEFORE = 1
    TORN = 2
    AFTER = 3


class _Word(Enum):
    """Position of a word in the control file. Must match cpp/testing/faults/disk_control.hpp."""

    VERSION = 0
    WRITE_DELAY_US = 1
    SYNC_DELAY_US = 2
    HANG_MASK = 3
    ERROR_MASK = 4
    ERROR_EVERY = 5
    ERROR_LEFT = 6
    ERROR_NUMBER = 7
    ERROR_SHORT = 8
    ERROR_SEEN = 9
    SPACE_LIMITED = 10
    SPACE_LEFT = 11
    KILL_MASK = 12
    KILL_AT = 13
    KILL_WHEN = 14
    KILL_SEEN = 15
    COUNTED = 16  # One word per kind of operation.
    OPERATIONS = 22
    INJECTED = 23
    HANG_FILE = 24  # Each pattern takes 32 words.
    ERROR_FILE = 56
    KILL_FILE = 88


_KINDS = [kind for kind in Operation if kind is not Operation.ANY]


@dataclass(frozen=True, slots=True)
class DiskCounters:
    """Operation counts since the `DiskFaults` was created.

    Attributes:
        operations: Total number of operations.
        by_kind: Number of each kind. A synchronous write counts as a write and a sync.
        injected: Number of operations that were failed or shortened.
    """

    operations: int
    by_kind: Mapping[Operation, int]
    injected: int


class Unsynced(Enum):
    """What was not durable. The names match cpp/testing/faults/sync_order.cpp."""

    OWN_CONTENTS = "contents"  # of the file that is being renamed
    OTHER_CONTENTS = "data"  # of any other file
    NEW_NAME = "new name"
    REMOVAL = "removal"


@dataclass(frozen=True, slots=True)
class SyncViolation:
    """An operation that ran before an earlier change was synced.

    Files are given by their base names, with `#` for each number. A renamed file has its new name.

    Attributes:
        kind: What was not synced.
        file: The file that was not synced.
        operation: The sync, rename or removal that ran too early.
        target: The file of that operation.
    """

    kind: Unsynced
    file: str
    operation: Operation
    target: str

    def __str__(self) -> str:
        operation = str(self.operation.name).lower()
        return (
            f"{operation} {self.target} ran before a sync of the {self.kind.value} of {self.file}"
        )


class DiskFaults:
    """Controls disk faults for processes started with `environment`. Faults survive restarts.

    A `file` argument aims a fault at the files whose base name matches a shell pattern, such as
    `segment-*`, so that background work cannot take the fault. A rename is matched by its new name.

    Args:
        directory: The affected directory. It must exist when the process starts.
        control: The control file to create, outside `directory`.
        library: The library to preload. By default, `find_library` locates it.

    Attributes:
        on_fatal_fault: Receives a node's exit code before a fault that can cause it is armed.

    Raises:
        NodeFailed: The library was not found.
    """

    def __init__(
        self, directory: str | Path, control: str | Path, *, library: str | Path | None = None
    ) -> None:
        self.directory = Path(directory)
        self.on_fatal_fault: Callable[[int], None] = lambda code: None
        self._control = Path(control)
        self._library = Path(library) if library is not None else find_library(LIBRARY)
        self._control.write_bytes(bytes(_CONTROL_BYTES))
        with self._control.open("r+b") as file:
            self._map = mmap.mmap(file.fileno(), _CONTROL_BYTES)
        # Aligned 64-bit stores are atomic, so the node never reads a partial update.
        self._words = memoryview(self._map).cast("Q")
        self._set(_Word.VERSION, _VERSION)

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables that enable fault injection in a process."""
        library = str(self._library)
        variables = {
            _DIRECTORY_VARIABLE: str(self.directory),
            _CONTROL_VARIABLE: str(self._control),
        }
        if " " in library:
            # A space is a separator in LD_PRELOAD, but not in LD_LIBRARY_PATH.
            library = self._library.name
            variables["LD_LIBRARY_PATH"] = _prepend(str(self._library.parent), "LD_LIBRARY_PATH")
        return variables | {"LD_PRELOAD": _prepend(library, "LD_PRELOAD")}

    def slow(self, *, write_ms: float = 0, sync_ms: float = 0) -> None:
        """Adds a delay to each write and each sync."""
        self._set(_Word.WRITE_DELAY_US, round(write_ms * 1000))
        self._set(_Word.SYNC_DELAY_US, round(sync_ms * 1000))

    def hang(
        self, kinds: Operation = Operation.SYNC | Operation.DIRECTORY_SYNC, *, file: str = "*"
    ) -> None:
        """Blocks these operations until `heal`."""
        self._set(_Word.HANG_MASK, 0)
        self._set_pattern(_Word.HANG_FILE, file)
        self._set(_Word.HANG_MASK, kinds)

    def fail(
        self,
        kinds: Operation = Operation.SYNC,
        *,
        file: str = "*",
        every: int = 1,
        times: int | None = 1,
        error: int = EIO,
    ) -> None:
        """Fails one in `every` matching operations with errno `error`, without side effects.

        The fault clears after `times` failures, or on `heal` if `times` is None.
        """
        self._arm_errors(kinds, file, every=every, times=times, error=error, short=False)

    def shorten(self, *, file: str = "*", every: int = 1, times: int | None = 1) -> None:
        """Turns one in `every` writes into a short write of half its length. See `fail`."""
        self._arm_errors(Operation.WRITE, file, every=every, times=times, error=EIO, short=True)

    def fill(self, *, free_bytes: int = 0) -> None:
        """Simulates a disk with `free_bytes` free. Removing files frees space."""
        self.on_fatal_fault(EXIT_DISK_FULL)
        self._set(_Word.SPACE_LEFT, free_bytes)
        self._set(_Word.SPACE_LIMITED, 1)

    def free(self) -> None:
        """Reverts `fill`."""
        self._set(_Word.SPACE_LIMITED, 0)

    def kill_at(
        self,
        number: int,
        *,
        kinds: Operation = Operation.ANY,
        file: str = "*",
        when: When = When.BEFORE,
    ) -> None:
        """Sends SIGKILL at the `number`th matching operation from now.

        `When.TORN` acts like `When.BEFORE` for operations other than writes.
        """
        if number < 1:
            raise ValueError("operations are counted from 1")
        self.on_fatal_fault(-signal.SIGKILL)
        self._set(_Word.KILL_MASK, 0)
        self._set_pattern(_Word.KILL_FILE, file)
        self._set(_Word.KILL_SEEN, 0)
        self._set(_Word.KILL_AT, number)
        self._set(_Word.KILL_WHEN, when.value)
        self._set(_Word.KILL_MASK, kinds)

    def heal(self) -> None:
        """Clears all active and pending faults. Keeps the counters."""
        for word in (_Word.KILL_MASK, _Word.ERROR_MASK, _Word.SPACE_LIMITED, _Word.HANG_MASK):
            self._set(word, 0)
        self.slow()

    @property
    def killed(self) -> bool:
        """Whether the last `kill_at` has triggered."""
        return self._get(_Word.KILL_SEEN) >= self._get(_Word.KILL_AT) > 0

    @property
    def failed(self) -> bool:
        """Whether the last `fail` has injected all of its failures."""
        return self._get(_Word.ERROR_EVERY) > 0 and self._get(_Word.ERROR_LEFT) == 0

    @property
    def unfired(self) -> list[str]:
        """Describes the pending faults of `fail` and `kill_at` that have hit no operation yet."""
        faults = []
        is_error = self._get(_Word.ERROR_MASK) and not self._get(_Word.ERROR_SHORT)
        if is_error and self._get(_Word.ERROR_SEEN) < self._get(_Word.ERROR_EVERY):
            faults.append(f"error at {self._describe(_Word.ERROR_MASK, _Word.ERROR_FILE)}")
        if self._get(_Word.KILL_MASK) and not self.killed:
            operations = self._describe(_Word.KILL_MASK, _Word.KILL_FILE)
            faults.append(f"crash at number {self._get(_Word.KILL_AT)} of {operations}")
        return faults

    @property
    def pending_exit_codes(self) -> set[int]:
        """The exit codes that the pending faults can cause in a node that starts now."""
        codes = {EXIT_DISK_FULL} if self._get(_Word.SPACE_LIMITED) else set()
        if self._get(_Word.ERROR_MASK) and self._get(_Word.ERROR_LEFT):
            short = bool(self._get(_Word.ERROR_SHORT))
            codes.add(_exit_code(self._get(_Word.ERROR_NUMBER), short=short))
        if self._get(_Word.KILL_MASK) and not self.killed:
            codes.add(-signal.SIGKILL)
        return codes

    def counters(self) -> DiskCounters:
        first = _Word.COUNTED.value
        return DiskCounters(
            operations=self._get(_Word.OPERATIONS),
            by_kind={kind: self._words[first + offset] for offset, kind in enumerate(_KINDS)},
            injected=self._get(_Word.INJECTED),
        )

    def sync_order_violations(self) -> set[SyncViolation]:
        """Returns the sync ordering violations that a power failure could have exposed."""
        order = self._control.with_name(self._control.name + _ORDER_SUFFIX)
        lines = order.read_text().splitlines() if order.exists() else []
        return {
            SyncViolation(Unsynced[kind], file, Operation[operation], target)
            for kind, file, operation, target in (line.split("\t") for line in lines)
        }

    def close(self) -> None:
        """Unmaps the control file. Running processes keep their faults."""
        self._words.release()
        self._map.close()

    def _arm_errors(
        self, kinds: Operation, file: str, *, every: int, times: int | None, error: int, short: bool
    ) -> None:
        if every < 1 or (times is not None and times < 1):
            raise ValueError("every and times must be at least 1")
        self.on_fatal_fault(_exit_code(error, short=short))
        self._set(_Word.ERROR_MASK, 0)
        self._set_pattern(_Word.ERROR_FILE, file)
        self._set(_Word.ERROR_SEEN, 0)
        self._set(_Word.ERROR_EVERY, every)
        self._set(_Word.ERROR_LEFT, _UNLIMITED if times is None else times)
        self._set(_Word.ERROR_NUMBER, error)
        self._set(_Word.ERROR_SHORT, int(short))
        self._set(_Word.ERROR_MASK, kinds)

    def _set(self, word: _Word, value: int) -> None:
        self._words[word.value] = int(value)

    def _set_pattern(self, word: _Word, pattern: str) -> None:
        encoded = os.fsencode(pattern)
        if "/" in pattern or not 0 < len(encoded) < _PATTERN_BYTES:
            raise ValueError(f"{pattern!r} is not a base name of 1 to {_PATTERN_BYTES - 1} bytes")
        start = word.value * self._words.itemsize
        self._map[start : start + _PATTERN_BYTES] = encoded.ljust(_PATTERN_BYTES, b"\0")

    def _describe(self, mask: _Word, file: _Word) -> str:
        start = file.value * self._words.itemsize
        pattern = os.fsdecode(self._map[start : start + _PATTERN_BYTES].rstrip(b"\0"))
        return f"{Operation(self._get(mask)).name} operations on the files {pattern!r}"

    def _get(self, word: _Word) -> int:
        return self._words[word.value]


def _exit_code(error: int, *, short: bool) -> int:
    # LMDB does not retry a short write, so a checkpoint fails as on a full disk.
    return EXIT_DISK_FULL if short or error in (ENOSPC, EDQUOT) else EXIT_STORAGE


def _prepend(path: str, variable: str) -> str:
    """Returns the value of an environment variable with `path` prepended."""
    others = os.environ.get(variable)
    return f"{path}:{others}" if others else path
