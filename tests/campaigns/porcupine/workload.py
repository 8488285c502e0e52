"""Clients that record their calls in the format of main.go. These never resend a request."""

from __future__ import annotations

import itertools
import json
import random
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import hiredis

from tests.harness.resp import Connection

FORMS = ("register", "pop", "transaction", "script")
# The search is exponential in the unknown outcomes of a group, so a group has few calls.
_CALLS_PER_GROUP = 200
_PAUSE_AFTER_FAILURE_SECONDS = 0.05
_TIMEOUT_SECONDS = 2.0
# docs/reference/protocol.md promises that these errors mean "not applied". The call is left out of
# the history, so a read of its value is a violation.
NOT_APPLIED = {"CLUSTERDOWN", "EXECABORT", "LOADING", "OOM", "TRYAGAIN"}
_READS = {"get", "range"}
_POPS = ("lpop", "rpop")
_SCRIPT = """
local replies = {}
for i, command in ipairs(ARGV) do
  replies[i] = redis.call(unpack(cjson.decode(command)))
end
return replies
"""


@dataclass(frozen=True)
class Step:
    command: str
    key: int
    value: str = ""
    expected: str = ""

    def words(self, group: str) -> tuple[str, ...]:
        key = f"{group}:{self.key}"
        return {
            "get": ("GET", key),
            "set": ("SET", key, self.value),
            "swap": ("SET", key, self.value, "GET"),
            "cas": (
                "SET",
                key,
                self.value,
                *(("IFEQ", self.expected) if self.expected else ["NX"]),
            ),
            "range": ("LRANGE", key, "0", "-1"),
            "append": ("RPUSH", key, self.value),
            "lpop": ("LPOP", key),
            "rpop": ("RPOP", key),
        }[self.command]


@dataclass
class Call:
    group: str
    form: str
    steps: list[Step]
    client: int = 0
    node: int = 0
    start: int = 0
    end: int = 0
    results: list[str] | None = None  # None is an unknown outcome.

    @property
    def writes(self) -> bool:
        return any(step.command not in _READS for step in self.steps)

    def commands(self) -> list[tuple[str, ...]]:
        commands = [step.words(self.group) for step in self.steps]
        if self.form == "script":
            keys, args = [words[1] for words in commands], map(json.dumps, commands)
            return [("EVAL" if self.writes else "EVAL_RO", _SCRIPT, str(len(keys)), *keys, *args)]
        return [("MULTI",), *commands, ("EXEC",)] if self.form == "transaction" else commands


@dataclass
class History:
    """The state that the clients share."""

    calls: list[Call] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)  # Unexpected error replies.
    numbers: itertools.count[int] = field(default_factory=itertools.count)

    def end_groups(self) -> None:
        """Makes all further calls use new keys."""
        while (next(self.numbers) + 1) % _CALLS_PER_GROUP:
            pass

    def final_reads(self) -> list[Call]:
        """Returns a read of each key, which detects writes that were lost after their last use."""
        return [
            Call(group, "register", [Step("get", 0)])
            if group.startswith("register")
            else Call(group, "transaction", [Step("range", 0), Step("range", 1)])
            for group in {call.group for call in self.calls}
        ]

    def completed(self) -> Counter[tuple[int, str]]:
        """Counts the calls that have a result, by node and form."""
        return Counter((call.node, call.form) for call in self.calls if call.results is not None)


class Client:
    """Sends one call at a time to one node."""

    _MAX_PAUSE_SECONDS = 0.01

    def __init__(self, number: int, node: int, port: int, history: History, readonly: bool) -> None:
        self._number, self._node, self._port = number, node, port
        self._history, self._readonly = history, readonly
        self._connection: Connection | None = None
        self._last_value = ""  # The register's value in this client's last call.

    def run(self, seed: int, stop: threading.Event) -> None:
        rng = random.Random(f"{seed}/{self._number}")
        pause = 0.0
        while not stop.wait(pause):
            succeeded = self.perform(self._random_call(rng))
            pause = (
                rng.uniform(0, self._MAX_PAUSE_SECONDS)
                if succeeded
                else _PAUSE_AFTER_FAILURE_SECONDS
            )
        self.close()

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def perform(self, call: Call) -> bool:
        """Sends and records the call. Returns whether it has a result."""
        try:
            self._connection = self._connection or self._connect()
        except OSError:
            self.close()
            return False
        call.client, call.node, call.start = self._number, self._node, time.monotonic_ns()
        try:
            reply = self._send(call)
        except OSError:
            self.close()
        else:
            call.end = time.monotonic_ns()
            if not isinstance(reply, hiredis.ReplyError):
                replies = [reply] if call.form in ("register", "pop") else reply
                call.results = list(map(_text, replies))
            elif self._is_not_applied(str(reply)):
                return False
            elif not str(reply).startswith("UNCERTAIN "):
                self._history.errors.append(f"node {self._node}: {reply}")
        if call.results is not None or call.writes:
            self._history.calls.append(call)
        if call.results and call.form == "register":
            self._last_value = call.steps[0].value or call.results[0]
        return call.results is not None

    def _send(self, call: Call) -> Any:
        """Returns the reply to the call's last command."""
        return (self._connection or self._connect()).pipeline(call.commands())[-1]

    def _is_not_applied(self, error: str) -> bool:
        return error.split()[0] in NOT_APPLIED

    def _random_call(self, rng: random.Random) -> Call:
        number = next(self._history.numbers)
        generation, form = number // _CALLS_PER_GROUP, rng.choice(FORMS)
        if form == "register":
            command = rng.choice(("get", "get", "set", "swap", "cas"))
            step = Step(command, 0, "" if command == "get" else str(number), self._last_value)
            return Call(f"register-{generation}", form, [step])
        if form == "pop":
            return Call(f"lists-{generation}", form, [Step(rng.choice(_POPS), rng.randrange(2))])
        steps = [
            Step("append", key, f"{number}.{position}")
            if rng.random() < 0.5
            else Step(rng.choice(_POPS) if rng.random() < 0.2 else "range", key)
            for position, key in enumerate(rng.choices((0, 1), k=rng.randint(1, 4)))
        ]
        return Call(f"lists-{generation}", form, steps)

    def _connect(self) -> Connection:
        self._connection = Connection(self._port, timeout=_TIMEOUT_SECONDS, encoding="utf-8")
        # Half of the clients get errors in an outage. The others wait, and then hang up.
        if self._number % 2:
            self._connection.call(["KV.HELLO"])
        if self._readonly and self._connection.call(["READONLY"]) != "OK":
            raise ConnectionError
        return self._connection


def _text(reply: Any) -> str:
    if isinstance(reply, list):
        return " ".join(reply)
    return "" if reply is None else str(reply)
