"""Differences between the supported redis-py versions."""

from __future__ import annotations

from typing import Any

import redis
from redis.maint_notifications import MaintNotificationsConfig

# Omits CLIENT SETINFO from the handshake. `driver_info=None` does so only in redis-py 8.
NO_DRIVER_INFO = redis.DriverInfo(name="", lib_version="")


def without_maintenance_notifications(is_asyncio: bool) -> dict[str, Any]:
    """Returns the options that keep redis-py from asking for a feature of Redis Enterprise."""
    if is_asyncio and redis.VERSION < (8, 1):  # These versions have neither feature nor option.
        return {}
    return {"maint_notifications_config": MaintNotificationsConfig(enabled=False)}


def connections(pool: Any) -> list[Any]:
    """Returns the idle and the busy connections of a pool."""
    if hasattr(pool, "_get_free_connections"):  # asyncio pools have it from redis-py 8.1.
        return [*pool._get_free_connections(), *pool._get_in_use_connections()]
    return [*pool._available_connections, *pool._in_use_connections]


def is_connected(connection: Any) -> bool:
    """Returns whether a blocking connection has a socket. redis-py 8 has a property for this."""
    return connection._sock is not None


def read_response(connection: Any, timeout: float) -> Any:
    """Reads the reply to a sent command with another timeout."""
    if redis.VERSION >= (8, 2):
        return connection.read_response(timeout=timeout)
    connection._sock.settimeout(timeout)
    try:
        return connection.read_response()
    finally:
        if is_connected(connection):
            connection._sock.settimeout(connection.socket_timeout)
