"""A client that times a pipeline without encoding or parsing while the clock runs."""

from __future__ import annotations

import select
import socket
import time
from collections.abc import Sequence

import hiredis

from tests.harness import HarnessError
from tests.harness.resp import pack

Command = Sequence[str]

# The reply to a final ECHO marks the end of the replies.
_MARKER = "end of the pipeline"
_END = f"{_MARKER}\r\n".encode()
_TIMEOUT_SECONDS = 120
_CHUNK_BYTES = 1 << 18


def _find_error(reply: object) -> object:
    """Returns the first error in a reply, which may be nested in the reply of EXEC, or None."""
    if isinstance(reply, list):
        return next(filter(None, map(_find_error, reply)), None)
    return reply if isinstance(reply, hiredis.ReplyError) else None


def check_replies(commands: Sequence[Command], received: bytes) -> None:
    """Checks that each command succeeded and found data. A miss would be cheaper than a hit.

    Raises:
        HarnessError: a reply is an error, null, an empty array or missing.
    """
    reader = hiredis.Reader()
    reader.feed(received)
    for command in commands:
        reply = reader.gets()
        if error := _find_error(reply):
            raise HarnessError(f"{' '.join(command)} failed: {error}")
        if reply is None or reply is False or reply == []:
            raise HarnessError(f"{' '.join(command)} returned no data")


class Connection:
    """A connection to a RESP server on this machine."""

    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), _TIMEOUT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.setblocking(False)

    def close(self) -> None:
        self._socket.close()

    def subscribe(self, command: Command) -> None:
        """Subscribes to one channel. The messages stay in the socket's buffer."""
        check_replies([command], self._exchange(pack([command]), b":1\r\n"))

    def run(self, commands: Sequence[Command]) -> float:
        """Sends the commands as one pipeline. Returns the seconds until the last reply.

        Raises:
            HarnessError: a command failed or found no data, or the server did not reply.
        """
        request = pack([*commands, ("ECHO", _MARKER)])
        start = time.perf_counter()
        received = self._exchange(request, _END)
        seconds = time.perf_counter() - start
        check_replies(commands, received)
        return seconds

    def _exchange(self, request: bytes, end: bytes) -> bytes:
        """Sends the request, and meanwhile receives until the replies end with `end`."""
        unsent, chunks, tail = memoryview(request), [], b""
        while tail != end:
            sockets = [self._socket]
            readable, writable, _ = select.select(
                sockets, sockets if unsent else [], [], _TIMEOUT_SECONDS
            )
            if not readable and not writable:
                raise HarnessError(f"the server did not reply within {_TIMEOUT_SECONDS} s")
            if writable:
                unsent = unsent[self._socket.send(unsent) :]
            if readable:
                if not (chunk := self._socket.recv(_CHUNK_BYTES)):
                    raise HarnessError("the server closed the connection")
                chunks.append(chunk)
                tail = (tail + chunk[-len(end) :])[-len(end) :]
        return b"".join(chunks)
