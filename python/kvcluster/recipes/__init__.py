"""Coordination primitives for `kvcluster.Client`: a lock and an election.

`kvcluster.recipes.asyncio` has the same classes for the asyncio client. Both use the same keys, so
they can share a lock. The guarantees require a client with `exactly_once=True`, which is the
default.
"""

from kvcluster.recipes.asyncio.election import Leader
from kvcluster.recipes.asyncio.lock import NotHeld
from kvcluster.recipes.sync import Election, Leadership, Lock

__all__ = ["Election", "Leader", "Leadership", "Lock", "NotHeld"]
