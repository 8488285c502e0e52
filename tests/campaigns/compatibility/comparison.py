"""Compares random commands with a current Redis or Valkey.

This covers what Redis 7.0 lacks. tests/py/commands/test_redis_differences.py covers everything
else.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

from tests.campaigns.compatibility.checks import Check, CheckError
from tests.harness.differential import replies_match, with_error_texts
from tests.harness.packages import fetch_conda_program
from tests.harness.resp import Connection
from tests.harness.servers import redis_server

_SEEDS = 50
_COMMANDS_PER_SEED = 300

Command = list[str]


@dataclass(frozen=True)
class Comparison:
    """A family of commands and the server that defines their behavior.

    Attributes:
        commands: returns commands with random arguments, of which one is run.
        normalize: removes what may differ from a command's reply, such as order and times.
        events: the classes of keyspace notifications to compare.
    """

    server: str
    commands: Callable[[random.Random], list[Command]]
    normalize: Callable[[Command, Any], Any] = lambda _command, reply: reply
    events: str = "A"


def _directly(connection: Connection, command: Command) -> Any:
    return connection.call(command)


def _in_transaction(connection: Connection, command: Command) -> Any:
    _, queued, replies = connection.pipeline([["MULTI"], command, ["EXEC"]])
    return replies[0] if queued == b"QUEUED" else queued


def _in_script(connection: Connection, command: Command) -> Any:
    return connection.call(["EVAL", "return redis.pcall(unpack(ARGV))", "0", *command])


_MODES = {"directly": _directly, "in transactions": _in_transaction, "in scripts": _in_script}


def comparison_checks(
    comparisons: dict[str, Comparison], work_dir: Path, part: str, port: int, scale: float
) -> Iterator[Check]:
    comparison = comparisons[part]
    seeds = max(1, round(_SEEDS * scale))
    with redis_server(fetch_conda_program(work_dir, comparison.server)) as reference:
        for mode, protocol in product(_MODES, "23"):
            check = partial(_compare, comparison, (port, reference.port), mode, protocol, seeds)
            yield f"{mode}, RESP{protocol}", check


def _compare(
    comparison: Comparison, ports: tuple[int, int], mode: str, protocol: str, seeds: int
) -> None:
    for seed in range(seeds):
        rng = random.Random(f"{seed} {mode} {protocol}")
        commands = [rng.choice(comparison.commands(rng)) for _ in range(_COMMANDS_PER_SEED)]
        results = (_run(comparison, port, mode, protocol, commands) for port in ports)
        for command, actual, expected in zip(commands, *results, strict=True):
            if not replies_match(actual, expected):
                raise CheckError(f"seed {seed}: {command}: expected {expected}, got {actual}")


def _run(
    comparison: Comparison, port: int, mode: str, protocol: str, commands: list[Command]
) -> list[list[Any]]:
    """Returns the reply and the keyspace notifications of each command."""
    results = []
    with Connection(port) as client, Connection(port) as listener:
        client.call(["HELLO", protocol])
        client.call(["FLUSHALL"])
        client.call(["CONFIG", "SET", "notify-keyspace-events", f"K{comparison.events}"])
        listener.call(["PSUBSCRIBE", "*"])
        for command in commands:
            reply = with_error_texts(_MODES[mode](client, command))
            client.call(["PUBLISH", "step", "done"])
            events = list(iter(lambda: listener.receive()[2:], [b"step", b"done"]))
            results.append([comparison.normalize(command, reply), events])
    return results
