"""A lock with a lease and a fencing token. `scripts.py` describes its keys.

Invariant: a lease is never recreated, so a successful renewal proves uninterrupted ownership.
"""

import secrets
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Self

from redis.exceptions import LockNotOwnedError

from kvcluster.asyncio import Client
from kvcluster.errors import KvError, ReplyLost
from kvcluster.recipes.asyncio import scripts
from kvcluster.recipes.asyncio.waiting import Deadline, on_failure, one_session, popping

# The holder relies on only this fraction of its lease, to allow for clock drift.
_SAFE_LEASE_FRACTION = 0.9
# A waiter checks the lock this often, because a wake-up can go to a waiter that is paused or dies.
# An older wake-up is of no use, so it expires.
_CHECK_INTERVAL_MS = 1000
_NO_KEY = -2  # The reply of PTTL for a missing key.


class NotHeld(KvError, LockNotOwnedError):  # noqa: N818 - named like those in kvcluster.errors
    """The lock was not acquired, was released, or has an expired lease."""

    outcome = "not applied"


@dataclass(slots=True)
class _Lease:
    token: str
    fence: int
    renewed_at: float  # Monotonic time at which the last successful write was sent.
    releasing: bool = False


@dataclass(frozen=True, slots=True)
class _Rival:
    """The holder that an attempt has found."""

    token: str
    lease_ms: int  # The reply of PTTL.


class Lock:
    """The asyncio version of [`Lock`][kvcluster.recipes.Lock]. Create one for each task.

    >>> async with Lock(client, "nightly-report", ttl=30.0) as lock:  # doctest: +SKIP
    ...     await storage.write(report, fence=lock.fence)
    """

    def __init__(self, client: Client, name: str, *, ttl: float = 10.0, holder: str = "") -> None:
        self._client = client
        self._key = f"lock:{name}:holder"
        self._lease_prefix = f"lock:{name}:lease:"
        self._wakeup_key = f"lock:{name}:wakeup"
        self._ttl = ttl
        self._ttl_ms = round(ttl * 1000)
        self._holder = holder
        self._lease: _Lease | None = None
        self._lost: _Lease | None = None  # The last lease, if a renewal found that it had expired.

    @property
    def fence(self) -> int:
        """The fencing token. Raises `NotHeld` if the lock was not acquired."""
        return self._require_lease().fence

    @property
    def seconds_left(self) -> float:
        """Seconds for which the holder may still rely on the lock, by the local clock."""
        return self._seconds_left(self._lease)

    async def acquire(self, timeout: float | None = None) -> bool:
        """Waits up to `timeout` seconds for the lock. A cancelled call does not keep the lock."""
        if self._lease is not None:
            raise ValueError(f"{self._key} is already acquired; release it first")
        if self._ttl_ms <= 0:
            raise ValueError(f"ttl must be at least a millisecond, not {self._ttl} s")
        deadline, has_waited = Deadline(timeout), False
        while True:
            result = await self._try_acquire(has_waited, has_waited or deadline.seconds_left > 0)
            if isinstance(result, _Lease):
                self._lease, self._lost = result, None
                return True
            if deadline.seconds_left == 0:
                return False
            if result is not None:
                await self._wait_for_release(result, deadline)
                has_waited = True

    async def renew(self) -> None:
        """Restarts the lease. Raises `NotHeld` if it has expired."""
        lease, sent_at = self._require_lease(), time.monotonic()
        if lease.releasing:
            raise NotHeld(f"{self._key} may have been released; call release() again")
        try:
            renewed = await self._client.pexpire(self._lease_key(lease.token), self._ttl_ms)
        except ReplyLost:  # The lease has expired before the reply.
            renewed = False
        if not renewed:
            self._discard(lease)
            self._lost = lease
            with suppress(KvError):  # The lock is already free.
                await self._free(lease.token)
            raise self._expired(lease)
        lease.renewed_at = sent_at

    async def release(self) -> bool:
        """Releases the lock, even if cancelled. Returns False if its lease had expired."""
        return await self._release(self._require_lease())

    async def read_holder(self) -> tuple[str, int] | None:
        """Returns the current holder's name and fencing token, or None if the lock is free."""
        if (record := await self._client.get_versioned(self._key)) is None:
            return None
        token = self._decode(record.value)
        if not await self._client.exists(self._lease_key(token)):
            return None
        return token.rpartition("/")[0], record.revision

    async def __aenter__(self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(self, kind: object, error: object, traceback: object) -> None:
        # The caller cannot retry this release. If it fails, the lease expires.
        lease, lost, self._lease, self._lost = self._lease, self._lost, None, None
        if lease is not None and not await self._release(lease):
            lost = lease
        # A cancellation or an interrupt must propagate, and one `NotHeld` is enough.
        if lost and isinstance(error, Exception | None) and not isinstance(error, NotHeld):
            raise self._expired(lost)

    async def _try_acquire(self, has_waited: bool, will_wait: bool) -> _Lease | _Rival | None:
        """Returns None if the lease was granted, but has run out already."""
        token, sent_at = f"{self._holder}/{secrets.token_hex(16)}", time.monotonic()
        keys = self._key, self._lease_key(token)
        args = "PX", self._ttl_ms, token, self._lease_prefix, int(has_waited), int(will_wait)
        with one_session(self._client) as header:
            async with on_failure(lambda: self._free(token, header())):
                with suppress(ReplyLost):
                    reply = await self._eval(header(), scripts.ACQUIRE, keys, args)
                    if not reply[0]:
                        return _Rival(self._decode(reply[2]), reply[1])
                    if self._seconds_left(lease := _Lease(token, reply[1], sent_at)) > 0:
                        return lease
                await self._free(token, header())
        return None

    async def _wait_for_release(self, rival: _Rival, deadline: Deadline) -> None:
        """Returns after a wake-up, at the deadline, or if the rival has lost the lock.

        It writes nothing while it waits.
        """
        lease_ms = rival.lease_ms
        async with popping(self._client, self._wakeup_key) as pop:
            while lease_ms != _NO_KEY and deadline.seconds_left > 0:
                wait_ms = lease_ms if 0 <= lease_ms < _CHECK_INTERVAL_MS else _CHECK_INTERVAL_MS
                if await pop(min(wait_ms / 1000, deadline.seconds_left)):
                    return
                lease_ms = await self._client.pttl(self._lease_key(rival.token))

    async def _release(self, lease: _Lease) -> bool:
        lease.releasing = True
        try:
            async with on_failure(lambda: self._free(lease.token)):
                held = await self._free(lease.token)
        except BaseException as error:
            if not isinstance(error, KvError):  # After a KvError, the caller may release again.
                self._discard(lease)
            raise
        self._discard(lease)
        return time.monotonic() < self._safe_until(lease) if held is None else held

    async def _free(self, token: str, header: tuple[bytes, ...] = ()) -> bool | None:
        """Deletes the token's keys. Returns whether it held the lock, or None if unknown."""
        keys = self._key, self._lease_key(token), self._wakeup_key
        try:
            return bool(
                await self._eval(header, scripts.RELEASE, keys, (token, _CHECK_INTERVAL_MS))
            )
        except ReplyLost:  # The wake-up has expired before the reply.
            return None

    async def _eval(
        self, header: tuple[bytes, ...], script: str, keys: tuple[str, ...], args: tuple[Any, ...]
    ) -> Any:
        return await self._client.execute_command(*header, "EVAL", script, len(keys), *keys, *args)

    def _decode(self, value: bytes | str) -> str:
        return str(self._client.get_encoder().decode(value, force=True))

    def _expired(self, lease: _Lease) -> NotHeld:
        return NotHeld(
            f"the lease of {self._key} with fencing token {lease.fence} has expired; "
            f"call renew() more often, or raise ttl ({self._ttl} s)"
        )

    def _discard(self, lease: _Lease) -> None:
        if self._lease is lease:
            self._lease = None

    def _require_lease(self) -> _Lease:
        if self._lease is None:
            raise NotHeld(f"{self._key} was not acquired")
        return self._lease

    def _seconds_left(self, lease: _Lease | None) -> float:
        if lease is None or lease.releasing:
            return 0.0
        return max(self._safe_until(lease) - time.monotonic(), 0.0)

    def _safe_until(self, lease: _Lease) -> float:
        return lease.renewed_at + self._ttl * _SAFE_LEASE_FRACTION

    def _lease_key(self, token: str) -> str:
        return self._lease_prefix + token
