"""A load generator that can follow writes with WAIT, and times a request from when it was due.

redis-benchmark can do neither. memtier_benchmark limits the rate, but starts its clock when it
sends a request, so it omits the requests that a stalled server holds up.
"""

from __future__ import annotations

import random
import select
import socket
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import islice

import hiredis

from tests.harness import HarnessError
from tests.harness.resp import pack

_TIMEOUT_SECONDS = 120
_CHUNK_BYTES = 1 << 16

# Encoded commands that are sent together, and their number.
Batch = tuple[bytes, int]


def gets(keys: Iterable[int]) -> Iterator[Batch]:
    return ((pack([("GET", f"key:{key:012}")]), 1) for key in keys)


def sets(keys: Iterable[int], value_bytes: int, *, depth: int = 1, wait: bool) -> Iterator[Batch]:
    """Yields batches of `depth` writes. With `wait`, each batch also waits for one replica."""
    # Redis would compress repetitive values when it rewrites its log.
    commands = (("SET", f"key:{key:012}", random.randbytes(value_bytes)) for key in keys)
    ending = [("WAIT", 1, 0)] if wait else []
    while writes := list(islice(commands, depth)):
        yield pack([*writes, *ending]), len(writes) + len(ending)


@dataclass(frozen=True, slots=True)
class Load:
    """Batches for a pool of connections, each of which has at most one batch in flight.

    Attributes:
        due: when to send each batch, in ascending seconds after the start.
    """

    batches: Iterable[Batch]
    due: Sequence[float]
    clients: int


class _Pool:
    """The progress of one load."""

    def __init__(self, load: Load) -> None:
        self.batches = iter(load.batches)
        self.due = deque(load.due)
        self.idle: list[_Client] = []
        self.latencies: list[float] = []


class _Client:
    def __init__(self, connection: socket.socket, pool: _Pool) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = connection
        self.pool = pool
        self.due = 0.0
        self._reader = hiredis.Reader()
        self._missing_replies = 0

    def send(self) -> None:
        """Sends the pool's next batch."""
        self.due = self.pool.due.popleft()
        request, self._missing_replies = next(self.pool.batches)
        self.socket.sendall(request)

    def receive(self) -> bool:
        """Returns whether the batch is complete."""
        if not (chunk := self.socket.recv(_CHUNK_BYTES)):
            raise HarnessError("the server closed the connection")
        self._reader.feed(chunk)
        while (reply := self._reader.gets()) is not False:
            if not reply or isinstance(reply, hiredis.ReplyError):
                raise HarnessError(f"a command returned {reply!r}")
            self._missing_replies -= 1
        return self._missing_replies == 0


def _exchange(pools: Sequence[_Pool]) -> None:
    busy: dict[int, _Client] = {}
    start = time.perf_counter()
    while busy or any(pool.due for pool in pools):
        for pool in pools:
            while pool.idle and pool.due and start + pool.due[0] <= time.perf_counter():
                client = pool.idle.pop()
                client.send()
                busy[client.socket.fileno()] = client
        upcoming = [start + pool.due[0] for pool in pools if pool.idle and pool.due]
        timeout = max(0, min(upcoming) - time.perf_counter()) if upcoming else _TIMEOUT_SECONDS
        # epoll would round the timeout up to a millisecond.
        readable, _, _ = select.select(busy, [], [], timeout)
        if not readable and not upcoming:
            raise HarnessError(f"the server did not reply within {_TIMEOUT_SECONDS} s")
        for descriptor in readable:
            if busy[descriptor].receive():
                client = busy.pop(descriptor)
                client.pool.latencies.append(time.perf_counter() - start - client.due)
                client.pool.idle.append(client)


def drive(port: int, *loads: Load) -> list[list[float]]:
    """Runs the loads together. Returns each load's latencies in seconds, in order of completion.

    A latency starts when the batch is due, so it includes the wait for a free connection.

    Raises:
        HarnessError: a command failed, GET found no value, or WAIT counted no replica.
    """
    pools = [_Pool(load) for load in loads]
    with ExitStack() as stack:
        for load, pool in zip(loads, pools, strict=True):
            for _ in range(load.clients):
                connection = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                pool.idle.append(_Client(connection, pool))
        _exchange(pools)
    return [pool.latencies for pool in pools]


def saturate(port: int, batches: Iterable[Batch], clients: int) -> float:
    """Sends the batches as fast as the server replies. Returns the seconds, without encoding."""
    encoded = list(batches)
    [latencies] = drive(port, Load(encoded, [0] * len(encoded), clients))
    return latencies[-1]
