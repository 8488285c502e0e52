"""A proxy that gives clients one address for all nodes, and injects faults into their connections.

It parses RESP to match replies with commands, and therefore terminates TLS.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import socket
import ssl
import threading
from collections import deque
from collections.abc import AsyncIterator, Callable, Collection
from concurrent.futures import Future
from typing import TYPE_CHECKING, TypeAlias

from kvcluster.client.directory import Address
from kvcluster.testing.command_faults import CommandFault, CommandFaults
from kvcluster.testing.tcp_proxy import TcpProxy, closing, dial, dropping_packets, running
from kvcluster.testing.waiting import WAIT_SECONDS

if TYPE_CHECKING:
    from kvcluster.testing.conversation import Conversation

_Streams: TypeAlias = tuple[asyncio.StreamReader, asyncio.StreamWriter]
_POLL_SECONDS = 0.02
_BUFFER_BYTES = 1 << 20


class ClientProxy(TcpProxy):
    """Forwards each connection to the loopback `port` to one node.

    Args:
        choose_node: Returns the node for a new connection, or None to make it wait. An `OSError`
            closes the connection. Called from worker threads.
        faults: The faults that are aimed at commands.
        accept_tls: TLS context for the connections from clients.
        dial_tls: TLS context for the connections to nodes.

    Attributes:
        delay_seconds: The delay of each reply and message.
    """

    def __init__(
        self,
        choose_node: Callable[[], Address | None],
        faults: CommandFaults,
        accept_tls: ssl.SSLContext | None = None,
        dial_tls: ssl.SSLContext | None = None,
    ) -> None:
        from kvcluster.testing.conversation import Conversation  # Requires the native module.

        super().__init__("kvcluster-clients")
        self._choose_node = choose_node
        self._accept_tls = accept_tls
        self._dial_tls = dial_tls
        self._new_conversation = functools.partial(Conversation, faults)
        self._targets: dict[socket.socket, Address] = {}
        self._cut_count = 0
        self._silenced = contextlib.ExitStack()
        self.delay_seconds = 0.0
        self.port = self._call(self._listen(self._serve))

    def silence(self, *, new: bool) -> None:
        """Drops the packets of all open connections, and those of new ones if `new` is set."""
        self._call(self._silence(self._listeners if new else []))

    def heal(self) -> None:
        """Clears all faults, and closes the silenced connections."""
        self.delay_seconds = 0.0
        self._silenced.close()

    def close(self) -> None:
        super().close()
        self._silenced.close()

    def cut_all(self) -> None:
        """Closes all connections."""
        self._call(self._disconnect(self._relays))

    def cut_except(self, nodes: Collection[Address]) -> None:
        """Closes the connections to all other nodes."""
        self._call(self._cut_except(nodes))

    async def _silence(self, listeners: list[socket.socket]) -> None:
        for sock in (*listeners, *self._relays):
            if sock.fileno() >= 0:  # A relay closes its socket before it ends.
                self._silenced.enter_context(dropping_packets(sock))
        await self._disconnect(self._relays)

    async def _cut_except(self, nodes: Collection[Address]) -> None:
        self._cut_count += 1
        await self._disconnect(each for each, node in self._targets.items() if node not in nodes)

    async def _serve(self, connection: socket.socket, _address: Address) -> None:
        async with contextlib.AsyncExitStack() as stack:
            from_client, to_client = await stack.enter_async_context(
                _streams(connection, self._accept_tls)
            )
            node = self._targets[connection] = await self._wait_for_node()
            stack.callback(self._targets.pop, connection)
            from_node, to_node = await stack.enter_async_context(
                _streams(await dial(node), self._dial_tls, server_name=node[0])
            )
            talk = self._new_conversation()
            stack.callback(talk.end)
            output = _DelayedWriter(to_client)
            async with running(_forward_commands(talk, from_client, to_node)):
                await self._forward_replies(talk, from_node, output, connection)
            await output.flush()

    async def _wait_for_node(self) -> Address:
        async with asyncio.timeout(WAIT_SECONDS):
            while True:
                cut_count = self._cut_count
                node = await asyncio.to_thread(self._choose_node)
                # A choice that overlaps a cut may name the node that was lost.
                if node is not None and cut_count == self._cut_count:
                    return node
                await asyncio.sleep(_POLL_SECONDS)

    async def _forward_replies(
        self,
        talk: Conversation,
        reader: asyncio.StreamReader,
        output: _DelayedWriter,
        client: socket.socket,
    ) -> None:
        """Returns when the node closes the connection or a message is lost."""
        while not talk.is_lost and (data := await reader.read(_BUFFER_BYTES)):
            talk.replies.feed(data)
            while True:
                data, fault = talk.take_replies()
                try:
                    await output.write(data, self.delay_seconds)
                except OSError:
                    if not talk.has_late_request:
                        raise
                if fault is None:
                    break
                # The client must not notice a closed connection while the function runs.
                is_pinned = fault.calls_function and client.fileno() >= 0
                await _run(fault, client.dup() if is_pinned else contextlib.nullcontext())


class _DelayedWriter:
    """Writes data in order after a delay. The delays of a pipeline's replies overlap."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self._writer = writer
        self._delayed: deque[bytes] = deque()

    async def write(self, data: bytes, seconds: float) -> None:
        if seconds or self._delayed:
            self._delayed.append(data)
            asyncio.get_running_loop().call_later(seconds, self._write_oldest)
        elif not self._writer.is_closing():
            self._writer.write(data)
        await self._writer.drain()

    async def flush(self) -> None:
        while self._delayed:
            await asyncio.sleep(_POLL_SECONDS)

    def _write_oldest(self) -> None:
        data = self._delayed.popleft()
        if not self._writer.is_closing():
            self._writer.write(data)


@contextlib.asynccontextmanager
async def _streams(
    connection: socket.socket, tls: ssl.SSLContext | None, *, server_name: str | None = None
) -> AsyncIterator[_Streams]:
    """Wraps a connection to `server_name`, or else from a client, and closes it after the block."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if server_name is None:
        reader, writer = await _open_as_server(connection)
    else:
        reader, writer = await asyncio.open_connection(sock=connection, limit=_BUFFER_BYTES)
    async with closing(writer):
        if tls is not None:
            # With asyncio's `ssl` argument, a cut during the handshake would leak the transport.
            await writer.start_tls(tls, server_hostname=server_name)
        yield reader, writer


async def _open_as_server(connection: socket.socket) -> _Streams:
    """Like `asyncio.open_connection`, but `start_tls` then takes the server's side."""
    opened: list[_Streams] = []
    protocol = asyncio.StreamReaderProtocol(
        asyncio.StreamReader(_BUFFER_BYTES), lambda reader, writer: opened.append((reader, writer))
    )
    await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, connection)
    return opened[0]


async def _forward_commands(
    talk: Conversation, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    with contextlib.suppress(OSError):
        while not talk.is_lost and (data := await reader.read(_BUFFER_BYTES)):
            talk.requests.feed(data)
            while True:
                data, fault = talk.take_requests()
                writer.write(data)
                await writer.drain()
                if fault is None:
                    break
                await _run(fault, contextlib.nullcontext())
    if writer.can_write_eof() and not talk.is_lost:
        writer.write_eof()  # A client that half-closes still gets its replies.
        return
    while talk.has_late_request:
        await asyncio.sleep(_POLL_SECONDS)
    writer.close()


async def _run(fault: CommandFault, resource: contextlib.AbstractContextManager[object]) -> None:
    """Runs the fault in a thread of its own, which outlasts a cancellation and owns `resource`."""
    ended: Future[None] = Future()
    ended.set_running_or_notify_cancel()

    def run() -> None:
        with resource:
            fault.run()
        ended.set_result(None)

    threading.Thread(target=run, name="kvcluster-fault", daemon=True).start()
    await asyncio.wrap_future(ended)
