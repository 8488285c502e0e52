"""Commands as values: the words that are sent, and how the reply is read.

`Client`, `AsyncClient`, pipelines and transactions all build their commands here, so that each is
described once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Generic, TypeAlias, TypeVar

from kvcluster import replies
from kvcluster.blocking import wait_seconds
from kvcluster.errors import CommandError
from kvcluster.reading_commands import READING_COMMANDS
from kvcluster.replies import (
    Key,
    KeyValue,
    Member,
    NodeStatus,
    Reply,
    StateHash,
    StreamEntry,
    StreamInfo,
    UpgradeStatus,
    Value,
    Versioned,
)

T = TypeVar("T")
U = TypeVar("U")
Word: TypeAlias = str | bytes
SUBSCRIBING = frozenset(
    {"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"}
)
_WRITING_SCRIPTS = frozenset({"EVAL", "EVALSHA", "FCALL"})
# They change what a connection answers from then on, or end it; a client uses its own again.
_OF_ONE_CONNECTION = frozenset(
    {
        "HELLO",
        "KV.MININDEX",
        "KV.WATCH",
        "MULTI",
        "QUIT",
        "READONLY",
        "READWRITE",
        "RESET",
        "SELECT",
        "WATCH",
    }
)


@dataclass(frozen=True, slots=True)
class Command(Generic[T]):
    """One command.

    Attributes:
        words: name and arguments, as they are sent.
        read: makes the caller's value of the reply.
        is_write: it changes something, so it is sent inside a session and repeated safely.
        is_local: it asks one node about itself; any node's answer will do.
        takes_no_session: the leader carries it out itself, outside of the log's sessions.
        has_session: it brings its own `KV.ONCE`, so that it may be repeated as it is.
        queued: of a transaction: what is sent before its EXEC. When a part brings a session, the
            whole has none.
        wait_seconds: how long it may block. It then takes no session, since nothing blocks there.
    """

    words: tuple[Word, ...]
    read: Callable[[Reply], T]
    is_write: bool = False
    is_local: bool = False
    takes_no_session: bool = False
    has_session: bool = False
    queued: tuple[tuple[Word, ...], ...] = ()
    wait_seconds: float = 0.0

    @property
    def frames(self) -> tuple[tuple[Word, ...], ...]:
        """All that is sent; each frame has a reply."""
        return (*self.queued, self.words)

    @property
    def takes_session(self) -> bool:
        """Whether it may be sent inside one, and so again."""
        if not self.is_write or self.has_session or self.takes_no_session or self.wait_seconds:
            return False
        return not any(replies.text(words[0]).upper() == "KV.ONCE" for words in self.queued)

    def error(self, message: str) -> CommandError:
        """The exception for an error reply. A script may have written before it failed."""
        error = CommandError(message)
        name = self.words[3:4] if self.has_session else self.words[:1]
        if name and replies.text(name[0]).upper() in _WRITING_SCRIPTS:
            error.outcome = "unknown"
        return error


def _word(value: Value) -> Word:
    if isinstance(value, bool) or not isinstance(value, (str, bytes, int)):
        raise TypeError(f"keys and values are str, bytes or int, not {type(value).__name__}")
    return str(value) if isinstance(value, int) else value


def writing(read: Callable[[Reply], T], *words: Value) -> Command[T]:
    """A command that changes something.

    Args:
        read: makes the caller's value of the reply.
    """
    return Command(tuple(map(_word, words)), read, is_write=True)


def reading(read: Callable[[Reply], T], *words: Value) -> Command[T]:
    """A command that only reads, see `writing`."""
    return Command(tuple(map(_word, words)), read)


def blocking(command: Command[T]) -> Command[T]:
    """The command, allowed to wait for as long as its words say."""
    seconds = wait_seconds(command.words)
    return replace(command, wait_seconds=seconds) if seconds else command


def _milliseconds(seconds: float) -> int:
    milliseconds = round(seconds * 1000)
    if milliseconds <= 0:
        raise ValueError(f"a time to live must be at least a millisecond, not {seconds} s")
    return milliseconds


def _same(reply: Reply) -> Reply:
    return reply


def done(_: Reply) -> None:
    return None


def _is_set(reply: Reply) -> bool:
    return reply is not None


def is_one(reply: Reply) -> bool:
    return bool(int(reply) == 1)


def optional_bytes(reply: Reply) -> bytes | None:
    return None if reply is None else bytes(reply)


def optional_items(reply: Reply) -> list[bytes | None]:
    return [optional_bytes(item) for item in reply]


def optional_float(reply: Reply) -> float | None:
    return None if reply is None else float(reply)


def optional_int(reply: Reply) -> int | None:
    return None if reply is None else int(reply)


def optional_text(reply: Reply) -> str | None:
    return None if reply is None else replies.text(reply)


def flags(reply: Reply) -> list[bool]:
    return [is_one(item) for item in reply]


def optional_seconds(reply: Reply) -> float | None:
    return int(reply) / 1000 if int(reply) >= 0 else None


def get(key: Key) -> Command[bytes | None]:
    return reading(optional_bytes, "GET", key)


def get_versioned(key: Key) -> Command[Versioned | None]:
    return reading(replies.versioned, "KV.GET", key)


def put(
    key: Key,
    value: Value,
    *,
    ttl: float | None = None,
    if_missing: bool = False,
    if_present: bool = False,
) -> Command[bool]:
    if if_missing and if_present:
        raise ValueError("if_missing and if_present exclude each other")
    words: list[Value] = ["SET", key, value]
    if ttl is not None:
        words += ["PX", _milliseconds(ttl)]
    if if_missing:
        words.append("NX")
    if if_present:
        words.append("XX")
    return writing(_is_set, *words)


def delete(*keys: Key) -> Command[int]:
    return writing(int, "DEL", *keys)


def incr(key: Key, by: int = 1) -> Command[int]:
    return writing(int, "INCRBY", key, by)


def cas(key: Key, value: Value, *, revision: int) -> Command[int | None]:
    return writing(optional_int, "KV.CAS", key, revision, value)


def cad(key: Key, *, revision: int) -> Command[bool]:
    return writing(bool, "KV.CAD", key, revision)


def key_range(start: Key, end: Key, limit: int | None) -> Command[list[KeyValue]]:
    words: list[Value] = ["KV.RANGE", start, end]
    if limit is not None:
        words += ["LIMIT", limit]
    return reading(replies.key_values, *words)


def exists(*keys: Key) -> Command[int]:
    return reading(int, "EXISTS", *keys)


def expire(key: Key, ttl: float) -> Command[bool]:
    return writing(is_one, "PEXPIRE", key, _milliseconds(ttl))


def restore(key: Key, payload: bytes, *, ttl: float | None, replace: bool) -> Command[None]:
    ttl_ms = 0 if ttl is None else _milliseconds(ttl)
    return writing(done, "RESTORE", key, ttl_ms, payload, *(["REPLACE"] if replace else []))


def ttl(key: Key) -> Command[float | None]:
    return reading(optional_seconds, "PTTL", key)


def mget(keys: Sequence[Key]) -> Command[list[bytes | None]]:
    return reading(optional_items, "MGET", *keys)


def mset(items: Mapping[Any, Value]) -> Command[None]:
    words: list[Value] = ["MSET"]
    for key, value in items.items():
        words += [key, value]
    return writing(done, *words)


def xadd(
    key: Key,
    fields: Mapping[Any, Value],
    *,
    sequence: int | None = None,
    maxlen: int | None = None,
) -> Command[int]:
    words: list[Value] = ["XADD", key]
    if maxlen is not None:
        words += ["MAXLEN", maxlen]
    words.append("0-*" if sequence is None else f"0-{sequence}")
    for name, value in fields.items():
        words += [name, value]
    return writing(replies.sequence, *words)


def xlen(key: Key) -> Command[int]:
    return reading(int, "XLEN", key)


def xrange(
    key: Key, start: str, end: str, count: int | None, reverse: bool
) -> Command[list[StreamEntry]]:
    words: list[Value] = ["XREVRANGE", key, end, start] if reverse else ["XRANGE", key, start, end]
    if count is not None:
        words += ["COUNT", count]
    return reading(replies.stream_entries, *words)


def xread(
    after: Mapping[bytes, str], count: int | None, block_ms: int | None
) -> Command[dict[bytes, list[StreamEntry]]]:
    words: list[Value] = ["XREAD"]
    if count is not None:
        words += ["COUNT", count]
    if block_ms is not None:
        words += ["BLOCK", block_ms]
    return reading(replies.streams, *words, "STREAMS", *after.keys(), *after.values())


def xinfo(key: Key) -> Command[StreamInfo]:
    return reading(replies.stream_info, "XINFO", "STREAM", key)


def eval(
    script: str | bytes, keys: Sequence[Key], args: Sequence[Value], *, read_only: bool
) -> Command[Any]:
    return _script("EVAL", script, keys, args, read_only)


def evalsha(
    sha1: str, keys: Sequence[Key], args: Sequence[Value], *, read_only: bool
) -> Command[Any]:
    return _script("EVALSHA", sha1, keys, args, read_only)


def fcall(
    function: str, keys: Sequence[Key], args: Sequence[Value], *, read_only: bool
) -> Command[Any]:
    return _script("FCALL", function, keys, args, read_only)


def _script(
    name: str, script: Word, keys: Sequence[Key], args: Sequence[Value], read_only: bool
) -> Command[Any]:
    if isinstance(keys, (str, bytes)) or isinstance(args, (str, bytes)):
        raise TypeError("a script takes a list of keys and a list of arguments")
    if read_only:
        return reading(_same, f"{name}_RO", script, len(keys), *keys, *args)
    return writing(_same, name, script, len(keys), *keys, *args)


def state_hash() -> Command[StateHash]:
    return Command(("KV.HASH",), replies.state_hash, is_local=True)


def status() -> Command[NodeStatus]:
    return Command(("KV.STATUS",), replies.node_status, is_local=True)


def members() -> Command[list[Member]]:
    return Command(("KV.MEMBER", "LIST"), replies.members, is_local=True)


def change_members(verb: str, *words: Value, dry_run: bool) -> Command[str]:
    sent = ("KV.MEMBER", verb, *map(_word, words), *(("DRYRUN",) if dry_run else ()))
    return Command(sent, replies.text, is_write=not dry_run, takes_no_session=True)


def upgrade_status() -> Command[UpgradeStatus]:
    return Command(("KV.UPGRADE", "STATUS"), replies.upgrade_status, is_local=True)


def finish_upgrade(*, dry_run: bool) -> Command[str]:
    sent = ("KV.UPGRADE", "FINISH", *(("DRYRUN",) if dry_run else ()))
    return Command(sent, replies.text, is_write=not dry_run, takes_no_session=True)


def barrier() -> Command[int]:
    """A write that changes nothing: when it is answered, all that was logged before it counts."""
    return delete("\0")


def why() -> Command[str]:
    return Command(("KV.WHY",), replies.text, is_local=True)


def ping() -> Command[str]:
    return Command(("PING",), replies.text, is_local=True)


def log(first: int) -> Command[tuple[int, bytes]]:
    def read(reply: Reply) -> tuple[int, bytes]:
        following, entries = reply
        return int(following), bytes(entries)

    return Command(("KV.BACKUP", "LOG", str(first)), read, is_local=True)


def raw(words: Iterable[Value], *, is_write: bool) -> Command[Any]:
    sent = tuple(map(_word, words))
    if not sent:
        raise ValueError("a command has at least its name")
    name = replies.text(sent[0]).upper()
    if name in _OF_ONE_CONNECTION:
        raise CommandError(
            f"ERR {name} needs a connection of its own: "
            "use the client's watch(), transaction() or db"
        )
    if name in SUBSCRIBING:
        raise CommandError(f"ERR {name} needs a connection of its own: use redis-py or redis-cli")
    writes = is_write and name not in READING_COMMANDS
    return blocking(Command(sent, _same, is_write=writes, has_session=name == "KV.ONCE"))


def transaction(parts: Sequence[Command[Any]]) -> Command[list[Any]]:
    """MULTI ... EXEC, one entry of the log.

    A part that fails while it is applied yields its `CommandError`.
    """

    def read(reply: Reply) -> list[Any]:
        return [
            part.error(str(item)) if isinstance(item, Exception) else part.read(item)
            for part, item in zip(parts, reply, strict=True)
        ]

    queued = (("MULTI",), *(part.words for part in parts))
    return Command(("EXEC",), read, is_write=True, queued=queued)
