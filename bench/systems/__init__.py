"""The systems under test, with one adapter module each."""

from __future__ import annotations

from bench.systems.base import RunningSystem, System
from bench.systems.cluster import Kvcluster
from bench.systems.etcd import Etcd
from bench.systems.redis import Redis

KVCLUSTER = "kvcluster"
REDIS = "Redis"
REDIS_WAIT = "Redis, 2 replicas, WAIT 1"
ETCD = "etcd"


def all_systems() -> dict[str, System]:
    """Returns all systems by display name."""
    return {
        KVCLUSTER: Kvcluster(),
        REDIS: Redis(),
        REDIS_WAIT: Redis(replicas=2),
        ETCD: Etcd(),
    }


__all__ = [
    "ETCD",
    "KVCLUSTER",
    "REDIS",
    "REDIS_WAIT",
    "RunningSystem",
    "System",
    "all_systems",
]
