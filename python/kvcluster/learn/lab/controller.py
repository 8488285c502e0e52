"""Monitors the lab's cluster and implements the actions of the page."""

import asyncio
import contextlib
import itertools
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from kvcluster.asyncio import Client
from kvcluster.client.replies import NodeStatus, members
from kvcluster.learn.lab import view
from kvcluster.learn.lab.events import MAX_EVENTS, EventList
from kvcluster.learn.lab.names import NodeNames
from kvcluster.learn.lab.roster import Roster
from kvcluster.learn.lab.tail import LogTail
from kvcluster.learn.lab.workload import Workload
from kvcluster.testing.local_cluster import LocalCluster
from kvcluster.testing.samples import Sample, follow_node

_LOG_POLL_SECONDS = 0.2
_MAX_NODES = 9
# These wait for a majority. A browser opens only six connections to a server for all its tabs, so
# many waiting requests would hold up the action that ends the outage.
_SLOW_ACTIONS = {"write", "read", "remove"}


class Controller:
    """Controls a started cluster for all open pages. Use it on one event loop.

    It calls only those methods of `LocalCluster` that return without waiting for a majority, so
    no action waits behind another.

    Attributes:
        names: Names the nodes in messages for the user.
    """

    def __init__(self, cluster: LocalCluster) -> None:
        self.names = NodeNames()
        self._cluster = cluster
        self._client = cluster.async_client()
        start_time = cluster.timeline()[0].time
        self._monotonic_start = time.monotonic() - (time.time() - start_time)
        self._workload = Workload(self._client, clock=self._elapsed)
        self._roster = Roster(cluster.ids)
        self._nodes: dict[int, view.NodeView] = {}
        self._pollers: dict[int, asyncio.Task[None]] = {}
        self._logs: list[LogTail] = []
        self._paused: set[int] = set()
        self._cut_links: list[tuple[int, int]] = []
        self._events = EventList(start_time, self.names)
        self._markers: deque[view.Json] = deque(maxlen=MAX_EVENTS)
        self._pending_actions: set[str] = set()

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
            self._cluster.close()

    def json(self) -> view.Json:
        """Returns the state that the page renders."""
        nodes = list(self._nodes.values())
        for node in nodes:
            node.membership = self._roster.roles.get(node.id, "joining")
            if self._is_down(node.id):
                node.condition = "down"
            elif node.id in self._paused:
                node.condition = "paused"
        view.advance_leader(nodes)
        columns = view.log_columns(nodes)
        return {
            "nodes": [node.json(columns, self._events.term_starts) for node in nodes],
            "log_columns": columns,
            "leader": view.leader_id(nodes),
            "links": view.links(nodes, self._cut_links),
            "verdict": view.compare_checksums(nodes),
            "load": self._workload.json(),
            "markers": list(self._markers),
            **self._events.json(),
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
        if action in self._pending_actions:
            raise ValueError(f"not sent, because the previous {action} is pending")
        if action in _SLOW_ACTIONS:
            self._pending_actions.add(action)
        try:
            return await actions[action](**arguments)
        finally:
            self._pending_actions.discard(action)

    async def _kill(self, node: int | str) -> str:
        node = self._require_running(self._require_leader() if node == "leader" else node)
        with self._recording(f"node {node} killed", f"kill {node}", fault=True) as message:
            self._cluster.kill(node)
        self._paused.discard(node)
        return message

    async def _restart(self, node: int) -> str:
        if not self._is_down(self._require_member(node)):
            raise ValueError(f"node {node} is running: kill it first")
        with self._recording(f"node {node} restarted", f"restart {node}") as message:
            self._cluster.restart(node)
        return message

    async def _add(self) -> str:
        """Starts a node on the leader's side of the partition. The node joins by itself."""
        if len(self._nodes) >= _MAX_NODES:
            raise ValueError(f"the lab supports at most {_MAX_NODES} nodes")
        leader = self._require_leader()
        with self._recording("new node started", "add") as message:
            node = self._cluster.start_joining()
        for other in [b if a == leader else a for a, b in self._cut_links if leader in (a, b)]:
            self._cluster.cut(node, other)
            self._cluster.cut(other, node)
            self._cut_links.append((node, other))
        self._monitor(node)
        self._client.learn([self._cluster.address(node)])
        return message

    async def _remove(self, node: int) -> str:
        """Asks the leader to remove a node. `_follow_members` sees the outcome."""
        self._require_member(node)
        # The shared client may still be connected to a paused or isolated leader.
        leader = Client([self._cluster.address(self._require_leader())])
        with self._recording(f"removal of node {node} requested", f"remove {node}") as message:
            async with leader:
                listed = members(await leader.execute_command("KV.MEMBER", "LIST"))
                if node in self._roster.roles or any(member.id == node for member in listed):
                    await leader.execute_command("KV.MEMBER", "REMOVE", node)
                else:
                    self._discard(node)  # It has never joined.
        return message

    async def _pause(self, node: int) -> str:
        with self._recording(f"node {node} paused", f"pause {node}", fault=True) as message:
            self._cluster.pause(self._require_running(node))
        self._paused.add(node)
        return message

    async def _resume(self, node: int) -> str:
        if self._require_member(node) not in self._paused:
            raise ValueError(f"node {node} is not paused")
        with self._recording(f"node {node} resumed", f"resume {node}") as message:
            self._cluster.resume(node)
        self._paused.discard(node)
        return message

    async def _partition(self, groups: Sequence[Sequence[int]]) -> str:
        """Replaces the current partition. The nodes that are not listed stay together."""
        listed = [self._require_member(node) for group in groups for node in group]
        if not listed or len(listed) != len(set(listed)):
            raise ValueError("list each node in only one group, as in 1 | 2 3")
        others = [node for node in self._cluster.ids if node not in listed]
        sides = [side for side in (*groups, others) if side]
        if len(sides) < 2:
            raise ValueError("a partition needs at least two groups, as in 1 | 2 3")
        layout = " | ".join(" ".join(map(str, side)) for side in sides)
        with self._recording(f"partitioned: {layout}", "partition", fault=True) as message:
            self._cluster.heal_links()
            self._cluster.partition(*sides)
        pairs = itertools.combinations(sides, 2)
        self._cut_links = [link for a, b in pairs for link in itertools.product(a, b)]
        return message

    async def _heal(self) -> str:
        with self._recording("network healed", "heal") as message:
            self._cluster.heal_links()
        self._cut_links = []
        return message

    def _monitor(self, node: int) -> None:
        address = self._cluster.address(node)
        node_view = self._nodes[node] = view.NodeView(node, address)
        self.names.add(node, address)

        def on_sample(sample: Sample) -> None:
            if sample.status is None:
                node_view.condition = "unresponsive"
            elif node not in self._paused and not self._is_down(node):
                self.names.update(sample.status)
                message = self.names.apply(sample.status.message)
                node_view.update(replace(sample.status, message=message))
                node_view.condition = "running"
                self._follow_members(sample.status)

        self._pollers[node] = asyncio.create_task(follow_node(node, address, on_sample))
        self._logs.append(LogTail(self._cluster.log(node)))

    def _follow_members(self, status: NodeStatus) -> None:
        before = self._roster.roles
        self._roster.update(status)
        for node in list(self._nodes):
            role = self._roster.roles.get(node)
            if role is None and node in before:
                self._discard(node)
            elif role == "voter" and before.get(node) != role:
                self._events.add(f"node {node} joined the cluster", node, time.time())

    def _discard(self, node: int) -> None:
        """Ends a node that is not a member. A paused or isolated one would not exit by itself."""
        if self._nodes.pop(node, None) is None:
            return
        self._pollers[node].cancel()
        self._cluster.discard_node(node)
        self._paused.discard(node)
        self._cut_links = [link for link in self._cut_links if node not in link]
        self._events.add(f"node {node} left the cluster", node, time.time())

    async def _read_logs(self) -> None:
        while True:
            for event in sorted(event for log in self._logs for event in log.events()):
                self._events.add_logged(event)
            await asyncio.sleep(_LOG_POLL_SECONDS)

    def _elapsed(self) -> float:
        """Returns the seconds since the cluster started."""
        return time.monotonic() - self._monotonic_start

    @contextlib.contextmanager
    def _recording(self, message: str, label: str, *, fault: bool = False) -> Iterator[str]:
        """Adds an event and a chart marker for a user action, dated before its effects."""
        start = time.time()
        marker = {"at": round(self._elapsed(), 3), "label": label, "fault": fault}
        yield message
        self._events.add_action(message, start)
        self._markers.append(marker)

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

    def _require_leader(self) -> int:
        if not (leader := self.json()["leader"]):
            raise ValueError("there is no leader: restore a majority, and wait for the election")
        return int(leader)
