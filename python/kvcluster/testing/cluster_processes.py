"""Starting, stopping and pausing the nodes of a cluster."""

from __future__ import annotations

from abc import abstractmethod

from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.waiting import WAIT_SECONDS


class ClusterProcesses(ClusterView):
    """The process faults of a cluster."""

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
            self._nodes.processes[node].send_kill()
        for node in killed:
            self._nodes.processes[node].wait()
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

    def restart(self, node: int) -> None:
        """Restarts the node on its data, killing it first if it is running."""
        if self._process(node).running:
            self.kill(node)
        self._nodes.remember_failure(node)
        self._record(node, "restarted", f"node {node} restarted")
        self._launch(node)
        self._disconnect_lost_nodes()  # The node may complete a majority that excludes others.

    @abstractmethod
    def _launch(self, node: int) -> None:
        """Starts a process, and enters it in `_nodes`."""

    @abstractmethod
    def _disconnect_lost_nodes(self) -> None: ...

    def _after_exit(self, node: int) -> None:
        self._disconnect_lost_nodes()
