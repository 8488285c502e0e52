"""A TLS connection that trusts only the caller's CAs."""

import socket
import ssl
from collections.abc import Callable
from typing import Any

import redis


class TlsConnection(redis.Connection):
    """Replaces `redis.SSLConnection`, which always trusts the system's CAs as well.

    Each connection attempt calls `make_context`, which can therefore load renewed certificates.
    """

    def __init__(self, make_context: Callable[[], ssl.SSLContext], **options: Any) -> None:
        super().__init__(**options)  # type: ignore[no-untyped-call]
        self._make_context = make_context

    def _connect(self) -> socket.socket:
        try:
            context = self._make_context()
        except ValueError as error:  # A renewal may be in progress.
            raise redis.ConnectionError(str(error)) from error
        plain = super()._connect()  # type: ignore[no-untyped-call]
        return context.wrap_socket(plain, server_hostname=self.host)
