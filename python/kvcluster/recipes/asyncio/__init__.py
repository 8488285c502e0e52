"""The recipes for `kvcluster.asyncio.Client`.

Arguments, results, errors and guarantees are those of the classes in `kvcluster.recipes`.

A cancelled call releases the lock that it was acquiring before it raises `CancelledError`.
If the cluster is unreachable, this cleanup fails after the client's `timeout` and the lease expires
instead. A second cancellation skips the cleanup.
"""

from kvcluster.recipes.asyncio.election import Election, Leader, Leadership
from kvcluster.recipes.asyncio.lock import Lock, NotHeld

__all__ = ["Election", "Leader", "Leadership", "Lock", "NotHeld"]
