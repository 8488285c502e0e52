"""One connection to one node, for asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import ssl
import time
from collections.abc import Sequence
from pathlib import Path

from kvcluster.directory import Address
from kvcluster.error_reply import ErrorReply
from kvcluster.errors import ConnectionLost, Corruption, Unavailable
from kvcluster.replies import Reply
from kvcluster.resp import A_PART, NOTHING, ReplyReader, check_hello, hello, is_push, pack
from kvcluster.retry import Outcome

_READ_BYTES = 64 * 1024


def _next_address_seconds(host: str) -> float | None:
    """After so long another address of a name is tried, too (RFC 8305, 5): it may stand for several
    machines, of which some are silent. None for a literal address: there is no other, and asyncio
    may leave a socket open when it ends such a race."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return 0.25
    return None


class AsyncConnection:
    """One connection to one node. Used by one task at a time; after a loss it is closed."""

    def __init__(
        self, address: Address, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.address = address
        self.usable = True
        self._name = f"{address[0]}:{address[1]}"
        self._reader = reader
        self._writer = writer
        self._replies = ReplyReader()
        self._process = os.getpid()

    @classmethod
    async def open(
        cls,
        address: Address,
        *,
        timeout: float,
        password: str | None,
        username: str | None = None,
        tls: ssl.SSLContext | None = None,
        db: int = 0,
    ) -> AsyncConnection:
        """Connects and greets the node, with the password, within `timeout` seconds; in TLS, if
        there is a context for it.

        Raises:
            Unavailable: nobody answers there.
            CommandError: the password is missing or wrong, or the database is refused.
        """
        name = f"{address[0]}:{address[1]}"
        deadline = time.monotonic() + timeout
        try:
            async with asyncio.timeout(timeout):
                reader, writer = await asyncio.open_connection(
                    *address, happy_eyeballs_delay=_next_address_seconds(address[0]), ssl=tls
                )
        except OSError as error:  # TimeoutError is one
            raise Unavailable(f"{name}: cannot connect: {error or 'no answer'}") from error
        connection = cls(address, reader, writer)
        try:
            left = deadline - time.monotonic()
            check_hello(name, await connection.exchange(hello(password, username, db), left))
        except BaseException:  # a cancelled one must not stay open either
            await connection.close()
            raise
        return connection

    async def exchange(self, batch: Sequence[tuple[str | bytes, ...]], timeout: float) -> Outcome:
        """Sends the commands and reads a reply for each, within `timeout` seconds."""
        replies: list[Reply | ErrorReply] = []
        whole = False
        try:
            async with asyncio.timeout(timeout):
                self._writer.write(pack(batch))
                await self._writer.drain()
                while len(replies) < len(batch):
                    reply = self._replies.next()
                    if reply is not NOTHING:
                        if not is_push(reply):
                            replies.append(reply)
                        continue
                    data = await self._reader.read(_READ_BYTES)
                    if not data:
                        return await self._lost(replies, "the connection was closed")
                    self._replies.feed(data)
            whole = True
        except TimeoutError:
            return await self._lost(replies, f"no answer within {timeout:.3g} s")
        except (OSError, Corruption) as error:
            return await self._lost(replies, str(error))
        finally:
            # A cancelled task leaves replies behind that nobody waits for.
            if not whole:
                self.abandon()
        return Outcome(replies)

    async def send(self, batch: Sequence[tuple[str | bytes, ...]]) -> None:
        """As `Connection.send`."""
        try:
            self._writer.write(pack(batch))
            await self._writer.drain()
        except OSError as error:
            raise await self._ended(str(error)) from error

    async def receive(self, timeout: float) -> Reply | ErrorReply:
        """As `Connection.receive`. A cancelled call leaves the connection as it was."""
        so_far = NOTHING
        try:
            async with asyncio.timeout(timeout):
                while (message := self._replies.next()) is NOTHING:
                    data = await self._reader.read(_READ_BYTES)
                    if not data:
                        raise await self._ended("the connection was closed")
                    self._replies.feed(data)
                    so_far = A_PART
        except TimeoutError:
            return so_far
        except (OSError, Corruption) as error:
            raise await self._ended(str(error)) from error
        return message

    async def _ended(self, why: str) -> ConnectionLost:
        await self.close()
        return ConnectionLost(f"{self._name}: {why}")

    async def _lost(self, replies: Sequence[Reply | ErrorReply], why: str) -> Outcome:
        await self.close()
        return Outcome(replies, lost=f"{self._name}: {why}")

    @property
    def is_stale(self) -> bool:
        """As `Connection.is_stale`, as far as the event loop has heard of it."""
        return not self.usable or self._reader.at_eof() or self._writer.is_closing()

    def abandon(self) -> None:
        """Lets go of it without waiting, also when its event loop has ended."""
        self.usable = False
        if os.getpid() != self._process:
            self._leave_to_parent()
        with contextlib.suppress(RuntimeError):  # the loop is closed
            # close() would wait until a node that hangs has read what is still to be sent.
            self._writer.transport.abort()

    def _leave_to_parent(self) -> None:
        """In a fork: takes the descriptor off the socket, which the parent goes on using.

        The event loops of both have one epoll instance. Whatever ends the transport here, the
        garbage collector too, would unregister the socket there, and the parent hear no more.
        """
        descriptor = self._writer.get_extra_info("socket").fileno()
        if descriptor >= 0:
            with Path(os.devnull).open("rb") as nothing:
                os.dup2(nothing.fileno(), descriptor, inheritable=False)

    async def close(self) -> None:
        self.abandon()
        with contextlib.suppress(OSError):  # it is lost already; nothing was left to send
            await self._writer.wait_closed()
