"""A watchdog process that cleans up after its owner, even after SIGKILL.

The owner sends one line per resource through a pipe: `+PID`, `-PID`, `dir PATH`, `netns NAME` or
`link NAME`. When the pipe closes, the guard kills the processes and removes the other resources.
It holds pidfds, so PID reuse cannot make it kill an unrelated process.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import select
import shutil
import signal
import subprocess
import sys
import weakref
from collections.abc import Iterator
from pathlib import Path

# From <asm-generic/unistd.h>. The Python builds of conda-forge have no functions for these calls.
_PIDFD_SEND_SIGNAL = 424
_PIDFD_OPEN = 434


class Guard:
    """Starts a watchdog. `close` triggers the cleanup and waits for it."""

    def __init__(self) -> None:
        self._owner_pid = os.getpid()
        self._directory: Path | None = None
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", str(Path(__file__).resolve())],
            stdin=subprocess.PIPE,
            bufsize=0,  # A forked child must have no buffered data to flush.
            # The guard must survive a Ctrl-C that kills its owner.
            start_new_session=True,
        )
        _guards.add(self)

    def watch(self, pid: int) -> None:
        self._send(f"+{pid}")

    def forget(self, pid: int) -> None:
        self._send(f"-{pid}")

    def remove(self, directory: Path) -> None:
        self._directory = directory
        self._send(f"dir {directory}")

    def remove_namespace(self, name: str) -> None:
        self._send(f"netns {name}")

    def remove_interface(self, name: str) -> None:
        self._send(f"link {name}")

    def close(self) -> None:
        if os.getpid() != self._owner_pid:
            return
        self.close_pipe()
        if self._process.wait() != 0 and self._directory is not None:
            shutil.rmtree(self._directory, ignore_errors=True)  # The guard itself was killed.

    def close_pipe(self) -> None:
        """Closes this process's end of the pipe."""
        if self._process.stdin is not None:
            self._process.stdin.close()

    def _send(self, line: str) -> None:
        if self._process.stdin is not None and not self._process.stdin.closed:
            # The cluster keeps running if its guard was killed.
            with contextlib.suppress(BrokenPipeError):
                self._process.stdin.write(os.fsencode(line) + b"\n")


_guards: weakref.WeakSet[Guard] = weakref.WeakSet()


def _close_pipes() -> None:
    for guard in _guards:
        guard.close_pipe()


# Otherwise a forked child would keep the pipes open and delay the cleanup.
os.register_at_fork(after_in_child=_close_pipes)


def _system_call(*arguments: int) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _kill(pidfd: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        _system_call(_PIDFD_SEND_SIGNAL, pidfd, signal.SIGKILL, 0, 0)
    poller = select.poll()
    poller.register(pidfd, select.POLLIN)
    poller.poll(10_000)  # Wait for the exit, so that nothing writes to the directory afterwards.


def _nodes_under(directory: str) -> Iterator[int]:
    """Finds nodes by data directory, in case the owner died before it could register them."""
    pattern = os.fsencode(f"\0--data-dir\0{directory}/")
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if pattern in file.read_bytes():
                yield int(file.parent.name)


def main() -> None:
    processes: dict[int, int] = {}
    directory: str | None = None
    network_cleanups: list[list[str]] = []
    for raw in sys.stdin.buffer:
        line = os.fsdecode(raw).rstrip("\n")
        if line.startswith("+"):
            with contextlib.suppress(ProcessLookupError):
                processes[int(line[1:])] = _system_call(_PIDFD_OPEN, int(line[1:]), 0)
        elif line.startswith("-"):
            pidfd = processes.pop(int(line[1:]), None)
            if pidfd is not None:
                os.close(pidfd)
        elif line.startswith("dir "):
            directory = line[4:]
        elif line.startswith(("netns ", "link ")):
            kind, _, name = line.partition(" ")
            network_cleanups.append(["ip", kind, "del", name])
    if directory is not None:
        for pid in _nodes_under(directory):
            with contextlib.suppress(ProcessLookupError):
                processes.setdefault(pid, _system_call(_PIDFD_OPEN, pid, 0))
    for pidfd in processes.values():
        _kill(pidfd)
    for command in network_cleanups:
        subprocess.run(command, capture_output=True, check=False)  # It may already be deleted.
    if directory is not None:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
