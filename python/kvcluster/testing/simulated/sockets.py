"""Turns a `socket.socket` that connects to a simulated address into a simulated one."""

from __future__ import annotations

import _socket
import asyncio
import socket
import ssl
from typing import Any

import redis

from kvcluster.testing.simulated.connections import DOMAIN, Connections, Socket
from kvcluster.testing.simulated.errors import SimulationError
from kvcluster.testing.simulated.patches import Function, Patches, simulated_loops

_NO_TLS = "a simulated cluster has no TLS. Use the fixture kv_cluster or LocalCluster"
_REAL_LOOP = (
    "this event loop keeps real time, because it was running before the simulated cluster opened. "
    "Pass the coroutine function to spawn, or use the fixture kv_cluster or LocalCluster"
)
_METHODS = [name for name in vars(Socket) if name in vars(_socket.socket) and name[0] != "_"]


class DirectConnection(redis.Connection):
    """A connection whose commands get no faults and stay out of the timeline."""


def simulate_sockets(hub: Connections, patches: Patches) -> None:
    def convert(sock: socket.socket, address: Any) -> bool:
        if not (isinstance(address, tuple) and _is_simulated(address[0])):
            return False
        hub.scheduler.check_alive()
        end = Socket(hub, sock.gettimeout())
        _socket.socket.close(sock)  # A test may leak more connections than it may open files.
        # A socket has no attributes of its own, so it gets a class with the methods of `end`.
        members = {name: getattr(end, name) for name in _METHODS}
        members |= {"__slots__": (), "_end": end, "_real_close": members.pop("close")}
        sock.__class__ = type("SimulatedSocket", (socket.socket,), members)
        return True

    def connect(original: Function, sock: socket.socket, address: Any) -> None:
        if convert(sock, address):
            sock.connect(address)
        else:
            original(sock, address)

    def connect_in_loop(original: Function, loop: Any, sock: socket.socket, address: Any) -> Any:
        convert(sock, address)  # The loop reads the file descriptor before it connects.
        return original(loop, sock, address)

    def look_up(original: Function, host: Any, port: Any, *args: Any, **kwargs: Any) -> Any:
        if _is_simulated(host):
            hub.scheduler.check_turn()
        return _resolve(host, port) or original(host, port, *args, **kwargs)

    async def look_up_in_loop(
        original: Function, loop: Any, host: Any, port: Any, **kw: Any
    ) -> Any:
        if _is_simulated(host) and loop not in simulated_loops:
            hub.scheduler.check_turn()
            raise SimulationError(_REAL_LOOP)
        return _resolve(host, port) or await original(loop, host, port, **kw)

    def refuse_tls(original: Function, *args: Any, **kwargs: Any) -> Any:
        if _is_simulated(kwargs.get("server_hostname")):
            raise SimulationError(_NO_TLS)
        return original(*args, **kwargs)

    def connect_redis(original: Function, connection: redis.Connection) -> Any:
        if hasattr(sock := original(connection), "_end"):
            sock._end.is_observed = not isinstance(connection, DirectConnection)
        return sock

    def send_redis(original: Function, connection: Any, *args: Any, **kwargs: Any) -> None:
        if hasattr(connection._sock, "_end") and connection._sock._end.is_left_over:
            connection.disconnect()  # A client that has outlived its cluster starts afresh.
        original(connection, *args, **kwargs)

    patches.wrap(socket.socket, "connect", connect)
    patches.wrap(asyncio.selector_events.BaseSelectorEventLoop, "sock_connect", connect_in_loop)
    patches.wrap(socket, "getaddrinfo", look_up)
    patches.wrap(asyncio.BaseEventLoop, "getaddrinfo", look_up_in_loop)
    patches.wrap(ssl.SSLContext, "wrap_socket", refuse_tls)
    patches.wrap(ssl.SSLContext, "wrap_bio", refuse_tls)
    patches.wrap(redis.Connection, "_connect", connect_redis)
    patches.wrap(redis.Connection, "send_packed_command", send_redis)


def _is_simulated(host: object) -> bool:
    host = host.decode("latin-1") if isinstance(host, bytes) else host
    return isinstance(host, str) and host.endswith(DOMAIN)


def _resolve(host: Any, port: Any) -> list[Any]:
    """A simulated name stands in for its IP address, so that no packet can leave the machine."""
    if not _is_simulated(host):
        return []
    address = host.decode() if isinstance(host, bytes) else host, int(port or 0)
    return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", address)]
