"""Lets new clients reuse a TLS context, because creating one loads all of the system's CAs.

From version 8.2, redis-py shares a context among the open connections that have the same class,
settings and certificate files. It creates another one when a file changes.
"""

import functools
import socket
import ssl
from typing import Any


@functools.lru_cache(maxsize=4)  # A context takes about 1 MB.
def retain(context: object) -> None:
    """Keeps the most recent contexts alive after their connections have closed."""


def wrap_socket(connection: Any, base: type, sock: socket.socket) -> ssl.SSLSocket:
    """Starts TLS as an instance of `base`, because each pool has a connection class of its own."""
    view: Any = object.__new__(_view_class(base))
    view.__dict__ = connection.__dict__
    wrapped: ssl.SSLSocket = view._wrap_socket_with_ssl(sock)
    retain(wrapped.context)
    return wrapped


@functools.cache
def _view_class(base: type) -> type:
    """Returns a subclass whose instances do not disconnect when they are deleted."""
    return type(base.__name__, (base,), {"__del__": lambda self: None})
