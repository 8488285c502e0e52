"""Starting, stopping and pausing the nodes of a local cluster."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from kvcluster.client.directory import Address
from kvcluster.process.node import NodeProcess, connected_node
from kvcluster.process.timeline import Event
from kvcluster.testing.cluster_url import ClusterUrl
from kvcluster.testing.disk_faults import DiskFaults
from kvcluster.testing.guard import Guard
from kvcluster.testing.waiting import WAIT_SECONDS


class ClusterProcesses(ClusterUrl):
    """The process faults of `LocalCluster`."""

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._disks: dict[int, DiskFaults] = {}
        self._guard: Guard | None = None
        self._launch_lock = threading.Lock()

    def kill(self, node: int) -> None:
        """Kills the node with SIGKILL."""
        process = self._process(node)
        self._record(node, "killed", f"node {node} killed with SIGKILL")
        process.kill()
        self._after_exit(node)

    def kill_all(self) -> None:
        """Kills all nodes at once with SIGKILL. Unlike in a power failure, page caches survive."""
        killed = self.running
        for node in killed:
            self._record(node, "killed", f"node {node} killed with SIGKILL")
            self._processes[node].expect_exit(-signal.SIGKILL)
            self._processes[node].send_signal(signal.SIGKILL)
        for node in killed:
            self._processes[node].wait()
            self._after_exit(node)

    def stop(self, node: int) -> int:
        """Stops the node gracefully with SIGTERM and returns its exit code."""
        process = self._process(node)
        self._record(node, "terminated", f"node {node} asked to stop with SIGTERM")
        code = process.terminate(WAIT_SECONDS)
        self._after_exit(node)
        return code

    def pause(self, node: int) -> None:
        """Suspends the node with SIGSTOP. Its connections stay open, except those to `url`."""
        process = self._process(node)
        self._record(node, "paused", f"node {node} paused with SIGSTOP")
        process.pause()
        self._disconnect_lost_nodes()

    def resume(self, node: int) -> None:
        """Resumes a paused node with SIGCONT."""
        process = self._process(node)
        self._record(node, "resumed", f"node {node} resumed with SIGCONT")
        process.resume()
        self._disconnect_lost_nodes()  # The node may complete a majority that excludes others.

    def restart(
        self,
        node: int,
        *,
        bin_dir: str | Path | None = None,
        options: Mapping[str, str | int] | None = None,
    ) -> None:
        """Restarts the node on its data directory, killing it first if it is running.

        Args:
            bin_dir: Directory of the `kvstore` to use from now on, for example another release.
            options: Flags to add or override.
        """
        if self._process(node).running:
            self.kill(node)
        self._remember_failure(node)
        spec = self._specs[node]
        program = spec.program if bin_dir is None else Path(bin_dir) / "kvstore"
        self._specs[node] = replace(spec, program=program, flags={**spec.flags, **(options or {})})
        self._record(node, "restarted", f"node {node} restarted")
        self._launch(node)
        self._disconnect_lost_nodes()  # The node may complete a majority that excludes others.

    def _launch(self, node: int) -> None:
        disk = self._disks.get(node)
        with self._launch_lock:
            pending = disk.pending_exit_codes if disk is not None else set()
            process = NodeProcess(self._specs[node], environment=disk.environment if disk else None)
            process.expected_codes |= pending
            self._processes[node] = process
        if disk is not None:
            disk.on_fatal_fault = process.expect_exit
        if self._guard is not None:
            self._guard.watch(process.pid)

    def _connected_node(self, local: Address, remote: Address) -> int | None:
        # A new node can connect before its process ID is recorded.
        with self._launch_lock:
            processes = dict(self._processes)
        return connected_node(processes, local, remote)

    def _remember_failure(self, node: int) -> None:
        """Keeps the failure of a process that is about to be replaced or forgotten."""
        process = self._processes[node]
        if process not in self._reported and (failure := process.failure):
            self._past_failures.append(failure)

    def _after_exit(self, node: int) -> None:
        if self._guard is not None:
            self._guard.forget(self._processes[node].pid)
        self._disconnect_lost_nodes()

    def _record(self, node: int, name: str, message: str) -> None:
        self._actions.append(Event(time.time(), 0, name, message, {"peer": node}))
