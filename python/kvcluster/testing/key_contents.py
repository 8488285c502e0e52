"""Reading all keys of a node, and naming the keys that differ."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

import redis

from kvcluster.text.wording import format_count

# The database and the name of a key.
Key: TypeAlias = tuple[int, bytes]
_BATCH_KEYS = 200
_SHOWN_KEYS = 10  # With the timeline, they fit on one screen.
_SHOWN_CHARACTERS = 60
_READ_COMMANDS = {
    "string": ["GET"],
    "list": ["LRANGE", "0", "-1"],
    "set": ["SMEMBERS"],
    "hash": ["HGETALL"],
    "zset": ["ZRANGE", "0", "-1", "WITHSCORES"],
    "stream": ["XRANGE", "-", "+"],
}


class Stored(NamedTuple):
    """A key's type, its value as a RESP2 reply, and its expiry time or -1."""

    kind: str
    value: Any
    expires_at_ms: int

    def content(self) -> str:
        """Describes the type and the value, without what depends on the clock or on history."""
        value = self.value
        if self.kind == "set":
            value = sorted(value)
        elif self.kind == "hash":
            value = dict(sorted(zip(value[::2], value[1::2], strict=True)))
        elif self.kind == "stream":
            value = [fields for _, fields in value]
        return f"{self.kind} {_abbreviate(value)}"

    def exact(self) -> str:
        """Like `content`, but includes stream IDs and the expiry time, which replicas share."""
        text = f"stream {_abbreviate(self.value)}" if self.kind == "stream" else self.content()
        return text if self.expires_at_ms < 0 else f"{text} until {self.expires_at_ms}"


@dataclass(frozen=True, slots=True)
class ContentHash:
    """The hash of the names, types and values of all keys. See `content_hash`.

    Attributes:
        digest: The BLAKE2b-256 of `contents`, in hex.
        keys: The number of keys.
        contents: The type and value by database and key. A long value is replaced with its start
            and its hash.
    """

    digest: str
    keys: int
    contents: Mapping[Key, str] = field(compare=False, repr=False)

    @classmethod
    def of(cls, contents: Mapping[Key, str]) -> ContentHash:
        return cls(_digest(ascii(sorted(contents.items())), 32), len(contents), contents)

    def differences(self, other: ContentHash) -> list[str]:
        """Returns a line for each of the first 10 keys that differ, and the number of the rest."""
        rows = differing_keys([self.contents, other.contents])
        return shown_lines([f"{name}: {left} != {right}" for name, (left, right) in rows])


def differing_keys(sides: list[Mapping[Key, str]]) -> Iterator[tuple[str, list[str]]]:
    """Yields the name of each key that differs, and its description on each side."""
    for database, key in sorted(set().union(*sides)):
        values = [side.get((database, key), "missing") for side in sides]
        if len(set(values)) > 1:
            yield f"key {_abbreviate(key)}{f' in database {database}' if database else ''}", values


def shown_lines(lines: list[str]) -> list[str]:
    rest = len(lines) - _SHOWN_KEYS
    return lines if rest <= 0 else [*lines[:_SHOWN_KEYS], f"and {format_count(rest, 'more key')}"]


def read_keys(
    client: redis.Redis, databases: Iterable[int], *, mode: str
) -> Iterator[tuple[Key, Stored]]:
    """Yields every key at least once. `mode` is `READONLY` or `READWRITE`.

    Requires: `client` uses RESP2, and is closed afterwards.
    """
    connection = client.connection_pool.get_connection()

    def call(commands: list[list[Any]]) -> list[Any]:
        connection.send_packed_command(connection.pack_commands(commands))
        return [connection.read_response() for _ in commands]

    for database in databases:
        call([[mode], ["SELECT", database]])
        cursor = None
        while cursor != b"0":
            [[cursor, keys]] = call([["SCAN", cursor or 0, "COUNT", _BATCH_KEYS]])
            kinds = [kind.decode() for kind in call([["TYPE", key] for key in keys])]
            reads = [_READ_COMMANDS.get(kind, ["DUMP"]) for kind in kinds]
            values = call([[cmd[0], key, *cmd[1:]] for key, cmd in zip(keys, reads, strict=True)])
            times = call([["PEXPIRETIME", key] for key in keys])
            for key, kind, value, time_ms in zip(keys, kinds, values, times, strict=True):
                if time_ms != -2:  # The key has not expired since the scan.
                    yield (database, key), Stored(kind, value, time_ms)


def _abbreviate(value: object) -> str:
    text = ascii(value)
    if len(text) <= _SHOWN_CHARACTERS:
        return text
    return f"{text[:_SHOWN_CHARACTERS]}... (hash {_digest(text, 16)})"


def _digest(text: str, size_bytes: int) -> str:
    return hashlib.blake2b(text.encode(), digest_size=size_bytes).hexdigest()
