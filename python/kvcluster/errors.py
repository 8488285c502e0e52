"""Exceptions. Each has an `outcome`, and is also the exception that redis-py would raise.

| exception      | `outcome`       | cause                                                     |
|----------------|-----------------|-----------------------------------------------------------|
| `Unavailable`  | `"not applied"` | No node accepted the command in time.                     |
| `NotLeader`    | `"not applied"` | No leader was found.                                      |
| `StorageError` | `"not applied"` | The storage quota is exceeded.                            |
| `WatchError`   | `"not applied"` | A watched key changed, or the watch was lost.             |
| `CommandError` | `"not applied"` | The command is invalid or not permitted.                  |
| `CommandError` | `"applied"`     | A script, transaction or pipeline failed, but also wrote. |
| `ReplyLost`    | `"applied"`     | The reply is no longer stored, or has outlived a TTL.     |
| `Timeout`      | `"unknown"`     | The write may have been applied, or may be applied later. |
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal, TypeAlias

from redis import exceptions

from kvcluster.client.directory import Address
from kvcluster.client.error_reply import ErrorReply

# ruff: noqa: N818 - the names are those of the C++ error codes.

WriteOutcome: TypeAlias = Literal["not applied", "unknown", "applied"]


class KvError(exceptions.RedisError):
    """The base class of all errors about a cluster, a node or a command.

    Attributes:
        outcome: Whether the write was applied. For an error raised by `Pipeline.execute`, it covers
            all commands: `"not applied"` means that none of the writes was applied.
        reply: The node's error reply, if one caused this error.
        results: For an error raised by `Pipeline.execute`, the result or error of each command.
            Empty if a transaction failed as a whole.
    """

    outcome: WriteOutcome = "unknown"
    results: Sequence[Any] = ()

    def __init__(self, message: str, reply: ErrorReply | None = None) -> None:
        super().__init__(message)
        self.reply = reply
        if reply is not None:
            self.status_code = reply.code

    def __repr__(self) -> str:
        return f"{type(self).__name__}({str(self)!r})"

    def __reduce__(self) -> tuple[Any, ...]:
        # Bypasses the constructors, whose parameters differ from `args`.
        return Exception.__new__, (type(self), *self.args), vars(self)


class Timeout(KvError, exceptions.TimeoutError, exceptions.ConnectionError):
    """The outcome is unknown: the write may have been applied, or may be applied later."""


class Unavailable(KvError, exceptions.ConnectionError, exceptions.TimeoutError):
    """No node accepted the command in time, for lack of a connection, a leader or a quorum."""

    outcome = "not applied"


class NotLeader(KvError, exceptions.ReadOnlyError, exceptions.ConnectionError):
    """The nodes kept redirecting the command until the timeout expired."""

    outcome = "not applied"

    @property
    def leader(self) -> int | None:
        """The id of the leader in the last redirection, if it named one."""
        leader = self.reply.fields.get("leader") if self.reply is not None else None
        return int(leader) if leader is not None else None

    @property
    def address(self) -> Address | None:
        """The advertised client address of that leader."""
        return self.reply.address if self.reply is not None else None


class ReplyLost(KvError, exceptions.ResponseError):
    """The write was applied once, but its reply is not available.

    It was too large to keep for a retry, or is so late that a TTL set by the write has passed.
    """

    outcome = "applied"


class ConnectionLost(KvError, exceptions.ConnectionError):
    """A connection closed, or its node can no longer serve a stream such as a watch."""


class CommandError(KvError, exceptions.ResponseError):
    """The command failed, for example because of its arguments or the type of its key.

    A script keeps the writes that it made before it failed, and `outcome` is then `"applied"`.
    With `exactly_once=False`, the outcome of a failed script is `"unknown"`.

    Attributes:
        code: The first word of the error reply, such as `ERR` or `WRONGTYPE`.
    """

    outcome: WriteOutcome = "not applied"

    def __init__(self, message: str) -> None:
        reply = ErrorReply(message)
        super().__init__(reply.exception_message, reply)
        self.code = reply.code
        if self.code == "IMPORTFAILED":  # Part of the batch may have been applied.
            self.outcome = "unknown"


class AuthenticationError(CommandError, exceptions.AuthenticationError):
    """The password is missing or wrong."""


class AuthArgumentsError(CommandError, exceptions.AuthenticationWrongNumberOfArgsError):
    """`AUTH` has the wrong number of arguments."""


class NoPermissionError(CommandError, exceptions.NoPermissionError):
    """The user may not run the command, or may not access one of its keys."""


class NoScriptError(CommandError, exceptions.NoScriptError):
    """The cluster has no script with this SHA-1 hash."""


class ExecAbortError(CommandError, exceptions.ExecAbortError):
    """The whole transaction was discarded."""


class WatchError(KvError, exceptions.WatchError):
    """A watched key changed, or the watch was lost. It is safe to run the transaction again."""

    outcome = "not applied"


class DataError(KvError, exceptions.DataError):
    """An argument cannot be encoded. Nothing was sent."""

    outcome = "not applied"


class MaxConnectionsError(Unavailable, exceptions.MaxConnectionsError):
    """All `max_connections` connections of the pool are in use."""


class Compacted(KvError):
    """The changes that a watch needs are no longer kept. Read the keys, then start a new watch.

    Attributes:
        oldest: The oldest revision that the node still has.
    """

    outcome = "not applied"

    def __init__(self, message: str, oldest: int) -> None:
        super().__init__(message)
        self.oldest = oldest


class StorageError(KvError, exceptions.OutOfMemoryError):
    """The storage quota is exceeded, or a disk is failing."""

    outcome = "not applied"


class NodeFailed(KvError):
    """A node exited unexpectedly or did not start."""


class Corruption(KvError):
    """Data is malformed, or the states of two nodes differ."""


_COMMAND_ERRORS: dict[type, type[CommandError]] = {
    exceptions.AuthenticationError: AuthenticationError,
    exceptions.AuthenticationWrongNumberOfArgsError: AuthArgumentsError,
    exceptions.ExecAbortError: ExecAbortError,
    exceptions.NoPermissionError: NoPermissionError,
    exceptions.NoScriptError: NoScriptError,
}


def from_reply(reply: ErrorReply, *, from_script: bool = False) -> KvError:
    """Returns the exception for an error reply that is not retried.

    A script that may have written always gets a plain `CommandError`, because callers respond to
    some of the other classes by running it again.

    Args:
        reply: The error reply.
        from_script: The command is a script sent without a session. A script can return
            any error code after writing, so the code does not reveal the outcome.
    """
    if reply.code == "SCRIPTFAILED":
        _, applied, *message = reply.message.split(" ", 2)
        cause = ErrorReply("".join(message))
        return _script_error(cause, "applied") if applied == "applied=1" else _rejection(cause)
    if from_script and reply.message != "NOSCRIPT No matching script. Please use EVAL.":
        return _script_error(reply, "unknown")
    if reply.code == "APPLIED":
        return ReplyLost(reply.message, reply)
    return _rejection(reply)


def _script_error(reply: ErrorReply, outcome: WriteOutcome) -> CommandError:
    error = CommandError(reply.message)
    error.outcome = outcome
    return error


def _rejection(reply: ErrorReply) -> KvError:
    if reply.code == "OOM":
        return StorageError(reply.exception_message, reply)
    error = _COMMAND_ERRORS.get(reply.exception_class, CommandError)(reply.message)
    error.reply = reply
    return error
