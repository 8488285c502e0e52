"""Converts redis-py's calls to requests, and replies to redis-py's results. Does no I/O."""

from __future__ import annotations

import copy
from collections.abc import Sequence
from typing import Any

import redis
from redis.client import EMPTY_RESPONSE, NEVER_DECODE

from kvcluster.client import request
from kvcluster.client.directory import Address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.replies import Reply
from kvcluster.client.request import Request
from kvcluster.errors import Corruption, DataError, KvError, Timeout, WatchError, from_reply

# An option of `execute_command`: a function that replaces the command's response callback.
PARSER = "kvcluster_parser"
# redis-py quotes 100 characters of a failed command, but takes seconds to shorten a large one.
_MAX_QUOTED_LENGTH = 200


def to_request(encoder: Any, args: Sequence[Any], options: dict[str, Any]) -> Request:
    """Encodes the arguments of `execute_command`. The first may hold several words."""
    name, *arguments = args
    words = (name.encode() if isinstance(name, str) else bytes(name)).split() or [b""]
    try:
        for argument in arguments:
            if type(argument) is str:
                words.append(argument.encode(encoder.encoding, encoder.encoding_errors))
            elif type(argument) is bytes:
                words.append(argument)
            else:
                words.append(bytes(encoder.encode(argument)))
    except redis.DataError as error:
        raise DataError(str(error)) from None
    return request.command(tuple(words), NEVER_DECODE in options)


def to_result(client: Any, name: Any, options: dict[str, Any], reply: Reply) -> Any:
    """Applies the client's response callback to a reply, or raises the reply if it is an error."""
    if isinstance(reply, KvError):
        if EMPTY_RESPONSE in options:
            return options[EMPTY_RESPONSE]
        raise reply
    if options:
        if PARSER in options:
            return options[PARSER](reply)
        # A reply inside a transaction is decoded already if the client has decode_responses.
        if NEVER_DECODE in options and name == "INFO" and isinstance(reply, bytes):
            reply = reply.decode(client.get_encoder().encoding, errors="replace")
        for consumed in (NEVER_DECODE, EMPTY_RESPONSE, "keys"):
            options.pop(consumed, None)
    callback = client.response_callbacks.get(name)
    return reply if callback is None else callback(reply, **options)


class PipelineCall:
    """One call of `Pipeline.execute`."""

    def __init__(self, pipeline: Any, atomic: bool) -> None:
        self._pipeline = pipeline
        self._atomic = atomic
        self._stack = pipeline.command_stack
        encoder = pipeline.get_encoder()
        # A call such as mget([]) has a fixed result, and is not sent.
        self._commands = {
            index: to_request(encoder, args, options)
            for index, (args, options) in enumerate(self._stack)
            if EMPTY_RESPONSE not in options
        }

    @property
    def blocks(self) -> bool:
        """Whether a command may wait for data."""
        return not self._atomic and any(each.wait_seconds for each in self._commands.values())

    def requests(self, watched_at: Address | None) -> list[Request]:
        """Returns one request for each command, or a single one for a transaction."""
        commands = list(self._commands.values())
        self._requests = [request.transaction(commands, watched_at)] if self._atomic else commands
        return self._requests

    def results(self, replies: list[Reply], raise_on_error: bool) -> list[Any]:
        """Returns the result of each command. A connection error is always raised."""
        remaining = iter(self._unpack(replies[0]) if self._atomic else replies)
        results = []
        errors = {}
        for index, (args, options) in enumerate(self._stack):
            if EMPTY_RESPONSE in options:
                results.append(options[EMPTY_RESPONSE])
            elif isinstance(reply := next(remaining), KvError):
                results.append(reply)
                errors[index] = reply
            else:
                results.append(to_result(self._pipeline, args[0], options, reply))
        fatal = [index for index in errors if isinstance(errors[index], redis.ConnectionError)]
        if fatal or (errors and raise_on_error):
            raise self._overall_error(min(fatal or errors), results)
        return results

    def _unpack(self, reply: Reply) -> list[Reply]:
        """Returns the replies inside the reply to `EXEC`."""
        if reply is None:
            raise WatchError("Watched variable changed.")
        if isinstance(reply, KvError):
            if reply.reply is not None and reply.reply.position:
                self._annotate(reply, list(self._commands)[reply.reply.position - 1])
            raise reply
        if not isinstance(reply, list) or len(reply) != len(self._commands):
            raise Corruption(f"unexpected reply to EXEC: {reply!r:.200}")
        once = self._pipeline._cluster.policy.exactly_once and self._requests[0].kind.takes_session
        return [
            from_reply(
                ErrorReply.from_exception(item), from_script=command.kind.is_script and not once
            )
            if isinstance(item, redis.RedisError)
            else item
            for item, command in zip(reply, self._commands.values(), strict=True)
        ]

    def _overall_error(self, index: int, results: list[Any]) -> KvError:
        """Returns the error of one command, with the outcome of the whole pipeline."""
        outcomes = {
            results[at].outcome if isinstance(results[at], KvError) else "applied"
            for at, command in self._commands.items()
            if command.kind.writes
        } - {"not applied"}
        error: KvError = copy.copy(results[index])
        if outcomes and isinstance(error, redis.ConnectionError):
            error = Timeout(f"the pipeline may be partly applied: {error}", error.reply)
        elif outcomes:
            error.outcome = "unknown" if "unknown" in outcomes else "applied"
        error.results = results
        self._annotate(error, index)
        return error

    def _annotate(self, error: KvError, index: int) -> None:
        if not isinstance(error, redis.ConnectionError):
            args = [
                arg[:_MAX_QUOTED_LENGTH] if isinstance(arg, str | bytes | bytearray) else arg
                for arg in self._stack[index][0][:_MAX_QUOTED_LENGTH]
            ]
            self._pipeline.annotate_exception(error, index + 1, args)
