"""A client whose calls are recorded in a `History`."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any, Literal, Self

from redis.commands.core import DataAccessCommands
from redis.event import EventDispatcher

from kvcluster.client.commands import Commands
from kvcluster.client.sync import Client
from kvcluster.errors import KvError
from kvcluster.native import history
from kvcluster.native.history import Action, History

# The commands that cpp/testing/check/collection.hpp models, and their numeric arguments.
_COLLECTION_COMMANDS = {
    **dict.fromkeys((b"HSET", b"HDEL", b"HGET", b"HLEN", b"HGETALL"), slice(0)),
    **dict.fromkeys((b"LPUSH", b"RPUSH", b"LLEN"), slice(0)),
    **dict.fromkeys((b"SADD", b"SREM", b"SISMEMBER", b"SCARD", b"SMEMBERS"), slice(0)),
    **dict.fromkeys((b"ZREM", b"ZSCORE", b"ZRANK", b"ZCARD"), slice(0)),
    **dict.fromkeys((b"LPOP", b"RPOP", b"LRANGE", b"ZPOPMIN", b"ZRANGE"), slice(None)),
    **dict.fromkeys((b"ZADD", b"ZINCRBY"), slice(0, None, 2)),
    b"HINCRBY": slice(1, None),
}


class RecordedClient(Commands, DataAccessCommands):
    """Wraps a `Client` and records each call, with its times and outcome, in `history`.

    >>> recorded = RecordedClient(history, client, process=1)  # doctest: +SKIP
    >>> transaction = recorded.pipeline()  # doctest: +SKIP
    >>> transaction.incr("n")  # doctest: +SKIP
    >>> transaction.execute()  # doctest: +SKIP
    [1]

    The checker models these methods, on one key and with 32-bit integer scores and counts:

    - Strings: `get`, `get_versioned`, `set`/`put` (no expiry), `setnx`, `delete`, `incr`,
      `decr`, `append`, `cas`.
    - Hashes: `hset`, `hdel`, `hincrby`, `hget`, `hlen`, `hgetall`.
    - Lists: `lpush`, `rpush`, `lpop`, `rpop`, `llen`, `lrange`.
    - Sets: `sadd`, `srem`, `sismember`, `scard`, `smembers`.
    - Sorted sets: `zadd`, `zrem`, `zincrby`, `zpopmin`, `zscore`, `zrank`, `zcard`, `zrange`.

    Other commands and options raise `ValueError` and are not sent.

    Args:
        process: The caller's ID in the history. Use a different one in each thread.
    """

    _is_async_client: Literal[False] = False  # Selects redis-py's synchronous return types.
    _event_dispatcher = EventDispatcher()  # Required by the redis-py command mixins.

    def __init__(self, history: History, client: Client, *, process: int) -> None:
        self._history = history
        self._client = client
        self._process = process

    def execute_command(self, *args: Any, **options: Any) -> Any:
        """Executes and records one command."""
        return self._record([args], lambda: [self._client.execute_command(*args, **options)])[0]

    def pipeline(self) -> RecordedTransaction:
        """Returns a transaction that is recorded as a single operation."""
        return RecordedTransaction(self._history, self._client, process=self._process)

    def _record(
        self, commands: Sequence[Sequence[Any]], send: Callable[[], list[Any]]
    ) -> list[Any]:
        call = self._history.invoke(self._process, *map(action_of, commands))
        try:
            replies = send()
        except KvError as error:
            if error.outcome == "not applied":  # Any other failure leaves the outcome unknown.
                call.fail()
            raise
        call.ok(*replies)
        return replies


class RecordedTransaction(RecordedClient):
    """Queues commands for `MULTI`/`EXEC`, like a redis-py pipeline."""

    def __init__(self, history: History, client: Client, *, process: int) -> None:
        super().__init__(history, client, process=process)
        self._pipeline = client.pipeline()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._pipeline.reset()

    def execute_command(self, *args: Any, **options: Any) -> Self:
        """Queues one command."""
        self._pipeline.execute_command(*args, **options)
        return self

    def execute(self, raise_on_error: bool = True) -> list[Any]:
        """Executes and records the queued commands, and returns their replies."""
        with self._pipeline as pipeline:
            commands = [args for args, _ in pipeline.command_stack]
            replies = self._record(commands, lambda: pipeline.execute(raise_on_error=False))
        for reply in replies:
            if raise_on_error and isinstance(reply, Exception):
                raise reply
        return replies


def action_of(command: Sequence[Any]) -> Action:
    """Translates a command for the checker. Raises `ValueError` if it is not modeled."""
    words = [_bytes(command[0]).upper(), *map(_bytes, command[1:])]
    match words:
        case [b"GET" | b"KV.GET", key]:
            return history.get(key)
        case [b"SET", key, value]:
            return history.put(key, value)
        case [b"SET", key, value, b"NX"] | [b"SETNX", key, value]:
            return history.put(key, value, if_missing=True)
        case [b"SET", key, value, b"XX"]:
            return history.put(key, value, if_present=True)
        case [b"DEL" | b"UNLINK", key]:
            return history.delete(key)
        case [b"INCRBY" | b"DECRBY" as name, key, by]:
            return history.incr(key, int(by) if name == b"INCRBY" else -int(by))
        case [b"INCR" | b"DECR" as name, key]:
            return history.incr(key, 1 if name == b"INCR" else -1)
        case [b"KV.CAS", key, revision, value]:
            return history.cas_revision(key, value, revision=int(revision))
        case [b"APPEND", key, text]:
            return history.append(key, text)
        case [name, key, *arguments] if name in _COLLECTION_COMMANDS:
            numeric = _COLLECTION_COMMANDS[name]
            if all(map(_is_int32, arguments[numeric])):
                arguments[numeric] = [b"%d" % float(word) for word in arguments[numeric]]
                return history.on_collection(name.decode(), key, *arguments)
    raise ValueError(f"the checker does not model {b' '.join(words)!r}")


def _is_int32(word: bytes) -> bool:
    """Also accepts integral floats such as `7.0`."""
    return bool(re.fullmatch(rb"-?\d+(\.0)?", word)) and -(2**31) <= float(word) < 2**31


def _bytes(word: object) -> bytes:
    return bytes(word) if isinstance(word, bytes | bytearray | memoryview) else str(word).encode()
