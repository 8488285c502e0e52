"""Starts and stops server processes, and reads their resource usage."""

from __future__ import annotations

import os
import resource
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from kvcluster.testing.guard import Guard

_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
_POLL_SECONDS = 0.01
_STOP_SECONDS = 10.0
_RESTART_TIMEOUT_S = 300.0


class BenchError(Exception):
    """A system or a load generator failed."""


class Processes:
    """The processes of one system. They are killed together, even if this process dies."""

    def __init__(self) -> None:
        self._guard = Guard()
        self._processes: list[subprocess.Popen[bytes]] = []
        self._launchers: list[Callable[[], object]] = []

    def start(self, command: Sequence[str | Path], log: Path) -> subprocess.Popen[bytes]:
        """Starts a process that logs to `log`."""
        with log.open("ab") as output:
            process = subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=log.parent,
            )
        self._guard.watch(process.pid)
        self._processes.append(process)
        self._launchers.append(lambda: self.start(command, log))
        return process

    def restart(self) -> None:
        """Kills all processes and starts them again with the same arguments."""
        self.close()
        launchers = self._launchers
        self._guard, self._processes, self._launchers = Guard(), [], []
        for launch in launchers:
            launch()

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self._processes]

    def close(self) -> None:
        for process in self._processes:
            process.kill()
        for process in self._processes:
            process.wait(_STOP_SECONDS)
        self._guard.close()


def cpu_seconds(pids: Iterable[int]) -> float:
    """Returns the total user and system CPU time of the processes."""
    ticks = 0
    for pid in pids:
        # The program name, in parentheses, may contain spaces.
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / _TICKS_PER_SECOND


def machine_busy_seconds() -> float:
    """Returns the machine's non-idle CPU time since boot, including steal time."""
    fields = [int(word) for word in Path("/proc/stat").read_text().splitlines()[0].split()[1:9]]
    idle, waiting = fields[3], fields[4]
    return (sum(fields) - idle - waiting) / _TICKS_PER_SECOND


def children_cpu_seconds() -> float:
    """Returns the CPU time of this process's terminated children."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def anonymous_bytes(pid: int) -> int:
    """Resident memory of the process that is not backed by a file."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) * 1024


def file_system(path: Path) -> str:
    """The type of the file system that holds `path`."""
    device = path.stat().st_dev
    wanted = f"{os.major(device)}:{os.minor(device)}"
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        mount, _, source = line.partition(" - ")
        if mount.split()[2] == wanted:
            return source.split()[0]
    return "unknown"


def wait_until(condition: Callable[[], bool], what: str, timeout: float = 20.0) -> None:
    """Polls until `condition` is true.

    Raises:
        BenchError: the timeout expired.
    """
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            raise BenchError(f"timed out after {timeout:.0f} s waiting for {what}")
        time.sleep(_POLL_SECONDS)


def send_command(port: int, *args: str) -> str:
    """Sends an inline RESP command. Returns the reply, or an empty string on failure."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=2) as connection:
            connection.sendall(" ".join(args).encode() + b"\r\n")
            return connection.recv(65536).decode(errors="replace")
    except OSError:
        return ""


def wait_for_write(ports: Sequence[int]) -> None:
    """Retries a SET until one of the RESP servers acknowledges it.

    Raises:
        BenchError: the timeout expired.
    """
    wait_until(
        lambda: any(send_command(port, "SET", "probe", "1").startswith("+OK") for port in ports),
        "the first write after a restart",
        _RESTART_TIMEOUT_S,
    )
