"""Injects faults at the commands of an application.

Faults at random times find little, because an application finishes in milliseconds. Each fault
therefore belongs to a command. `2.GET.3:kill` kills a node at the third GET of task 2. A fault
takes its parameters from its name and the seed, so that it stays the same when others are dropped.
"""

from __future__ import annotations

import math
import random
import threading
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass

from kvcluster.testing.cluster import Cluster
from kvcluster.testing.command_faults import Command, CommandFault, CommandTarget, Stage
from kvcluster.testing.conversation import STREAMING
from kvcluster.testing.simulated.connections import Sent
from kvcluster.testing.simulated.coverage import Coverage, Plan
from kvcluster.testing.simulated.places import Place
from kvcluster.testing.simulated.scheduler import Scheduler, ThreadGroup
from kvcluster.text.wording import format_list

# How often each kind is chosen, in the order in which a search tries them. A node's fault is mostly
# a pause or a lost reply, so the four together count as one kind. A delay needs the right length.
# A dead host hangs a client without a timeout at any command, which would hide all its other bugs.
_WEIGHTS = {
    **{"lose_reply": 1.0, "kill_task_before": 1.0, "pause_task": 2.0, "hold_request": 1.5},
    **{"kill_task": 1.0, "kill": 0.25, "lose_request": 0.5, "pause": 0.25, "hold_reply": 0.5},
    **{"isolate": 0.25, "cut_power": 0.25, "silence_connections": 0.25},
}
KINDS = tuple(_WEIGHTS)
_NODE_KINDS = ("kill", "cut_power", "pause", "isolate")
_COMMAND_KINDS = ("lose_request", "lose_reply", "hold_request", "hold_reply")
# Outside a search, each seed draws a chance from this range. The nth use of a command name has an
# nth of that chance, so that a poll cannot take all faults.
_CHANCES = (0.1, 0.7)
_MAX_SECONDS = 5.0  # Shorter than the default timeout of kvcluster.Client.
_MAX_TTL_SECONDS = 60.0
_MAX_PATIENCE_SECONDS = 30.0  # A held request waits this long for its client to give up.
_OVERTAKING_SECONDS = 0.0002  # Longer than the jitter of a connection, and shorter than a commit.
# A node fails before, during or after the commit of the command, which takes about 2 ms.
_MAX_ONSET_SECONDS = 0.003
# The words that precede a TTL, by their distance from it and its unit in seconds.
_TTL_WORDS = {
    **{b"EX": (1, 1.0), b"EXPIRE": (2, 1.0), b"SETEX": (2, 1.0)},
    **{b"PX": (1, 0.001), b"PEXPIRE": (2, 0.001), b"PSETEX": (2, 0.001)},
}


@dataclass(slots=True)
class _Fault:
    sent: Sent
    kind: str
    effect: str | CommandFault | None = None

    @property
    def has_fired(self) -> bool:
        return self.effect.is_set() if isinstance(self.effect, CommandFault) else bool(self.effect)

    def __str__(self) -> str:
        line, application = self.sent.callers
        called = f", called from {application}" if application not in (None, line) else ""
        return f"{self.effect}" + (f" at {line}{called}" if line else "")


class RandomFaults:
    """The random faults of one run.

    Args:
        only: The names of the faults to inject. By default, they are drawn.

    Attributes:
        was_started: Whether the test has asked for random faults.
        coverage: That of the search which chooses the faults, if any.
        uses: The number of commands from each place while faults were possible.
    """

    def __init__(
        self, cluster: Cluster, scheduler: Scheduler, seed: int, only: Collection[str] | None
    ) -> None:
        self.was_started = False
        self.coverage: Coverage | None = None
        self.uses: Counter[Place] = Counter()
        self._cluster, self._scheduler, self._seed = cluster, scheduler, seed
        self._only = None if only is None else dict(each.partition(":")[::2] for each in only)
        if self._only and (named := set(filter(None, self._only.values()))):
            _check_kinds(named)
        self._plan: Plan | None = None
        self._kinds: list[str] = []
        self._left = 0
        self._random = random.Random(f"faults {seed}")
        self._chance = self._random.uniform(*_CHANCES)
        self._commands: Counter[str] = Counter()
        self._sent_by: Counter[ThreadGroup] = Counter()
        self._draws: Counter[tuple[str, bytes]] = Counter()
        self._ttls: dict[ThreadGroup | None, Sent] = {}  # The last of each task, and of all.
        self._is_node_down = False
        self._faults: dict[str, _Fault] = {}
        self._latest: dict[Place, _Fault] = {}

    @property
    def injected(self) -> dict[str, _Fault]:
        """The faults that have taken effect, by name."""
        return {name: fault for name, fault in self._faults.items() if fault.has_fired}

    def start(self, kinds: Collection[str], max_faults: int) -> None:
        _check_kinds(kinds)
        self._kinds = [kind for kind in KINDS if {kind, kind.removesuffix("_before")} & {*kinds}]
        self._left, self.was_started = max_faults, True
        if self.coverage is not None:
            self._plan = Plan(self.coverage, self._seed, max_faults)

    def stop(self) -> None:
        """Ends the draws, and withdraws the faults that have not begun."""
        self._kinds = []
        for fault in self._faults.values():
            if isinstance(fault.effect, CommandFault):
                self._cluster._command_faults.cancel(fault.effect)

    def finish(self) -> None:
        """Waits until the late requests have run."""
        for fault in self.injected.values():
            if isinstance(fault.effect, CommandFault) and fault.kind == "hold_request":
                fault.effect.release()

    def on_command(self, sent: Sent) -> None:
        sender, command = sent.sender, sent.command
        if _ttl_seconds(command):
            self._ttls[sender] = self._ttls[None] = sent
        if not self._kinds or sender.number < 0:
            return
        series = f"{sender.number}.{command.name}"
        self._commands[series] += 1
        self._sent_by[sender] += 1
        self.uses[sent.place] += 1
        name = f"{series}.{self._commands[series]}"
        weights = {kind: _WEIGHTS[kind] for kind in self._kinds if self._applies(kind, sent)}
        if weights and (kind := self._choose(name, sent, weights)) in weights:
            name = f"{name}:{kind}"
            fault = self._faults[name] = self._latest[sent.place] = _Fault(sent, kind)
            self._inject(fault, random.Random(f"fault {self._seed} {name}"))

    def _applies(self, kind: str, sent: Sent) -> bool:
        if kind in _NODE_KINDS:  # One node fails at a time, so that the cluster keeps a majority.
            return not self._is_node_down and (kind != "isolate" or len(self._cluster.ids) > 1)
        if kind.endswith("_reply") and sent.command.name in STREAMING:
            return False
        if kind in _COMMAND_KINDS:  # No network lies between the application and its proxy.
            return sent.proxy_node == 0
        if kind == "kill_task_before" and sent.sender is not self._scheduler.group:
            return False  # The command has waited behind a held one.
        if kind.startswith("kill_task"):
            return sent.sender.crash is not None
        return kind != "silence_connections" or sent.socket.is_url

    def _choose(self, name: str, sent: Sent, weights: dict[str, float]) -> str:
        """Returns the kind of the command's fault, or an empty string."""

        def draw_kind() -> str:
            draw = random.Random(f"kind {self._seed} {name}")
            return draw.choices([*weights], [*weights.values()])[0]

        if self._only is not None:
            return (self._only[name] or draw_kind()) if name in self._only else ""
        # A fault that has skipped an error or an empty poll moves to the next use of its place.
        last = self._latest.get(sent.place)
        if (
            last
            and isinstance(last.effect, CommandFault)
            and not last.has_fired
            and last.sent.reply
        ):
            self._cluster._command_faults.cancel(last.effect)
            return last.kind
        if self._left <= 0:
            return ""
        if self._plan is not None:
            # A second long delay of one task mostly hides the effect of the first.
            earlier = {
                each.kind for each in self._faults.values() if each.sent.sender is sent.sender
            }
            hidden = earlier & {"pause_task", "hold_request"}
            weights = {
                kind: each for kind, each in weights.items() if kind not in hidden
            } or weights
            kind = self._plan.choose(sent.place, self.uses[sent.place], weights)
        else:
            kind = draw_kind() if self._is_drawn(sent.command) else None
        self._left -= kind is not None
        return kind or ""

    def _is_drawn(self, command: Command) -> bool:
        is_script = command.name.startswith(("EVAL", "FCALL")) and len(command.words) > 1
        use = command.name, command.words[1] if is_script else b""
        self._draws[use] += 1
        return self._random.random() < self._chance / self._draws[use]

    def _inject(self, fault: _Fault, draw: random.Random) -> None:
        sent, kind, sender = fault.sent, fault.kind, fault.sent.sender
        seconds = draw.uniform(0.01, _MAX_SECONDS)

        def begin(inject: Callable[[], str | None], delay: float = 0) -> None:
            def run() -> None:
                if self._kinds and (what := inject()):
                    fault.effect = f"{what} after {sender.name} sent {sent.command}"
                elif kind in _NODE_KINDS:
                    self._is_node_down = False

            self._scheduler.call_later(delay, run)

        if kind in _NODE_KINDS:
            self._is_node_down = True
            onset = draw.uniform(0, _MAX_ONSET_SECONDS)
            begin(lambda: self._fail_node(kind, draw, seconds, sent.proxy_node), onset)
        elif kind == "silence_connections":
            begin(self._silence)
        elif kind == "kill_task":
            begin(lambda: _crash_task(sender, seconds))
        elif kind == "kill_task_before":
            sent.was_sent = False
            fault.effect = f"{_crash_task(sender, seconds)} before it sent {sent.command}"
            self._scheduler.check_alive()
        elif kind == "pause_task":
            begin(lambda: self._pause_task(sender, self._time_to_expiry(sender, draw) or seconds))
        else:
            fault.effect = self._arm(sent, kind, draw, seconds)
            fault.effect.is_optional = True

    def _arm(self, sent: Sent, kind: str, draw: random.Random, seconds: float) -> CommandFault:
        target = CommandTarget(self._cluster._command_faults, lambda each: each is sent.command, "")
        if kind == "hold_reply":
            return target.hold_reply(round(seconds, 3))
        if kind != "hold_request":
            return target.lose_reply() if kind == "lose_reply" else target.lose_request()

        def hold(released: threading.Event) -> None:
            """Lets the retry and a few more commands, or some seconds, overtake the request."""
            wait, counts = self._scheduler.wait, self._sent_by
            if wait(lambda: released.is_set() or sent.socket.is_closed, _MAX_PATIENCE_SECONDS):
                end = counts[sent.sender] + draw.choice((2, 3, math.inf, math.inf))
                wait(lambda: released.is_set() or counts[sent.sender] >= end, seconds)
                wait(None, _OVERTAKING_SECONDS)
            self._cluster._record(0, "released_request", f"request {sent.command} arrives")

        return target.faults.arm(CommandFault(target, Stage.REQUEST, "delivered late", hold))

    def _silence(self) -> str:
        self._cluster.silence_connections(new=False)
        return "the host of url died without closing its connections"

    def _time_to_expiry(self, group: ThreadGroup, draw: random.Random) -> float | None:
        """Usually returns a time just after the last lock or lease expires, if there is one."""
        for sent in filter(None, (self._ttls.get(group), self._ttls.get(None))):
            ttl = _ttl_seconds(sent.command) or 0
            left = ttl - (self._scheduler.now() - sent.time_us) / 1e6
            if left > 0 and draw.random() < 0.8:
                return float(left + ttl * 10 ** draw.uniform(-2, -0.2))
        return None

    def _pause_task(self, group: ThreadGroup, seconds: float) -> str:
        what = f"{group.name} paused for {seconds:.3f} s"
        self._cluster._record(0, "task_paused", what)
        group.paused_until = max(group.paused_until, self._scheduler.after(seconds))
        return what

    def _fail_node(self, kind: str, draw: random.Random, seconds: float, used: int) -> str | None:
        cluster = self._cluster
        if not (active := cluster._nodes.active()):
            return None
        is_aimed = draw.random() < 2 / 3
        node = (is_aimed and (used if used in active else cluster.leader())) or draw.choice(active)
        getattr(cluster, kind)(node)
        nodes = cluster._nodes
        process, cut_links = cluster._process(node), nodes.cut_links

        def end() -> None:
            self._is_node_down = False
            if kind == "isolate":
                if nodes.cut_links is cut_links:
                    cluster.heal_links()
            elif nodes.processes.get(node) is process:  # Otherwise the test has restarted it.
                if not process.running:
                    cluster.restart(node)
                elif process.paused:
                    cluster.resume(node)

        self._scheduler.call_later(seconds, end)
        return f"{kind}({node}) for {seconds:.3f} s"


def _check_kinds(kinds: Collection[str]) -> None:
    if not kinds or not set(kinds) <= set(KINDS):
        raise ValueError(f"invalid kinds {kinds!r}: choose from {format_list(KINDS)}")


def _crash_task(group: ThreadGroup, seconds: float) -> str | None:
    if group.crash is not None:
        group.crash(seconds)
    return f"{group.name} killed for {seconds:.3f} s"


def _ttl_seconds(command: Command) -> float | None:
    words = command.words[:8]
    for position, word in enumerate(words):
        distance, unit = _TTL_WORDS.get(word[:8].upper(), (len(words), 0.0))
        value = b"".join(words[position + distance :][:1])
        if value.isdigit() and len(value) < 10 and int(value) * unit <= _MAX_TTL_SECONDS:
            return int(value) * unit
    return None
