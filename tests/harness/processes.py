"""Runs programs and threads in the background, and reserves ports."""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Self, TypeVar

from kvcluster.process.ports import ReservedPort
from kvcluster.testing.guard import Guard
from tests.harness import HarnessError

T = TypeVar("T")
Child = TypeVar("Child", bound=subprocess.Popen[Any])
_STOP_SECONDS = 60


class Process:
    """A program that runs during a `with` block. It is also killed if this process dies.

    Args:
        env: additional environment variables.
        log: the file to which the output is appended. The default is standard error.
        pipes: whether standard input and output are unbuffered pipes.
        group: whether a kill includes the program's children. Ctrl-C then does not reach it.
    """

    def __init__(
        self,
        *command: object,
        cwd: Path = Path(),
        env: Mapping[str, str] = {},
        log: Path | None = None,
        pipes: bool = False,
        group: bool = False,
    ) -> None:
        self.cwd, self.log = cwd, log
        self._argv, self._env = list(map(str, command)), {**os.environ, **env}
        self._pipes, self._group = pipes, group
        self._guard = Guard()
        self._child: subprocess.Popen[bytes] | None = None

    @property
    def child(self) -> subprocess.Popen[bytes]:
        """Requires: the program was started, and `kill` has not been called since."""
        assert self._child is not None
        return self._child

    @property
    def pid(self) -> int | None:
        """The process ID, or None if the program is not running."""
        child = self._child
        return child.pid if child is not None and child.poll() is None else None

    @property
    def exit_code(self) -> int | None:
        """The exit code if the program has exited without a call to `kill`."""
        return None if self._child is None else self._child.poll()

    def send_signal(self, number: int) -> None:
        """Signals the program if it is running."""
        if self._child is not None:
            self._child.send_signal(number)

    def ensure_running(self) -> None:
        """Starts the program unless it is already running."""
        if self.pid is not None:
            return
        self.kill()
        with ExitStack() as stack:
            output = stack.enter_context(self.log.open("ab")).fileno() if self.log else 2
            self._child = subprocess.Popen(
                self._argv,
                bufsize=0,
                cwd=self.cwd,
                env=self._env,
                stdin=subprocess.PIPE if self._pipes else subprocess.DEVNULL,
                stdout=subprocess.PIPE if self._pipes else output,
                stderr=output,
                start_new_session=self._group,
            )
        self._guard.watch(self._child.pid)

    def restart(self, name: str) -> None:
        """Stops the program with SIGTERM, and starts it again. `name` is for the error message."""
        self.send_signal(signal.SIGTERM)
        if code := self.child.wait(_STOP_SECONDS):
            raise HarnessError(f"{name} exited with code {code}")
        self.ensure_running()

    def kill(self) -> None:
        """Sends SIGKILL, and waits until the program has exited."""
        if self._child is None:
            return
        with killed_on_exit(self._child), suppress(ProcessLookupError):
            if self._group:
                os.killpg(self._child.pid, signal.SIGKILL)
        self._guard.forget(self._child.pid)
        self._child = None

    def close(self) -> None:
        self.kill()
        self._guard.close()

    def __enter__(self) -> Self:
        self.ensure_running()
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()


@contextmanager
def killed_on_exit(child: Child) -> Iterator[Child]:
    """Ends a child that needs other streams than those of `Process`."""
    with child:
        try:
            yield child
        finally:
            child.kill()


@contextmanager
def in_background(*tasks: Callable[[threading.Event], T]) -> Iterator[list[Future[T]]]:
    """Runs each task in a thread. A task must return once its argument is set.

    The end of the block stops the tasks, waits for them and raises the first of their errors.
    """
    stop = threading.Event()
    with ThreadPoolExecutor(len(tasks)) as pool:
        futures = [pool.submit(task, stop) for task in tasks]
        try:
            yield futures
        finally:
            stop.set()
    for future in futures:
        future.result()


@contextmanager
def free_port() -> Iterator[int]:
    """Reserves a loopback port for a program that sets SO_REUSEADDR."""
    port = ReservedPort()
    try:
        yield port.number
    finally:
        port.release()


def anonymous_bytes(pid: int) -> int:
    """Returns the resident memory of the process that is not backed by a file."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) * 1024
