"""The replicated state machine over an in-memory table.

>>> state = StateMachine()
>>> state.apply("SET", "color", "green")
'OK'
>>> state.read("GET", "color")
b'green'

Arguments are str (encoded as UTF-8), bytes or int. Replies are None, str (simple strings), bytes,
int, float, bool, list or dict. Nested errors are `CommandError` values. The state machine is
deterministic and has no clock. Times are milliseconds since the Unix epoch.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from kvcluster import _core
from kvcluster._core.state import (
    Digests,
    Genesis,
    Limits,
    Predecessor,
    encode_command,
    encode_entry,
    encode_transaction,
    is_write,
)
from kvcluster.client.replies import StateHash
from kvcluster.errors import CommandError
from kvcluster.native.raft import Entry

Word: TypeAlias = str | bytes | int
"""The name or an argument of a command."""
Reply: TypeAlias = Any
"""The reply to a command."""


def _bytes(word: Word) -> bytes:
    return word if isinstance(word, bytes) else str(word).encode()


def _raise_if_error(reply: Reply) -> Reply:
    if isinstance(reply, CommandError):
        raise reply
    return reply


class StateMachine:
    """A state machine that starts empty at index 0, with optional per-command `limits`."""

    def __init__(self, *, limits: Limits | None = None) -> None:
        self._native = _core.state.StateMachine()
        self._limits = limits or Limits()

    def apply(self, *command: Word, time_ms: int = 0, term: int | None = None) -> Reply:
        """Applies a command, even a read, as the next log entry and returns its reply.

        Args:
            time_ms: The entry's timestamp. Cluster time never decreases.
            term: The entry's term. Defaults to the current term.

        Raises:
            CommandError: The command is malformed, which consumes no index, or it failed.
            ValueError: `term` is below the current term.
        """
        request = self._encode(command)
        return self._apply(self._native.prepare_entry(time_ms, request, self._limits), term)

    def apply_transaction(
        self,
        commands: Sequence[Sequence[Word]],
        *,
        watched: Mapping[Word, int] | None = None,
        time_ms: int = 0,
        term: int | None = None,
    ) -> list[Reply] | None:
        """Applies commands atomically as one entry. See `apply` for `time_ms` and `term`.

        Args:
            watched: The required revision of each key. 0 requires a missing key.

        Returns:
            The replies, with errors as `CommandError`, or None if a watched key has changed.

        Raises:
            CommandError: A command is malformed. Nothing was applied.
        """
        revisions = [(_bytes(key), revision) for key, revision in (watched or {}).items()]
        requests = [self._encode(command) for command in commands]
        request = encode_transaction(revisions, requests, self._limits)
        replies: list[Reply] | None = self._apply(
            self._native.prepare_entry(time_ms, request, self._limits), term
        )
        return replies

    def apply_entry(self, entry: Entry) -> Reply:
        """Applies a log entry. Returns a command's reply or error, and None for other entries.

        Raises:
            ValueError: The entry does not have the next index.
            Corruption: The payload is malformed.
            StorageError: The entry sets a feature level that this version does not support.
        """
        return self._native.apply_entry(entry)

    def advance_time(self, time_ms: int, *, term: int | None = None) -> None:
        """Applies an empty entry that advances cluster time and expires keys."""
        self._apply(encode_entry(time_ms, b""), term)

    def read(self, *command: Word, now_ms: int = 0) -> Reply:
        """Executes a read without a log entry. `now_ms` affects only reported TTLs.

        Raises:
            CommandError: The command is malformed or failed.
            ValueError: The command is a write.
        """
        return _raise_if_error(self._native.read(self._encode(command), now_ms, self._limits))

    @property
    def applied(self) -> int:
        """The index of the last applied entry, or 0."""
        return self._native.applied

    @property
    def term(self) -> int:
        """The term of the last applied entry."""
        return self._native.applied_term

    @property
    def level(self) -> int:
        """The feature level. It is the newest one until a genesis or a configuration sets it."""
        return self._native.level

    @property
    def cluster_time_ms(self) -> int:
        """The highest timestamp applied."""
        return self._native.cluster_time_ms

    @property
    def next_expiry_ms(self) -> int | None:
        """The earliest expiry time of any record, or None."""
        return self._native.next_expiry_ms

    @property
    def key_count(self) -> int:
        """The number of keys."""
        return self._native.key_count

    @property
    def session_count(self) -> int:
        """The number of client sessions."""
        return self._native.session_count

    def digests(self) -> Digests:
        """The history and state checksums, 32 bytes each, at the applied index. O(1)."""
        return self._native.digests()

    def full_hash(self) -> StateHash:
        """Returns the state hash, the unkeyed BLAKE2b-256 of all records. O(state)."""
        return StateHash(self.applied, self._native.full_digest().hex(), self.key_count)

    def recompute_state_digest(self) -> bytes:
        """Recomputes `digests().state` from the records. O(state)."""
        return self._native.recompute_state_digest()

    def _encode(self, command: Sequence[Word]) -> bytes:
        return encode_command([_bytes(word) for word in command], self._limits)

    def _apply(self, payload: bytes, term: int | None) -> Reply:
        return _raise_if_error(self._native.apply(self.term if term is None else term, payload))


__all__ = [
    "Digests",
    "Genesis",
    "Limits",
    "Predecessor",
    "Reply",
    "StateMachine",
    "Word",
    "encode_command",
    "encode_entry",
    "encode_transaction",
    "is_write",
]
