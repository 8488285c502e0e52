"""The producers and workers that use a store during a trial or a soak test."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar

from kvcluster.cli.polling import poll
from tests.harness.commands import python
from tests.harness.jobs import libraries
from tests.harness.jobs.ledger import Tally, tally, total_lost
from tests.harness.jobs.stores import POLL_SECONDS, Store, process_in, wait_for
from tests.harness.processes import Process, in_background

T = TypeVar("T")
# Time for workers to reconnect, so that they are busy at the next fault.
RECONNECT_SECONDS = 5.0


class _Application:
    """One library's producer and worker."""

    def __init__(self, library: libraries.Library, worker: Process) -> None:
        self.worker = worker
        self._library = library
        self._job_ids = itertools.count(1)
        self._acknowledged: set[int] = set()
        self._worker_exits = 0

    def ensure_worker_runs(self) -> None:
        if self.worker.pid is not None:
            return
        if (code := self.worker.exit_code) is not None:
            print(f"the worker of {self.worker.cwd.name} exited with code {code}")
            self._worker_exits += 1
        self.worker.ensure_running()

    def tally(self) -> Tally:
        # The producer thread may add to the set.
        jobs = tally(self.worker.cwd, self._acknowledged.copy())
        return replace(jobs, worker_exits=self._worker_exits)

    def produce(self, jobs_per_second: float, stop: threading.Event) -> None:
        """Enqueues jobs until `stop` is set. Does not catch up after an outage."""
        due = time.monotonic()
        while not stop.wait(due - time.monotonic()):
            due = time.monotonic() + 1 / jobs_per_second
            self._enqueue(stop.is_set)

    def refill(self, waiting: int, stop: threading.Event) -> None:
        """Keeps up to `waiting` jobs in the queue until `stop` is set."""
        while not stop.wait(POLL_SECONDS):
            for _ in range(waiting - len(self.tally().never_ran)):
                self._enqueue(stop.is_set)

    def probe(self) -> None:
        """Enqueues one job and waits until it has run."""
        job = self._enqueue()

        def has_run() -> bool:
            self.ensure_worker_runs()
            return job not in self.tally().never_ran

        wait_for(has_run, f"the worker that logs to {self.worker.log}")

    def _enqueue(self, is_canceled: Callable[[], bool] = lambda: False) -> int:
        """Retries the next job until it is acknowledged or canceled, and returns its ID."""
        job = next(self._job_ids)

        def attempt() -> bool:
            try:
                self._library.enqueue(job)
            except libraries.ERRORS as error:
                print(f"{self.worker.cwd.name} cannot enqueue job {job}: {error!s:.100}")
                return is_canceled()
            self._acknowledged.add(job)
            return True

        wait_for(attempt, f"job {job} to be acknowledged")
        return job


class Applications:
    """One application for each library in `names`. `stack` owns the workers.

    The workers and the producers connect to the store's nodes, unless their hosts are given.
    """

    def __init__(
        self,
        stack: ExitStack,
        store: Store,
        names: Iterable[str],
        worker_hosts: Sequence[str] = (),
        producer_hosts: Sequence[str] = (),
    ) -> None:
        self._all: dict[str, _Application] = {}
        hosts = list(store.hosts.values())
        for name in names:
            argv = *python(), "-m", libraries.__name__, name, *(worker_hosts or hosts)
            worker = stack.enter_context(closing(process_in(Path.cwd() / name, *argv)))
            self._all[name] = _Application(libraries.connect(name, producer_hosts or hosts), worker)
        self._live = [each for name, each in self._all.items() if name != libraries.BACKLOG]

    def tallies(self) -> dict[str, Tally]:
        return {name: each.tally() for name, each in self._all.items()}

    def producing(self, jobs_per_second: float) -> AbstractContextManager[object]:
        """Starts the workers, and enqueues jobs in the background until the block ends."""
        return self._start(lambda each, stop: each.produce(jobs_per_second, stop))

    def keeping_busy(self, waiting: int) -> AbstractContextManager[object]:
        """Like `producing`, but refills each queue to `waiting` jobs."""
        return self._start(lambda each, stop: each.refill(waiting, stop))

    def _start(
        self, producer: Callable[[_Application, threading.Event], None]
    ) -> AbstractContextManager[object]:
        for application in self._live:
            application.probe()
        return in_background(*(partial(producer, each) for each in self._all.values()))

    def drain(self, idle_timeout_s: float) -> dict[str, Tally]:
        """Waits until all jobs have run or the idle timeout expires. Returns the tallies."""
        # A stuck worker must raise an error. Otherwise its backlog would count as lost.
        for application in self._all.values():
            application.probe()
        previous, last_progress = 0, time.monotonic()
        while pending := total_lost(self.tallies()):
            if pending != previous:
                previous, last_progress = pending, time.monotonic()
            elif time.monotonic() - last_progress > idle_timeout_s:
                break
            self.run_for(1)
        return self.tallies()

    def run_for(self, seconds: float) -> None:
        """Keeps the workers running for the given time."""
        for _ in poll(seconds, POLL_SECONDS):
            self._restart_exited_workers()

    def run_until(self, condition: Callable[[], T | None], what: str) -> T:
        """Like `wait_for`, but keeps the workers running."""

        def check() -> T | None:
            self._restart_exited_workers()
            return condition()

        return wait_for(check, what)

    def _restart_exited_workers(self) -> None:
        for application in self._live:
            application.ensure_worker_runs()
