"""Runs all clients through one fault, in a child process with a private network."""

from __future__ import annotations

import itertools
import json
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from kvcluster.errors import Timeout
from kvcluster.testing.waiting import wait_until
from tests.campaigns.outages import latency, majority, redis_proxy
from tests.campaigns.outages.clients import (
    Client,
    Commands,
    Publications,
    environment,
    open_connections,
    read_outputs,
)
from tests.campaigns.outages.service import Service
from tests.harness import HarnessError
from tests.harness.commands import run
from tests.harness.jobs import ledger
from tests.harness.jobs.balancer import Balancer
from tests.harness.jobs.stores import (
    POLL_SECONDS,
    ClusterStore,
    RedisStore,
    SingleRedisStore,
    Store,
    chart_flags,
    wait_for,
)
from tests.harness.processes import in_background

LIMIT_SECONDS = 60
RESULT_FILE = "result.json"
_OUTAGE_SECONDS = 20
# A fault outlasts leader-wait-ms, even if all clients have recovered.
_FAULT_SECONDS_MIN = 15
# Time for lazy connections to open before a fault, and for late effects after it.
_SETTLE_SECONDS = 5
# The chart's preStop hook.
_PRE_STOP_SECONDS = 5
# BullMQ needs up to 90 s to run a stalled job again.
_DRAIN_SECONDS = 100
_MESSAGES_PER_SECOND = 10
_PROXY_RESTARTS = 5
_LASTING_FAULTS = {
    "kill": Store.kill,
    "dead-host": Store.kill_host,
    "freeze": Store.pause,
    "cut-off": Store.partition,
}


@dataclass(frozen=True, slots=True)
class Result:
    """What one client saw.

    Attributes:
        seconds: the time until it worked again, or None if it did not. For a restart, this is the
            longest pause.
        errors: the errors that the application saw, from the first fault on.
        repeated: the numbers that were appended, popped, run or received more than once.
        lost_pops: the elements that left a queue without reaching the application.
        closed: the connections that were open before a fault, and that either side has closed.
        missed: the acknowledged messages that never reached a subscriber.
        failed_reads: the requests in which a read had an error, or a wrong or stale value.
    """

    seconds: float | None
    errors: int = 0
    has_exited: bool = False
    acknowledged: int = 0
    lost: int = 0
    repeated: int = 0
    lost_pops: int = 0
    closed: int = 0
    missed: int = 0
    failed_reads: int = 0


# The seconds of each client, as in `Result`.
_Outages = dict[str, float | None]


def _wait(condition: Callable[[], bool], seconds: float) -> None:
    """Waits until the condition holds, but at most for the given time."""
    with suppress(Timeout):
        wait_until(condition, "the clients", timeout=seconds, interval=POLL_SECONDS)


def _run_for(seconds: float) -> None:
    _wait(lambda: False, seconds)


def _mark(event: str) -> float:
    now = time.monotonic()
    print(f"{now:.2f} {event}")
    return now


def _start_store(stack: ExitStack, setup: str) -> Store:
    if setup == "redis":
        return SingleRedisStore(stack, Path.cwd())
    kind, _, seconds = setup.partition("-")
    if kind == "sentinel":
        return RedisStore(stack, Path.cwd(), down_after_s=int(seconds))
    if kind == "haproxy":
        return RedisStore(
            stack, Path.cwd(), down_after_s=int(seconds), max_lag_s=redis_proxy.MAX_LAG_SECONDS
        )
    return ClusterStore(stack, Path.cwd(), () if setup == "direct" else chart_flags())


class _Trial:
    """A store and its clients. All connections start on `node`, which is the primary."""

    def __init__(self, stack: ExitStack, setup: str) -> None:
        self.store = _start_store(stack, setup)
        self.node = wait_for(self.store.healthy_primary, "the store to start")
        run("ip", "link", "set", "lo", "up")  # For Socket.IO's own client.
        self._hosts = list(self.store.hosts.values())
        self._setup = setup
        self._service: Service | None = None
        self._proxy: Balancer | None = None
        self._clients: dict[str, Client] = {}
        self._published = Publications()
        self._failed_node: int | None = None
        self._connections: set[tuple[str, str]] = set()
        if setup == "proxy":
            self._proxy, self._hosts = Balancer(stack, self.store), [Balancer.HOST]
        elif setup.startswith("haproxy"):
            self._proxy, self._hosts = redis_proxy.RedisProxy(stack, self.store), [Balancer.HOST]
        elif setup == "direct":
            self._hosts = [self.store.hosts[self.node]]
        elif isinstance(self.store, ClusterStore):
            self._service, self._hosts = Service(stack, self.store, {self.node}), [Service.HOST]
        self._lead()

    def run(
        self, stack: ExitStack, fault: str, commands: Commands, pause: float
    ) -> dict[str, Result]:
        env = environment(self._hosts, has_timeouts=self._setup == "timeouts")
        for name, roles in commands.items():
            self._clients[name] = Client(stack, Path(name), roles, env, self._published)
        clients = self._clients.values()
        writers = [partial(each.write, pause) for each in clients if "write" in each.processes]
        with in_background(self._publish, partial(read_outputs, clients), *writers):
            wait_for(
                lambda: all(each.history.done or each.has_exited for each in clients), "the clients"
            )
            if failed := [name for name, each in self._clients.items() if each.has_exited]:
                raise HarnessError(f"{', '.join(failed)} did not start")
            _run_for(_SETTLE_SECONDS)
            wait_for(self._lead, "the clients' node to lead")
            self._select(self.store.hosts)
            self._connections = open_connections(self._clients)
            start = time.monotonic()
            if self._setup == "direct":
                outages = self._lose_majority(fault)
            elif fault == "stop":
                outages = self._measure_restarts(self._each_proxy_restart())
            elif fault == "restart":
                outages = self._measure_restarts(self._each_node_restart())
            else:
                outages = self._fail(fault)
            _run_for(_SETTLE_SECONDS)
            # A client must also survive the return of the node.
            recovered = [name for name, seconds in outages.items() if seconds is not None]
            for name in self._await_clients(time.monotonic(), recovered):
                outages[name] = None
            closed = Counter(
                name for name, _ in self._connections - open_connections(self._clients)
            )
        _wait(self._have_all_messages, _SETTLE_SECONDS)
        exited = {name for name, client in self._clients.items() if client.has_exited}
        tallies = self._drain([name for name, seconds in outages.items() if seconds is None])
        results = {}
        for name, client in self._clients.items():
            tally, remaining = tallies[name], self._read_list(client.queue_key)
            results[name] = Result(
                outages[name],
                errors=sum(each >= start for each in client.history.errors),
                has_exited=name in exited,
                acknowledged=tally.acknowledged,
                lost=len(tally.never_ran),
                repeated=(
                    tally.ran_again + client.queue.repeated(remaining) + client.repeated_messages
                ),
                lost_pops=client.queue.lost_pops(remaining, tally.never_ran),
                closed=closed[name],
                missed=client.missed_messages,
                failed_reads=client.failed_reads,
            )
        return results

    def _have_all_messages(self) -> bool:
        for client in self._clients.values():
            client.read_output()
        return not any(client.missed_messages for client in self._clients.values())

    def _read_list(self, key: str) -> list[int]:
        primary = wait_for(self.store.healthy_primary, "a primary")

        def read() -> tuple[list[str]] | None:
            elements = self.store.query(primary, "LRANGE", key, "0", "-1")
            return None if elements is None else (elements,)  # An empty list also ends the wait.

        return list(map(int, wait_for(read, key)[0]))

    def _lead(self) -> bool:
        """Makes the clients' node the leader. Returns false if the proxy has left it meanwhile."""
        if self._setup == "proxy" and self._proxy:  # On a busy machine, it can leave a slow node.
            self.node = self._proxy.current_node()
        if isinstance(self.store, ClusterStore):
            self.store.make_primary(self.node)
        return not self._proxy or self._proxy.current_node() == self.node

    def _select(self, nodes: Iterable[int]) -> None:
        if self._service is not None:
            self._service.select(set(nodes))

    def _publish(self, stop: threading.Event) -> None:
        """Publishes directly on each node that has not failed."""
        for number in itertools.count(1):
            if stop.wait(1 / _MESSAGES_PER_SECOND):
                return
            nodes = [node for node in self.store.hosts if node != self._failed_node] or [self.node]
            self._published.sent[number] = time.monotonic()
            reply = self.store.query(nodes[number % len(nodes)], "PUBLISH", "news", str(number))
            if reply is not None:
                self._published.acknowledged.add(number)

    def _await_clients(self, since: float, names: Iterable[str]) -> list[str]:
        """Returns the clients that have not worked again within the limit."""

        def failed() -> list[str]:
            return [name for name in names if self._clients[name].history.back_at(since) is None]

        _wait(lambda: not failed(), since + LIMIT_SECONDS - time.monotonic())
        return failed()

    def _fail(self, fault: str) -> _Outages:
        if fault in _LASTING_FAULTS:
            self._failed_node = self.node
            _run_for(2 / _MESSAGES_PER_SECOND)  # The publisher leaves the node.
        start = _mark(f"{fault} at node {self.node}")
        if fault in _LASTING_FAULTS:
            _LASTING_FAULTS[fault](self.store, self.node)
        else:
            for node in self.store.hosts.keys() - {self.node} or {self.node}:
                self.store.kill(node)
            _run_for(_OUTAGE_SECONDS)
            self.store.recover()
        since = _mark("only later requests count")
        clock_start = start if fault in _LASTING_FAULTS else since
        _run_for(_FAULT_SECONDS_MIN)
        self._await_clients(since, self._clients)
        outages: _Outages = {}
        for name, client in self._clients.items():
            back = client.history.back_at(since)
            outages[name] = None if back is None else back - clock_start
        _mark("the fault ends")
        self.store.recover()
        wait_for(self.store.healthy_primary, "the store to recover")
        self._failed_node = None
        return outages

    def _lose_majority(self, fault: str) -> _Outages:
        """Runs outages of each length in turn. A client's longest time after them counts."""
        assert isinstance(self.store, ClusterStore)
        longest = dict.fromkeys(self._clients, 0.0)
        for seconds in majority.SECONDS:
            with majority.lost(self.store, self.node, fault, seconds):
                _run_for(seconds)
            since = _mark("the fault ends")
            self._await_clients(since, longest)
            longest = {
                name: max(earlier, back - since)
                for name, earlier in longest.items()
                if (back := self._clients[name].history.back_at(since)) is not None
            }
        return {name: longest.get(name) for name in self._clients}

    def _each_node_restart(self) -> Iterator[None]:
        """Restarts each node. The proxy's current node is next, unless it has been restarted."""
        remaining = set(self.store.hosts)
        while remaining:
            used = self._proxy.current_node() if self._proxy else self.node
            remaining.remove(node := used if used in remaining else min(remaining))
            self._failed_node = node
            self._select(self.store.hosts.keys() - {node})
            _run_for(_PRE_STOP_SECONDS)
            self._connections |= open_connections(self._clients)
            _mark(f"restarting node {node}")
            self.store.process(node).restart(f"node {node}")
            wait_for(self.store.healthy_primary, f"node {node} to rejoin")
            self._select(self.store.hosts)
            yield

    def _each_proxy_restart(self) -> Iterator[None]:
        assert self._proxy is not None
        for _ in range(_PROXY_RESTARTS):
            _mark("restarting the proxy")
            self._proxy.process.restart("the proxy")
            yield

    def _measure_restarts(self, restarts: Iterable[None]) -> _Outages:
        """`restarts` runs each restart in turn, and yields after it."""
        start = time.monotonic()
        failed = set[str]()
        for _ in restarts:
            _run_for(_SETTLE_SECONDS)
            failed.update(self._await_clients(time.monotonic(), self._clients.keys() - failed))
        return {
            name: None if name in failed else client.history.longest_pause(start)
            for name, client in self._clients.items()
        }

    def _drain(self, failed: Iterable[str]) -> dict[str, ledger.Tally]:
        """Returns the tallies once all jobs have run, or no more of them run."""
        for name in failed:  # The backlog of a worker that hangs must not count as lost.
            if worker := self._clients[name].processes.get("work"):
                worker.kill()
                worker.ensure_running()
        for client in self._clients.values():
            if client.is_writer:
                numbers = self._read_list(client.list_key)
                (client.folder / ledger.FILE).write_text("".join(f"{each}\n" for each in numbers))

        def tallies() -> dict[str, ledger.Tally]:
            return {
                name: ledger.tally(each.folder, set() if each.is_subscriber else each.acknowledged)
                for name, each in self._clients.items()
            }

        previous = None
        while (pending := ledger.total_lost(tallies())) != previous:
            _wait(lambda: not ledger.total_lost(tallies()), _DRAIN_SECONDS)
            previous = pending
        return tallies()


def _main(setup: str, fault: str, commands: str, pause: str) -> None:
    result: object
    with ExitStack() as stack:
        trial = _Trial(stack, setup)
        if fault == "latency":
            result = latency.measure(trial.store.hosts[trial.node], Balancer.HOST)
        else:
            result = trial.run(stack, fault, json.loads(commands), float(pause))
    Path(RESULT_FILE).write_text(json.dumps(result, default=asdict))


if __name__ == "__main__":
    _main(*sys.argv[1:])
