"""A connection to one node that never retries and returns replies unchanged."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Self

import redis

from kvcluster.client.attempts import handshake
from kvcluster.client.directory import Address, format_address
from kvcluster.client.error_reply import ErrorKind, ErrorReply
from kvcluster.client.redis_versions import is_connected, read_response
from kvcluster.client.replies import Reply
from kvcluster.client.unix_socket import with_unix_sockets
from kvcluster.errors import ConnectionLost, Timeout, Unavailable, from_reply


class NodeConnection:
    """Connects with RESP3. `timeout` is in seconds, and the other options are redis-py's.

    Raises:
        CommandError: The node replied with an error, here or in any method.
        Unavailable: The node cannot be reached.
    """

    def __init__(
        self, address: Address, *, timeout: float = 1.0, ssl: bool = False, **options: Any
    ) -> None:
        self.address = address
        self._timeout = timeout
        self._connection = with_unix_sockets(redis.SSLConnection if ssl else redis.Connection)(
            host=address[0],
            port=address[1],
            protocol=3,
            socket_timeout=timeout,
            socket_connect_timeout=timeout,
            redis_connect_func=handshake,
            **options,
        )
        try:
            with self._typed_errors():
                self._connection.connect()
        except ConnectionLost as error:
            raise Unavailable(str(error)) from error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._connection.disconnect()

    def call(self, *words: str | bytes, timeout: float | None = None) -> Reply:
        """Runs a command. Raises ConnectionLost or Timeout if its outcome is unknown."""
        self.send(*words)
        with self._typed_errors():
            return read_response(self._connection, timeout or self._timeout)

    def send(self, *words: str | bytes) -> None:
        with self._typed_errors():
            self._connection.send_command(*words)

    def receive(self, timeout: float) -> Reply:
        """Returns the next push message, or None if there is none within `timeout` seconds."""
        with self._typed_errors():
            if not self._connection.can_read(timeout):
                return None
            return self._connection.read_response(push_request=True)

    def is_closed(self) -> bool:
        """Checks an idle connection, and discards its pending push messages."""
        try:
            while is_connected(self._connection):
                if not self._connection.can_read():
                    return False
                self._connection.read_response(push_request=True)
        except redis.RedisError:
            self.close()
        return True

    @contextmanager
    def _typed_errors(self) -> Iterator[None]:
        try:
            yield
        except redis.RedisError as error:
            if not (error.status_code or isinstance(error, redis.ResponseError)):
                raise ConnectionLost(f"{format_address(self.address)}: {error}") from error
            reply = ErrorReply.from_exception(error)
            if reply.kind is ErrorKind.UNKNOWN:
                raise Timeout(reply.message, reply) from error
            raise from_reply(reply) from error
