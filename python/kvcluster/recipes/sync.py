"""The synchronous recipes. Each runs the logic of its asyncio version through the adapter."""

import threading
from contextlib import suppress
from typing import Self

from kvcluster.client.sync import Client
from kvcluster.recipes.adapter import adapt, run
from kvcluster.recipes.asyncio.election import BaseElection, BaseLeadership, Leader
from kvcluster.recipes.asyncio.lock import Lock as AsyncLock
from kvcluster.recipes.asyncio.lock import NotHeld


class Lock:
    """Mutual exclusion between processes, for as long as the holder renews its lease.

    A holder that stalls for longer than `ttl` loses the lock without noticing. Pass `fence` to the
    protected resource, and make the resource reject a token lower than one it has already seen.

    Create one instance for each thread. As a context manager, it waits for the lock indefinitely,
    and raises `NotHeld` on exit if the lock was lost.

    Args:
        client: The client, which may be shared.
        name: The name of the lock.
        ttl: The duration of the lease in seconds. It must exceed the longest interval between two
            renewals, including a failover of the cluster.
        holder: The name that `read_holder` reports.

    >>> with Lock(client, "nightly-report", ttl=30.0) as lock:  # doctest: +SKIP
    ...     storage.write(report, fence=lock.fence)
    """

    def __init__(self, client: Client, name: str, *, ttl: float = 10.0, holder: str = "") -> None:
        self._lock = AsyncLock(adapt(client), name, ttl=ttl, holder=holder)

    @property
    def fence(self) -> int:
        """The fencing token, which is greater than that of every earlier holder.

        Raises:
            NotHeld: The lock was not acquired.
        """
        return self._lock.fence

    @property
    def seconds_left(self) -> float:
        """Seconds for which the holder may still rely on the lock, by the local clock."""
        return self._lock.seconds_left

    def acquire(self, timeout: float | None = None) -> bool:
        """Waits for the lock and returns whether it was acquired.

        Args:
            timeout: Seconds to wait. 0 tries once, and None waits indefinitely.

        Raises:
            ValueError: This instance has already acquired the lock.
            Timeout: The lock was not acquired, but may be unavailable for up to `ttl` seconds.
        """
        return run(self._lock.acquire(timeout))

    def renew(self) -> None:
        """Restarts the lease.

        Raises:
            NotHeld: The lease has expired, or `release` was called.
        """
        run(self._lock.renew())

    def release(self) -> bool:
        """Releases the lock. Returns False if its lease had expired. A successor keeps the lock.

        Raises:
            NotHeld: The lock was not acquired.
            Timeout: The lock may have been released, so do not rely on it. Call `release` again,
                which returns False if the first call succeeded.
        """
        return run(self._lock.release())

    def read_holder(self) -> tuple[str, int] | None:
        """Returns the current holder's name and fencing token, or None if the lock is free."""
        return run(self._lock.read_holder())

    def __enter__(self) -> Self:
        self.acquire()
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        run(self._lock.__aexit__(kind, error, traceback))


class Leadership(BaseLeadership):
    """The result of winning an election. A thread renews it until it is resigned or lost.

    As a context manager, it resigns on exit.
    """

    _ended: threading.Event

    def __init__(self, lock: AsyncLock, ttl: float) -> None:
        super().__init__(lock, ttl)
        self._ended = threading.Event()
        self._thread = threading.Thread(
            target=lambda: run(self._renew_until_ended()),
            name=f"kvcluster-leadership-{self.term}",
            daemon=True,
        )
        self._thread.start()

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Waits up to `timeout` seconds. Returns whether the leadership was lost or resigned.

        The leadership is lost when its lease ends by the local clock, even if a renewal is still
        waiting for the cluster.
        """
        return run(self._wait_until_lost(timeout))

    def resign(self) -> None:
        """Lets another candidate win immediately. Idempotent."""
        self._ended.set()
        self._thread.join()
        with suppress(NotHeld):
            run(self._lock.release())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.resign()

    async def _wait_for_end(self, seconds: float) -> bool:
        return self._ended.wait(seconds)


class Election(BaseElection):
    """Elects one leader among the candidates that use the same name.

    If the leader stalls or is partitioned, its `Leadership.holds` becomes False before another
    candidate can win. It can still stall between that check and an action, so pass
    `Leadership.term` to the affected resource as a fencing token.

    Args:
        client: The client, which may be shared.
        name: The name of the election.
        candidate: The name that `leader` reports for this candidate.
        ttl: Seconds without a renewal after which another candidate may win. The leader renews
            every `ttl / 3` seconds. Use at least twice the cluster's failover time.

    >>> with Election(client, "scheduler", "worker-1").campaign() as leadership:  # doctest: +SKIP
    ...     while not leadership.wait_until_lost(1.0):
    ...         schedule_jobs(fence=leadership.term)
    """

    def __init__(self, client: Client, name: str, candidate: str, *, ttl: float = 6.0) -> None:
        super().__init__(adapt(client), name, candidate, ttl=ttl)

    def campaign(self, timeout: float | None = None) -> Leadership | None:
        """Waits to be elected. Returns None if `timeout` expires first.

        Args:
            timeout: Seconds to wait. 0 tries once, and None waits indefinitely.

        Raises:
            Timeout: The candidate did not win, and no other may win for up to `ttl` seconds.
        """
        lock = self._new_lock()
        return Leadership(lock, self._ttl) if run(lock.acquire(timeout)) else None

    def leader(self) -> Leader | None:
        """Returns the current leader, or None if there is none."""
        return run(self._read_leader())
