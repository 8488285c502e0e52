"""Splits a replication stream into batches that end between transactions."""

import hiredis

from kvcluster.admin.migration.source import Position
from kvcluster.admin.migration.writer import ImportFailed, encode

_DATABASES = 16
# These commands change no data. Scripts are replicated as their effects.
_IGNORED = frozenset((b"PING", b"REPLCONF", b"PUBLISH", b"SPUBLISH", b"SCRIPT"))
_AFFECT_ALL_KEYS = frozenset((b"FLUSHALL", b"FLUSHDB", b"SWAPDB"))
_MAY_CROSS_DATABASES = frozenset((b"MOVE", b"COPY"))
_NEED_NO_DATABASE = frozenset((b"FLUSHALL", b"SWAPDB", b"FUNCTION"))


class CommandStream:
    """An incremental parser of the commands that follow `start`.

    Args:
        max_bytes: Maximum size of a command or a transaction.
        merged: Whether the cluster has keys of its own, which the source must not flush.
        skip_unsupported: Whether to drop writes to databases above 15 instead of failing.

    Attributes:
        offset: The end of the last batch.
        database: The database that is selected at `offset`.
        fed_offset: The end of the input, which may be inside a command or a transaction.
    """

    def __init__(
        self,
        start: Position,
        max_bytes: int,
        *,
        merged: bool = False,
        skip_unsupported: bool = False,
    ) -> None:
        self.offset = self._parsed_offset = self.fed_offset = start.offset
        self.database = self._parsed_database = start.database
        self._max_bytes = max_bytes
        self._merged = merged
        self._skip_unsupported = skip_unsupported
        self._reader = hiredis.Reader()
        self._in_transaction = False
        self._writes: list[tuple[int, bytes]] = []  # Database and command.

    def feed(self, data: bytes) -> bytes:
        """Returns the writes that `data` completes, as a batch that starts in database 0."""
        self._reader.feed(data)
        self.fed_offset += len(data)
        complete = 0
        while self._parse_command():
            if not self._in_transaction:
                self.offset, self.database = self._parsed_offset, self._parsed_database
                complete = len(self._writes)
        if self.fed_offset - self.offset > self._max_bytes:
            raise self._error(
                f"a command or transaction exceeds max-request-bytes ({self._max_bytes:,}). "
                "Raise that setting, or load a new snapshot with --replace"
            )
        batch, selected = [], 0
        for database, command in self._writes[:complete]:
            if database != selected:
                batch.append(encode(b"SELECT", b"%d" % database))
                selected = database
            batch.append(command)
        del self._writes[:complete]
        return b"".join(batch)

    def _parse_command(self) -> bool:
        """Returns False if the next command is incomplete."""
        try:
            if (words := self._reader.gets()) is False:
                return False
            name = words[0].upper()
            # Redis uses the shortest encoding, so this reproduces the bytes of the stream.
            command = hiredis.pack_command(tuple(words))
            if name == b"SELECT":
                self._parsed_database = int(words[1])
        except (hiredis.HiredisError, AttributeError, LookupError, TypeError, ValueError) as error:
            raise self._error("the data is not a valid command") from error
        if name in (b"MULTI", b"EXEC"):
            self._in_transaction = name == b"MULTI"
        elif name != b"SELECT" and name not in _IGNORED:
            self._add_write(name, command)
        self._parsed_offset += len(command)
        return True

    def _add_write(self, name: bytes, command: bytes) -> None:
        database = 0 if name in _NEED_NO_DATABASE else self._parsed_database
        if database >= _DATABASES:
            if name in _MAY_CROSS_DATABASES:
                raise self._error(
                    f"{name.decode()} reads from database {database}, which is not imported. "
                    "Load a new snapshot with --replace"
                )
            if self._skip_unsupported:
                return
            raise self._error(
                f"the source wrote to database {database}, but the highest database is "
                f"{_DATABASES - 1}. Use --skip-unsupported to ignore such writes"
            )
        if self._merged and name in _AFFECT_ALL_KEYS:
            raise self._error(
                f"{name.decode()} would also affect the keys that the cluster had before --merge. "
                "End this import with --finish"
            )
        self._writes.append((database, command))

    def _error(self, problem: str) -> ImportFailed:
        return ImportFailed(f"at offset {self._parsed_offset} of the replication stream, {problem}")
