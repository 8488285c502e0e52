"""A `kvcluster chat` subprocess, driven by the chat demonstration."""

import subprocess
import sys
import threading
from typing import IO


class ChatProcess:
    """A chat client connected to the node at `address` (`host:port`).

    Attributes:
        lines: The messages delivered so far (standard output).
        notices: The status messages so far (standard error).
    """

    def __init__(self, address: str, sender: str, room: str) -> None:
        self.sender = sender
        self.lines: list[str] = []
        self.notices: list[str] = []
        options = ["--stay", "--nodes", address, "--client-id", sender, "--room", room]
        self._process = subprocess.Popen(
            [sys.executable, "-m", "kvcluster", "chat", *options],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        self._readers = [
            threading.Thread(target=_collect, args=(self._process.stdout, self.lines)),
            threading.Thread(target=_collect, args=(self._process.stderr, self.notices)),
        ]
        for reader in self._readers:
            reader.start()

    def send(self, *messages: str) -> None:
        """Types the messages, without waiting for their delivery."""
        print(*messages, sep="\n", file=self._process.stdin, flush=True)

    def has_received(self, count: int) -> bool:
        """Whether `count` messages were delivered. Raises AssertionError if the client exited."""
        if self._process.poll() is not None:
            raise AssertionError(f"client {self.sender} exited: {''.join(self.notices[-1:])}")
        return len(self.lines) >= count

    def close(self) -> None:
        """Terminates the client and waits until it exits."""
        with self._process as process:
            process.terminate()  # The children of a background job ignore SIGINT.
            try:
                process.wait(timeout=10)
            except subprocess.TimeoutExpired:
                process.kill()
            for reader in self._readers:
                reader.join()


def _collect(pipe: IO[str], lines: list[str]) -> None:
    for line in pipe:
        lines.append(line.rstrip("\n"))
