"""The wake-up that a lock's release leaves for a waiter."""

import secrets

import pytest

from kvcluster import LocalCluster
from kvcluster.recipes import Lock
from kvcluster.recipes.asyncio import lock as implementation


def test_wakeup_outlasts_a_holder_that_comes_and_goes(
    shared_cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, wakeups = secrets.token_hex(4), []
    key = f"lock:{name}:wakeup"
    with shared_cluster.client(timeout=20.0) as client:
        first, passing, waiter = (Lock(client, name, ttl=600.0) for _ in range(3))

        async def start_to_wait_late(*_arguments: object) -> None:
            first.release()
            with passing:
                pass
            wakeups.append(client.lpop(key))

        monkeypatch.setattr(implementation, "_CHECK_INTERVAL_MS", 600_000)
        monkeypatch.setattr(implementation.Lock, "_wait_for_release", start_to_wait_late)
        first.acquire()
        with waiter:
            assert wakeups == [b""]
        client.delete(key)
