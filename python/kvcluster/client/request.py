"""Classifies commands for the retry policy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeAlias

from kvcluster.client.blocking import BLOCKING_COMMANDS, wait_seconds
from kvcluster.client.directory import Address
from kvcluster.client.reading_commands import READING_COMMANDS
from kvcluster.errors import CommandError

# The name and arguments of one command.
Frame: TypeAlias = tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Kind:
    """The retry properties of a command.

    Attributes:
        writes: It has an effect, so it may be resent only inside a session.
        takes_session: `KV.ONCE` accepts it.
        has_session: The caller wrapped it in `KV.ONCE`.
        is_script: It is a script that may write.
        is_local: The node executes it without a leader.
        any_node: The client does not look for the leader first.
        is_slow: It is a read that can run for seconds, and that a retry would start over.
        sets_state: It changes the connection for the commands that follow.
    """

    writes: bool = False
    takes_session: bool = False
    has_session: bool = False
    is_script: bool = False
    is_local: bool = False
    any_node: bool = False
    is_slow: bool = False
    sets_state: bool = False


_READ = Kind(takes_session=True)
_WRITE = Kind(writes=True, takes_session=True)
_PLAIN_READ = Kind()
_PLAIN_WRITE = Kind(writes=True)


def _each(kind: Kind, names: str) -> dict[str, Kind]:
    return dict.fromkeys(names.split(), kind)


# By command or "command|subcommand". Any other command is a write.
_KINDS = {
    **dict.fromkeys(READING_COMMANDS, _READ),
    **_each(_READ, "XREAD SCRIPT|EXISTS FUNCTION|DUMP FUNCTION|LIST FUNCTION|STATS"),
    **_each(Kind(takes_session=True, is_slow=True), "EVAL_RO EVALSHA_RO FCALL_RO KEYS LCS SORT_RO"),
    **_each(Kind(writes=True, takes_session=True, is_script=True), "EVAL EVALSHA FCALL"),
    **_each(Kind(writes=True, has_session=True), "KV.ONCE"),
    **_each(Kind(is_local=True, any_node=True), "KV.HASH KV.HELLO KV.PHASE KV.STATUS KV.WHY"),
    **_each(Kind(is_local=True, sets_state=True), "AUTH CLIENT|SETNAME RESET SELECT"),
    **_each(Kind(is_local=True), "BGSAVE LASTSAVE MEMORY|STATS MODULE PSYNC REPLCONF SAVE SYNC"),
    **_each(
        Kind(is_local=True),
        "ACL ASKING CLIENT CLUSTER COMMAND CONFIG DISCARD ECHO EXEC HELLO INFO KV.MEMBER|LIST "
        "KV.MININDEX KV.NODES KV.UPGRADE|STATUS LATENCY PING PUBSUB QUIT READONLY READWRITE ROLE "
        "SENTINEL SLOWLOG TIME UNWATCH",
    ),
    **_each(_PLAIN_READ, "KV.BACKUP|LOG WAIT WAITAOF WATCH"),
    **_each(_PLAIN_READ, "KV.BACKUP|ARCHIVED KV.BACKUP|STORED"),  # Writes that may be repeated.
    **_each(
        _PLAIN_WRITE,
        "ACL|DELUSER ACL|SETUSER CLIENT|KILL CLIENT|PAUSE CLIENT|REPLY CLIENT|UNBLOCK CONFIG|SET "
        "KV.BACKUP KV.MEMBER KV.TRANSFER KV.UPGRADE SENTINEL|FAILOVER SHUTDOWN",
    ),
}
_CONTAINERS = {name.partition("|")[0] for name in _KINDS if "|" in name}
_ENDS_TRANSACTION = {b"DISCARD", b"EXEC", b"QUIT", b"RESET"}
_SESSION_HEADER_WORDS = 3
# Only a node that reaches the leader can serve this read. The key need not exist.
LEADER_PROBE = (b"EXISTS", b"kvcluster:probe")

# A failover would silently end the mode that these commands start.
_ALTERNATIVES = {
    "KV.WATCH": "watch_prefix()",
    "MONITOR": "monitor()",
    "MULTI": "pipeline()",
    **{
        f"{scope}{verb}": "pubsub()"
        for scope in ("", "P", "S")
        for verb in ("SUBSCRIBE", "UNSUBSCRIBE")
    },
}


@dataclass(slots=True)
class Request:
    """A command or a transaction: the unit that is retried.

    Attributes:
        words: The command. For a transaction, `EXEC`.
        kind: Its retry properties.
        undecoded: Whether its reply stays bytes despite `decode_responses`.
        wait_seconds: How long it may block.
        queued: For a transaction, `MULTI` and the commands.
        watched_at: For a transaction after `WATCH`, the node that holds the watch.
    """

    words: Frame
    kind: Kind
    undecoded: bool = False
    wait_seconds: float = 0.0
    queued: tuple[Frame, ...] = ()
    watched_at: Address | None = None


def command(words: Frame, undecoded: bool = False) -> Request:
    """Returns the request for one command.

    Raises:
        CommandError: The command needs a dedicated connection.
    """
    name = words[0].decode("latin-1").upper()
    kind = _KINDS.get(name, _WRITE)
    if name in _ALTERNATIVES:
        raise CommandError(f"ERR {name} needs a dedicated connection. Use {_ALTERNATIVES[name]}.")
    if name in BLOCKING_COMMANDS and (seconds := wait_seconds(words)):
        # Nothing blocks inside KV.ONCE.
        return Request(words, _PLAIN_WRITE if kind.writes else _PLAIN_READ, undecoded, seconds)
    if name in _CONTAINERS and len(words) > 1:
        kind = _KINDS.get(f"{name}|{words[1].decode('latin-1').upper()}", kind)
        if name.startswith("KV.") and words[-1].upper() == b"DRYRUN":
            kind = _PLAIN_READ
    return Request(words, kind, undecoded)


def transaction(commands: Sequence[Request], watched_at: Address | None = None) -> Request:
    """Returns the request that runs the commands between `MULTI` and `EXEC`.

    Raises:
        CommandError: A command would end the transaction, so the rest would run outside it.
    """
    for each in commands:
        words = each.words[_SESSION_HEADER_WORDS:] if each.kind.has_session else each.words
        if words and (name := words[0].upper()) in _ENDS_TRANSACTION:
            raise CommandError(f"ERR {name.decode()} inside a transaction. No command was sent.")
    kinds = [each.kind for each in commands]
    kind = Kind(
        writes=any(kind.writes for kind in kinds),
        takes_session=not any(kind.has_session for kind in kinds),  # Sessions do not nest.
        is_slow=any(kind.is_slow for kind in kinds),
        sets_state=any(kind.sets_state for kind in kinds),
    )
    queued = ((b"MULTI",), *(each.words for each in commands))
    return Request((b"EXEC",), kind, queued=queued, watched_at=watched_at)
