"""Decides which reply a client loses. `ClientProxy` applies the decision."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kvcluster.client.blocking import BLOCKING_COMMANDS

# Libraries send these on their own, to prepare or check a connection, script or transaction.
_AUXILIARY = {
    *("AUTH", "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "DISCARD", "ECHO", "HELLO", "INFO"),
    *("KV.HELLO", "KV.NODES", "KV.STATUS", "MULTI", "PING", "QUIT", "READONLY", "READWRITE"),
    *("RESET", "ROLE", "SCRIPT", "SELECT", "SENTINEL", "UNWATCH", "WATCH"),
}
# From one of these on, a connection no longer gets exactly one reply for each command.
_STREAMING = {
    *("CLIENT REPLY", "KV.BACKUP", "KV.WATCH", "MONITOR", "PSYNC", "REPLCONF", "SYNC"),
    *("SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"),
}
_NULLS = (b"*-1\r\n", b"_\r\n")


@dataclass(frozen=True, slots=True)
class ReplyFault:
    """The pending loss of one reply. `on_loss` receives the name of the command."""

    command: str | None
    on_loss: Callable[[str], None]

    def matches(self, name: str) -> bool:
        return name not in _AUXILIARY if self.command is None else name == self.command.upper()


class PendingCommands:
    """Pairs the replies on one connection with the names of their commands."""

    def __init__(self) -> None:
        self._names: deque[str] = deque()
        self._transaction: list[str] = []
        self._is_streaming = False

    @property
    def can_pair(self) -> bool:
        """Whether the node's next output can be passed to `complete`."""
        return bool(self._names) or not self._is_streaming

    @property
    def is_reply_due(self) -> bool:
        """Whether a command awaits its reply and cannot block."""
        return bool(self._names) and self._names[0] not in BLOCKING_COMMANDS

    def add(self, words: Sequence[bytes]) -> None:
        """Records a command. An empty command gets no reply."""
        if names := [word.strip().decode("latin-1").upper() for word in words[:2]]:
            self._is_streaming |= names[0] in _STREAMING or " ".join(names) in _STREAMING
            if not self._is_streaming:
                self._names.append(names[0])

    def complete(self, first_line: bytes) -> list[str]:
        """Records a reply or push message, and returns the commands whose success it reports."""
        if first_line.startswith(b">") or not self._names:
            return []
        name = self._names.popleft()
        if first_line.startswith(b"-"):
            return []
        if first_line == b"+QUEUED\r\n":
            self._transaction.append(name)
            return []
        queued, self._transaction = self._transaction, []
        if name == "EXEC":
            return [] if first_line in _NULLS else [name, *queued]
        return [name]
