"""The replica's side of the Redis replication protocol."""

import re
import socket
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from typing import Self
from urllib.parse import unquote, urlsplit

from kvcluster.admin.migration.writer import ImportFailed, encode

POLL_SECONDS = 0.05
_CONNECT_SECONDS = 10.0
_RECONNECT_SECONDS = 0.2
_MAX_READ_BYTES = 1 << 20
_MAX_REPLY_BYTES = 1 << 20  # INFO commandstats has about 100 bytes for each command.
_TRANSIENT_ERRORS = (b"-LOADING", b"-NOMASTERLINK", b"-MASTERDOWN", b"-BUSY", b"-ERR max number")


class SourceUnavailable(ImportFailed):
    """The source cannot be reached."""


class LinkLost(SourceUnavailable):
    """One connection failed. A new connection may succeed."""


@dataclass(frozen=True)
class RedisSource:
    """A Redis or Valkey server to import from.

    Attributes:
        timeout: Seconds after which a silent link is closed, and after which reconnecting stops.
    """

    host: str
    port: int = 6379
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: ssl.SSLContext | None = None
    timeout: float = 60.0

    @classmethod
    def from_url(cls, url: str) -> Self:
        """Parses `redis://[[USER]:PASSWORD@]HOST[:PORT]`. The scheme `rediss` enables TLS."""
        # The message omits the URL, which may contain a password.
        invalid = ValueError(
            "the source URL must be redis://[[USER]:PASSWORD@]HOST[:PORT], or rediss://... for "
            "TLS, without query options. Percent-encode special characters in the password"
        )
        try:
            parts = urlsplit(url)
            port = parts.port or cls.port
        except ValueError:
            raise invalid from None
        is_tls = parts.scheme in ("rediss", "valkeys")
        is_known = is_tls or parts.scheme in ("redis", "valkey")
        if not is_known or not parts.hostname or parts.query or parts.fragment:
            raise invalid
        if parts.path not in ("", "/", "/0"):
            raise ValueError("the URL names a database. Remove it, and use --databases instead")
        user = unquote(parts.username or "") or None
        password = unquote(parts.password or "") or None
        tls = ssl.create_default_context() if is_tls else None
        return cls(parts.hostname, port, user, password, tls)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def current_offset(self) -> tuple[int, str | None]:
        """Returns the end of the stream, and the reason why later writes may exist, if any."""
        source = replace(self, timeout=min(self.timeout, _CONNECT_SECONDS))
        try:
            with closing(Link(source)) as link:
                fields = link.info(b"replication")
        except ImportFailed as error:
            return 0, str(error)
        if (offset := fields.get(b"master_repl_offset")) is None:
            return 0, f"{self} did not report its offset. The user needs +info"
        if fields.get(b"master_link_status") == b"down":
            return int(offset), f"{self} is a replica that is disconnected from its primary"
        return int(offset), None


@dataclass(frozen=True)
class Position:
    """A point in a replication stream, and the database that is selected there."""

    replication_id: bytes
    offset: int
    database: int = 0

    def encode(self) -> bytes:
        return b"stream %s %d %d" % (self.replication_id, self.offset, self.database)

    @classmethod
    def decode(cls, stored: bytes) -> Self | None:
        """Returns None for the position of an incomplete snapshot."""
        match = re.match(rb"stream (\w+) (\d+) (\d+)", stored)
        return cls(match[1], int(match[2]), int(match[3])) if match else None


class Link:
    """An authenticated connection to the source. Not thread-safe.

    `on_wait` runs every `POLL_SECONDS` while a reply is incomplete. It may raise to cancel it.

    Attributes:
        has_snapshot: Whether a snapshot precedes the stream.
    """

    def __init__(self, source: RedisSource, on_wait: Callable[[], object] = lambda: None) -> None:
        self.source = source
        self.has_snapshot = False
        self._on_wait = on_wait
        self._buffer = b""
        with self._socket_errors():
            self._socket = socket.create_connection((source.host, source.port), _CONNECT_SECONDS)
            if source.tls:
                self._socket = source.tls.wrap_socket(self._socket, server_hostname=source.host)
        self._last_received = time.monotonic()
        try:
            self._authenticate()
        except BaseException:
            self.close()
            raise

    @staticmethod
    def attach(
        source: RedisSource, position: Position | None, on_wait: Callable[[], object]
    ) -> tuple["Link", Position]:
        """Requests the stream after `position`. Returns the link and where its stream starts."""
        link = Link(source, on_wait)
        try:
            return link, link._request_stream(position)
        except BaseException:
            link.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def info(self, section: bytes) -> dict[bytes, bytes]:
        """Returns the fields of an INFO section, or none if the permission is missing."""
        return dict(re.findall(rb"^(\w+):(\S+)", self._call(b"INFO", section), re.MULTILINE))

    def report(self, section: bytes) -> str:
        """Returns the text of an INFO section, or the error."""
        return self._call(b"INFO", section).decode(errors="replace")

    def snapshot(self) -> tuple[int | None, Iterator[bytes]]:
        """Returns the snapshot's size, which is unknown in a diskless transfer, and its chunks."""
        header = self._read_line()
        if match := re.fullmatch(rb"\$EOF:(.{40})", header):
            return None, self._read_until(match[1])
        if match := re.fullmatch(rb"\$(\d{1,19})", header):
            return int(match[1]), self._read_exactly(int(match[1]))
        raise ImportFailed(f"{self.source} sent no snapshot: {_text(header)}. Check its log")

    def acknowledge(self, offset: int) -> None:
        self._send(b"REPLCONF", b"ACK", b"%d" % offset)

    def receive(self) -> bytes:
        """Returns the next bytes, or nothing after `POLL_SECONDS`."""
        if self._buffer:
            data, self._buffer = self._buffer, b""
            return data
        with self._socket_errors():
            self._socket.settimeout(POLL_SECONDS)
            try:
                data = self._socket.recv(_MAX_READ_BYTES)
            except TimeoutError:
                if time.monotonic() - self._last_received < self.source.timeout:
                    return b""
                raise
        if not data:
            raise LinkLost(f"{self.source} closed the connection")
        self._last_received = time.monotonic()
        return data

    def _authenticate(self) -> None:
        user, password = self.source.user, self.source.password
        credentials = [user, password or ""] if user else [password] if password else []
        try:
            reply = self._call(b"AUTH" if credentials else b"PING", *map(str.encode, credentials))
        except LinkLost as error:
            hint = (
                "a client certificate, use --source-cert"
                if self.source.tls
                else "TLS, use rediss://"
            )
            raise LinkLost(f"{error} (if it requires {hint})") from error
        if reply.startswith(b"-NOAUTH"):
            raise ImportFailed(f"{self.source} requires a password. Use --source-password-file")
        if reply.startswith(b"-DENIED") or (credentials and reply != b"+OK"):
            raise ImportFailed(f"{self.source} refused the login: {_text(reply)}")

    def _has_all_slots(self) -> bool:
        return bool(re.search(rb"myself,master .* 0-16383\b", self._call(b"CLUSTER", b"NODES")))

    def _request_stream(self, position: Position | None) -> Position:
        is_cluster = self.info(b"cluster").get(b"cluster_enabled") == b"1"
        if is_cluster and not self._has_all_slots():
            raise ImportFailed(
                f"{self.source} is a Redis Cluster node and holds only some of the keys. "
                "Save an RDB file of each primary, and import the files with --merge"
            )
        self._call(b"REPLCONF", b"capa", b"eof", b"capa", b"psync2")
        # Valkey refuses to send its own RDB version to a replica that reports no version.
        self._call(b"REPLCONF", b"version", b"9.1.0")
        if position is None:
            reply = self._call(b"PSYNC", b"?", b"-1")
        else:
            reply = self._call(b"PSYNC", position.replication_id, b"%d" % (position.offset + 1))
            if match := re.fullmatch(rb"\+CONTINUE ?(\w{40})?", reply):
                new_id = match[1] or position.replication_id
                return Position(new_id, position.offset, position.database)
        if match := re.fullmatch(rb"\+FULLRESYNC (\w{40}) (\d{1,19})", reply):
            self.has_snapshot = True
            return Position(match[1], int(match[2]))
        raise ImportFailed(
            f"{self.source} refused PSYNC: {_text(reply)}. The user needs +psync and +replconf. "
            "If your provider blocks replication, download an RDB file and run: "
            "kvcluster import dump.rdb"
        )

    def _call(self, *words: bytes) -> bytes:
        """Returns the content of a bulk string, or the line of a status or an error."""
        self._send(*words)
        line = self._read_line()
        if line.startswith(_TRANSIENT_ERRORS):
            raise LinkLost(f"{self.source} is not ready: {_text(line)}")
        if line.startswith((b"+", b"-")):
            return line
        if re.fullmatch(rb"\$\d{1,19}", line) and (size := int(line[1:])) <= _MAX_REPLY_BYTES:
            return b"".join(self._read_exactly(size + 2))[:size]
        raise ImportFailed(f"{self.source} is not a Redis server: it replied {line[:40]!r}")

    def _send(self, *words: bytes) -> None:
        with self._socket_errors():
            self._socket.settimeout(self.source.timeout)
            self._socket.sendall(encode(*words))

    def _read_line(self) -> bytes:
        data = b""
        while b"\r\n" not in data and len(data) < _MAX_REPLY_BYTES:
            self._on_wait()
            # The source sends newlines as heartbeats while it prepares a snapshot.
            data = (data + self.receive()).lstrip(b"\n")
        line, _, self._buffer = data.partition(b"\r\n")
        return line

    def _read_exactly(self, size: int) -> Iterator[bytes]:
        while size:
            data = self.receive()
            data, self._buffer = data[:size], data[size:]
            size -= len(data)
            yield data

    def _read_until(self, marker: bytes) -> Iterator[bytes]:
        data = b""
        while marker not in data:
            yield data[: -len(marker)]
            data = data[-len(marker) :] + self.receive()
        data, _, self._buffer = data.partition(marker)
        yield data

    @contextmanager
    def _socket_errors(self) -> Iterator[None]:
        try:
            yield
        except ssl.SSLCertVerificationError as error:
            raise ImportFailed(
                f"the certificate of {self.source} is not trusted: {error.verify_message}. "
                "Check the host name and --source-cacert"
            ) from error
        except OSError as error:
            kind = "TLS connection" if self.source.tls else "connection"
            raise LinkLost(
                f"the {kind} to {self.source} failed: {error.strerror or error}"
            ) from error


def reconnect(
    source: RedisSource, position: Position | None, on_wait: Callable[[], object]
) -> tuple[Link, Position]:
    """Repeats `Link.attach` until it succeeds or the source's timeout has passed."""
    deadline = time.monotonic() + source.timeout
    while True:
        on_wait()
        try:
            return Link.attach(source, position, on_wait)
        except LinkLost as error:
            if time.monotonic() >= deadline:
                message = f"the source was unavailable for {source.timeout:g} s: {error}"
                raise SourceUnavailable(message) from error
        time.sleep(_RECONNECT_SECONDS)


def _text(reply: bytes) -> str:
    return repr(reply[:200].strip(b"-.: ").decode(errors="replace"))[1:-1]
