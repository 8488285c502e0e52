"""A Raft-replicated, durable, linearizable key-value store with redis-py's API.

>>> from kvcluster import LocalCluster
>>> with LocalCluster(nodes=3) as cluster, cluster.client() as client:  # doctest: +SKIP
...     client.set("greeting", "hello")
True

`Node`, `SimulatedCluster` and `kvcluster.native` need the native module. The clients do not.
"""

from typing import TYPE_CHECKING

from kvcluster._lazy import lazy_exports

if TYPE_CHECKING:
    from kvcluster import asyncio as asyncio
    from kvcluster import errors as errors
    from kvcluster.client.connection import ConnectionPool
    from kvcluster.client.replies import (
        Change,
        Checksums,
        KeyValue,
        NodeStatus,
        StateHash,
        Versioned,
    )
    from kvcluster.client.sync import Client, Pipeline
    from kvcluster.client.watch import Watch
    from kvcluster.errors import (
        CommandError,
        Compacted,
        Corruption,
        KvError,
        NodeFailed,
        NotLeader,
        ReplyLost,
        StorageError,
        Timeout,
        Unavailable,
        WatchError,
    )
    from kvcluster.native.node import Node
    from kvcluster.process.timeline import Event
    from kvcluster.testing.local_cluster import LocalCluster
    from kvcluster.testing.simulated.cluster import SimulatedCluster
else:
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "kvcluster.asyncio": [],
            "kvcluster.client.sync": ["Client", "Pipeline"],
            "kvcluster.client.connection": ["ConnectionPool"],
            "kvcluster.errors": [
                "CommandError",
                "Compacted",
                "Corruption",
                "KvError",
                "NodeFailed",
                "NotLeader",
                "ReplyLost",
                "StorageError",
                "Timeout",
                "Unavailable",
                "WatchError",
            ],
            "kvcluster.native.node": ["Node"],
            "kvcluster.client.replies": [
                "Change",
                "Checksums",
                "KeyValue",
                "NodeStatus",
                "StateHash",
                "Versioned",
            ],
            "kvcluster.testing.local_cluster": ["LocalCluster"],
            "kvcluster.testing.simulated.cluster": ["SimulatedCluster"],
            "kvcluster.process.timeline": ["Event"],
            "kvcluster.client.watch": ["Watch"],
        },
    )

__version__ = "0.9.0"

__all__ = [
    "Change",
    "Checksums",
    "Client",
    "CommandError",
    "Compacted",
    "ConnectionPool",
    "Corruption",
    "Event",
    "KeyValue",
    "KvError",
    "LocalCluster",
    "Node",
    "NodeFailed",
    "NodeStatus",
    "NotLeader",
    "Pipeline",
    "ReplyLost",
    "SimulatedCluster",
    "StateHash",
    "StorageError",
    "Timeout",
    "Unavailable",
    "Versioned",
    "Watch",
    "WatchError",
]
