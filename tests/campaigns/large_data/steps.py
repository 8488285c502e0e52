"""The steps of the campaign. Only the main thread controls and samples the nodes."""

import shutil
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

from kvcluster.errors import KvError
from kvcluster.testing.waiting import wait_until
from tests.campaigns.large_data.clients import CLIENTS, Clients
from tests.campaigns.large_data.containers import ContainedCluster, Containers
from tests.campaigns.large_data.model import VALUE_BYTES, Model
from tests.campaigns.large_data.report import Step, Usage
from tests.harness import HarnessError
from tests.harness.commands import KVCLUSTER
from tests.harness.processes import Process, in_background
from tests.harness.resp import Connection

T = TypeVar("T")
_NODES = 3
_SAMPLE_SECONDS = 0.2
_PROGRESS_SECONDS = 10
_CALIBRATION_CHECKPOINTS = 3


@dataclass(frozen=True)
class Options:
    data_mb: int
    memory_mib: int
    seconds: int
    timeout: int
    seed: int
    output: Path


class Campaign:
    def __init__(self, options: Options, containers: Containers, directory: Path) -> None:
        self.steps: list[Step] = []
        self.clients = Clients(Model(options.data_mb * 10**6 // VALUE_BYTES, time.time()))
        self.sustained_rate = 0.0
        self._options, self._containers = options, containers
        self._data, self._backup = directory / "nodes", directory / "data.kvbackup"
        self._cluster = ContainedCluster(_NODES, containers, self._data, options.output)
        self._backup_times = (0.0, 0.0)
        self._killed: set[int] = set()
        self._term = self._oom_kills = 0
        self._began = self._reported = 0.0

    def run(self) -> None:
        """Runs the steps. They continue after a failure, unless they lack their data or rate."""
        clients, seed = self.clients, self._options.seed
        with self._cluster:
            self._on_start()
            clients.last_write = time.time()
            with self._step("Load in key order"):
                self._run_tasks("the load", clients.load)
            if clients.step.operations < clients.model.keys:
                return
            with in_background(*(partial(clients.read_and_write, n, seed) for n in range(CLIENTS))):
                with self._step("Find the sustained rate"):
                    self._calibrate()
                if not self.sustained_rate:
                    return
                clients.rate = self.sustained_rate / 2
                self._run_under_load()
            with self._step("Verify all keys", writes=False):
                self._verify(None)
                self._compare_checksums()
        shutil.rmtree(self._data)
        self._restore()

    def _run_under_load(self) -> None:
        cluster, clients = self._cluster, self.clients
        with self._step("Run at half of that rate"):
            self._wait(lambda: time.time() - self._began >= self._options.seconds, "the clients")
            self._catch_up()
        with self._step("Kill the leader", kills_leader=True):
            self._kill(self._leader())
            self._leader()
            elected = time.time()
            self._wait(lambda: clients.last_write > elected, "a write")
        with self._step("Restart it"):
            while self._killed:
                cluster.restart(self._killed.pop())
            self._catch_up()
        with self._step("Replace a follower"):
            self._replace_follower()
        with self._step("Take a backup"):
            self._run_command("backup", self._backup, "--nodes", ",".join(cluster.nodes))
            self._backup_times = (self._began, time.time())
        with self._step("Delete half of the keys"):
            self._run_tasks("the deletion", clients.delete_half)
            self._catch_up()
            # The last deletes reach the file later, and may then start a compaction.
            self._wait_for_checkpoints(self._leader(), 1)

    def _on_start(self) -> None:
        cluster = self._cluster
        leader = cluster.wait_for_leader()
        self._term = cluster.status(leader).term
        self._killed.clear()
        cluster.find_event_loops()
        self._spread_clients(leader)
        with Connection(cluster.port(leader)) as connection:
            budget = int(connection.call(["CONFIG", "GET", "memory-bytes"])[1])
        if budget > self._containers.limit_bytes // 2:
            raise HarnessError(f"the node ignores its memory limit: memory-bytes is {budget}")

    def _calibrate(self) -> None:
        """Measures whole checkpoint cycles, because an empty memtable accepts a higher rate."""
        step, leader = self.clients.step, self._leader()
        self._wait_for_checkpoints(leader, 2)  # The first one may still belong to the load.
        began, before = time.time(), step.operations
        self._wait_for_checkpoints(leader, _CALIBRATION_CHECKPOINTS)
        while time.time() - began < self._options.seconds:
            self._wait_for_checkpoints(leader, 1)
        self.sustained_rate = (step.operations - before) / (time.time() - began)
        if not self.sustained_rate:
            raise HarnessError("no operation succeeded")

    def _replace_follower(self) -> None:
        cluster = self._cluster
        old = max(set(cluster.ids) - {self._leader()})
        self._kill(old)
        shutil.rmtree(cluster.data_dir(old))
        new = cluster.start_joining(replaces=old)
        self._wait(lambda: cluster.membership_changed(joined=new, left=old), "the new voter")
        cluster.wait_for_removal(old)
        self._catch_up()

    def _verify(self, as_of: tuple[float, float] | None) -> None:
        batches = list(self.clients.batches())
        tasks = (partial(self.clients.verify, n, batches[n::_NODES], as_of) for n in range(_NODES))
        self._run_tasks("the verification", *tasks)

    def _compare_checksums(self) -> None:
        def compare() -> bool:
            sums = {node: self._cluster.hash(node) for node in self._nodes()}
            if len({each.index for each in sums.values()}) > 1:
                return False
            if len(set(sums.values())) > 1:
                self.clients.step.fail("different checksums", str(sums))
            return True

        self._wait(compare, "checksums at one index")
        # A node that finds a difference repairs itself, after which the checksums agree.
        # A new node logs its first copy as a repair too, but not as a warning.
        for event in self._cluster.timeline():
            if event.name in ("diverged", "repair") and event.fields["level"] != "info":
                self.clients.step.fail("repair", f"node {event.node}: {event.message}")

    def _restore(self) -> None:
        logs = self._options.output / "restored"
        self._cluster = ContainedCluster(1, self._containers, self._data, logs)
        self._killed = {1}
        with ExitStack() as stack:
            with self._step("Restore on one node", writes=False):
                self._run_command("restore", self._backup, "--data-dir", self._data / "node-1")
                stack.callback(self._cluster.start(timeout=self._options.timeout).close)
                self._on_start()
            if self._nodes():
                with self._step("Verify the restored keys", writes=False):
                    self._verify(self._backup_times)

    @contextmanager
    def _step(
        self, name: str, *, writes: bool = True, kills_leader: bool = False
    ) -> Iterator[None]:
        """Measures a block, and records its error as a failure."""
        print(name, flush=True)
        step = self.clients.step = Step(name, kills_leader)
        self.steps.append(step)
        self._began = self._reported = time.time()
        try:
            yield
            self._sample()
        except (HarnessError, KvError) as error:
            step.fail("unfinished", str(error))
        finally:
            step.seconds = time.time() - self._began
        if writes:
            step.record_gap(time.time() - self.clients.last_write)
        term = max([self._term, *(each.term for each in self._cluster.statuses().values())])
        step.elections, self._term = term - self._term, term
        step.oom_kills = self._containers.oom_kills() - self._oom_kills
        self._oom_kills += step.oom_kills
        self._print_progress()
        for failure in step.failures():
            print(f"  FAIL: {failure}", flush=True)

    def _wait(self, condition: Callable[[], T | None], what: str) -> T:
        def poll() -> T | None:
            self._sample()
            return condition()

        timeout = self._options.timeout
        return wait_until(poll, what, timeout=timeout, interval=_SAMPLE_SECONDS, retry_on=KvError)

    def _sample(self) -> None:
        cluster, step = self._cluster, self.clients.step
        for node in self._nodes():
            if (code := cluster.exit_code(node)) is not None:
                step.fail("unexpected exit", f"node {node} exited with code {code}")
                print(f"  restarting node {node} after exit code {code}", flush=True)
                cluster.restart(node)
            cluster.sample(node, step.nodes.setdefault(node, Usage()))
        step.seconds = time.time() - self._began
        if time.time() - self._reported >= _PROGRESS_SECONDS:
            self._print_progress()

    def _print_progress(self) -> None:
        step, self._reported = self.clients.step, time.time()
        figures = step.client_figures() | step.node_figures()
        if step.deleted:
            figures["Deleted"] = f"{step.deleted:,}"
        print("  " + "; ".join(f"{name}: {text}" for name, text in figures.items()), flush=True)

    def _nodes(self) -> list[int]:
        return [node for node in self._cluster.ids if node not in self._killed]

    def _leader(self) -> int:
        return self._wait(self._cluster.leader, "a leader")

    def _spread_clients(self, leader: int | None = None) -> None:
        """The leader comes first, and so receives the load and the deletion."""
        nodes = sorted(self._nodes(), key=lambda node: node != leader)
        self.clients.ports = [self._cluster.port(node) for node in nodes]

    def _kill(self, node: int) -> None:
        self._cluster.kill(node)
        self._killed.add(node)
        self._spread_clients()

    def _catch_up(self) -> None:
        """Waits until every node serves and has applied the entries that are committed now."""
        cluster, leader = self._cluster, self._leader()
        index = self._wait(
            lambda: cluster.status(leader, timeout=0), "the leader's status"
        ).commit_index
        self._wait(
            lambda: all(
                status.ready and status.applied_index >= index
                for status in (cluster.status(node, timeout=0) for node in self._nodes())
            ),
            "all nodes to catch up",
        )
        cluster.find_event_loops()
        self._spread_clients(leader)

    def _wait_for_checkpoints(self, node: int, count: int) -> None:
        indexes = set()

        def finished() -> bool:
            indexes.add(self._cluster.info(node).get("checkpoint_index"))
            return len(indexes) > count

        self._wait(finished, f"checkpoints of node {node}")

    def _run_tasks(self, what: str, *tasks: Callable[[threading.Event], None]) -> None:
        with in_background(*tasks) as futures:
            self._wait(lambda: all(future.done() for future in futures), what)

    def _run_command(self, name: str, *arguments: object) -> None:
        """Runs `kvcluster` with as little memory as a node."""
        log = self._options.output / f"{name}.log"
        log.unlink(missing_ok=True)
        command = (*self._containers.prefix(name), *KVCLUSTER, name, *arguments)
        with Process(*command, log=log) as process:
            self._wait(lambda: process.exit_code is not None, f"the {name}")
            if code := process.exit_code:
                raise HarnessError(f"{name} exited with code {code}: {log.read_text()[-500:]}")
