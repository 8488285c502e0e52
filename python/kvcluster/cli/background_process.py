"""The processes that `kvcluster up` leaves running.

A state file may be stale, copied or forged. Its process IDs therefore count only if the kernel
confirms that the process is the one in question.
"""

import os
import signal
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from kvcluster.cli.polling import poll
from kvcluster.process.ports import ReservedPort

_STOP_TIMEOUT_SECONDS = 15.0
_FIRST_EPHEMERAL_PORT = 32768  # Linux's default.


@dataclass(frozen=True, kw_only=True)
class BackgroundProcess(ABC):
    """A recorded process. `started` is its `start_time`."""

    PROGRAM: ClassVar[str]
    pid: int = 0
    started: int = 0

    @property
    @abstractmethod
    def log(self) -> Path:
        """The file that receives the output."""

    @property
    def exited(self) -> bool:
        """Whether the recorded process is gone, even if its ID has been reused."""
        return start_time(self.pid) != self.started

    @property
    def running(self) -> bool:
        """Whether the recorded process is this user's `PROGRAM`, and uses the recorded files."""
        process = Path(f"/proc/{self.pid}")
        try:
            return (
                not self.exited
                and process.stat().st_uid == os.geteuid()
                and (process / "exe").readlink().name.startswith(self.PROGRAM)
                and self._uses_own_files()
            )
        except OSError:
            return False

    def arguments(self) -> list[str]:
        """Returns the command line without the program, or nothing if there is no such process."""
        try:
            return os.fsdecode(Path(f"/proc/{self.pid}/cmdline").read_bytes()).split("\0")[1:-1]
        except OSError:
            return []

    def send_signal(self, number: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            if self.running:
                os.kill(self.pid, number)

    def _uses_own_files(self) -> bool:
        """The open log follows a renamed directory. It keeps its name if it is deleted."""
        output = str(Path(f"/proc/{self.pid}/fd/1").readlink())
        return output.removesuffix(" (deleted)") == str(self.log)


def start_time(pid: int) -> int | None:
    """Returns the start time of a live process, in clock ticks since boot."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return None
    # The process name may contain spaces and parentheses.
    state, *fields = stat.rpartition(b")")[2].split()
    return None if state == b"Z" else int(fields[18])


def stop(processes: Sequence[BackgroundProcess]) -> None:
    """Stops the processes that are running, and kills those that take over 15 seconds."""
    running = [process for process in processes if process.running]
    for number in (signal.SIGTERM, signal.SIGKILL):
        for process in running:
            process.send_signal(number)
        for _ in poll(_STOP_TIMEOUT_SECONDS):
            if all(process.exited for process in running):
                return


def reserve_port(reservations: ExitStack, *, usual: int, previous: int) -> int:
    """Reserves the previous port (0 for none) or else the usual one, if it is free, or any port.

    A usual port is avoided if the kernel may give it to other programs.
    """
    try:
        reserved = ReservedPort(previous or (usual if usual < _FIRST_EPHEMERAL_PORT else 0))
    except (OSError, OverflowError):
        reserved = ReservedPort()
    reservations.callback(reserved.release)
    return reserved.number


@contextmanager
def signals_deferred() -> Iterator[None]:
    """Defers an interrupt until a new process is recorded, so that `down` can find it.

    The process inherits the blocked signals. A node receives them once it waits for them.
    """
    previous = signal.pthread_sigmask(
        signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    )
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)
