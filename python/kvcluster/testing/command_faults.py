"""Faults that are aimed at a command. `Conversation` finds the commands that they hit."""

from __future__ import annotations

import enum
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeAlias

from kvcluster.client.request import LEADER_PROBE
from kvcluster.text.wording import format_list

# Libraries send these on their own, to prepare or check a connection, script or transaction.
_AUXILIARY = {
    *("AUTH", "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "DISCARD", "ECHO", "HELLO", "INFO"),
    *("KV.HELLO", "KV.NODES", "KV.STATUS", "MULTI", "PING", "QUIT", "READONLY", "READWRITE"),
    *("RESET", "ROLE", "SCRIPT", "SELECT", "SENTINEL", "UNWATCH", "WATCH"),
    "KV.MEMBER",  # `remove_node` sends it with `client()`.
}
# redis-py's methods of these names send another command.
_SENT_AS = {"INCR": "INCRBY", "DECR": "DECRBY", "DELETE": "DEL", "EVAL": "EVALSHA"}
_SHOWN_WORDS = 8
_SHOWN_BYTES = 40
# A node without a majority may never reply to a request that was released.
_RELEASE_SECONDS = 5.0


class FaultNotFired(UserWarning):
    """A fault was armed, but no command or disk operation matched it."""


@dataclass(frozen=True, slots=True, eq=False)
class Command:
    """A command that a client sent.

    Attributes:
        name: The name in upper case.
        words: The name and the arguments, without the session header `KV.ONCE id sequence`.
        client: The name of the connection (redis-py's `client_name`), if it has one.
    """

    name: str
    words: Sequence[bytes]
    client: str | None

    @property
    def is_auxiliary(self) -> bool:
        """Whether libraries send this command on their own, such as `HELLO` or `PING`."""
        return self.name in _AUXILIARY or tuple(self.words[:2]) == LEADER_PROBE

    def __str__(self) -> str:
        shown = [
            repr(word[:_SHOWN_BYTES])[2:-1] + "..." * (len(word) > _SHOWN_BYTES) or '""'
            for word in self.words[: 1 if self.name in ("AUTH", "HELLO") else _SHOWN_WORDS]
        ]
        return " ".join(shown) + " ..." * (len(self.words) > len(shown))


class Stage(enum.Enum):
    """The message that a fault stops."""

    REQUEST = "request"
    REPLY = "reply"


_Matches: TypeAlias = Callable[[Command], bool]


class CommandFault(threading.Event):
    """A fault that hits one command. As an event, it is set before the client can notice it.

    Attributes:
        command: The command that the fault has hit, or None.
        finished: Set once a held request has run, or a reply no longer waits.
    """

    def __init__(
        self,
        target: CommandTarget,
        stage: Stage,
        outcome: str,
        delay: Callable[[threading.Event], object] | None = None,
        *,
        calls_function: bool = False,
    ) -> None:
        super().__init__()
        self.command: Command | None = None
        self.target = target
        self.stage = stage
        self.outcome = outcome
        self.error: BaseException | None = None
        self.calls_function = calls_function
        self.is_optional = False  # A random fault need not fire.
        self.finished = threading.Event()
        self._delay = delay
        self._released = threading.Event()
        self._matches_left = target.count

    @property
    def is_loss(self) -> bool:
        """Whether the connection closes. Otherwise the message waits until `run` returns."""
        return self._delay is None

    def release(self) -> None:
        """Delivers a message that is held. Waits up to 5 seconds for a held request to run."""
        self._released.set()
        if self.is_set() and not self.is_loss:
            self.finished.wait(_RELEASE_SECONDS)

    def run(self) -> None:
        """Blocks for as long as the message waits. The cluster calls it in a new thread."""
        try:
            if self._delay is not None:
                self._delay(self._released)
        except BaseException as error:  # This includes the outcomes of pytest.
            self.error = error
        if self.stage is Stage.REPLY:
            self.finished.set()

    def counts(self, commands: Sequence[Command]) -> Command | None:
        """Counts the matching commands of one message. Returns the command to hit, if any."""
        for command in filter(self.target.matches, commands):
            self._matches_left -= 1
            if self._matches_left <= 0:  # It is negative if another fault took the message.
                return command
            if command.name == "EXEC":  # It stands for its whole transaction.
                break
        return None

    def __str__(self) -> str:
        subject = self.target if self.command is None else self.command
        prefix = "reply to" if self.stage is Stage.REPLY else "request"
        return f"{prefix} {subject} {self.outcome}"


@dataclass(frozen=True, slots=True)
class CommandTarget:
    """The result of `on_command`. Each method arms one fault, and returns it.

    A fault on a reply skips errors, aborted transactions and polls that found nothing. A command in
    a transaction has the reply to `EXEC`.
    """

    faults: CommandFaults
    matches: _Matches
    description: str
    count: int = 1

    def lose_request(self) -> CommandFault:
        """Closes the connection instead of delivering the command."""
        return self.faults.arm(CommandFault(self, Stage.REQUEST, "lost"))

    def lose_reply(self) -> CommandFault:
        """Lets the command succeed, and closes the connection instead of delivering its reply."""
        return self.faults.arm(CommandFault(self, Stage.REPLY, "lost"))

    def hold_request(self, seconds: float | None = None) -> CommandFault:
        """Holds the command for this time, or until `release`. It outlasts a client's timeout."""
        return self._hold(Stage.REQUEST, seconds)

    def hold_reply(self, seconds: float | None = None) -> CommandFault:
        """Lets the command succeed, and holds its reply for this time, or until `release`."""
        return self._hold(Stage.REPLY, seconds)

    def before_reply(self, function: Callable[[], object]) -> CommandFault:
        """Lets the command succeed, and calls `function` in another thread before the reply.

        The reply is lost if the function makes the connection close, as by killing its node.
        """
        fault = CommandFault(
            self, Stage.REPLY, "held for a function", lambda _: function(), calls_function=True
        )
        return self.faults.arm(fault)

    def _hold(self, stage: Stage, seconds: float | None) -> CommandFault:
        if seconds is not None and seconds < 0:
            raise ValueError("a delay must not be negative")
        outcome = "held" if seconds is None else f"held for {seconds:g} s"
        return self.faults.arm(CommandFault(self, stage, outcome, lambda end: end.wait(seconds)))

    def __str__(self) -> str:
        return self.description


class CommandFaults:
    """The aimed faults of one cluster. Thread-safe. `on_fire` receives each fault that fires.

    Attributes:
        is_in_use: Whether a fault was armed since the last `clear`.
        reported: The faults that `check_faults` has warned about since the last `clear`.
    """

    def __init__(self, on_fire: Callable[[CommandFault], None]) -> None:
        self.is_in_use = False
        self.reported: list[str] = []
        self._on_fire = on_fire
        self._lock = threading.Lock()
        self._pending: list[CommandFault] = []
        self._fired: list[CommandFault] = []
        self._seen: Counter[str] = Counter()  # The commands that were sent while a fault waited.

    def select(
        self, name: str | None, key: str | bytes | None, count: int, client: str | None
    ) -> CommandTarget:
        """See `on_command`."""
        from kvcluster._core.resp import keys_of  # Other faults work without the native module.

        if count < 1:
            raise ValueError("commands are counted from 1")
        wanted = [] if name is None else name.upper().split()
        names = {*wanted[:1], *(_SENT_AS.get(word, word) for word in wanted[:1])}
        subcommand = [word.encode() for word in wanted[1:]]
        raw_key = key.encode() if isinstance(key, str) else key

        def matches(command: Command) -> bool:
            return (
                (command.name in names if names else not command.is_auxiliary)
                and [word.upper() for word in command.words[1 : len(wanted)]] == subcommand
                and client in (None, command.client)
                and (raw_key is None or raw_key in keys_of(command.words))
            )

        parts = [
            " ".join(wanted) or "a command",
            "" if key is None else f" on the key {key!r}",
            "" if client is None else f" from the client {client!r}",
            "" if count == 1 else f" (number {count})",
        ]
        return CommandTarget(self, matches, "".join(parts), count)

    def arm(self, fault: CommandFault) -> CommandFault:
        with self._lock:
            if not self._pending:
                self._seen.clear()
            self._pending.append(fault)
            self.is_in_use = True
        return fault

    def cancel(self, fault: CommandFault) -> None:
        """Removes a fault, unless it has fired."""
        with self._lock:
            self._pending = [each for each in self._pending if each is not fault]

    def clear(self) -> None:
        """Removes the pending faults, and delivers the messages that are held."""
        with self._lock:
            self._pending, self.reported, self.is_in_use = [], [], False
            for fault in self._fired:
                fault._released.set()

    def fire(self, stage: Stage, commands: Sequence[Command]) -> CommandFault | None:
        """Returns the fault for a request, or for the reply that reports these commands."""
        if not self._pending:
            return None
        with self._lock:
            if stage is Stage.REQUEST:
                self._seen.update(each.name for each in commands if not each.is_auxiliary)
            counted = [
                (each, each.counts(commands)) for each in self._pending if each.stage is stage
            ]
            fault, command = next((pair for pair in counted if pair[1]), (None, None))
            if fault is None:
                return None
            self._pending.remove(fault)
            self._fired.append(fault)
        fault.command = command
        self._on_fire(fault)
        fault.set()
        return fault

    @property
    def unfired(self) -> list[str]:
        """Describes the pending faults."""
        with self._lock:
            return [str(fault) for fault in self._pending if not fault.is_optional]

    @property
    def hit_commands(self) -> list[Command]:
        return [fault.command for fault in list(self._fired) if fault.command is not None]

    @property
    def hint(self) -> str:
        """Names the commands that the pending faults have seen. Empty if none is pending."""
        with self._lock:
            seen = [name for name, _ in self._seen.most_common(_SHOWN_WORDS)]
            sent = format_list(seen) if seen else "no command"
            return f" The clients of url and client() sent {sent}." if self._pending else ""

    def raise_errors(self) -> None:
        """Raises an exception of a function given to `before_reply`, once."""
        for fault in list(self._fired):
            error, fault.error = fault.error, None
            if error is not None:
                raise error
