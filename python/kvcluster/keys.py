"""Commands on keys of any type."""

from __future__ import annotations

from typing import Literal, TypeAlias, cast

from kvcluster.commands import (
    Command,
    done,
    is_one,
    optional_bytes,
    optional_seconds,
    optional_text,
    reading,
    writing,
)
from kvcluster.replies import Key, Reply, Value, text
from kvcluster.scans import Page, iterator_of, page
from kvcluster.shared_method import shared_method

KeyType: TypeAlias = Literal["string", "hash", "list", "set", "zset", "stream"]


class Keys:
    """Finds, renames and copies keys of any type. A key takes its expiry along."""

    @shared_method
    def type(self, key: Key) -> Command[KeyType | None]:
        """What the key holds. None: it is missing."""
        return reading(_key_type, "TYPE", key)

    @shared_method
    def object_encoding(self, key: Key) -> Command[str | None]:
        """Redis's name for how the value is stored, such as "listpack". None: it is missing."""
        return reading(optional_text, "OBJECT", "ENCODING", key)

    @shared_method
    def randomkey(self) -> Command[bytes | None]:
        """Any key. None: the database is empty."""
        return reading(optional_bytes, "RANDOMKEY")

    @shared_method
    def keys(self, match: Key = "*") -> Command[list[bytes]]:
        """The keys that match a pattern, all of one moment.

        Raises:
            CommandError: the request exceeds the memory or time limit. Use `scan_iter`.
        """
        return reading(list, "KEYS", match)

    @shared_method
    def scan(
        self,
        *,
        cursor: int = 0,
        match: Key | None = None,
        count: int | None = None,
        type: KeyType | None = None,
    ) -> Command[Page[bytes]]:
        """One page of keys: `(cursor, keys)`. The cursor is 0 after the last page; a page before
        that may be empty. A key that is there from the first page to the last is on one of them.

        Args:
            cursor: 0 to begin, then what the last page gave. Any node goes on with it.
            match: a pattern, such as `"user/*"`.
            count: about how many to look at.
            type: only the keys that hold this.
        """
        return page(list, "SCAN", cursor, match=match, count=count, type=type)

    scan_iter = iterator_of(scan)
    """Takes the arguments of `scan` and yields the keys of all pages; `async for` with an
    `AsyncClient`. A `Batch` cannot follow a cursor, and raises `TypeError`."""

    @shared_method
    def expireat(self, key: Key, when: float) -> Command[bool]:
        """Forgets `key` at `when`, in seconds since 1970 by the cluster's time. False: there is no
        such key."""
        return writing(is_one, "PEXPIREAT", key, round(when * 1000))

    @shared_method
    def expiretime(self, key: Key) -> Command[float | None]:
        """When the key expires, in seconds since 1970. None: never, or it is missing."""
        return reading(optional_seconds, "PEXPIRETIME", key)

    @shared_method
    def persist(self, key: Key) -> Command[bool]:
        """Keeps a key for ever. False: it had no expiry, or is missing."""
        return writing(is_one, "PERSIST", key)

    @shared_method
    def rename(self, key: Key, target: Key) -> Command[None]:
        """Gives a key another name, in place of what that held.

        Raises:
            CommandError: the key is missing.
        """
        return writing(done, "RENAME", key, target)

    @shared_method
    def renamenx(self, key: Key, target: Key) -> Command[bool]:
        """As `rename`. False: the target exists, and nothing has changed."""
        return writing(is_one, "RENAMENX", key, target)

    @shared_method
    def copy(
        self, key: Key, target: Key, *, db: int | None = None, replace: bool = False
    ) -> Command[bool]:
        """Copies a key, also into another database. False: it is missing, or the target exists and
        is not to be replaced."""
        words: list[Value] = [] if db is None else ["DB", db]
        if replace:
            words.append("REPLACE")
        return writing(is_one, "COPY", key, target, *words)


def _key_type(reply: Reply) -> KeyType | None:
    return None if text(reply) == "none" else cast("KeyType", text(reply))
