"""Inspecting the nodes of a cluster and waiting for conditions."""

from __future__ import annotations

import contextlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client import replies
from kvcluster.client.replies import KeyValue, Member, NodeStatus, text
from kvcluster.client.sync import Client
from kvcluster.errors import KvError, Timeout, Unavailable
from kvcluster.process.timeline import Event
from kvcluster.testing import clock
from kvcluster.testing.action_log import ActionLog
from kvcluster.testing.cluster_parts import Process
from kvcluster.testing.node_queries import NodeQueries
from kvcluster.testing.node_table import NodeTable
from kvcluster.testing.waiting import WAIT_SECONDS, attach_note, wait_until
from kvcluster.text.wording import nodes

T = TypeVar("T")


class Progress(NamedTuple):
    """The part of a node's status that the waits poll."""

    is_leader: bool
    term: int
    applied_index: int
    last_index: int
    durable_index: int


class ClusterView(ABC):
    """The read-only methods of `LocalCluster` and `SimulatedCluster`.

    A `node` argument is a node ID, and an unknown ID raises `ValueError`. Timeouts are in seconds.

    A query is repeated until the node responds, by default for a minute. It raises `Unavailable`
    after that time, or at once if the node is paused or has exited.

    Attributes:
        ids: IDs of the current members.
        client_options: The redis-py options (password, TLS) needed to connect to the nodes.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        self._nodes: NodeTable[Any] = NodeTable(ids)
        self._queries = NodeQueries(self._nodes, self.node_client)
        self._actions = ActionLog()
        self.ids = self._nodes.ids
        self.client_options: dict[str, Any] = {}

    @property
    def password(self) -> str | None:
        """The password of the default user, if one is set."""
        return self.client_options.get("password")

    @property
    def running(self) -> list[int]:
        """IDs of the nodes whose process is alive, including paused nodes."""
        return [node for node, process in self._nodes.processes.items() if process.running]

    @property
    def nodes(self) -> list[str]:
        """The client addresses of all nodes, as `host:port`."""
        return [self.address(node) for node in self.ids]

    def address(self, node: int) -> str:
        """Returns the node's client address as `host:port`."""
        return "{}:{}".format(*self._nodes.address(node))

    def port(self, node: int) -> int:
        """Returns the node's client port."""
        return self._nodes.address(node)[1]

    def exit_code(self, node: int) -> int | None:
        """Returns the node's exit code: None while it runs, or -N if signal N killed it."""
        return self._process(node).exit_code

    def client(self, **options: Any) -> Client:
        """Returns a new `kvcluster.Client` with the given options. The caller closes it."""
        return Client(self.nodes, **self.client_options | options)

    def async_client(self, **options: Any) -> AsyncClient:
        """Returns a new `kvcluster.asyncio.Client` with the given options. The caller closes it."""
        return AsyncClient(self.nodes, **self.client_options | options)

    def node_client(self, node: int, **options: Any) -> redis.Redis:
        """Returns a plain redis-py client for one node, without retries. The caller closes it."""
        options = {"retry": Retry(NoBackoff(), 0), **self.client_options, **options}
        return redis.Redis(*self._nodes.address(node), **options)

    def status(self, node: int, *, timeout: float = WAIT_SECONDS) -> NodeStatus:
        """Returns the node's `KV.STATUS`. With `timeout=0`, the node is asked once."""
        return replies.node_status(self._queries.ask(node, ["KV.STATUS"], timeout=timeout))

    def statuses(self, *, timeout: float = WAIT_SECONDS) -> dict[int, NodeStatus]:
        """Returns the `status` of every node, and omits the nodes for which it fails."""
        statuses = {}
        for node, process in self._nodes.processes.items():
            if process.running and not process.paused:
                with contextlib.suppress(KvError):  # `attach_timeline` reports the error.
                    statuses[node] = self.status(node, timeout=timeout)
        return statuses

    def leader(self) -> int | None:
        """Asks each node once. Returns the leader's ID, or None if none is ready to serve."""
        leaders = [(each.term, node) for node, each in self._progress().items() if each.is_leader]
        return max(leaders)[1] if leaders else None

    def followers(self) -> list[int]:
        """Waits for a leader and returns the IDs of the other running nodes."""
        leader = self.wait_for_leader()
        return [node for node in self.running if node != leader]

    def members(self) -> list[Member]:
        """Waits for a leader and returns its member list."""
        return replies.members(self._queries.ask(self.wait_for_leader(), ["KV.MEMBER", "LIST"]))

    def info(self, node: int) -> dict[str, str]:
        """Returns the fields of the node's `INFO` as strings."""
        lines = text(self._queries.ask(node, ["INFO"])).splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def local_range(self, node: int, start: str = "", end: str = "") -> list[KeyValue]:
        """Reads a key range from the node's own state, which may lag behind the leader."""
        return replies.key_values(self._queries.ask(node, ["READONLY"], ["KV.RANGE", start, end]))

    def wait_for(
        self, condition: Callable[[], T | None], *, what: str, timeout: float = WAIT_SECONDS
    ) -> T:
        """Calls `wait_until`, and watches the processes of all nodes.

        Raises:
            Timeout: The timeout expired. The message has `what` and the state of each node.
            NodeFailed: A node exited unexpectedly.
        """
        self._check_caller()

        def poll() -> T | None:
            try:
                value = condition()
            except Unavailable:
                self.assert_no_node_failed()
                raise
            if not value:
                self.assert_no_node_failed()
            return value

        try:
            return wait_until(poll, what, timeout=timeout)
        except Exception as error:
            self.attach_timeline(error)
            if isinstance(error, Timeout):
                error.args = (f"{error}; {self._summary()}",)
            raise

    def attach_timeline(self, error: BaseException) -> None:
        """Adds the faults, elections, failed queries and failed nodes to the notes of `error`."""
        attach_note(error, *self._report())
        for node, message in self._queries.errors.copy().items():
            attach_note(
                error, f"The last query to port {self._nodes.addresses[node][1]} failed: ", message
            )
        for failure in self._nodes.failures():
            if failure not in str(error):
                attach_note(error, failure, "")

    def assert_no_node_failed(self) -> None:
        """Raises `NodeFailed`, with the end of the log, if a node has crashed or failed.

        An exit is expected if its code is 0, if an injected fault explains that code, or after
        `wait_for_exit`. A failure is raised until the node is restarted, and at least once.
        """
        self._nodes.raise_failures()

    def dismiss_failures(self) -> None:
        """Treats all exits so far as expected, so that they raise no `NodeFailed`."""
        self._nodes.dismiss_failures()

    def wait_for_exit(self, node: int, *, timeout: float = WAIT_SECONDS) -> int:
        """Waits for an exit that the test expects, and returns its code. Raises `Timeout`."""
        process = self._process(node)
        try:
            wait_until(
                lambda: not process.running, f"waiting for node {node} to exit", timeout=timeout
            )
        except Timeout as error:
            self.attach_timeline(error)
            raise
        process.expected_codes.add(code := process.wait())
        return code

    def wait_for_leader(
        self, *, timeout: float = WAIT_SECONDS, among: Iterable[int] | None = None
    ) -> int:
        """Waits for a leader and returns its ID. Raises like `wait_for`.

        Args:
            among: The acceptable leaders. The default omits the nodes that are partitioned from
                the majority, because an isolated leader needs some time to notice.
        """
        candidates = None if among is None else set(among)

        def elected() -> int | None:
            leader = self.leader()
            usable = (self._nodes.with_majority() or self.ids) if candidates is None else candidates
            return leader if leader in usable else None

        return self.wait_for(elected, what="waiting for a leader", timeout=timeout)

    def wait_for_convergence(self, *, timeout: float = WAIT_SECONDS) -> int:
        """Waits until all running nodes have synced and applied the log. Returns its last index.

        The log can grow afterwards without a request, for example when a node confirms a pop.
        Raises like `wait_for`, also if the remaining nodes have converged.
        """

        def converged() -> int | None:
            progress = self._progress().values()
            indexes = {
                index
                for each in progress
                for index in (each.applied_index, each.last_index, each.durable_index)
            }
            all_responded = len(progress) >= len(self.running)
            self.assert_no_node_failed()
            return indexes.pop() if all_responded and len(indexes) == 1 else None

        return self.wait_for(converged, what="waiting for convergence", timeout=timeout)

    def timeline(self) -> list[Event]:
        """Returns the injected faults and the events of all current and former nodes, by time."""
        return sorted(self._actions.events + self._logged_events())

    @abstractmethod
    def _check_caller(self) -> None:
        """Raises `RuntimeError` in a thread or process that cannot control the cluster."""

    @abstractmethod
    def _logged_events(self) -> list[Event]: ...

    @abstractmethod
    def _report(self) -> tuple[str, str]:
        """Returns the title and the text of the timeline that a failure shows."""

    def _begin_test(self) -> None:
        self._actions.begin_test()
        self._queries.errors.clear()

    def _record(self, node: int, name: str, message: str) -> None:
        self._actions.add(clock.wall(), node, name, message)

    def _progress(self, among: Iterable[int] | None = None) -> dict[int, Progress]:
        """Asks these nodes, or all nodes, once. Omits those that do not reply."""
        progress = {}
        for node in self._nodes.active() if among is None else among:
            with contextlib.suppress(KvError, ValueError):  # It is starting, exiting or removed.
                status = self.status(node, timeout=0)
                durable = replies.mapping(status.fields["raft"])["durable_index"]
                progress[node] = Progress(
                    status.is_leader, status.term, status.applied_index, status.last_index, durable
                )
        return progress

    def _process(self, node: int) -> Process:
        self._check_caller()
        self._nodes.address(node)
        process: Process = self._nodes.processes[node]
        return process

    def _summary(self) -> str:
        statuses = self.statuses(timeout=0)
        states = [
            f"node {node} is {status.role} in term {status.term} at index {status.applied_index}"
            + (f" ({status.message})" if status.message else "")
            for node, status in statuses.items()
        ]
        if unresponsive := sorted(self.ids - statuses.keys()):
            states.append(f"no reply from {nodes(unresponsive)}")
        return "; ".join(states)
