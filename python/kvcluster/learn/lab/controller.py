"""Monitors the lab's cluster and implements the actions of the page."""

import asyncio
import contextlib
import itertools
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from kvcluster.learn.lab import view
from kvcluster.learn.lab.tail import LogTail
from kvcluster.learn.lab.workload import Workload
from kvcluster.testing.local_cluster import LocalCluster
from kvcluster.testing.samples import Sample, follow_node

T = TypeVar("T")

_LOG_POLL_SECONDS = 0.2
_MAX_EVENTS = 60
_MAX_NODES = 9


class Controller:
    """Controls a started cluster for all open pages. Use it on one event loop."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self._client = cluster.async_client()
        self._start_time = cluster.timeline()[0].time
        self._monotonic_start = time.monotonic() - (time.time() - self._start_time)
        self._workload = Workload(self._client, clock=self._elapsed)
        # LocalCluster blocks and is not thread-safe, so one worker makes all changes.
        self._worker = ThreadPoolExecutor(1, thread_name_prefix="kvcluster-lab")
        self._nodes: dict[int, view.NodeView] = {}
        self._pollers: dict[int, asyncio.Task[None]] = {}
        self._logs: list[LogTail] = []
        self._paused: set[int] = set()
        self._cut_links: list[tuple[int, int]] = []
        self._events: deque[view.Json] = deque(maxlen=_MAX_EVENTS)
        self._event_numbers = itertools.count()
        self._markers: deque[view.Json] = deque(maxlen=_MAX_EVENTS)
        self._term_starts: dict[int, int] = {}

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Runs the background tasks. Closes the cluster on exit."""
        for node in self._cluster.ids:
            self._monitor(node)
        tasks = [asyncio.create_task(self._read_logs()), asyncio.create_task(self._workload.run())]
        try:
            yield
        finally:
            tasks += self._pollers.values()
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            await self._client.aclose()
            with self._worker:
                await self._run_blocking(self._cluster.close)

    def json(self) -> view.Json:
        """Returns the state that the page renders."""
        nodes = list(self._nodes.values())
        for node in nodes:
            if self._is_down(node.id):
                node.condition = "down"
            elif node.id in self._paused:
                node.condition = "paused"
        view.advance_leader(nodes)
        columns = view.log_columns(nodes)
        return {
            "nodes": [node.json(columns, self._term_starts) for node in nodes],
            "log_columns": columns,
            "leader": view.leader_id(nodes),
            "links": view.links(nodes, self._cut_links),
            "verdict": view.compare_checksums(nodes),
            "load": self._workload.json(),
            "events": list(self._events),
            "markers": list(self._markers),
        }

    async def perform(self, action: str, **arguments: Any) -> str:
        """Performs an action and returns a message for the user.

        Raises:
            ValueError, TypeError: The action or its arguments are invalid.
            KvError: The cluster could not complete the action.
        """
        actions: dict[str, Callable[..., Awaitable[str]]] = {
            "write": self._workload.write,
            "read": self._workload.read,
            "load": self._workload.set_rate,
            "kill": self._kill,
            "restart": self._restart,
            "add": self._add,
            "remove": self._remove,
            "pause": self._pause,
            "resume": self._resume,
            "partition": self._partition,
            "heal": self._heal,
        }
        if action not in actions:
            raise ValueError(f"unknown action: {action}")
        self._cluster.dismiss_failures()  # The page shows a failed node as down.
        return await actions[action](**arguments)

    async def _kill(self, node: int | str) -> str:
        if node == "leader" and not (node := view.leader_id(self._nodes.values())):
            raise ValueError("there is no leader: wait for an election")
        node = self._require_running(node)
        await self._run_blocking(self._cluster.kill, node)
        self._paused.discard(node)
        return self._record_action(f"node {node} killed", f"kill {node}", fault=True)

    async def _restart(self, node: int) -> str:
        if not self._is_down(self._require_member(node)):
            raise ValueError(f"node {node} is running: kill it first")
        await self._run_blocking(self._cluster.restart, node)
        return self._record_action(f"node {node} restarted", f"restart {node}")

    async def _add(self) -> str:
        if len(self._nodes) >= _MAX_NODES:
            raise ValueError(f"the lab supports at most {_MAX_NODES} nodes")
        node = await self._run_blocking(self._cluster.add_node)
        self._monitor(node)
        self._client.learn([self._cluster.address(node)])
        return self._record_action(f"node {node} joined the cluster", f"add {node}")

    async def _remove(self, node: int) -> str:
        if len(self._nodes) == 1:
            raise ValueError("cannot remove the last node")
        await self._run_blocking(self._cluster.remove_node, self._require_member(node))
        self._pollers.pop(node).cancel()
        del self._nodes[node]
        self._paused.discard(node)
        self._cut_links = [link for link in self._cut_links if node not in link]
        return self._record_action(f"node {node} left the cluster", f"remove {node}")

    async def _pause(self, node: int) -> str:
        await self._run_blocking(self._cluster.pause, self._require_running(node))
        self._paused.add(node)
        return self._record_action(f"node {node} paused", f"pause {node}", fault=True)

    async def _resume(self, node: int) -> str:
        if self._require_member(node) not in self._paused:
            raise ValueError(f"node {node} is not paused")
        await self._run_blocking(self._cluster.resume, node)
        self._paused.discard(node)
        return self._record_action(f"node {node} resumed", f"resume {node}")

    async def _partition(self, groups: Sequence[Sequence[int]]) -> str:
        """Replaces the current partition. The nodes that are not listed stay together."""
        listed = [self._require_member(node) for group in groups for node in group]
        if not listed or len(listed) != len(set(listed)):
            raise ValueError("list each node in only one group, as in 1 | 2 3")
        others = [node for node in self._cluster.ids if node not in listed]
        sides = [side for side in (*groups, others) if side]
        if len(sides) < 2:
            raise ValueError("a partition needs at least two groups, as in 1 | 2 3")
        await self._run_blocking(self._cluster.heal_links)
        await self._run_blocking(self._cluster.partition, *sides)
        pairs = itertools.combinations(sides, 2)
        self._cut_links = [link for a, b in pairs for link in itertools.product(a, b)]
        layout = " | ".join(" ".join(map(str, side)) for side in sides)
        return self._record_action(f"partitioned: {layout}", "partition", fault=True)

    async def _heal(self) -> str:
        await self._run_blocking(self._cluster.heal_links)
        self._cut_links = []
        return self._record_action("network healed", "heal")

    def _monitor(self, node: int) -> None:
        address = self._cluster.address(node)
        node_view = self._nodes[node] = view.NodeView(node, address)

        def on_sample(sample: Sample) -> None:
            if sample.status is None:
                node_view.condition = "unresponsive"
            elif node not in self._paused and not self._is_down(node):
                node_view.update(sample.status)
                node_view.condition = "running"

        self._pollers[node] = asyncio.create_task(follow_node(node, address, on_sample))
        self._logs.append(LogTail(self._cluster.log(node)))

    async def _read_logs(self) -> None:
        while True:
            for event in sorted(event for log in self._logs for event in log.events()):
                self._add_event(event.message, event.node, event.time - self._start_time)
                if event.name == "became_leader" and event.term:
                    # The value is the leader's last index before it appends its no-op.
                    self._term_starts[event.term] = int(event.fields["value"]) + 1
            await asyncio.sleep(_LOG_POLL_SECONDS)

    def _elapsed(self) -> float:
        """Returns the seconds since the cluster started."""
        return time.monotonic() - self._monotonic_start

    def _record_action(self, message: str, label: str, *, fault: bool = False) -> str:
        """Adds an event and a chart marker for a user action. Returns `message`."""
        now = self._elapsed()
        self._add_event(message, 0, now)
        self._markers.append({"at": round(now, 3), "label": label, "fault": fault})
        return message

    def _add_event(self, text: str, node: int, elapsed: float) -> None:
        """Appends to the event list. Node 0 denotes a user action."""
        number = next(self._event_numbers)
        self._events.append({"number": number, "at": round(elapsed, 3), "node": node, "text": text})

    def _is_down(self, node: int) -> bool:
        return node not in self._cluster.ids or self._cluster.exit_code(node) is not None

    def _require_member(self, node: object) -> int:
        if type(node) is not int or node not in self._cluster.ids:
            raise ValueError(f"there is no node {node}")
        return node

    def _require_running(self, node: object) -> int:
        member = self._require_member(node)
        if self._is_down(member):
            raise ValueError(f"node {member} is down: restart it first")
        return member

    async def _run_blocking(self, function: Callable[..., T], *arguments: object) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._worker, function, *arguments)
