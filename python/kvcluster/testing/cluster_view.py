"""Inspecting the nodes of a cluster and waiting for conditions."""

from __future__ import annotations

import contextlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple, TypeVar

import redis
from redis.backoff import NoBackoff
from redis.maint_notifications import MaintNotificationsConfig
from redis.retry import Retry

from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client import replies
from kvcluster.client.directory import Address
from kvcluster.client.error_reply import ErrorReply
from kvcluster.client.redis_versions import NO_DRIVER_INFO, read_response
from kvcluster.client.replies import KeyValue, Member, NodeStatus, text
from kvcluster.client.sync import Client
from kvcluster.errors import KvError, NodeFailed, Timeout, Unavailable, from_reply
from kvcluster.process.timeline import Event
from kvcluster.testing import clock
from kvcluster.testing.cluster_parts import Process
from kvcluster.testing.waiting import WAIT_SECONDS, attach_note, wait_until
from kvcluster.text.wording import format_list, nodes

T = TypeVar("T")
# A query that gets no reply in this time is repeated on a new connection.
_ATTEMPT_SECONDS = 5.0
# The faults that last, and the actions that end them.
_ENDED_BY = {
    **dict.fromkeys(["killed", "terminated"], ("restarted",)),
    "paused": ("resumed", "killed", "terminated"),
    **dict.fromkeys(["partitioned", "cut", "ring", "degraded"], ("healed", "healed_links")),
    **dict.fromkeys(["delayed_connections", "silenced_connections"], ("healed",)),
    **dict.fromkeys(["slow_disk", "hung_disk", "short_writes"], ("healed", "healed_disk")),
    "full_disk": ("healed", "healed_disk", "freed_disk"),
}


class Progress(NamedTuple):
    """The part of a node's status that the waits poll."""

    is_leader: bool
    term: int
    applied_index: int
    last_index: int
    durable_index: int


class _NoReplyError(Unavailable):
    """A running node did not reply to a query."""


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
        self.ids = list(ids)
        self.client_options: dict[str, Any] = {}
        self._addresses: dict[int, Address] = {}  # Of current and former members.
        self._processes: Mapping[int, Process] = {}
        self._actions: list[Event] = []
        self._test_start: Event | None = None
        self._probes: dict[int, redis.Redis] = {}
        self._query_errors: dict[int, str] = {}  # A successful query removes the entry.
        self._cut_links: frozenset[tuple[int, int]] = frozenset()
        self._past_failures: list[str] = []  # Of replaced processes, and not yet reported.
        self._reported: set[Process] = set()

    @property
    def password(self) -> str | None:
        """The password of the default user, if one is set."""
        return self.client_options.get("password")

    @property
    def running(self) -> list[int]:
        """IDs of the nodes whose process is alive, including paused nodes."""
        return [node for node, process in self._processes.items() if process.running]

    @property
    def nodes(self) -> list[str]:
        """The client addresses of all nodes, as `host:port`."""
        return [self.address(node) for node in self.ids]

    def address(self, node: int) -> str:
        """Returns the node's client address as `host:port`."""
        return "{}:{}".format(*self._address(node))

    def port(self, node: int) -> int:
        """Returns the node's client port."""
        return self._address(node)[1]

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
        return redis.Redis(*self._address(node), **options)

    def status(self, node: int, *, timeout: float = WAIT_SECONDS) -> NodeStatus:
        """Returns the node's `KV.STATUS`. With `timeout=0`, the node is asked once."""
        return replies.node_status(self._query(node, ["KV.STATUS"], timeout=timeout))

    def statuses(self, *, timeout: float = WAIT_SECONDS) -> dict[int, NodeStatus]:
        """Returns the `status` of every node, and omits the nodes for which it fails."""
        statuses = {}
        for node, process in self._processes.items():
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
        return replies.members(self._query(self.wait_for_leader(), ["KV.MEMBER", "LIST"]))

    def info(self, node: int) -> dict[str, str]:
        """Returns the fields of the node's `INFO` as strings."""
        lines = text(self._query(node, ["INFO"])).splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def local_range(self, node: int, start: str = "", end: str = "") -> list[KeyValue]:
        """Reads a key range from the node's own state, which may lag behind the leader."""
        return replies.key_values(self._query(node, ["READONLY"], ["KV.RANGE", start, end]))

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
        for node, message in self._query_errors.copy().items():
            attach_note(
                error, f"The last query to port {self._addresses[node][1]} failed: ", message
            )
        for failure in self._failures():
            if failure not in str(error):
                attach_note(error, failure, "")

    def assert_no_node_failed(self) -> None:
        """Raises `NodeFailed`, with the end of the log, if a node has crashed or failed.

        An exit is expected if its code is 0, if an injected fault explains that code, or after
        `wait_for_exit`. A failure is raised until the node is restarted, and at least once.
        """
        if failures := self._failures():
            self._past_failures.clear()
            self._reported.update(each for each in self._processes.values() if each.failure)
            raise NodeFailed("\n".join(failures))

    def dismiss_failures(self) -> None:
        """Treats all exits so far as expected, so that they raise no `NodeFailed`."""
        self._past_failures.clear()
        for process in dict(self._processes).values():
            if not process.running:
                process.expected_codes.add(process.wait())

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
            usable = (self._with_majority() or self.ids) if candidates is None else candidates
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
        return sorted(self._actions + self._logged_events())

    @abstractmethod
    def _check_caller(self) -> None:
        """Raises `RuntimeError` in a thread or process that cannot control the cluster."""

    @abstractmethod
    def _logged_events(self) -> list[Event]: ...

    @abstractmethod
    def _report(self) -> tuple[str, str]:
        """Returns the title and the text of the timeline that a failure shows."""

    def _begin_test(self) -> None:
        """Makes the report of a failure omit everything so far, except the faults that last."""
        lasting: list[Event] = []
        for action in self._actions:
            node = action.fields.get("peer")  # 0 if the action concerns all nodes.
            lasting = [
                fault
                for fault in lasting
                if action.name not in _ENDED_BY[fault.name] or node not in (0, fault.fields["peer"])
            ]
            if action.name in _ENDED_BY:
                lasting.append(action)
        faults = "; ".join(dict.fromkeys(fault.message for fault in lasting))
        message = "the test starts" + (f" with earlier faults: {faults}" if faults else "")
        self._test_start = Event(clock.wall(), 0, "test_started", message)
        self._query_errors.clear()

    def _test_timeline(self) -> list[Event]:
        """Returns the part of the timeline since `_begin_test`, for `_report`."""
        if (start := self._test_start) is None:
            return self.timeline()
        return [start, *(event for event in self.timeline() if event.time >= start.time)]

    def _record(self, node: int, name: str, message: str) -> None:
        self._actions.append(Event(clock.wall(), 0, name, message, {"peer": node}))

    def _progress(self, among: Iterable[int] | None = None) -> dict[int, Progress]:
        """Asks these nodes, or all nodes, once. Omits those that do not reply."""
        progress = {}
        for node in self._active() if among is None else among:
            with contextlib.suppress(KvError, ValueError):  # It is starting, exiting or removed.
                status = self.status(node, timeout=0)
                durable = replies.mapping(status.fields["raft"])["durable_index"]
                progress[node] = Progress(
                    status.is_leader, status.term, status.applied_index, status.last_index, durable
                )
        return progress

    def _active(self) -> list[int]:
        processes = dict(self._processes)
        return [node for node, each in processes.items() if each.running and not each.paused]

    def _with_majority(self) -> list[int]:
        """Returns the nodes that can exchange messages with a majority, counting themselves."""
        active = self._active()

        def reached_by(node: int) -> int:
            return sum(not {(node, other), (other, node)} & self._cut_links for other in active)

        return [node for node in active if reached_by(node) > len(self.ids) // 2]

    def _address(self, node: int) -> Address:
        if node not in self.ids:
            raise ValueError(f"there is no node {node}: the IDs are {format_list(self.ids)}")
        if node not in self._addresses:
            raise ValueError("the cluster was not started: use a with statement or call start()")
        return self._addresses[node]

    def _process(self, node: int) -> Process:
        self._check_caller()
        self._address(node)
        return self._processes[node]

    def _probe(self, node: int) -> redis.Redis:
        """Returns the client for queries. Its minimal handshake keeps the node's metrics clean."""
        if node in self._probes:
            return self._probes[node]
        client = self.node_client(
            node,
            socket_timeout=_ATTEMPT_SECONDS,
            socket_connect_timeout=_ATTEMPT_SECONDS,
            protocol=3,
            driver_info=NO_DRIVER_INFO,
            maint_notifications_config=MaintNotificationsConfig(enabled=False),
        )
        return self._probes.setdefault(node, client)

    def _query(
        self,
        node: int,
        *commands: list[str],
        timeout: float = WAIT_SECONDS,
        attempt_timeout: float = _ATTEMPT_SECONDS,
    ) -> Any:
        """Returns the raw reply to the last command. Requires: the commands do not write."""

        def attempt() -> list[Any]:
            try:
                return self._send(node, commands, attempt_timeout)
            except KvError as error:
                self._query_errors[node] = str(error)
                raise

        what = f"waiting for the reply to {commands[-1][0]}"
        try:
            *_, reply = wait_until(attempt, what, timeout=timeout, retry_on=_NoReplyError)
        except Timeout as error:
            raise Unavailable(str(error)) from error.__cause__
        self._query_errors.pop(node, None)
        return reply

    def _send(self, node: int, commands: Iterable[list[str]], timeout: float) -> list[Any]:
        """Sends the commands once over one connection, and returns their raw replies."""
        pool, results = self._probe(node).connection_pool, []
        process = self._processes.get(node)  # None while another thread adds or removes the node.
        if process is not None and process.paused and process.running:
            raise Unavailable(f"node {node} is paused")
        try:
            connection = pool.get_connection()
            try:
                for command in commands:
                    connection.send_command(*command)
                    results.append(read_response(connection, timeout))
            finally:
                pool.release(connection)
        except redis.ResponseError as error:
            raise from_reply(ErrorReply.from_exception(error)) from error
        except redis.RedisError as error:
            if process is None or not process.running:
                raise Unavailable(f"node {node} is not running: {error}") from error
            is_silent = isinstance(error, redis.ConnectionError | redis.TimeoutError)
            if is_silent and not isinstance(error, redis.AuthenticationError):
                raise _NoReplyError(f"node {node}: {error}") from error
            raise Unavailable(f"node {node}: {error}") from error
        return results

    def _failures(self) -> list[str]:
        current = [process.failure for process in dict(self._processes).values()]
        return [*self._past_failures, *filter(None, current)]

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
