"""Lets the blocking connections of the tools reach a local node through its Unix socket."""

import socket
from typing import Any

import redis

from kvcluster.client.directory import is_unix_socket


class UnixSocketMixin(redis.Connection):
    """Opens a Unix socket without TLS, and leaves other addresses to the next base class."""

    def _connect(self) -> Any:
        if not is_unix_socket((self.host, self.port)):
            return super()._connect()  # type: ignore[no-untyped-call]
        sock = socket.socket(socket.AF_UNIX)
        try:
            sock.settimeout(self.socket_timeout)
            sock.connect(self.host)
        except OSError:
            sock.close()
            raise
        return sock


def with_unix_sockets(base: type) -> type[redis.Connection]:
    return type(base.__name__, (UnixSocketMixin, base), {})
