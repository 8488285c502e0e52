"""Compares replies with Redis on large data: alone, in MULTI, and in scripts."""

from __future__ import annotations

import gc
import reprlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import hiredis

from tests.campaigns.compatibility.checks import Check, CheckError
from tests.campaigns.compatibility.size_cases import FAMILIES, Command
from tests.harness.resp import Connection
from tests.harness.servers import redis_server

_TIMEOUT_SECONDS = 120
_UNORDERED = {"KEYS", "SMEMBERS", "SDIFF", "SPOP", "GEOSEARCH"}
# Lua's stack holds 8,000 values, so scripts split longer commands. An even number keeps pairs.
_SCRIPT_BATCH = 5_000
# The number of leading arguments to repeat in each batch of a split command. The default is 2.
_PREFIX_LENGTHS = {"MSET": 1, "MGET": 1, "EXISTS": 1, "DEL": 1, "XACK": 3}
# ARGV contains the commands, each prefixed with its argument count.
_SCRIPT = """
local replies, at = {}, 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  replies[#replies + 1] = redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies
"""


def _pipeline(port: int, commands: Sequence[Command]) -> list[Any]:
    """Sends all commands before it reads a reply. Raises `CheckError` for an error reply."""
    with Connection(port, timeout=_TIMEOUT_SECONDS) as connection:
        return _raise_on_error(connection.pipeline(commands))


def _raise_on_error(replies: list[Any]) -> list[Any]:
    for reply in replies:
        if isinstance(reply, hiredis.ReplyError):
            raise CheckError(str(reply))
    return replies


def _direct(commands: Sequence[Command], port: int) -> list[Any]:
    return _normalized(commands, _pipeline(port, commands))


def _in_multi(commands: Sequence[Command], port: int) -> list[Any]:
    replies = _pipeline(port, [["MULTI"], *commands, ["EXEC"]])[-1]
    return _normalized(commands, _raise_on_error(replies))


def _in_script(commands: Sequence[Command], port: int) -> list[Any]:
    parts = [part for command in commands for part in _split(command)]
    arguments = [word for part in parts for word in (len(part), *part)]
    return _normalized(parts, _pipeline(port, [["EVAL", _SCRIPT, 0, *arguments]])[0])


def _split(command: Command) -> Iterator[Command]:
    head = _PREFIX_LENGTHS.get(str(command[0]), 2)
    for first in range(head, max(len(command), head + 1), _SCRIPT_BATCH):
        yield [*command[:head], *command[first : first + _SCRIPT_BATCH]]


def _normalized(commands: Sequence[Command], replies: list[Any]) -> list[Any]:
    if len(replies) != len(commands):
        raise CheckError(f"{len(replies)} replies for {len(commands)} commands")
    return [_without_order(str(command[0]), replies[i]) for i, command in enumerate(commands)]


def _without_order(name: str, reply: Any) -> Any:
    """Normalizes replies whose order is undefined."""
    if name == "SCAN":
        return reply[0], _without_order("KEYS", reply[1])
    if name == "HSCAN":
        return reply[0], _without_order("HGETALL", reply[1])
    if name == "HGETALL":
        return len(reply), dict(zip(reply[::2], reply[1::2], strict=True))
    return (len(reply), set(reply)) if name in _UNORDERED else reply


@contextmanager
def _gc_disabled() -> Iterator[None]:
    """Python's cycle collector would repeatedly traverse replies of a million lists."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


@_gc_disabled()
def _compare(run: Callable[[int], list[Any]], port: int, redis_port: int) -> None:
    with ThreadPoolExecutor() as pool:
        actual, expected = pool.map(run, (port, redis_port))
    for number, (got, want) in enumerate(zip(actual, expected, strict=True), start=1):
        if got != want:
            raise CheckError(f"reply {number}: got {reprlib.repr(got)}, want {reprlib.repr(want)}")


def size_checks(part: str, port: int, scale: float) -> Iterator[Check]:
    """Yields the checks of one family. Each check must run before the next is requested."""
    family = FAMILIES[part](scale)
    modes = {"alone": _direct, "in MULTI": _in_multi, "in a script": _in_script}
    with redis_server() as redis:
        if family.fill:
            yield "fill", partial(_compare, partial(_direct, family.fill), port, redis.port)
        for mode, run in modes.items():
            for case in family.cases:
                if run is _in_script and case in family.too_large_for_lua:
                    continue
                run_case = partial(run, family.commands(case))
                yield f"{case} ({mode})", partial(_compare, run_case, port, redis.port)
