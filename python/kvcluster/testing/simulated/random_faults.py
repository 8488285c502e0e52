"""Draws faults for the commands of an application.

Faults at random times find little, because an application finishes in milliseconds. Each command
therefore draws its own. The fault `2.GET.3` hits the third GET of task 2. It takes all its
parameters from that name and the seed, so that it stays the same when others are dropped.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Collection, Sequence

from kvcluster.testing.cluster_faults import ClusterFaults
from kvcluster.testing.command_faults import Command, CommandFault, CommandTarget
from kvcluster.testing.simulated.connections import Sent
from kvcluster.testing.simulated.scheduler import Scheduler, ThreadGroup
from kvcluster.text.wording import format_list

_NODE_KINDS = ("kill", "cut_power", "pause", "isolate")
_COMMAND_KINDS = ("lose_request", "lose_reply", "hold_reply")
KINDS = (*_NODE_KINDS, *_COMMAND_KINDS, "pause_task", "kill_task")
# Each seed draws a chance from this range. The nth use of a command name has an nth of that chance,
# so that a poll cannot take all faults.
_CHANCES = (0.1, 0.7)
_MAX_SECONDS = 5.0  # Shorter than the default timeout of kvcluster.Client.
_MAX_TTL_SECONDS = 60.0
# A node fails before, during or after the commit of the command, which takes about 2 ms.
_MAX_ONSET_SECONDS = 0.003
# The words that precede a TTL, by their distance from it and its unit in seconds.
_TTL_WORDS = {
    **{b"EX": (1, 1.0), b"EXPIRE": (2, 1.0), b"SETEX": (2, 1.0)},
    **{b"PX": (1, 0.001), b"PEXPIRE": (2, 0.001), b"PSETEX": (2, 0.001)},
}


class RandomFaults:
    """The random faults of one run.

    Args:
        only: The names of the faults to inject. By default, they are drawn.

    Attributes:
        was_started: Whether the test has asked for random faults.
    """

    def __init__(
        self, cluster: ClusterFaults, scheduler: Scheduler, seed: int, only: Collection[str] | None
    ) -> None:
        self.was_started = False
        self._cluster, self._scheduler, self._seed = cluster, scheduler, seed
        self._only = only
        self._kinds: Sequence[str] = ()
        self._left = 0
        self._random = random.Random(f"faults {seed}")
        self._chance = self._random.uniform(*_CHANCES)
        self._commands: Counter[str] = Counter()
        self._uses: Counter[tuple[str, bytes]] = Counter()
        self._ttls: dict[ThreadGroup, float] = {}
        self._is_node_down = False
        self._injected: dict[str, str | CommandFault] = {}

    @property
    def injected(self) -> dict[str, str]:
        """Describes the faults that have taken effect, by name."""
        return {
            name: str(fault)
            for name, fault in self._injected.items()
            if isinstance(fault, str) or fault.is_set()
        }

    def start(self, kinds: Collection[str], max_faults: int) -> None:
        if not kinds or not set(kinds) <= set(KINDS):
            raise ValueError(f"invalid kinds {kinds!r}: choose from {format_list(KINDS)}")
        self._kinds = [kind for kind in KINDS if kind in kinds]
        self._left, self.was_started = max_faults, True

    def stop(self) -> None:
        """Ends the draws, and withdraws the faults that have not begun."""
        self._kinds = ()
        for fault in self._injected.values():
            if isinstance(fault, CommandFault):
                fault.target.faults.cancel(fault)

    def on_command(self, sent: Sent) -> None:
        sender, command = sent.sender, sent.command
        if not self._kinds or sender.number < 0:
            return
        series = f"{sender.number}.{command.name}"
        self._commands[series] += 1
        if ttl := _ttl_seconds(command):
            self._ttls[sender] = ttl
        name = f"{series}.{self._commands[series]}"
        if name in self._only if self._only is not None else self._draws(command):
            self._inject(name, sent, random.Random(f"fault {self._seed} {name}"))

    def _draws(self, command: Command) -> bool:
        is_script = command.name.startswith(("EVAL", "FCALL")) and len(command.words) > 1
        use = command.name, command.words[1] if is_script else b""
        self._uses[use] += 1
        is_drawn = self._left > 0 and self._random.random() < self._chance / self._uses[use]
        self._left -= is_drawn
        return is_drawn

    def _inject(self, name: str, sent: Sent, draw: random.Random) -> None:
        cluster, sender = self._cluster, sent.sender
        excluded = {"kill_task": sender.crash is None, "isolate": len(cluster.ids) == 1}
        # The proxy runs on the application's host, so no network lies between them.
        excluded |= dict.fromkeys(_COMMAND_KINDS, sent.proxy_node != 0)
        if not (kinds := [kind for kind in self._kinds if not excluded.get(kind)]):
            return
        # A node fault is mostly a pause or a lost reply, so all together count as one kind.
        weights = [1 / len(_NODE_KINDS) if kind in _NODE_KINDS else 1 for kind in kinds]
        (kind,), seconds = draw.choices(kinds, weights), draw.uniform(0.01, _MAX_SECONDS)
        target = CommandTarget(cluster._command_faults, lambda each: each is sent.command, "")
        after = f"after {sender.name} sent {sent.command}"

        def begin(inject: Callable[[], str | None], delay: float = 0) -> None:
            def run() -> None:
                if self._kinds and (what := inject()):
                    self._injected[name] = f"{what} {after}"

            self._scheduler.call_later(delay, run)

        if kind in _NODE_KINDS:
            onset = draw.uniform(0, _MAX_ONSET_SECONDS)
            begin(lambda: self._fail_node(kind, draw, seconds, sent.proxy_node), onset)
        elif kind == "kill_task":
            begin(lambda: _crash_task(sender, seconds))
        elif kind == "pause_task":
            if sender in self._ttls and draw.random() < 0.75:  # A lock or lease just expires.
                seconds = self._ttls[sender] * draw.uniform(0.98, 1.05)
            begin(lambda: self._pause_task(sender, seconds))
        else:
            arguments = [round(seconds, 3)] if kind == "hold_reply" else []
            fault = self._injected[name] = getattr(target, kind)(*arguments)
            fault.is_optional = True

    def _pause_task(self, group: ThreadGroup, seconds: float) -> str:
        what = f"{group.name} paused for {seconds:.3f} s"
        self._cluster._record(0, "task_paused", what)
        group.paused_until = max(group.paused_until, self._scheduler.after(seconds))
        return what

    def _fail_node(self, kind: str, draw: random.Random, seconds: float, used: int) -> str | None:
        """Fails one node at a time, so that the cluster keeps a majority."""
        cluster = self._cluster
        if self._is_node_down or not (active := cluster._active()):
            return None
        is_aimed = draw.random() < 2 / 3
        node = (is_aimed and (used if used in active else cluster.leader())) or draw.choice(active)
        getattr(cluster, kind)(node)
        self._is_node_down = True
        process, cut_links = cluster._processes[node], cluster._cut_links

        def end() -> None:
            self._is_node_down = False
            if kind == "isolate":
                if cluster._cut_links is cut_links:
                    cluster.heal_links()
            elif cluster._processes.get(node) is process:  # Otherwise the test has restarted it.
                if not process.running:
                    cluster.restart(node)
                elif process.paused:
                    cluster.resume(node)

        self._scheduler.call_later(seconds, end)
        return f"{kind}({node}) for {seconds:.3f} s"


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
