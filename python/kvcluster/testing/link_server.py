"""The process behind `LinkProxy`, which injects faults into the links between nodes.

Each node advertises a proxy port as its peer port. The process that owns an incoming connection
identifies the link. A cut link stays open but forwards nothing, so nodes detect it only by
timeout. Buffered data is delivered when the link heals.

Every cluster starts this process, so it imports only light modules of the standard library.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import select
import socket
import threading
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from kvcluster.client.directory import Address
from kvcluster.process.sockets import has_socket, socket_inode
from kvcluster.testing.link_faults import NO_FAULTS, Channel, LinkQuality
from kvcluster.testing.tcp_proxy import TcpProxy, closing, dial, running

if TYPE_CHECKING:
    from kvcluster.testing.cluster_parts import Link

# A full queue applies backpressure to the sender.
_MAX_QUEUED_CHUNKS = 64
_MAX_ARRIVALS = 1000
_MAX_REQUEST_BYTES = 65536  # Enough for the links of 100 nodes.


def _set_event() -> asyncio.Event:
    event = asyncio.Event()
    event.set()
    return event


@dataclass(slots=True)
class _LinkState:
    """The state of the link from one node to another."""

    seed: int = 0
    up: asyncio.Event = field(default_factory=_set_event)
    quality: LinkQuality = NO_FAULTS
    connections: int = 0
    # The latest connection attempt made while the link was cut.
    pending_connect: asyncio.Task[None] | None = None
    arrivals: deque[float] = field(default_factory=lambda: deque(maxlen=_MAX_ARRIVALS))

    def new_channel(self) -> Channel:
        """Returns the state for one direction of a new connection."""
        self.connections += 1
        return Channel(hash((self.seed, self.connections)))


class _LinkServer(TcpProxy):
    """Proxies all links. `LinkProxy` documents the coroutines that its requests name."""

    def __init__(self, control: socket.socket, seed: int) -> None:
        super().__init__("kvcluster-links")
        self._control = control
        self._seed = seed
        self._states: dict[Link, _LinkState] = {}
        self._pids: dict[int, int | None] = {}  # None while the node is being launched.
        self._request_handled = threading.Condition()
        self._lookup = asyncio.Lock()  # Keeps the connections in the order of their arrival.

    def run(self) -> None:
        """Handles requests until the owner exits. A request with the number 0 gets no reply."""
        while self._control.recv(1, socket.MSG_PEEK):
            with self._request_handled:
                message, files, _, _ = socket.recv_fds(self._control, _MAX_REQUEST_BYTES, 1)
                number, name, arguments = pickle.loads(message)
                result = self._call(getattr(self, name)(*arguments, *files))
                self._request_handled.notify_all()
            if number:
                self._control.send(pickle.dumps((number, result)))

    async def add(self, node: int, peer_port: int, listener: int) -> None:
        for other in self._pids:
            for link in ((node, other), (other, node)):
                self._states[link] = _LinkState(seed=hash((self._seed, link)))
        self._pids[node] = 0
        serve = partial(self._serve, node, ("127.0.0.1", peer_port))
        await self._listen(serve, socket.socket(fileno=listener))

    async def set_pid(self, node: int, pid: int | None) -> None:
        self._pids[node] = pid

    async def cut(self, links: Iterable[Link]) -> None:
        for link in links:
            self._states[link].up.clear()

    async def degrade(self, quality: LinkQuality, links: Iterable[Link] | None) -> None:
        for link in self._states if links is None else links:
            self._states[link].quality = quality

    async def heal(self) -> None:
        for state in self._states.values():
            state.up.set()
            state.quality = NO_FAULTS

    async def arrivals(self, link: Link) -> list[float]:
        return list(self._states[link].arrivals)

    def _find_node(self, local: Address, remote: Address) -> int | None:
        """Returns the node that owns the socket with these addresses. Runs in a worker thread."""

        def knows_all_pids() -> bool:
            has_request = select.select([self._control], [], [], 0)[0]
            return not has_request and None not in self._pids.values()

        # A new node can connect before its process ID arrives.
        with self._request_handled:
            self._request_handled.wait_for(knows_all_pids)
            pids = dict(self._pids)
        inode = socket_inode(local, remote)
        owners = (node for node, pid in pids.items() if pid and has_socket(pid, inode))
        return next(owners, None) if inode else None

    async def _serve(
        self, node: int, target: Address, connection: socket.socket, address: Address
    ) -> None:
        # The lookup takes milliseconds and must not block the loop.
        async with self._lookup:
            source = await asyncio.to_thread(self._find_node, address, connection.getsockname())
        # Connections from other processes are never faulted.
        state = self._states.get((source, node)) if source is not None else None
        state = state or _LinkState()
        if not state.up.is_set():
            # A node that reconnects has abandoned its previous attempt.
            if state.pending_connect is not None:
                state.pending_connect.cancel()
            state.pending_connect = asyncio.current_task()
        reader, writer = await asyncio.open_connection(sock=connection)
        async with closing(writer):
            await _relay(state, target, reader, writer)


def main(seed: int) -> None:
    """Serves the `LinkProxy` at the other end of the standard input."""
    control = socket.socket(fileno=0)
    control.setblocking(True)
    with contextlib.suppress(ConnectionError):  # The owner was killed during a request.
        _LinkServer(control, seed).run()
    os._exit(0)  # A normal exit would wait for the worker threads.


async def _relay(
    state: _LinkState, target: Address, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    await state.up.wait()
    state.pending_connect = None
    upstream_reader, upstream_writer = await asyncio.open_connection(sock=await dial(target))
    forward = _pump(state, reader, upstream_writer, state.arrivals)
    backward = _pump(state, upstream_reader, writer, None)
    async with closing(upstream_writer), running(forward, backward) as pumps:
        # Peers never half-close, so the end of either direction ends the connection.
        await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
        await state.up.wait()


async def _pump(
    state: _LinkState,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    arrivals: deque[float] | None,
) -> None:
    """Forwards one direction until it closes and its queue has drained."""
    queue: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(_MAX_QUEUED_CHUNKS)
    async with running(
        _receive(state, reader, queue, writer), _deliver(state, queue, writer, arrivals)
    ) as tasks:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


async def _receive(
    state: _LinkState,
    reader: asyncio.StreamReader,
    queue: asyncio.Queue[tuple[float, bytes]],
    writer: asyncio.StreamWriter,
) -> None:
    channel = state.new_channel()
    clock = asyncio.get_running_loop().time
    while data := await reader.read(state.quality.chunk_bytes):
        if channel.should_reset(state.quality):
            writer.transport.abort()
            return
        due = channel.arrival_time(state.quality, clock(), len(data))
        await queue.put((due, channel.maybe_corrupt(state.quality, data)))
    await queue.join()


async def _deliver(
    state: _LinkState,
    queue: asyncio.Queue[tuple[float, bytes]],
    writer: asyncio.StreamWriter,
    arrivals: deque[float] | None,
) -> None:
    clock = asyncio.get_running_loop().time
    while True:
        due, data = await queue.get()
        if (wait := due - clock()) > 0:
            await asyncio.sleep(wait)
        await state.up.wait()
        writer.write(data)
        await writer.drain()
        if arrivals is not None:
            arrivals.append(clock())
        queue.task_done()
