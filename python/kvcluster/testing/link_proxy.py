"""A TCP proxy that injects faults into the links between nodes.

Each node advertises a proxy port as its peer port. The process that owns an incoming connection
identifies the link. A cut link stays open but forwards nothing, so nodes detect it only by
timeout. Buffered data is delivered when the link heals.
"""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial

from kvcluster.client.directory import Address
from kvcluster.testing.cluster_parts import Link
from kvcluster.testing.link_faults import NO_FAULTS, Channel, LinkQuality
from kvcluster.testing.tcp_proxy import TcpProxy, closing, dial, running

# A full queue applies backpressure to the sender.
_MAX_QUEUED_CHUNKS = 64
_MAX_ARRIVALS = 1000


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


class LinkProxy(TcpProxy):
    """Proxies all links between the nodes.

    Args:
        find_node: Maps a socket's local and remote address to the node that owns it, or to None.
            Called from worker threads.
        seed: Random seed for link faults.
    """

    def __init__(
        self, find_node: Callable[[Address, Address], int | None], *, seed: int = 0
    ) -> None:
        super().__init__("kvcluster-links")
        self._find_node = find_node
        self._seed = seed
        self._states: dict[Link, _LinkState] = {}
        self._nodes: list[int] = []

    def add(self, node: int, peer_port: int) -> int:
        """Adds a node that listens on the loopback `peer_port`. Returns the port to advertise."""
        return self._call(self._add(node, ("127.0.0.1", peer_port)))

    def cut(self, links: Iterable[Link]) -> None:
        """Stops forwarding on these `(source, target)` links."""
        self._call(self._set_link_state(links, up=False))

    def degrade(self, quality: LinkQuality, links: Iterable[Link] | None = None) -> None:
        """Sets the quality of these links, or of all links."""
        self._call(self._set_quality(list(self._states) if links is None else links, quality))

    def heal(self) -> None:
        """Clears all faults."""
        self._call(self._set_link_state(list(self._states), up=True))
        self._call(self._set_quality(list(self._states), NO_FAULTS))

    def arrivals(self, source: int, target: int) -> list[float]:
        """Returns the `time.monotonic()` of the link's last 1000 deliveries."""
        return list(self._states[source, target].arrivals)

    async def _add(self, node: int, target: Address) -> int:
        for other in self._nodes:
            for link in ((node, other), (other, node)):
                self._states[link] = _LinkState(seed=hash((self._seed, link)))
        self._nodes.append(node)
        return await self._listen(partial(self._serve, node, target))

    async def _serve(
        self, node: int, target: Address, connection: socket.socket, address: Address
    ) -> None:
        # The lookup takes milliseconds and must not block the loop.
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

    async def _set_link_state(self, links: Iterable[Link], *, up: bool) -> None:
        for link in links:
            event = self._states[link].up
            if up:
                event.set()
            else:
                event.clear()

    async def _set_quality(self, links: Iterable[Link], quality: LinkQuality) -> None:
        for link in links:
            self._states[link].quality = quality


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
