"""How a call finds its node, and when a command may be sent again: the one policy of all clients.

No sockets, no clock reads of its own, no sleeping: `run` is a generator that says what to do next
(`Attempt`, `Pause`) and is told what came of it (`Outcome`). `Client` and `AsyncClient` only carry
these steps out. The C++ client has the same rules (`cpp/client/retry_policy.hpp`); both play the
stories of `tests/scenarios/retry.txt`.

What may be repeated when an outcome is unknown: a read, and a write inside a session. A session is
a random client id with a rising sequence number, sent as `KV.ONCE id seq command` (the command of
a transaction is its `EXEC`); the cluster stores the reply with the id, so a repeat is answered and
not applied again.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from kvcluster.blocking import LONGEST_WAIT_SECONDS
from kvcluster.commands import Command, Word
from kvcluster.directory import Address, Directory, Session, Sessions
from kvcluster.error_reply import ErrorReply, Meaning
from kvcluster.errors import (
    CommandError,
    Corruption,
    KvError,
    NotLeader,
    ReplyLost,
    StorageError,
    Timeout,
    Unavailable,
)
from kvcluster.replies import Reply, text

FIRST_PAUSE_SECONDS = 0.01
LONGEST_PAUSE_SECONDS = 0.2
# For so long nobody connects again to a node to which no connection came about, if another answers.
OUT_OF_REACH_SECONDS = 5.0
# A node that refuses at once may take so long to say it when its machine is busy.
LATE_REFUSAL_SECONDS = 0.05
# A socket takes no time of nothing.
_SHORTEST_ATTEMPT_SECONDS = 0.001
# Commands of one batch that are under way at once; each write among them has a session of its own.
WINDOW = 64
# What ended an attempt that had only just connected.
NO_TIME_LEFT = "connecting took all the time"
_REDIRECTIONS_AT_ONCE = 3
# A command that is repeated while it is still on a slow line only waits behind itself.
_BYTES_PER_ATTEMPT = 256 << 10


@dataclass(frozen=True, slots=True)
class Attempt:
    """Send these commands to this node and read a reply for each, within `timeout` seconds.

    Of these a new connection takes `connect_timeout` at most: until it stands nothing is sent.
    """

    address: Address
    commands: Sequence[tuple[Word, ...]]
    timeout: float
    connect_timeout: float


@dataclass(frozen=True, slots=True)
class Pause:
    """Wait so long."""

    seconds: float


@dataclass(frozen=True, slots=True)
class Outcome:
    """What came of an attempt: the replies that arrived, in order, and what ended it early.

    `sent` is false when certainly not one byte of the commands left. `refused`: the node does not
    take this client's password, and no other node will.
    """

    replies: Sequence[Reply | ErrorReply] = ()
    lost: str | None = None
    sent: bool = True
    refused: bool = False


Step: TypeAlias = Attempt | Pause
Run: TypeAlias = Generator[Step, Outcome, list[Any]]


@dataclass(frozen=True, slots=True)
class Policy:
    """Bounds of one call, in seconds.

    Attributes:
        timeout: for the whole call, all its attempts together.
        attempt_timeout: for one attempt that another node could repeat: one that hangs must not
            use up the whole time. A large command has it once more for every 256 KiB, up to half
            of the time that is left.
    """

    timeout: float = 5.0
    attempt_timeout: float = 1.0

    @property
    def one_attempt(self) -> float:
        """What an attempt gets when it is the first of its call."""
        return min(self.timeout, self.attempt_timeout)


@dataclass(slots=True)
class _Call:
    """One command of a batch on its way."""

    command: Command[Any]
    frames: tuple[tuple[Word, ...], ...]
    session: Session | None
    result: Any = None
    error: KvError | None = None
    done: bool = False
    maybe_applied: bool = False  # an attempt was sent whose outcome nobody knows
    is_plain: bool = False  # it goes out without the session

    @property
    def repeatable(self) -> bool:
        command = self.command
        in_session = self.session is not None and not self.is_plain
        return in_session or command.has_session or not command.is_write

    def leave_session(self) -> None:
        """It was refused because no session takes it."""
        self.frames = self.command.frames
        self.is_plain = True

    def finish(self, reply: Reply) -> None:
        try:
            self.result = self.command.read(reply)
        except (ValueError, TypeError, LookupError):
            name = text(self.command.words[0])
            self.error = Corruption(f"{name} was answered with {reply!r:.200}")
        self.done = True

    def fail(self, error: KvError) -> None:
        self.error = error
        self.done = True

    def refuse(self, reason: str) -> None:
        """No node will ever take it; an earlier attempt may have been applied all the same."""
        self.fail(Timeout(reason) if self.maybe_applied else CommandError(reason))

    def unknown(self, reason: str, reply: ErrorReply | None = None) -> None:
        """The attempt may have been applied; a call that cannot be repeated ends here."""
        self.maybe_applied = self.maybe_applied or self.command.is_write
        if not self.repeatable:
            self.fail(Timeout(f"the outcome is unknown: {reason}", reply))


def _answer_of(answers: Sequence[Reply | ErrorReply]) -> Reply | ErrorReply:
    """The answer of a call; a transaction that was aborted says why where it queued."""
    *queued, last = answers
    if isinstance(last, ErrorReply) and last.code == "EXECABORT":
        for answer in queued:
            if isinstance(answer, ErrorReply):
                return answer
    return last


def _final_error(command: Command[Any], error: ErrorReply) -> KvError:
    if error.meaning is Meaning.APPLIED:
        return ReplyLost(error.message, error)
    if error.code == "OOM":
        return StorageError(error.message, error)
    return command.error(error.message)


class _Calls:
    """The commands of one call, until each has its result or its error."""

    def __init__(
        self,
        commands: Sequence[Command[Any]],
        directory: Directory,
        sessions: Sessions | None,
        policy: Policy,
        clock: Callable[[], float],
        deadline: float,
    ) -> None:
        self._directory = directory
        self._policy = policy
        self._clock = clock
        self._deadline = deadline
        self._reason = "it was not sent yet"
        self._reason_reply: ErrorReply | None = None  # the reason is what a node said of itself
        self._asked = 0.0
        self._refusal_seconds = 0.0
        self._failures = 0
        self._redirections = 0
        self._avoid: Address | None = None
        self._at_once = len(commands)
        self.calls = [self._call(command, sessions) for command in commands]

    @staticmethod
    def _call(command: Command[Any], sessions: Sessions | None) -> _Call:
        if sessions is None or not command.takes_session:
            return _Call(command, command.frames, None)
        session = sessions.take()
        session.sequence += 1
        once = ("KV.ONCE", session.client_id, str(session.sequence))
        return _Call(command, (*command.queued, once + command.words), session)

    def run(self) -> Generator[Step, Outcome, None]:
        while waiting := [call for call in self.calls if not call.done]:
            self._directory.retry(self._clock())
            if late := [call for call in waiting if self._is_late(call)]:
                for call in late:
                    call.fail(self._out_of_time(call))
                continue
            if self._directory.leader is None and not all(c.command.is_local for c in waiting):
                yield from self._look_for_the_leader()
                if any(call.done or self._is_late(call) for call in waiting):
                    continue
            address = self._directory.choose(self._avoid)
            sent = waiting[: self._at_once]
            frames = [frame for call in sent for frame in call.frames]
            self._asked = self._clock()
            outcome = yield self._attempt(address, frames, sent)
            if self._take(address, sent, outcome):
                continue
            yield from self._pause()

    @property
    def _remaining(self) -> float:
        return self._deadline - self._clock()

    def _is_late(self, call: _Call) -> bool:
        """Whether there is no time to send it (again).

        A node that knows no leader keeps a command for a while before it refuses. A write that is
        cut off meanwhile may be applied after all; before it is sent, it is certain that it is not.
        """
        may_end_unknown = call.command.is_write and not call.maybe_applied
        return self._remaining <= (self._refusal_seconds if may_end_unknown else 0.0)

    def _attempt(
        self, address: Address, frames: Sequence[tuple[Word, ...]], calls: Sequence[_Call] = ()
    ) -> Attempt:
        whole = max(self._remaining, _SHORTEST_ATTEMPT_SECONDS)
        part = min(whole, self._policy.attempt_timeout)
        size = sum(len(word) for frame in frames for word in frame)
        share = max(part, min(part * (1 + size // _BYTES_PER_ATTEMPT), whole / 2))
        # Where nobody else could be asked, or may be, the answer is worth all the time.
        is_last = len(self._directory.nodes) == 1 or not all(call.repeatable for call in calls)
        wait = min(sum(call.command.wait_seconds for call in calls), LONGEST_WAIT_SECONDS)
        return Attempt(address, frames, wait + (whole if calls and is_last else share), part)

    def _look_for_the_leader(self) -> Generator[Step, Outcome, None]:
        """CLUSTER SLOTS names the leader first, then the others."""
        address = self._directory.choose(self._avoid)
        outcome = yield self._attempt(address, [("CLUSTER", "SLOTS")])
        if outcome.refused and outcome.lost is not None:
            for call in self.calls:
                if not call.done:
                    call.refuse(outcome.lost)
            return
        if outcome.lost is not None:
            self._lose(address, outcome)
            return
        slots = outcome.replies[0]
        if not isinstance(slots, list) or not slots:
            self._directory.failed(address)  # as a guide: it knows of no leader
            return
        nodes = [(text(node[0]), int(node[1])) for node in slots[0][2:]]
        for node in nodes:
            self._directory.learn(node)
        if nodes:
            self._directory.guided(address, nodes[0], self._avoid)

    def _take(self, address: Address, waiting: Sequence[_Call], outcome: Outcome) -> bool:
        """True when the next attempt may be made at once."""
        if outcome.refused and outcome.lost is not None:
            for call in waiting:
                call.refuse(outcome.lost)
            return True
        at_once = True
        at = 0
        for call in waiting:
            answers = outcome.replies[at : at + len(call.frames)]
            at += len(call.frames)
            if len(answers) < len(call.frames):
                # What was refused while it was queued is never applied, whatever EXEC gave.
                refused = next((one for one in answers if isinstance(one, ErrorReply)), None)
                if refused is not None:
                    at_once = self._take_error(address, call, refused) and at_once
                elif outcome.sent and outcome.lost is not None:
                    call.unknown(outcome.lost)
                continue
            reply = _answer_of(answers)
            if isinstance(reply, ErrorReply):
                at_once = self._take_error(address, call, reply) and at_once
            else:
                call.finish(reply)
                if not call.command.is_local:
                    self._directory.served(address)
        if outcome.lost is None:
            return at_once
        if outcome.sent and not outcome.replies:
            # It may have been too much: a node closes a connection with 64 MiB of unread replies.
            self._at_once = max(len(waiting) // 2, 1)
        self._lose(address, outcome)
        return False

    def _lose(self, address: Address, outcome: Outcome) -> None:
        self._directory.failed(address)
        if not outcome.sent:
            self._directory.out_of_reach(address, self._clock() + OUT_OF_REACH_SECONDS)
        if self._directory.follows_leader:
            self._avoid = address
        # What a node said of itself explains more than the connections that fail after it: those
        # of other nodes that are down, and the one that is cut off because the time is over.
        if self._reason_reply is None or self._reason_reply.meaning is Meaning.LEADER_ELSEWHERE:
            self._reason, self._reason_reply = outcome.lost or "", None

    def _take_error(self, address: Address, call: _Call, error: ErrorReply) -> bool:
        reason = f"{address[0]}:{address[1]}: {error.message}"
        # What asks a node about itself, or tells it something, changes no data.
        if call.session is not None and error.code == "NOSESSION":
            call.leave_session()
            return True
        # A node that led when it was last looked for hands on less than the leader answers itself.
        if error.code == "TOOLARGE" and self._directory.follows_leader:
            self._reason, self._reason_reply = reason, error
            self._directory.failed(address)
            self._avoid = address
            return False
        match error.meaning:
            case Meaning.NOTHING_TAKEN if call.maybe_applied:
                call.fail(Timeout(f"the outcome is unknown: {reason}", error))
                return True
            case Meaning.REFUSED | Meaning.NOTHING_TAKEN | Meaning.APPLIED:
                call.fail(_final_error(call.command, error))
                return True
            case Meaning.UNKNOWN:
                self._reason, self._reason_reply = reason, error
                if address != self._directory.leader:
                    self._directory.failed(address)
                call.unknown(reason, error)
                return False
        self._reason, self._reason_reply = reason, error
        self._refusal_seconds = self._clock() - self._asked + LATE_REFUSAL_SECONDS
        leader = error.address
        if leader is not None and leader != address:
            self._directory.follow(leader)
            self._avoid = None
            self._redirections += 1
            # Two nodes may each believe that the other leads; that is worth a pause.
            return self._redirections <= _REDIRECTIONS_AT_ONCE
        self._directory.failed(address)
        return False

    def _pause(self) -> Generator[Step, Outcome, None]:
        seconds = min(FIRST_PAUSE_SECONDS * 2**self._failures, LONGEST_PAUSE_SECONDS)
        self._failures = min(self._failures + 1, 16)
        remaining = self._remaining
        if remaining > 0 and any(not call.done for call in self.calls):
            # Half of it is chance, so that many clients do not come back in one wave.
            yield Pause(min(seconds * random.uniform(0.5, 1.0), remaining))

    def _out_of_time(self, call: _Call) -> KvError:
        reply = self._reason_reply
        why = f"{self._policy.timeout} s: {self._reason}"
        if call.maybe_applied:
            return Timeout(f"the outcome is unknown after {why}", reply)
        if reply is not None and reply.meaning is Meaning.LEADER_ELSEWHERE:
            return NotLeader(f"no leader was found within {why}", reply)
        what = "not applied" if call.command.is_write else "no answer"
        return Unavailable(f"{what} within {why}", reply)


def run(
    commands: Sequence[Command[Any]],
    directory: Directory,
    sessions: Sessions | None,
    policy: Policy,
    clock: Callable[[], float],
) -> Run:
    """Carries out the commands in order, as pipelines of at most `WINDOW`, in the time of one call.

    Each item of the result is the command's value, or the `KvError` that it ended with. Without
    `sessions` a write is sent once only.
    """
    results: list[Any] = []
    deadline = clock() + policy.timeout
    for at in range(0, len(commands), WINDOW):
        window = commands[at : at + WINDOW]
        batch = _Calls(window, directory, sessions, policy, clock, deadline)
        try:
            yield from batch.run()
        finally:
            # A later request of the same session fences a lost one: it is older from then on.
            for call in batch.calls:
                if call.session is not None and sessions is not None:
                    sessions.give_back(call.session)
        results += [call.error if call.error is not None else call.result for call in batch.calls]
    return results
