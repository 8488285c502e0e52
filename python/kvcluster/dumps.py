"""Single keys in Redis's serialized form."""

from __future__ import annotations

from kvcluster import commands
from kvcluster.commands import Command, optional_bytes, reading
from kvcluster.replies import Key
from kvcluster.shared_method import shared_method


class Dumps:
    """Copies keys between clusters, or from and to Redis 7.0."""

    @shared_method
    def dump(self, key: Key) -> Command[bytes | None]:
        """The value of a key as a payload, without its expiry; None when the key is missing."""
        return reading(optional_bytes, "DUMP", key)

    @shared_method
    def restore(
        self, key: Key, payload: bytes, *, ttl: float | None = None, replace: bool = False
    ) -> Command[None]:
        """Creates a key from a payload, to expire after `ttl` seconds. Without `replace`, a
        key that exists raises a `CommandError` with the code `BUSYKEY`."""
        return commands.restore(key, payload, ttl=ttl, replace=replace)
