"""One blocking connection to one node."""

from __future__ import annotations

import select
import socket
import ssl
import time
from collections.abc import Sequence

from kvcluster.commands import Word
from kvcluster.directory import Address
from kvcluster.error_reply import ErrorReply
from kvcluster.errors import ConnectionLost, Corruption, KvError, Unavailable
from kvcluster.replies import Reply
from kvcluster.resp import A_PART, NOTHING, ReplyReader, check_hello, hello, is_push, pack
from kvcluster.retry import Outcome

_READ_BYTES = 64 * 1024
_SHORTEST_SECONDS = 0.0001  # with none at all a socket would not wait, but fail


class Connection:
    """Commands out, replies in. Used by one thread at a time; after a loss it is closed.

    Args:
        address: host and port.
        timeout: seconds, to connect and to greet the node, with the password.
        password: sent before anything else.
        username: whose it is; None: that of `default`.
        tls: whom to trust, and what to show them; None: no TLS.
        db: the database to select.

    Raises:
        Unavailable: nobody answers there.
        CommandError: the password is missing or wrong, or the database is refused.
    """

    def __init__(
        self,
        address: Address,
        *,
        timeout: float,
        password: str | None = None,
        username: str | None = None,
        tls: ssl.SSLContext | None = None,
        db: int = 0,
    ) -> None:
        self.address = address
        self._name = f"{address[0]}:{address[1]}"
        self._reader = ReplyReader()
        deadline = time.monotonic() + timeout
        try:
            # A name may stand for several machines, of which some are silent.
            found = socket.getaddrinfo(*address, type=socket.SOCK_STREAM)
            share = timeout if len(found) == 1 else timeout / (len(found) + 1)
            self._socket = socket.create_connection(address, share)
        except OSError as error:
            raise Unavailable(f"{self._name}: cannot connect: {error}") from error
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            if tls is not None:
                self._speak_tls(tls, deadline)
            left = max(deadline - time.monotonic(), _SHORTEST_SECONDS)
            check_hello(self._name, self.exchange(hello(password, username, db), left))
        except KvError:
            self.close()
            raise

    def _speak_tls(self, tls: ssl.SSLContext, deadline: float) -> None:
        self._socket.settimeout(max(deadline - time.monotonic(), _SHORTEST_SECONDS))
        try:
            self._socket = tls.wrap_socket(self._socket, server_hostname=self.address[0])
        except OSError as error:
            raise Unavailable(f"{self._name}: no TLS: {error}") from error

    def exchange(self, commands: Sequence[tuple[Word, ...]], timeout: float) -> Outcome:
        """Sends the commands and reads a reply for each, within `timeout` seconds."""
        deadline = time.monotonic() + timeout
        packed = pack(commands)
        replies: list[Reply | ErrorReply] = []
        whole = False
        try:
            self._socket.settimeout(timeout)
            self._socket.sendall(packed)
            while len(replies) < len(commands):
                reply = self._reader.next()
                if reply is not NOTHING:
                    if not is_push(reply):
                        replies.append(reply)
                    continue
                self._socket.settimeout(max(deadline - time.monotonic(), _SHORTEST_SECONDS))
                data = self._socket.recv(_READ_BYTES)
                if not data:
                    return self._lost(replies, "the connection was closed")
                self._reader.feed(data)
            whole = True
        except TimeoutError:
            return self._lost(replies, f"no answer within {timeout:.3g} s")
        except (OSError, Corruption) as error:
            return self._lost(replies, str(error))
        finally:
            # An interrupt leaves replies behind that nobody waits for.
            if not whole:
                self.close()
        return Outcome(replies)

    def send(self, commands: Sequence[tuple[Word, ...]]) -> None:
        """Sends without waiting for replies; for `receive`.

        Raises:
            ConnectionLost: the connection has ended.
        """
        try:
            self._socket.sendall(pack(commands))
        except OSError as error:
            raise self._ended(str(error)) from error

    def receive(self, timeout: float) -> Reply | ErrorReply:
        """The next reply or push; `NOTHING` or `A_PART`: none was whole within `timeout` seconds.

        Raises:
            ConnectionLost: the connection has ended.
        """
        deadline = time.monotonic() + timeout
        so_far = NOTHING
        try:
            while (message := self._reader.next()) is NOTHING:
                self._socket.settimeout(max(deadline - time.monotonic(), _SHORTEST_SECONDS))
                data = self._socket.recv(_READ_BYTES)
                if not data:
                    raise self._ended("the connection was closed")
                self._reader.feed(data)
                so_far = A_PART
        except TimeoutError:
            return so_far
        except (OSError, Corruption) as error:
            raise self._ended(str(error)) from error
        return message

    def _ended(self, why: str) -> ConnectionLost:
        self.close()
        return ConnectionLost(f"{self._name}: {why}")

    def _lost(self, replies: Sequence[Reply | ErrorReply], why: str) -> Outcome:
        self.close()
        return Outcome(replies, lost=f"{self._name}: {why}")

    @property
    def usable(self) -> bool:
        return self._socket.fileno() >= 0

    @property
    def is_stale(self) -> bool:
        """While nothing is asked: the node has closed it, or has said something by itself."""
        if not self.usable:
            return True
        poller = select.poll()
        poller.register(self._socket, select.POLLIN)
        return bool(poller.poll(0))

    def close(self) -> None:
        self._socket.close()

    def abandon(self) -> None:
        """As `close`. Who else has the socket, as the parent of a fork, keeps the connection."""
        self.close()
