"""Runs many comparisons concurrently over one connection to each server."""

import re
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from typing import Any, TypeVar

import hiredis
import redis

from kvcluster.admin.tls_connection import TlsConnection
from kvcluster.client.cluster import split_options, split_url
from kvcluster.client.directory import Address, format_address, parse_address
from kvcluster.client.unix_socket import with_unix_sockets
from kvcluster.errors import Unavailable

T = TypeVar("T")
Command = tuple[bytes | str | int, ...]
# Yields a command for the source and one for the target, and receives both replies. None skips a
# server. An error reply is raised in the generator.
Steps = Generator[tuple[Command | None, Command | None], tuple[Any, Any], T]

_DEFAULTS = {"host": "localhost", "port": 6379, "socket_connect_timeout": 5, "socket_timeout": 60}
# The stub of hiredis allows only commands without arguments.
_pack: Callable[[Any], bytes] = hiredis.pack_command


def parse_server_url(role: str, url: str) -> tuple[list[Address], dict[str, Any]]:
    if url.startswith("/"):  # A Unix socket.
        return [parse_address(url)], parse_server_url(role, "redis://")[1]
    # The message quotes nothing, because any part of a malformed URL may be the password.
    invalid = ValueError(
        f"the {role} URL must be redis://[[USER]:PASSWORD@]HOST[:PORT], or rediss://... for TLS. "
        "Percent-encode special characters in the password"
    )
    url = re.sub(r"^valkey(?=s?://)", "redis", url) if "://" in url else f"redis://{url}"
    if re.search(r"://.*[/?#].*@", url):
        raise invalid
    try:
        url, nodes = split_url(url)
        cluster, options = split_options(**_DEFAULTS | redis.connection.parse_url(url) | nodes)
    except ValueError:
        raise invalid from None
    return cluster.get("nodes") or [(options["host"], options["port"])], options


class Server:
    """A RESP2 connection to the first reachable address of a URL.

    Attributes:
        db: The database in the URL, or 0.
    """

    def __init__(self, role: str, url: str, overrides: Mapping[str, Any]) -> None:
        addresses, options = parse_server_url(role, url)
        options.update(overrides, protocol=2)
        if context := options.pop("ssl_context", None):
            options.update(connection_class=TlsConnection, make_context=lambda: context)
        base = options.get("connection_class", redis.Connection)
        options["connection_class"] = with_unix_sockets(base)
        self.db: int = options.get("db", 0)
        for host, port in addresses:
            self._name = f"the {role} ({format_address((host, port))})"
            options.update(host=host, port=port)
            try:
                self._pool = redis.ConnectionPool(**options)
                self._connection = self._pool.get_connection()
                return
            except TypeError as error:
                raise ValueError(f"the {role} URL has an unsupported option: {error}") from error
            except redis.RedisError as error:
                failure = self._explain(error)
        raise failure

    def close(self) -> None:
        self._pool.disconnect()

    def send(self, commands: Iterable[Command | None]) -> None:
        try:
            packed = b"".join(map(_pack, filter(None, commands)))
            self._connection.send_packed_command([packed])
        except redis.RedisError as error:
            raise self._explain(error) from error

    def receive(self) -> Any:
        """Returns the next reply. An error reply is returned as a `ReplyError`."""
        try:
            return self._connection.read_response()
        except redis.exceptions.MovedError as error:
            raise Unavailable(
                f"{self._name} redirects to {error.host}:{error.port}. Use that address"
            ) from error
        except redis.ResponseError as error:
            return ReplyError(f"{self._name} refused a command: {error}")
        except redis.RedisError as error:
            raise self._explain(error) from error

    def call(self, *command: bytes | str | int, unless: Sequence[str] = ()) -> Any:
        """Runs one command. Returns None for an error that contains a text of `unless`."""
        self.send([command])
        reply = self.receive()
        if not isinstance(reply, ReplyError):
            return reply
        if any(text in str(reply) for text in unless):
            return None
        raise reply

    def _explain(self, error: redis.RedisError) -> Exception:
        if isinstance(error, redis.AuthenticationError):
            return ValueError(
                f"cannot log in to {self._name}. Check the user and password: {error}"
            )
        hint = " If it requires TLS, use rediss://" if "closed by server" in str(error) else ""
        return Unavailable(f"cannot read from {self._name}: {error}{hint}")


class ReplyError(Unavailable):
    """An error reply, with the name of its server."""


def both(*command: bytes | str | int) -> tuple[Command, Command]:
    return command, command


def run_concurrently(
    source: Server, target: Server, tasks: Iterable[Steps[None]], on_round: Callable[[], None]
) -> None:
    """Advances all tasks by one step per round trip. Each reply is consumed as it is read."""
    waiting = [(task, next(task)) for task in tasks]
    while waiting:
        source.send([step[0] for _, step in waiting])
        target.send([step[1] for _, step in waiting])
        sent, waiting = waiting, []
        for task, (to_source, to_target) in sent:
            left, right = to_source and source.receive(), to_target and target.receive()
            try:
                if type(error := left) is ReplyError or type(error := right) is ReplyError:
                    waiting.append((task, task.throw(error)))
                else:
                    waiting.append((task, task.send((left, right))))
            except StopIteration:
                continue
        on_round()
