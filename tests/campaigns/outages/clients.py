"""Runs the programs of `tests/harness/clients/`, and records when each of them works."""

from __future__ import annotations

import itertools
import json
import math
import os
import re
import select
import threading
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path

from tests.harness import BUILD
from tests.harness.clients import PROGRAMS
from tests.harness.commands import run
from tests.harness.jobs import ledger
from tests.harness.jobs.libraries import Sidekiq, ruby_options
from tests.harness.jobs.stores import PASSWORD, SENTINEL_PORT
from tests.harness.packages import command_for, install_python
from tests.harness.processes import Process

# A producer slows down while its worker is this many jobs behind. A long backlog would count as
# part of the outage.
_BACKLOG_MAX = 20
_BACKLOG_PAUSE_SECONDS = 0.2
_ERROR_PAUSE_SECONDS = 0.2
_POLL_SECONDS = 0.05
_RUBY_TIMEOUTS = {"connect_timeout": 2, "tcp_keepalive": 15}

# The commands of each client by role. A writer has `write`, a subscriber has `subscribe`, and a job
# queue has `write` and `work`. With `write` and `subscribe`, a client receives its own messages.
Commands = Mapping[str, Mapping[str, Sequence[str]]]


def install() -> Commands:
    old_redis_py = install_python(BUILD / "campaigns" / "redis-py-5", "redis==5.2.1")
    libraries = {
        "redis-py 5": command_for(PROGRAMS / "redis_py.py", old_redis_py),
        "redis-py 8": command_for(PROGRAMS / "redis_py.py"),
        "ioredis 5": ["env", "IOREDIS=ioredis-5", *command_for(PROGRAMS / "ioredis.mjs")],
        "ioredis 6": command_for(PROGRAMS / "ioredis.mjs"),
        "node-redis": command_for(PROGRAMS / "node_redis.mjs"),
        "go-redis": command_for(PROGRAMS / "go_redis.go"),
        "Lettuce": command_for(PROGRAMS / "LettuceClient.java"),
        "phpredis": command_for(PROGRAMS / "phpredis.php"),
        "redis-rb": command_for(PROGRAMS / "redis_rb.rb"),
    }
    commands = {name: {"write": [*argv, "write"]} for name, argv in libraries.items()}
    commands["ioredis 6 with reads"] = {
        "write": [*command_for(PROGRAMS / "ioredis_reads.mjs"), "write"]
    }
    commands["rueidis with a cache"] = {"write": command_for(PROGRAMS / "rueidis.go")}
    celery = command_for(PROGRAMS / "celery_jobs.py")
    for name, argv, receiver in (
        ("BullMQ", command_for(PROGRAMS / "bullmq.mjs"), "work"),
        ("Celery", celery, "work"),
        ("Celery with results", ["env", "RESULTS=1", *celery], "work"),
        ("Socket.IO", command_for(PROGRAMS / "socket_io.mjs"), "subscribe"),
    ):
        commands[name] = {role: [*argv, role] for role in ("write", receiver)}
    sidekiq = str(Sidekiq.PROGRAM)
    commands["Sidekiq"] = {"write": ["ruby", sidekiq], "work": ["sidekiq", "-r", sidekiq]}
    for name, argv in libraries.items():
        commands[f"{name} subscriber"] = {"subscribe": [*argv, "subscribe"]}
    return commands


def subscribers(commands: Commands) -> Commands:
    """Returns the subscribers, and adds Redisson's, which can only connect to one host."""
    redisson = {"subscribe": command_for(PROGRAMS / "RedissonSubscriber.java")}
    others = {name: roles for name, roles in commands.items() if roles.keys() == {"subscribe"}}
    return others | {"Redisson subscriber": redisson}


def environment(hosts: Sequence[str], *, has_timeouts: bool) -> dict[str, str]:
    """Returns the settings of the programs. Several hosts are sentinels."""
    return {
        "REDIS_URL": f"redis://:{PASSWORD}@{hosts[0]}:{SENTINEL_PORT}",
        "REDIS_OPTIONS": json.dumps(ruby_options(hosts) | (_RUBY_TIMEOUTS if has_timeouts else {})),
        "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # Saves CPU time.
        **({"SENTINELS": ",".join(hosts)} if len(hosts) > 1 else {}),
        **({"TIMEOUTS": "1"} if has_timeouts else {}),
    }


@dataclass
class History:
    """The times at which numbered writes, jobs or messages were sent, and first took effect."""

    sent: dict[int, float] = field(default_factory=dict)
    done: dict[int, float] = field(default_factory=dict)
    errors: list[float] = field(default_factory=list)

    def back_at(self, since: float) -> float | None:
        """Returns when something sent after `since` first succeeded without a later error."""
        last_error = max(self.errors, default=since)
        times = (
            done
            for number, done in self.done.copy().items()  # In the order of time.
            if done >= last_error and self.sent[number] >= since
        )
        return next(times, None)

    def missed(self, acknowledged: Iterable[int]) -> int:
        """Counts the messages that have not arrived, although an earlier one has."""
        first = next(iter(self.done.copy()), math.inf)
        return sum(number > first and number not in self.done for number in acknowledged)

    def longest_pause(self, since: float) -> float:
        times = sorted(done for done in self.done.copy().values() if done >= since)
        return max(later - earlier for earlier, later in itertools.pairwise([since, *times]))


@dataclass
class Publications:
    """The times at which numbers were sent to the subscribers, and the acknowledged numbers."""

    sent: dict[int, float] = field(default_factory=dict)
    acknowledged: set[int] = field(default_factory=set)


@dataclass
class Queue:
    """The numbers that a writer has pushed to its queue, and those that it has received back."""

    pushed: set[int] = field(default_factory=set)
    popped: list[int] = field(default_factory=list)

    def lost_pops(self, remaining: Iterable[int], lost_writes: Iterable[int]) -> int:
        """Counts the elements that vanished, unless the write right after their push did too."""
        return len(self.pushed.difference(self.popped, remaining, lost_writes))

    def repeated(self, remaining: Iterable[int]) -> int:
        return sum(count > 1 for count in Counter([*self.popped, *remaining]).values())


class Client:
    """A writer, a subscriber, or the producer and worker of a queue. `stack` owns the processes."""

    def __init__(
        self,
        stack: ExitStack,
        folder: Path,
        commands: Mapping[str, Sequence[str]],
        env: Mapping[str, str],
        published: Publications,
    ) -> None:
        folder.mkdir()
        self.folder = folder
        source = Publications() if "write" in commands else published
        self.history = History(source.sent)
        self.acknowledged = source.acknowledged
        self.list_key, self.queue_key = (
            f"{folder.name}:{each}".replace(" ", "-") for each in ("list", "queue")
        )
        self.queue = Queue()
        self.failed_reads = 0
        self.repeated_messages = 0
        self.processes = {
            role: stack.enter_context(
                Process(
                    *argv,
                    cwd=folder,
                    env=env,
                    log=folder / f"{role}.log",
                    pipes=role == "write",
                    group=role == "work",  # Celery forks.
                )
            )
            for role, argv in commands.items()
        }
        self.is_writer = commands.keys() == {"write"}
        self.is_subscriber = "subscribe" in commands
        output = folder / (ledger.FILE if "work" in commands else "subscribe.log")
        self._output = None if self.is_writer else stack.enter_context(output.open("a+"))
        self._unfinished_line = ""
        self._newest_output = 0

    @property
    def has_exited(self) -> bool:
        return any(process.exit_code is not None for process in self.processes.values())

    @property
    def missed_messages(self) -> int:
        return self.history.missed(self.acknowledged) if self.is_subscriber else 0

    def write(self, pause: float, stop: threading.Event) -> None:
        """Sends one command at a time. Only the library can repeat it."""
        send = self._push_and_pop if self.is_writer else self._enqueue
        with suppress(EOFError):
            for number in itertools.count(1):
                if stop.wait(pause):
                    return
                send(number, stop)

    def _push_and_pop(self, number: int, stop: threading.Event) -> None:
        is_pushed = self._call(f"{self.queue_key} {number}", stop) is not None
        self.history.sent[number] = time.monotonic()
        if self._call(f"{self.list_key} {number}", stop) is not None:
            self.acknowledged.add(number)
            self.history.done[number] = time.monotonic()
        if element := self._call(self.queue_key, stop):
            self.queue.popped.append(int(element))
        if is_pushed:  # Only now, because a pop that is still waiting at the end is not lost.
            self.queue.pushed.add(number)

    def _enqueue(self, number: int, stop: threading.Event) -> None:
        self.history.sent[number] = time.monotonic()
        if self._call(str(number), stop) is not None:
            self.acknowledged.add(number)
        if number - _BACKLOG_MAX > self._newest_output:
            stop.wait(_BACKLOG_PAUSE_SECONDS)

    def _call(self, line: str, stop: threading.Event) -> bytes | None:
        """Returns what follows `ok` in the program's answer, or None after an error.

        Raises:
            EOFError: The program has exited, or the trial has ended without its answer.
        """
        child = self.processes["write"].child
        assert child.stdin is not None
        assert child.stdout is not None
        with suppress(BrokenPipeError):
            child.stdin.write(f"{line}\n".encode())
        reply = b""
        while not reply.endswith(b"\n"):
            if select.select([child.stdout], [], [], 1)[0]:
                if not (part := child.stdout.read(4096)):
                    raise EOFError
                reply += part
            elif stop.is_set():
                raise EOFError
        if reply.startswith(b"ok"):
            return reply[2:].strip()
        self._record_error(reply.decode())
        stop.wait(_ERROR_PAUSE_SECONDS)
        return None

    def read_output(self) -> None:
        """Records the jobs that have run or the messages that have arrived."""
        if self._output is None:
            return
        *lines, self._unfinished_line = (self._unfinished_line + self._output.read()).split("\n")
        for line in lines:
            if line.isdecimal():
                self.repeated_messages += self.is_subscriber and int(line) in self.history.done
                self.history.done.setdefault(int(line), time.monotonic())
                self._newest_output = max(self._newest_output, int(line))
            elif line.startswith("error"):
                self._record_error(line)

    def _record_error(self, text: str) -> None:
        self.history.errors.append(time.monotonic())
        self.failed_reads += "failed read" in text
        print(f"{time.monotonic():.2f} {self.folder.name}: {text.strip():.200}")


def open_connections(clients: Mapping[str, Client]) -> set[tuple[str, str]]:
    """Returns the client and the addresses of each established TCP connection."""
    owners = {
        process.pid: name
        for name, client in clients.items()
        for process in client.processes.values()
    }
    connections = set()
    for line in run("ss", "--no-header", "-tnp", "state", "established").splitlines():
        for pid in map(int, re.findall(r"pid=(\d+)", line)):
            with suppress(ProcessLookupError):
                if owner := owners.get(pid) or owners.get(os.getpgid(pid)):
                    connections.add((owner, " ".join(line.split()[2:4])))
    return connections


def read_outputs(clients: Iterable[Client], stop: threading.Event) -> None:
    while not stop.wait(_POLL_SECONDS):
        for client in clients:
            client.read_output()
