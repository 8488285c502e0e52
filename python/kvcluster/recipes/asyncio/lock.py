"""A lock with a lease and a fencing token.

The key `lock:NAME:holder` contains the holder's random token and changes only by compare-and-set.
Its revision is the fencing token. The lease is the expiring key `lock:NAME:lease:TOKEN`. Any client
may take over a lock whose lease is missing. A release deletes both keys. Fencing tokens still
increase, because a revision is a log index and does not depend on the key's earlier values.

Invariant: a lease is never recreated, so a successful renewal proves uninterrupted ownership.
"""

import secrets
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Self

from redis.exceptions import LockNotOwnedError

from kvcluster.asyncio import Client
from kvcluster.errors import KvError, ReplyLost
from kvcluster.recipes.asyncio.waiting import acquire_on_change, on_failure

# The holder relies on only this fraction of its lease, to allow for clock drift.
_SAFE_LEASE_FRACTION = 0.9


class NotHeld(KvError, LockNotOwnedError):  # noqa: N818 - named like those in kvcluster.errors
    """The lock was not acquired, was released, or has an expired lease."""

    outcome = "not applied"


@dataclass(slots=True)
class _Lease:
    token: str
    fence: int
    renewed_at: float  # Monotonic time at which the last successful write was sent.
    releasing: bool = False


class Lock:
    """The asyncio version of [`Lock`][kvcluster.recipes.Lock]. Create one for each task.

    >>> async with Lock(client, "nightly-report", ttl=30.0) as lock:  # doctest: +SKIP
    ...     await storage.write(report, fence=lock.fence)
    """

    def __init__(self, client: Client, name: str, *, ttl: float = 10.0, holder: str = "") -> None:
        self._client = client
        self._prefix = f"lock:{name}:"
        self._key = f"lock:{name}:holder"
        self._ttl = ttl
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
        lease = await acquire_on_change(
            self._client, self._prefix, timeout, self._try_acquire, self._release
        )
        if lease is None:
            return False
        self._lease, self._lost = lease, None
        return True

    async def renew(self) -> None:
        """Restarts the lease. Raises `NotHeld` if it has expired."""
        lease, sent_at = self._require_lease(), time.monotonic()
        if lease.releasing:
            raise NotHeld(f"{self._key} may have been released; call release() again")
        key = self._lease_key(lease.token)
        if not await self._put_lease(key, if_present=True):
            self._discard(lease)
            self._lost = lease
            with suppress(KvError):  # The lock is already free.
                await self._client.cad(self._key, revision=lease.fence)
            raise self._expired(lease)
        lease.renewed_at = sent_at

    async def release(self) -> bool:
        """Releases the lock, even if cancelled. Returns False if its lease had expired."""
        return await self._release(self._require_lease())

    async def read_holder(self) -> tuple[str, int] | None:
        """Returns the current holder's name and fencing token, or None if the lock is free."""
        token, revision = await self._read()
        return None if token is None else (token.rpartition("/")[0], revision)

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

    async def _put_lease(self, key: str, *, if_present: bool = False) -> bool:
        try:
            return bool(await self._client.put(key, "", ttl=self._ttl, if_present=if_present))
        except ReplyLost:  # The lease has expired before the reply.
            return False

    async def _read(self) -> tuple[str | None, int]:
        """Returns the token of the holder, if its lease exists, and the holder key's revision."""
        record = await self._client.get_versioned(self._key)
        if record is None:
            return None, 0
        token = self._decode(record.value)
        if await self._client.exists(self._lease_key(token)):
            return token, record.revision
        return None, record.revision

    async def _try_acquire(self) -> _Lease | None:
        current, revision = await self._read()
        if current is not None:
            return None
        token = f"{self._holder}/{secrets.token_hex(16)}"
        key, sent_at = self._lease_key(token), time.monotonic()
        async with on_failure(lambda: self._abandon(token)):
            if not await self._put_lease(key):
                return None
            fence = await self._client.cas(self._key, token, revision=revision)
        if fence is None:
            await self._client.delete(key)
            return None
        lease = _Lease(token, fence, sent_at)
        if self._seconds_left(lease) == 0:  # Another client may have taken over already.
            await self._release(lease)
            return None
        return lease

    async def _release(self, lease: _Lease) -> bool:
        lease.releasing = True
        try:
            async with on_failure(lambda: self._abandon(lease.token)):
                held = await self._client.cad(self._key, revision=lease.fence)
        except BaseException as error:
            if not isinstance(error, KvError):  # After a KvError, the caller may release again.
                self._discard(lease)
            raise
        self._discard(lease)
        key = self._lease_key(lease.token)
        with suppress(KvError):  # The lock is already free, and the lease will expire.
            async with on_failure(lambda: self._client.delete(key)):
                return await self._client.delete(key) == 1 and held
        return held

    async def _abandon(self, token: str) -> None:
        """Deletes the keys of an acquisition or a release whose outcome is unknown."""
        # Deleting the lease frees the lock even if an abandoned compare-and-set is applied later.
        await self._client.delete(self._lease_key(token))
        record = await self._client.get_versioned(self._key)
        if record is not None and self._decode(record.value) == token:
            await self._client.cad(self._key, revision=record.revision)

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
        return max(lease.renewed_at + self._ttl * _SAFE_LEASE_FRACTION - time.monotonic(), 0.0)

    def _lease_key(self, token: str) -> str:
        return f"{self._prefix}lease:{token}"
