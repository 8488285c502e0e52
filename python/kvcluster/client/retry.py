"""The retry policy: which node receives a request, and when the request may be resent.

The policy does no I/O. `Run.steps` yields what to do next (`Attempt` or `Pause`) and receives the
`Outcome`. The blocking and the asyncio connection only perform these steps. The C++ client has the
same basic rules (`cpp/client/retry_policy.hpp`). Both are tested with `tests/data/retry.txt`.

After an attempt with an unknown outcome, only a read or a write inside a session is resent.
"""

from __future__ import annotations

import logging
import random
import time
from collections.abc import Callable, Container, Generator, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from kvcluster.client.blocking import MAX_WAIT_SECONDS, streams_read_from_end
from kvcluster.client.call_state import PENDING, Call
from kvcluster.client.directory import Address, Directory, format_address, is_unix_socket
from kvcluster.client.error_reply import ErrorKind, ErrorReply
from kvcluster.client.replies import Reply, node_addresses
from kvcluster.client.request import Frame, Request, command
from kvcluster.client.sessions import process_sessions
from kvcluster.errors import KvError, NotLeader, Timeout, Unavailable, WatchError, from_reply

# Maximum number of pipelined commands in flight. Each of them may occupy a session.
WINDOW = 1024
# How long other nodes are preferred to one that could not be reached.
UNREACHABLE_SECONDS = 5.0
_MIN_PAUSE_SECONDS = 0.01
_MAX_PAUSE_SECONDS = 0.2
# How long even an immediate rejection can take on a busy machine.
_REJECTION_MARGIN_SECONDS = 0.05
# A timeout of zero would make a socket non-blocking.
_MIN_ATTEMPT_SECONDS = 0.001
_MAX_IMMEDIATE_REDIRECTIONS = 3
_MAX_DOUBLINGS = 16
# An attempt is extended by one attempt timeout for each multiple of this request size.
# Resending a large command over a slow link would only queue it behind its first copy.
_BYTES_PER_ATTEMPT = 256 << 10
# The deadline is extended by one call timeout for each multiple of this request size.
_BYTES_PER_TIMEOUT = 16 << 20

_log = logging.getLogger(__package__)


@dataclass(frozen=True, slots=True)
class Policy:
    """The retry options of a client. `kvcluster.Client` describes them."""

    timeout: float = 5.0
    attempt_timeout: float = 1.0
    exactly_once: bool = True

    @property
    def connect_timeout(self) -> float:
        """Seconds to connect to one node."""
        return min(self.timeout, self.attempt_timeout)


@dataclass(slots=True)
class Attempt:
    """A step that sends frames to a node and reads one reply for each.

    Attributes:
        timeout: Seconds to wait for a reply, including the time to connect.
        connect_timeout: Seconds to connect.
        undecoded: Indexes of the replies that stay bytes.
        may_connect: False if only the current socket may be used.
        sets_state: Whether a frame changes the state of the connection.
    """

    address: Address
    frames: Sequence[Frame]
    timeout: float
    connect_timeout: float
    undecoded: Container[int] = ()
    may_connect: bool = True
    sets_state: bool = False


@dataclass(slots=True)
class Pause:
    """A step that sleeps."""

    seconds: float


@dataclass(slots=True)
class Outcome:
    """The result of an attempt.

    Attributes:
        replies: The replies that arrived, in order.
        failure: Why the attempt ended early.
        sent: False if certainly no frame was sent.
        rejection: The node's error reply to the handshake. Every node would send the same.
    """

    replies: Sequence[Reply | ErrorReply] = ()
    failure: str | None = None
    sent: bool = True
    rejection: ErrorReply | None = None


# The failure of an attempt that timed out.
NO_REPLY = "no reply"
WATCH_LOST = "The watch was lost with its connection or leader. The transaction was not applied."

Steps: TypeAlias = Generator[Attempt | Pause, Outcome, None]


def backoff_seconds(failures: int) -> float:
    """Returns the pause after a failure, given the number of earlier ones. Half of it is jitter."""
    seconds = min(_MIN_PAUSE_SECONDS * 2.0 ** min(failures, _MAX_DOUBLINGS), _MAX_PAUSE_SECONDS)
    return seconds * random.uniform(0.5, 1.0)


def _is_barrier(request: Request) -> bool:
    """Returns whether a pipelined request must be sent alone.

    A command retried after a later `SELECT` would run in the wrong database. A blocking read has
    no session to store its reply, so its retry would see the writes that follow it.
    """
    return request.kind.sets_state or (request.wait_seconds > 0 and not request.kind.writes)


def _windows(requests: Sequence[Request]) -> Iterator[Sequence[Request]]:
    """Splits a pipeline. Each barrier is sent alone."""
    start = 0
    for end in range(1, len(requests)):
        if _is_barrier(requests[end]) or _is_barrier(requests[start]) or end - start == WINDOW:
            yield requests[start:end]
            start = end
    yield requests[start:]


def _size(window: Sequence[Request]) -> int:
    """Estimates the bytes that are sent."""
    framing = 8
    lengths = [len(word) for request in window for word in request.words]
    lengths += [len(word) for request in window for frame in request.queued for word in frame]
    return sum(lengths) + framing * len(lengths)


def _last_write(window: Sequence[Request]) -> int:
    """Returns the index of the last write, or -1. All requests up to it need a session.

    Without its stored reply, the retried `GET` of `GET k, FLUSHDB` would see the deletion.
    """
    for index in reversed(range(len(window))):
        if window[index].kind.writes:
            return index
    return -1


class Run:
    """Executes requests in order. The timeout restarts whenever a request gets its reply.

    Attributes:
        results: The reply or `KvError` of each request, once `steps` is exhausted.
    """

    def __init__(
        self,
        requests: Sequence[Request],
        directory: Directory,
        policy: Policy,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.results: list[Any] = []
        self._deadline = clock() + policy.timeout
        self._requests = requests
        self._directory = directory
        self._policy = policy
        self._clock = clock
        self._max_in_flight = WINDOW
        self._window_bytes = 0
        self._avoid: Address | None = None  # The node whose connection failed last.
        self._leader_is_slow = False
        self._timed_out_attempts = 0
        self._expired = False
        self._log_level = logging.WARNING
        self._reset_failures()

    def _reset_failures(self) -> None:
        self._failures = 0
        self._redirections = 0
        self._rejection_seconds = 0.0
        self._last_error: tuple[Address, ErrorReply] | None = None
        self._connection_failures: dict[Address, str] = {}

    def steps(self) -> Steps:
        """Yields each step, and expects its outcome."""
        sessions = process_sessions()
        once = self._policy.exactly_once
        for window in _windows(self._requests):
            last_write = _last_write(window)
            calls = [
                Call(request, sessions.acquire())
                if once and index <= last_write and request.kind.takes_session
                else Call(request, None)
                for index, request in enumerate(window)
            ]
            self._window_bytes = _size(window)
            self._deadline += self._policy.timeout * (self._window_bytes // _BYTES_PER_TIMEOUT)
            try:
                if calls and (address := window[0].watched_at):
                    yield from self._send_watched(address, calls[0])
                elif calls and window[0].wait_seconds:
                    yield from self._pin_stream_ids(calls[0])
                yield from self._complete(calls)
            finally:
                for call in calls:
                    if call.session is not None:
                        sessions.release(call.session)
            self.results += [call.result for call in calls]

    def _send_watched(self, address: Address, call: Call) -> Steps:
        """Sends a watched transaction once. A second `EXEC` would run without the watch."""
        attempt = self._attempt(address, [call])
        attempt.may_connect = False
        started = self._clock()
        outcome = yield attempt
        if outcome.sent:
            self._on_outcome(address, [call], outcome, started)
        if call.in_doubt:
            call.abort()
        elif call.result is PENDING:
            call.result = WatchError(WATCH_LOST)

    def _pin_stream_ids(self, call: Call) -> Steps:
        """Replaces each `$` of an `XREAD` by the last id, so that a retry skips no entry."""
        words = list(call.request.words)
        for index, key in streams_read_from_end(words).items():
            last = Call(command((b"XREVRANGE", key, b"+", b"-", b"COUNT", b"1"), True), None)
            yield from self._complete([last])
            if isinstance(last.result, list):
                words[index] = last.result[0][0] if last.result else b"0-0"
        call.frames = (tuple(words),)

    def _complete(self, calls: list[Call]) -> Steps:
        directory = self._directory
        while calls := self._pending(calls):
            if directory.leader is None and not all(c.request.kind.any_node for c in calls):
                yield from self._find_leader(calls)
                if not (calls := self._pending(calls)):
                    return
            started = self._clock()
            directory.expire_unreachable(started)
            address = directory.choose(self._avoid)
            sent = calls[: self._max_in_flight]
            outcome = yield self._attempt(address, sent)
            if self._on_outcome(address, sent, outcome, started):
                continue
            remaining = self._deadline - self._clock()
            if remaining > 0 and any(call.result is PENDING for call in calls):
                yield Pause(min(backoff_seconds(self._failures), remaining))
            self._failures += 1

    def _pending(self, calls: list[Call]) -> list[Call]:
        """Returns the unfinished calls, or fails them if there is no time for another attempt.

        A node without a leader holds a write for a while before it rejects the write. Timing out
        during that wait would turn "not applied" into "unknown".
        """
        calls = [call for call in calls if call.result is PENDING]
        if not calls:
            return calls
        min_seconds = self._rejection_seconds
        if min_seconds and not any(
            call.request.kind.writes and not call.in_doubt for call in calls
        ):
            min_seconds = 0.0
        if not self._expired and self._deadline - self._clock() > min_seconds:
            return calls
        self._expired = True
        for call in calls:
            call.result = self._timeout_error(call)
        return []

    def _remaining(self) -> float:
        return max(self._deadline - self._clock(), _MIN_ATTEMPT_SECONDS)

    def _attempt(self, address: Address, calls: Sequence[Call]) -> Attempt:
        frames: list[Frame] = []
        undecoded = set()
        wait = 0.0
        # An attempt gets all the remaining time if a retry is impossible or would not help.
        is_last = self._leader_is_slow or len(self._directory.nodes) == 1
        for call in calls:
            request = call.request
            frames += call.next_frames
            wait += request.wait_seconds
            if request.undecoded:
                undecoded.add(len(frames) - 1)
            if not call.header and (request.kind.is_slow or not call.retryable):
                is_last = True
        timeout = self._remaining()
        base = min(timeout, self._policy.attempt_timeout)
        if not is_last:
            scaled = base * (1 + self._window_bytes // _BYTES_PER_ATTEMPT)
            # One timeout suggests a failed node. More of them suggest a slow cluster.
            scaled *= 2 ** min(max(self._timed_out_attempts - 1, 0), _MAX_DOUBLINGS)
            timeout = max(base, min(scaled, timeout / 2))
        timeout = min(timeout + wait, MAX_WAIT_SECONDS)
        sets_state = calls[0].request.kind.sets_state
        return Attempt(address, frames, timeout, base, undecoded, sets_state=sets_state)

    def _find_leader(self, calls: Sequence[Call]) -> Steps:
        directory = self._directory
        directory.expire_unreachable(self._clock())
        address = directory.choose(self._avoid)
        timeout = min(self._remaining(), self._policy.attempt_timeout)
        outcome = yield Attempt(address, [(b"KV.NODES",)], timeout, timeout, {0})
        if not outcome.replies:
            self._on_failure(address, calls, outcome)
            return
        (reply,) = outcome.replies
        if is_unix_socket(address):  # The node may have no port that this client can use.
            directory.follow(address)
        elif nodes := node_addresses(reply):
            directory.on_leader_report(address, nodes, self._avoid)
            # If the node that timed out is still the leader, the request is probably expensive.
            timed_out = self._connection_failures.get(nodes[0]) == NO_REPLY
            self._leader_is_slow = timed_out and not any(c.request.kind.writes for c in calls)
        elif isinstance(reply, ErrorReply) and reply.code == "NOPERM":
            directory.follow(address)  # It forwards or redirects commands.
        else:
            directory.failed(address)

    def _on_outcome(
        self, address: Address, calls: Sequence[Call], outcome: Outcome, started: float
    ) -> bool:
        """Returns whether the next attempt may start without a pause."""
        replies = outcome.replies
        errors = []
        made_progress = served = False
        end = 0
        for call in calls:
            start, end = end, end + len(call.next_frames)
            if end - start > 1:
                reply = call.on_transaction_replies(replies[start:end])
            else:
                reply = replies[start] if start < len(replies) else PENDING
            if isinstance(reply, ErrorReply):
                errors.append((call, reply))
                made_progress = made_progress or reply.is_final
            elif reply is not PENDING:
                call.result = reply
                made_progress = True
                served = served or not call.request.kind.is_local
            elif outcome.sent and outcome.failure:
                call.mark_in_doubt(f"{format_address(address)}: {outcome.failure}")
        now = self._clock()
        elapsed = now - started
        blocked = min(elapsed, sum(call.request.wait_seconds for call in calls))
        if served:
            self._directory.served(address)
        if made_progress:
            self._deadline = now + self._policy.timeout
            self._reset_failures()
        elif outcome.sent and not any(
            self._waited_for_leader(error, elapsed) for _, error in errors
        ):
            # The time for which a command blocks does not count against the timeout.
            self._deadline += blocked
        immediate = True
        for call, error in errors:
            immediate &= self._on_error(address, call, error, elapsed - blocked)
        if outcome.failure is None:
            return immediate
        if outcome.sent and outcome.failure == NO_REPLY:
            self._timed_out_attempts += 1
        if outcome.sent and not replies:
            # The node may have closed the connection because too many replies were unread.
            self._max_in_flight = max(len(calls) // 2, 1)
        self._on_failure(address, calls, outcome)
        return False

    def _waited_for_leader(self, error: ErrorReply, seconds: float) -> bool:
        """Returns whether a retry spent its time waiting for a leader instead of for data."""
        return self._failures > 0 and error.code == "CLUSTERDOWN" and seconds < self._policy.timeout

    def _on_failure(self, address: Address, calls: Sequence[Call], outcome: Outcome) -> None:
        if outcome.rejection is not None:
            for call in calls:
                call.reject(outcome.rejection, conclusive=False)
            return
        self._log_failure(address, calls[0], outcome.failure)
        self._directory.failed(address)
        if not outcome.sent:
            self._directory.mark_unreachable(address, self._clock() + UNREACHABLE_SECONDS)
        if self._directory.follows_leader:
            self._avoid = address
        # An attempt that the deadline cut short must not hide the cause.
        was_cut_short = outcome.failure == NO_REPLY and self._clock() >= self._deadline
        if outcome.failure and not (was_cut_short and self._causes()):
            self._connection_failures[address] = outcome.failure

    def _on_error(self, address: Address, call: Call, error: ErrorReply, seconds: float) -> bool:
        """Returns whether the next attempt may start without a pause."""
        directory = self._directory
        kind = error.kind
        if call.request.kind.is_script and not call.header:
            call.result = from_reply(error, from_script=True)
        elif error.code == "NOSESSION" and call.header and not call.request.queued:
            # KV.ONCE does not accept this command, so no attempt ran. Resend it without a session.
            call.header, call.frames, call.in_doubt = (), (call.request.words,), False
            return True
        elif kind is ErrorKind.UNKNOWN:
            call.mark_in_doubt(f"{format_address(address)}: {error.message}", error)
        elif kind not in (ErrorKind.RETRYABLE, ErrorKind.REDIRECT):
            call.reject(error, conclusive=kind is not ErrorKind.NOT_ADMITTED)
        if kind in (ErrorKind.PERMANENT, ErrorKind.NOT_ADMITTED, ErrorKind.APPLIED):
            return True
        self._last_error = address, error
        if call.result is PENDING:
            self._log_failure(address, call, error.message)
        if kind is ErrorKind.UNKNOWN:
            if address != directory.leader:
                directory.failed(address)
            return False
        self._rejection_seconds = seconds + _REJECTION_MARGIN_SECONDS
        if error.address is None or error.address == address:
            directory.failed(address)
            return False
        directory.follow(error.address)
        self._avoid = None
        self._redirections += 1
        # Two nodes can redirect to each other during an election.
        return self._redirections <= _MAX_IMMEDIATE_REDIRECTIONS

    def _log_failure(self, address: Address, call: Call, cause: str | None) -> None:
        """Logs a failed attempt, without the arguments. Only the first of a run is a warning."""
        name = call.request.words[0].decode(errors="replace")
        level, self._log_level = self._log_level, logging.DEBUG
        _log.log(level, "an attempt of %s failed on %s: %s", name, format_address(address), cause)

    def _causes(self) -> str:
        """Returns the last error reply, and the last connection failure of each node."""
        causes = list(self._connection_failures.items())
        if self._last_error is not None:
            address, error = self._last_error
            causes.insert(0, (address, error.message))
        return "; ".join(f"{format_address(address)}: {cause}" for address, cause in causes)

    def _timeout_error(self, call: Call) -> KvError:
        reply = self._last_error[1] if self._last_error else None
        detail = f"{self._policy.timeout} s: {self._causes() or 'the command was not sent'}"
        if call.in_doubt:
            return Timeout(f"the outcome is unknown after {detail}", reply)
        redirected = reply is not None and reply.kind is ErrorKind.REDIRECT
        if redirected and not self._connection_failures:
            return NotLeader(f"no leader was found within {detail}", reply)
        what = "not applied" if call.request.kind.writes else "no reply"
        return Unavailable(f"{what} within {detail}", reply)
