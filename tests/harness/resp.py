"""RESP for tests that need the replies as the server sends them."""

import socket
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Self

import hiredis

Command = Iterable[str | bytes | float]
# The stub of hiredis allows only commands without arguments.
_pack_command: Callable[[Any], bytes] = hiredis.pack_command


def pack(commands: Iterable[Command]) -> bytes:
    """Encodes a pipeline of commands."""
    return b"".join(_pack_command(tuple(command)) for command in commands)


class ClosedError(ConnectionResetError):
    """The server closed the connection in an orderly way."""


class Connection:
    """A connection to a local server. It never reconnects, and returns errors as replies."""

    def __init__(self, port: int, *, timeout: float = 20, encoding: str | None = None) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout)
        self._reader = hiredis.Reader(encoding=encoding, errors="surrogateescape")
        self.address = "{}:{}".format(*self._socket.getsockname())

    def call(self, command: list[str]) -> Any:
        return self.pipeline([command])[0]

    def pipeline(self, commands: Sequence[Command]) -> list[Any]:
        """Sends all commands before it reads a reply."""
        self.send(commands)
        return [self.receive() for _ in commands]

    def send(self, commands: Iterable[Command]) -> None:
        self._socket.sendall(pack(commands))

    def receive(self) -> Any:
        """Returns the next reply or push message. Raises `ClosedError` at the end of the stream."""
        while (reply := self._reader.gets()) is False:
            self._reader.feed(self._receive_bytes())
        return reply

    def call_raw(self, commands: Iterable[Command]) -> bytes:
        """Returns the raw replies. Requires: the last command is PING."""
        self.send(commands)
        received = b""
        while not received.endswith(b"+PONG\r\n"):
            received += self._receive_bytes()
        return received

    def _receive_bytes(self) -> bytes:
        if not (received := self._socket.recv(1 << 16)):
            raise ClosedError("the server closed the connection")
        return received

    def close(self) -> None:
        self._socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()
