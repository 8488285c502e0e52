"""The clients. They compare every read with the model."""

import math
import random
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import chain, islice
from typing import Any

import hiredis

from tests.campaigns.large_data.model import SCATTER, Model, read_commands
from tests.campaigns.large_data.report import Step
from tests.harness.resp import Command, Connection

CLIENTS = 12
PIPELINE_DEPTH = 16
_BULK_KEYS = 500  # per pipeline of the load, the deletion and the verification
_RETRY_SECONDS = 0.1
# See docs/reference/protocol.md.
_NOT_APPLIED = ("LOADING", "CLUSTERDOWN", "TRYAGAIN")
_UNKNOWN = "UNCERTAIN"


class Clients:
    """The tasks for `in_background`, and the state that they share with the campaign.

    Attributes:
        ports: The nodes over which the clients spread.
        rate: The operations per second of all `read_and_write` tasks together.
        step: Receives the measurements and failures.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        self.ports: list[int] = []
        self.rate = math.inf
        self.step = Step("")
        self.last_write = time.time()
        self._lock = threading.Lock()  # guards the model, `last_write` and the step's counters

    def load(self, stop: threading.Event) -> None:
        """Writes all keys in key order."""
        with closing(_Session(self, 0, stop)) as session:
            for keys in self.batches():
                operations = [self.model.load_commands(key) for key in keys]
                while not stop.is_set():
                    sent = time.time()
                    if not any(isinstance(each, str) for each in session.run(operations)):
                        self._measure(sent, len(keys), wrote=True)
                        break
                else:
                    return

    def read_and_write(self, number: int, seed: int, stop: threading.Event) -> None:
        """Sends as many reads as writes. The keys follow a Zipf distribution with exponent 1."""
        model, generator = self.model, random.Random(seed * CLIENTS + number)

        def pick() -> int:
            return int(model.keys ** generator.random()) * SCATTER % model.keys

        due = time.time()
        with closing(_Session(self, number, stop)) as session:
            while not stop.wait(due - time.time()):
                reads = [pick() for _ in range(PIPELINE_DEPTH // 2)]
                writes = {}
                with self._lock:
                    sent = time.time()
                    for _ in reads:
                        first = pick()
                        nearby = chain(range(first, model.keys), range(first))
                        key = next(filter(model.is_writable, nearby))
                        writes[key] = model.begin_write(key, sent)
                results = session.run([*map(read_commands, reads), *writes.values()])
                written = self._end_writes(list(writes), results[len(reads) :])
                unread = self._check_reads(reads, results[: len(reads)], sent)
                self._measure(sent, written + len(reads) - len(unread), wrote=written > 0)
                # A client makes up for at most a second, so that a stall causes no long overload.
                interval, now = CLIENTS * PIPELINE_DEPTH / self.rate, time.time()
                due = max(due + interval, now - 1) if interval else now

    def delete_half(self, stop: threading.Event) -> None:
        """Deletes every second key, which changes every page."""
        model = self.model
        remaining = iter(range(1, model.keys, 2))
        keys: list[int] = []
        with closing(_Session(self, 0, stop)) as session:
            while keys := [*keys, *islice(remaining, _BULK_KEYS - len(keys))]:
                with self._lock:
                    sent = time.time()
                    free = list(filter(model.is_writable, keys))
                    operations = [model.begin_write(key, sent, deletes=True) for key in free]
                self.step.deleted += self._end_writes(free, session.run(operations))
                with self._lock:
                    keys = [k for k in keys if not model.is_deleted(k) and k not in model.unknown]
                if stop.wait(0 if free else _RETRY_SECONDS):
                    return

    def verify(
        self,
        number: int,
        batches: Sequence[Sequence[int]],
        as_of: tuple[float, float] | None,
        stop: threading.Event,
    ) -> None:
        """Reads every key of the batches. See `Model.check` for `as_of`."""
        with closing(_Session(self, number, stop)) as session:
            for keys in batches:
                while keys and not stop.is_set():
                    sent = time.time()
                    results = session.run(list(map(read_commands, keys)))
                    keys = self._check_reads(keys, results, sent, as_of)
                    self._measure(sent, len(results) - len(keys), wrote=False)

    def batches(self) -> Iterator[range]:
        keys = range(self.model.keys)
        return (keys[first : first + _BULK_KEYS] for first in keys[::_BULK_KEYS])

    def _end_writes(self, keys: Sequence[int], results: Sequence[list[Any] | str]) -> int:
        """Returns the number of acknowledged writes."""
        acknowledged = 0
        with self._lock:
            now = time.time()
            for key, result in zip(keys, results, strict=True):
                if not isinstance(result, str):
                    self.model.acknowledge(key, now)
                    acknowledged += 1
                elif result.startswith(_UNKNOWN):
                    self.model.unknown.add(key)
                else:
                    self.model.refuse(key)
        return acknowledged

    def _check_reads(
        self,
        keys: Sequence[int],
        results: Sequence[list[Any] | str],
        sent: float,
        as_of: tuple[float, float] | None = None,
    ) -> list[int]:
        """Returns the keys whose reads failed."""
        unread = []
        with self._lock:
            read = (sent, time.time())
            for key, result in zip(keys, results, strict=True):
                if isinstance(result, str):
                    unread.append(key)
                elif problem := self.model.check(key, result, read, as_of):
                    self.step.fail("wrong data", problem)
        return unread

    def _measure(self, sent: float, operations: int, *, wrote: bool) -> None:
        with self._lock:
            now, step = time.time(), self.step
            step.operations += operations
            step.latencies.append(now - sent)
            if wrote:
                step.record_gap(now - self.last_write)
                self.last_write = now


class _Session:
    """A connection that moves to another node when `Clients.ports` changes."""

    def __init__(self, clients: Clients, number: int, stop: threading.Event) -> None:
        self._clients, self._number, self._stop = clients, number, stop
        self._port = 0
        self._connection: Connection | None = None

    def run(self, operations: Sequence[Sequence[Command]]) -> list[list[Any] | str]:
        """Sends one pipeline. Returns the replies of each operation, or its first error."""
        results: list[list[Any] | str] = []
        failure = _NOT_APPLIED[0]
        try:
            connection = self._connect()
            failure = _UNKNOWN
            connection.send(chain.from_iterable(operations))
            for commands in operations:
                replies = [connection.receive() for _ in commands]
                errors = [each for each in replies if isinstance(each, hiredis.ReplyError)]
                results.append(str(errors[0]) if errors else replies)
        except OSError:
            self.close()
            results += [failure] * (len(operations) - len(results))
        if failures := {result for result in results if isinstance(result, str)}:
            for error in failures:
                if not error.startswith((*_NOT_APPLIED, _UNKNOWN)):
                    self._clients.step.fail("unexpected error", error)
            self._stop.wait(_RETRY_SECONDS)
        return results

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _connect(self) -> Connection:
        ports = self._clients.ports
        port = ports[self._number % len(ports)]
        if self._connection is None or port != self._port:
            self.close()
            self._port, self._connection = port, Connection(port)
        return self._connection
