"""A cluster of simulated nodes in virtual time."""

from __future__ import annotations

import contextlib
import inspect
import os
import random
import re
import sys
import warnings
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, TypeVar

import redis

from kvcluster._core.sim import ScriptedCluster
from kvcluster.process.node import flag_arguments
from kvcluster.process.timeline import Event
from kvcluster.testing.cluster import Cluster
from kvcluster.testing.cluster_view import Progress
from kvcluster.testing.command_faults import FaultNotFired
from kvcluster.testing.disk_faults import Operation, When
from kvcluster.testing.node_table import NodeTable
from kvcluster.testing.simulated.connections import DOMAIN, PORT, Connections, Sent, node_address
from kvcluster.testing.simulated.interception import WALL_ORIGIN_US, intercepting
from kvcluster.testing.simulated.parts import (
    MAX_NODES,
    SimulatedDisk,
    SimulatedLinks,
    SimulatedProcess,
)
from kvcluster.testing.simulated.patches import Patches
from kvcluster.testing.simulated.proxy import SimulatedProxy
from kvcluster.testing.simulated.random_faults import KINDS, RandomFaults
from kvcluster.testing.simulated.report import summary_lines, timeline_lines
from kvcluster.testing.simulated.scheduler import Scheduler
from kvcluster.testing.simulated.sockets import DirectConnection
from kvcluster.testing.simulated.task import Task
from kvcluster.testing.simulated.unseen_errors import UnseenErrors
from kvcluster.testing.waiting import attach_note

T = TypeVar("T")
# The flags for which a simulation has no counterpart.
_REAL_ONLY = re.compile(
    r"id|host|port|peers|plain-peers|join|replaces|bootstrap|http-port|data-dir|log-file|config"
    r"|(advertise|peer-|tls|unixsocket|dump-).*"
)
_NO_FAULTS = {
    *("healed", "healed_links", "healed_disk", "freed_disk", "restarted", "resumed"),
    *("added", "removed", "task_restarted", "task_resumed", "task_failed"),
    "released_request",
}


class SimulatedCluster(Cluster):
    """Runs the C++ nodes and the Python code of an application in virtual time. A seed repeats it.

    >>> with SimulatedCluster(seed=7) as cluster:
    ...     client = cluster.client()
    ...     client.incr("visits")
    ...     cluster.cut_power(cluster.wait_for_leader())
    ...     client.incr("visits")
    1
    2

    It has the faults, waits and hashes of `LocalCluster`. While it is open, `time`, `datetime.now`,
    `random`, `os.urandom`, locks, threads and event loops are simulated for the thread that started
    it, and for the threads that this one starts. Only one cluster can be open at a time.

    Args:
        nodes: Number of nodes, at most 7. Their IDs start at 1.
        seed: Decides all timing, the order of the threads and the random faults.
        follower_mode: `proxy` or `reject`.
        election_timeout_ms: Minimum and maximum election timeout.
        heartbeat_ms: Heartbeat interval.
        options: Extra flags for all nodes, such as `{"lease-reads": True}`.
        node_options: Extra flags by node ID.
        max_seconds: Virtual time after which a test counts as stuck. `sleep` does not count.
        only_faults: Injects only the random faults with these names. See `random_faults`.
    """

    current: ClassVar[SimulatedCluster | None] = None

    def __init__(
        self,
        nodes: int = 3,
        *,
        seed: int = 1,
        follower_mode: str = "proxy",
        election_timeout_ms: tuple[int, int] = (150, 300),
        heartbeat_ms: int = 50,
        options: Mapping[str, str | int] | None = None,
        node_options: Mapping[int, Mapping[str, str | int]] | None = None,
        max_seconds: float = 600,
        only_faults: Collection[str] | None = None,
    ) -> None:
        if not 1 <= nodes <= MAX_NODES:
            raise ValueError(f"a simulated cluster has 1 to {MAX_NODES} nodes, not {nodes}")
        super().__init__(range(1, nodes + 1))
        self.seed = seed
        self._flags: dict[str, str | int] = {
            "follower-mode": follower_mode,
            "election-timeout-ms": f"{election_timeout_ms[0]}-{election_timeout_ms[1]}",
            "heartbeat-ms": heartbeat_ms,
            "memory-bytes": "1gb",  # The default depends on the machine.
            **(options or {}),
        }
        self._node_flags = node_options or {}
        self._use_password(self._flags)
        self._core = ScriptedCluster(seed % 2**64, [self._arguments(node) for node in self.ids])
        self._scheduler = Scheduler(self._core, seed, max_seconds, self._on_news)
        self._connections = Connections(
            self._core, self._scheduler, self._command_faults, self._choose_node
        )
        self._url, self._links = self._connections, SimulatedLinks(self._core)
        self._nodes: NodeTable[SimulatedProcess]
        self._disks: dict[int, SimulatedDisk] = {}
        self._random_faults = RandomFaults(self, self._scheduler, seed, only_faults)
        self._connections.on_command = self._random_faults.on_command
        self._needs_random_fault = True
        self._unseen = UnseenErrors(partial(self._record, 0, "task_failed"))
        self._tasks: list[Task[Any]] = []
        self._commands_before: list[int] = []  # For each action.
        self._stack = contextlib.ExitStack()

    def start(self) -> SimulatedCluster:
        """Starts the simulation, and waits until all nodes follow a leader."""
        if SimulatedCluster.current is not None or self._nodes.addresses:
            raise ValueError("a simulated cluster starts once, and while no other one is open")
        with contextlib.ExitStack() as stack:
            SimulatedCluster.current = self
            stack.callback(setattr, SimulatedCluster, "current", None)
            stack.enter_context(intercepting(self._scheduler, self._connections, self.seed))
            self._unseen.install(stack.enter_context(Patches()))
            stack.callback(self._close_disks)
            stack.callback(self._connections.close)
            stack.callback(self._scheduler.close)
            for node in self.ids:
                self._add_machine(node)
                self._launch(node)
            self.wait_for_leader()
            self.wait_for_convergence()
            self._stack = stack.pop_all()
        return self

    def close(self) -> None:
        """Kills the remaining tasks and threads, and restores real time. Idempotent.

        It raises the exception of a thread, or of a task whose `result` nobody has read, and
        `NodeFailed`.
        """
        self._close(sys.exception())

    def __enter__(self) -> SimulatedCluster:
        return self.start()

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._close(error)

    @property
    def url(self) -> str:
        """A Redis URL that survives the loss of any node, like that of `LocalCluster`."""
        return f"redis://{self._url_login()}{DOMAIN}:{PORT}"

    @property
    def now(self) -> float:
        """The virtual seconds since the start."""
        return self._core.now() / 1e6

    @property
    def trace_hash(self) -> int:
        """A hash of all events and of the clients' bytes so far. A replay has the same one."""
        return self._core.trace_hash()

    @property
    def random_faults(self) -> dict[str, str]:
        """Describes the random faults so far, by name, such as `2.GET.3:lose_reply`."""
        return {name: str(fault) for name, fault in self._random_faults.injected.items()}

    def sleep(self, seconds: float) -> None:
        """Lets virtual time pass, as `time.sleep` does."""
        if seconds < 0:
            raise ValueError("a delay must not be negative")
        self._check_open()
        self._scheduler.limit += seconds * 1e6 * (self._scheduler.group.number == 0)
        self._scheduler.wait(None, seconds)

    def spawn(
        self,
        function: Callable[..., Coroutine[Any, Any, T]] | Callable[..., T],
        *args: object,
        restartable: bool = False,
    ) -> Task[T]:
        """Calls `function(*args)` concurrently. A task stands for a process of the application.

        A coroutine function gets an event loop of its own.

        Args:
            restartable: Lets a random fault kill the task, and call the function again later.
        """
        if inspect.isasyncgenfunction(function) or inspect.isgeneratorfunction(function):
            raise TypeError("a task must be a function or coroutine function, without `yield`")
        self._check_open()
        self._scheduler.check_alive()
        group = self._scheduler.new_group(getattr(function, "__name__", "task").strip("<>"))
        task: Task[T] = Task(
            self._scheduler,
            partial(function, *args),
            group,
            partial(self._record, 0),
            lambda user: self._connections.cut_where(lambda each: each.user is user),
        )
        group.crash = task._crash if restartable else None
        self._tasks.append(task)
        return task

    def inject_random_faults(self, kinds: Collection[str] = KINDS, *, max_faults: int = 4) -> None:
        """Draws faults for the commands that follow, until `recover` or `heal`.

        A search chooses them, and otherwise the seed does. Only one node fails at a time.

        Args:
            kinds: Some of `kill`, `cut_power`, `pause`, `isolate`, `silence_connections`,
                `lose_request`, `lose_reply`, `hold_request`, `hold_reply`, `pause_task`,
                `kill_task_before` and `kill_task`, which includes `kill_task_before`.
        """
        self._random_faults.start(kinds, max_faults)

    def cut_power(self, node: int) -> None:
        """Turns the node's machine off. Unsynced writes are lost or torn, and no socket closes."""
        self._process(node)
        self._record(node, "killed", f"node {node} lost power")
        self._connections.power_off(node)
        self._nodes.processes[node].send_kill(power=True)
        self._after_exit(node)

    def tear_write(self, node: int) -> None:
        """Crashes the node in the middle of its next write to the log."""
        self.crash_at(node, 1, operations=Operation.WRITE, file="segment-*", when=When.TORN)

    def corrupt_log(self, node: int) -> None:
        """Flips a synced bit in the node's log, and kills it. `restart` begins its repair."""
        if not self._process(node).running or self._process(node).paused:
            raise ValueError(f"node {node} must be running")
        position = random.Random(f"corruption {self.seed} {self.now}").getrandbits(62)
        what = f"waiting for the log of node {node} to be idle"
        self.wait_for(lambda: self._core.corrupt_log(node, position), what=what)
        self._nodes.processes[node].on_killed()
        self._record(node, "killed", f"node {node} killed, and a bit of its log flipped")
        self._after_exit(node)

    def step_clock(self, node: int, seconds: float) -> None:
        """Moves the node's wall clock forward, or back if `seconds` is negative."""
        self._process(node)
        self._core.step_clock(node, round(seconds * 1000))
        self._record(node, "clock_stepped", f"clock of node {node} stepped by {seconds:+g} s")

    def heal(self) -> None:
        """Clears all active and pending faults, and ends the random ones. Restarts no node."""
        self._random_faults.stop()
        super().heal()

    def recover(self) -> None:
        """Clears all faults, resumes the tasks, restarts the nodes and waits for convergence."""
        self._scheduler.resume_all()
        super().recover()
        self._random_faults.finish()
        self.wait_for_convergence()

    def node_client(self, node: int, **options: Any) -> redis.Redis:
        """Returns a plain client for one node, without retries. No fault is aimed at it."""
        client = super().node_client(node, **options)
        client.connection_pool.connection_class = DirectConnection
        return client

    def timeline_text(self, *, full: bool = True) -> str:
        """Formats the faults, the nodes' events and the application's commands, by time."""
        rows: list[Sent | Event] = list(self._connections.sent)
        for position, action in reversed(
            [*zip(self._commands_before, self._actions.events, strict=True)]
        ):
            rows.insert(position, action)
        hit = {fault.sent.command for fault in self._random_faults.injected.values()}
        hit.update(self._command_faults.hit_commands)
        rows += self._logged_events()
        return "\n".join(timeline_lines(rows) if full else summary_lines(rows, hit))

    def attach_timeline(self, error: BaseException) -> None:
        """Adds the timeline to the notes of `error`, and any failure that may have caused it."""
        super().attach_timeline(error)
        self._scheduler.check_children()
        if (failure := self._scheduler.failure) not in (None, error):
            attach_note(error, "The simulation has failed: ", str(failure))

    def save_artifacts(self, destination: str | Path) -> None:
        """Saves the timeline to the directory `destination`."""
        Path(destination).mkdir(parents=True, exist_ok=True)
        (Path(destination) / "timeline.txt").write_text(self.timeline_text() + "\n")

    def _check_open(self) -> None:
        if SimulatedCluster.current is not self:
            raise ValueError("the simulated cluster is not open: use a with statement")

    def _check_caller(self) -> None:
        if self._nodes.addresses:
            self._scheduler.check_turn()

    def _record(self, node: int, name: str, message: str) -> None:
        time = (WALL_ORIGIN_US + self._core.now()) / 1e6  # An exiting thread has the real clock.
        self._actions.add(time, node, name, message)
        self._commands_before.append(len(self._connections.sent))

    def _after_exit(self, node: int) -> None:
        self._check_caller()
        # As after the exit of a process, a pool notices the closed socket before its next command.
        self._connections.cut_where(lambda each: each.node == node)
        super()._after_exit(node)

    def _fault_count(self) -> int:
        return sum(action.name not in _NO_FAULTS for action in self._actions.events)

    def _raise_unseen(self) -> None:
        self._scheduler.check_children()
        if self._scheduler.failure is not None:
            raise self._scheduler.failure
        for task in self._tasks:
            error, task.unseen_error = task.unseen_error, None
            if error is not None:
                raise error
        self._unseen.raise_first()

    def _end_test(self) -> None:
        self._raise_unseen()
        super()._end_test()
        if self._random_faults.was_started and self._needs_random_fault and not self.random_faults:
            self._needs_random_fault = False
            message = f"seed {self.seed} injected no random fault. Try more seeds with kv_seeds"
            warnings.warn(FaultNotFired(message), stacklevel=3)

    def _close(self, error: BaseException | None) -> None:
        if SimulatedCluster.current is not self:
            return
        try:
            if error is None:
                self._end_test()
        except BaseException as failure:
            error = failure
            raise
        finally:
            self._release()
            if error is not None and not isinstance(error, KeyboardInterrupt):
                self.attach_timeline(error)

    def _release(self) -> None:
        self._stack.close()

    def _close_disks(self) -> None:
        for disk in self._disks.values():
            disk.close()

    def _arguments(self, node: int) -> list[str]:
        flags = {**self._flags, **self._node_flags.get(node, {})}
        for name in filter(_REAL_ONLY.fullmatch, flags):
            raise ValueError(f"--{name} is not simulated: use kv_cluster or LocalCluster")
        host, port = node_address(node)
        own: dict[str, str | int] = {"id": node, "advertise": host, "port": port}
        return flag_arguments(flags | own | {"data-dir": "/dev/null"})

    def _add_machine(self, node: int) -> None:
        self._nodes.addresses[node] = node_address(node)
        self._disks[node] = SimulatedDisk(self._core, node)

    def _launch(self, node: int) -> None:
        self._connections.power_on(node)
        disk = self._disks[node]
        self._nodes.processes[node] = SimulatedProcess(self._core, self._scheduler, node, disk)

    def _plan_joining(self, node: int, replaces: int | None) -> None:
        self._core.join(self._arguments(node), replaces or 0)
        self._add_machine(node)

    def _launch_proxy(self) -> SimulatedProxy:
        self._check_open()
        return SimulatedProxy(self._core, self._url_login(), self.client_options)

    def _client_proxy(self) -> Connections:
        return self._connections

    def _on_news(self, connection: int) -> None:
        if socket := self._connections.by_id.get(connection):
            socket.on_news()

    def _progress(self, among: Iterable[int] | None = None) -> dict[int, Progress]:
        self._check_open()
        nodes = self._nodes.active() if among is None else among
        return {node: Progress(*each) for node in nodes if (each := self._core.progress(node))}

    def _logged_events(self) -> list[Event]:
        return [
            Event((WALL_ORIGIN_US + time) / 1e6, node, fields.get("event", ""), message, fields)
            for time, node, message, fields in self._core.log()
        ]

    def _report(self) -> tuple[str, str]:
        is_real = self._scheduler.has_awaited_real_io
        note = ", which waited for real I/O and may not replay" if is_real else ""
        return f"The timeline of seed {self.seed}{note}:\n", self.timeline_text(full=False)


# A forked child has none of the threads, so it must not close the cluster.
os.register_at_fork(after_in_child=lambda: setattr(SimulatedCluster, "current", None))
