"""The thread, listeners and connections of a fault proxy."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator
from typing import Any, TypeAlias, TypeVar

from kvcluster.client.directory import Address
from kvcluster.testing import clock

T = TypeVar("T")
# Takes an accepted connection and its remote address.
_Serve: TypeAlias = Callable[[socket.socket, Address], Awaitable[None]]
_CALL_TIMEOUT_SECONDS = 10.0
_IP_MINTTL = 21  # From <linux/in.h>.
_MAX_TTL = 255
_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _close_all() -> None:
    for sock in _sockets:
        sock.close()


# A forked child's copy of a socket would keep the connection open.
os.register_at_fork(after_in_child=_close_all)


class EventLoop(asyncio.SelectorEventLoop):
    """An event loop whose timers fire while a test freezes Python's clock."""

    def time(self) -> float:
        return clock.monotonic()


class TcpProxy:
    """Runs one task for each accepted connection, on an event loop in a background thread."""

    def __init__(self, thread_name: str) -> None:
        self._loop = EventLoop()
        self._listeners: list[socket.socket] = []
        self._relays: dict[socket.socket, asyncio.Task[None]] = {}
        self._thread = threading.Thread(
            target=self._loop.run_forever, name=thread_name, daemon=True
        )
        self._thread.start()

    def close(self) -> None:
        """Closes all connections and stops the thread."""
        if self._thread.is_alive():
            self._call(self._close())
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
            self._loop.close()

    def _call(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(_CALL_TIMEOUT_SECONDS)

    async def _listen(self, serve: _Serve, listener: socket.socket | None = None) -> int:
        """Accepts connections on `listener` or on a new loopback port. Returns the port."""
        listener = listener or socket.create_server(("127.0.0.1", 0))
        self._listeners.append(listener)
        _sockets.add(listener)
        listener.setblocking(False)
        # asyncio.start_server would leak a connection that is accepted during close().
        self._loop.add_reader(listener, self._accept, listener, serve)
        port: int = listener.getsockname()[1]
        return port

    def _accept(self, listener: socket.socket, serve: _Serve) -> None:
        """Accepts all waiting connections, so that the next fault reaches them."""
        with contextlib.suppress(OSError):
            while True:
                self._start_relay(*listener.accept(), serve)

    def _start_relay(self, connection: socket.socket, address: Address, serve: _Serve) -> None:
        _sockets.add(connection)
        connection.setblocking(False)

        async def relay() -> None:
            with connection, contextlib.suppress(OSError, asyncio.CancelledError):
                await serve(connection, address)

        task = self._relays[connection] = self._loop.create_task(relay())
        task.add_done_callback(lambda _: self._relays.pop(connection))

    async def _disconnect(self, connections: Iterable[socket.socket]) -> None:
        relays = [self._relays[connection] for connection in connections]
        await asyncio.sleep(0)  # A relay cancelled before it starts would leak its socket.
        for task in relays:
            task.cancel()
        await asyncio.gather(*relays, return_exceptions=True)

    async def _close(self) -> None:
        for listener in self._listeners:
            self._loop.remove_reader(listener)
            listener.close()
        await self._disconnect(self._relays)
        await self._loop.shutdown_default_executor()


@contextlib.asynccontextmanager
async def closing(writer: asyncio.StreamWriter) -> AsyncIterator[None]:
    """Flushes and closes the connection after the block. Aborts it on error or cancellation."""
    transport = writer.transport  # The block may replace it by starting TLS.
    try:
        yield
        writer.close()
        await writer.wait_closed()
    except BaseException:
        transport.abort()
        raise


@contextlib.asynccontextmanager
async def running(*work: Coroutine[Any, Any, None]) -> AsyncIterator[list[asyncio.Task[None]]]:
    """Runs tasks during the block, then cancels them and discards their errors."""
    tasks = [asyncio.create_task(coroutine) for coroutine in work]
    try:
        yield tasks
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


@contextlib.contextmanager
def dropping_packets(sock: socket.socket) -> Iterator[None]:
    """Keeps the socket open during the block, and makes the kernel drop the packets for it.

    No packet has the required TTL. A socket filter would need privileges on recent kernels.
    """
    with sock.dup() as copy:
        _sockets.add(copy)
        copy.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, _MAX_TTL)
        try:
            yield
        finally:
            copy.setsockopt(socket.IPPROTO_IP, _IP_MINTTL, 0)


async def dial(target: Address) -> socket.socket:
    connection = socket.socket()
    _sockets.add(connection)
    connection.setblocking(False)
    try:
        await asyncio.get_running_loop().sock_connect(connection, target)
    except BaseException:
        connection.close()
        raise
    return connection
