"""Follows the commands and replies of one connection, and applies the aimed faults. Has no I/O."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

from kvcluster._core.resp import ReplyReader, RequestReader
from kvcluster.client.blocking import BLOCKING_COMMANDS
from kvcluster.testing.command_faults import Command, CommandFault, CommandFaults, Stage

# From one of these on, a connection no longer gets exactly one reply for each command.
STREAMING = {
    *("KV.BACKUP", "KV.WATCH", "MONITOR", "PSYNC", "REPLCONF", "SYNC"),
    *("SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"),
}
_POLLS = BLOCKING_COMMANDS | {
    *("LMOVE", "LMPOP", "LPOP", "RPOP", "RPOPLPUSH", "SPOP", "ZMPOP", "ZPOPMAX", "ZPOPMIN")
}
_NULLS = (b"*-1\r\n", b"$-1\r\n", b"_\r\n")
_EMPTY = (*_NULLS, b"*0\r\n", b"~0\r\n", b"%0\r\n")
_SESSION_WORDS = 3  # KV.ONCE id sequence


class Conversation:
    """Decides which bytes a relay forwards.

    The relay feeds `requests` and `replies`, and calls `take_requests` and `take_replies`. Each
    returns the bytes to forward, and perhaps a fault. The relay runs that fault to its end, and
    then calls the method again. It closes the connection once `is_lost` is true. It calls `end`
    after the connection has closed for any reason.

    Args:
        on_command: Receives each command before the faults see it.
        on_reply: Receives each reply in the same way.

    Attributes:
        reply_bytes: The length of the replies and push messages so far.
    """

    def __init__(
        self,
        faults: CommandFaults,
        on_command: Callable[[Command], None] = lambda command: None,
        on_reply: Callable[[Command, bytes], None] = lambda command, reply: None,
    ) -> None:
        self.requests = RequestReader()
        self.replies = ReplyReader()
        self.reply_bytes = 0
        self._faults = faults
        self._on_command = on_command
        self._on_reply = on_reply
        self._client: str | None = None
        self._unanswered: deque[Command] = deque()
        self._transaction: list[Command] = []
        self._is_streaming = False
        self._held = dict.fromkeys(Stage, b"")
        self._loss: Stage | None = None
        self._late: list[CommandFault] = []  # They held requests that have no reply yet.

    @property
    def is_lost(self) -> bool:
        """Whether to close. The rest of a pipeline runs first, so it cannot race with a retry."""
        return self._loss is not None and not self._is_reply_due

    @property
    def has_late_request(self) -> bool:
        """Whether a held request has yet to run. The relay continues even if the client is gone."""
        return bool(self._late)

    @property
    def _is_reply_due(self) -> bool:
        return bool(self._unanswered) and self._unanswered[0].name not in BLOCKING_COMMANDS

    def end(self) -> None:
        """Ends the wait of `CommandFault.release` for the held requests."""
        while self._late:
            self._late.pop().finished.set()

    def take_requests(self) -> tuple[bytes, CommandFault | None]:
        ready = [self._take_held(Stage.REQUEST)]
        while self._loss is None and (request := self.requests.next()):
            data, words = request
            if words:  # An empty command gets no reply.
                command = self._parse(words)
                self._on_command(command)
                fault = self._faults.fire(Stage.REQUEST, [command])
                if fault is not None and fault.is_loss:
                    self._loss = Stage.REQUEST
                    break
                if not self._is_streaming:
                    self._unanswered.append(command)
                if fault is not None:
                    self._held[Stage.REQUEST] = data
                    self._late.append(fault)
                    return b"".join(ready), fault
            ready.append(data)
        self._finish_late_requests()
        return b"".join(ready), None

    def take_replies(self) -> tuple[bytes, CommandFault | None]:
        ready = [self._take_held(Stage.REPLY)]
        while self._unanswered or not self._is_streaming:
            if (data := self.replies.next()) is None:
                return b"".join(ready), None
            self.reply_bytes += len(data)
            succeeded = self._complete(data)
            self._finish_late_requests()
            if self._loss is Stage.REPLY:
                continue
            fault = None if self._loss else self._faults.fire(Stage.REPLY, succeeded)
            if fault is None:
                ready.append(data)
            elif fault.is_loss:
                self._loss = Stage.REPLY
            else:
                self._held[Stage.REPLY] = data
                return b"".join(ready), fault
        if self._loss is None:
            ready.append(self.replies.take_rest())
        return b"".join(ready), None

    def _finish_late_requests(self) -> None:
        if self._late and not self._held[Stage.REQUEST] and not self._is_reply_due:
            self.end()

    def _take_held(self, stage: Stage) -> bytes:
        data, self._held[stage] = self._held[stage], b""
        return data

    def _parse(self, words: Sequence[bytes]) -> Command:
        if len(words) > _SESSION_WORDS and words[0].upper() == b"KV.ONCE":
            words = words[_SESSION_WORDS:]
        name = words[0].upper().decode("latin-1")
        if name in ("CLIENT", "HELLO"):
            upper = [word.upper() for word in words]
            if b"SETNAME" in upper[:-1]:
                self._client = words[upper.index(b"SETNAME") + 1].decode(errors="replace")
            self._is_streaming |= upper[:2] == [b"CLIENT", b"REPLY"]
        self._is_streaming |= name in STREAMING
        return Command(name, words, self._client)

    def _complete(self, reply: bytes) -> list[Command]:
        """Records a reply or push message, and returns the commands whose success it reports."""
        if reply.startswith(b">") or not self._unanswered:
            return []
        command = self._unanswered.popleft()
        self._on_reply(command, reply)
        if reply.startswith(b"-"):
            if command.name == "EXEC":
                self._transaction = []
            return []
        if reply == b"+QUEUED\r\n":
            self._transaction.append(command)
            return []
        queued, self._transaction = self._transaction, []
        if command.name == "EXEC":
            return [] if reply in _NULLS else [command, *queued]
        return [] if command.name in _POLLS and reply in _EMPTY else [command]
