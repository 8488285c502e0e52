"""The processes, links and disks of a simulated cluster. See `kvcluster.testing.cluster_parts`."""

from __future__ import annotations

import itertools
import signal
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase

from kvcluster._core.sim import ScriptedCluster
from kvcluster.errors import NodeFailed
from kvcluster.testing.cluster_parts import Link
from kvcluster.testing.disk_faults import (
    EXIT_DISK_FULL,
    EXIT_STORAGE,
    DiskCounters,
    Operation,
    When,
)
from kvcluster.testing.link_faults import NO_FAULTS, LinkQuality
from kvcluster.testing.simulated.scheduler import Scheduler

MAX_NODES = 7
_ALL_LINKS = list(itertools.permutations(range(1, MAX_NODES + 1), 2))
# In the order of MemoryDisk::Kind. The last kind creates a file or a directory.
_KINDS = (
    *(Operation.WRITE, Operation.SYNC, Operation.DIRECTORY_SYNC),
    *(Operation.RENAME, Operation.REMOVE, Operation(0)),
)
_EXIT_POLL_SECONDS = 0.005


@dataclass(slots=True)
class _DiskFault:
    what: str
    kinds: Operation
    file: str
    left: int
    when: When | None = None  # None for an error.


class SimulatedDisk:
    """The faults of a node's disk.

    Attributes:
        fatal_codes: The exit codes that the faults have caused or can cause in this process.
    """

    def __init__(self, core: ScriptedCluster, node: int) -> None:
        self.fatal_codes: set[int] = set()
        self._core, self._node = core, node
        self._counts: Counter[int] = Counter()
        self._injected = 0
        self._is_full = False
        self._pending: dict[bool, _DiskFault] = {}  # By whether it is a crash.
        core.observe_disk(node, self._on_operation)

    @property
    def unfired(self) -> list[str]:
        return [
            f"{each.what} {each.kinds.name} operations on the files {each.file!r}"
            for each in self._pending.values()
        ]

    def slow(self, *, sync_ms: float = 0) -> None:
        self._core.set_sync_delay(self._node, round(sync_ms * 1000))

    def hang(self) -> None:
        self._core.hang_disk(self._node, True)

    def fail(self, kinds: Operation, *, file: str) -> None:
        self._pending[False] = _DiskFault("error at", kinds, file, 1)

    def kill_at(self, number: int, *, kinds: Operation, file: str, when: When) -> None:
        if number < 1:
            raise ValueError("operations are counted from 1")
        self._pending[True] = _DiskFault(f"crash at number {number} of", kinds, file, number, when)

    def fill(self, *, free_bytes: int) -> None:
        self._is_full = True
        self.fatal_codes.add(EXIT_DISK_FULL)
        self._core.set_free_bytes(self._node, free_bytes)

    def free(self) -> None:
        self._is_full = False
        self._core.set_free_bytes(self._node, None)

    def heal(self) -> None:
        self._pending.clear()
        self.slow()
        self.free()
        self._core.hang_disk(self._node, False)

    def counters(self) -> DiskCounters:
        by_kind = {kind: self._counts[number] for number, kind in enumerate(_KINDS) if kind}
        error = self._core.exit_error(self._node)
        has_run_out = error is not None and error[0]
        return DiskCounters(sum(by_kind.values()), by_kind, self._injected + has_run_out)

    def on_start(self) -> None:
        self.fatal_codes = {EXIT_DISK_FULL} if self._is_full else set()

    def close(self) -> None:
        self._core.observe_disk(self._node, None)

    def _on_operation(self, kind: int, path: str) -> tuple[bool, int | None]:
        self._counts[kind] += 1
        for is_crash, fault in self._pending.items():
            if _KINDS[kind] & fault.kinds and fnmatchcase(path.rpartition("/")[2], fault.file):
                fault.left -= 1
            if fault.left == 0:
                del self._pending[is_crash]
                self._injected += not is_crash
                self.fatal_codes.add(-signal.SIGKILL if is_crash else EXIT_STORAGE)
                if not is_crash:
                    return True, None
                is_torn = fault.when is When.TORN and _KINDS[kind] is Operation.WRITE
                return is_torn, int(is_torn or fault.when is When.AFTER)
        return False, None


class SimulatedProcess:
    """One run of a node."""

    def __init__(
        self, core: ScriptedCluster, scheduler: Scheduler, node: int, disk: SimulatedDisk
    ) -> None:
        self.paused = False
        self.expected_codes = {0}
        self._core, self._scheduler, self._node, self._disk = core, scheduler, node, disk
        self._code: int | None = None
        self._message = ""
        disk.on_start()
        core.start(node)

    @property
    def running(self) -> bool:
        return self.exit_code is None

    @property
    def exit_code(self) -> int | None:
        if self._code is None and not self._core.is_running(self._node):
            self.expected_codes |= self._disk.fatal_codes
            is_full, self._message = self._core.exit_error(self._node) or (False, "")
            if -signal.SIGKILL in self._disk.fatal_codes:
                self._code = -signal.SIGKILL
            else:
                self._code = EXIT_DISK_FULL if is_full else EXIT_STORAGE if self._message else 0
        return self._code

    @property
    def failure(self) -> str | None:
        if self.running or self._code in self.expected_codes:
            return None
        return f"node {self._node} failed with exit code {self._code}: {self._message}"

    def wait(self) -> int:
        while (code := self.exit_code) is None:
            self._scheduler.wait(None, _EXIT_POLL_SECONDS)
        return code

    def send_kill(self, *, power: bool = False) -> None:
        if self.running:
            self.on_killed()
        self._core.crash(self._node, power)

    def on_killed(self) -> None:
        self.expected_codes.add(-signal.SIGKILL)
        self._code, self.paused = -signal.SIGKILL, False

    def kill(self) -> None:
        self.send_kill()

    def terminate(self, timeout: float) -> int:
        self.resume()
        self._core.stop(self._node)
        end = self._scheduler.after(timeout)
        while self.running and self._scheduler.now() < end:
            self._scheduler.wait(None, _EXIT_POLL_SECONDS)
        if self.running:
            self.kill()
            raise NodeFailed(f"node {self._node} did not exit within {timeout} s and was killed")
        return self.wait()

    def pause(self) -> None:
        if self.running and not self.paused:
            self.paused = True
            self._core.set_paused(self._node, True)

    def resume(self) -> None:
        if self.paused:
            self.paused = False
            self._core.set_paused(self._node, False)


class SimulatedLinks:
    """The network between the nodes."""

    def __init__(self, core: ScriptedCluster) -> None:
        self._core = core
        self._faulty: set[Link] = set()

    def cut(self, links: Iterable[Link]) -> None:
        for link in sorted(links):
            self._core.set_link_cut(*link, True)
            self._faulty.add(link)

    def degrade(self, quality: LinkQuality, links: Iterable[Link] | None = None) -> None:
        delays = round(quality.delay_ms * 1000), round(quality.jitter_ms * 1000)
        ratios = round(quality.drop_ratio * 1e6), round(quality.corrupt_ratio * 1e6)
        limit = 0 if quality.bytes_per_second is None else max(1, round(quality.bytes_per_second))
        for link in _ALL_LINKS if links is None else links:
            self._core.set_link(*link, *delays, *ratios, limit)
            self._faulty.add(link)

    def heal(self) -> None:
        links = sorted(self._faulty)
        self.degrade(NO_FAULTS, links)
        for link in links:
            self._core.set_link_cut(*link, False)
        self._faulty.clear()
