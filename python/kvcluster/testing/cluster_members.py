"""Adding nodes to a cluster and removing them."""

from __future__ import annotations

from abc import abstractmethod

from kvcluster.client import replies
from kvcluster.errors import Unavailable
from kvcluster.testing.cluster_processes import ClusterProcesses
from kvcluster.testing.waiting import WAIT_SECONDS


class ClusterMembers(ClusterProcesses):
    """The membership changes of a cluster."""

    def add_node(self, *, replaces: int | None = None, timeout: float = WAIT_SECONDS) -> int:
        """Starts a new node, waits until it is a voter and returns its ID.

        Args:
            replaces: Member to remove once the new node has caught up.

        Raises:
            ValueError: The cluster uses network namespaces, or is simulated and has had 7 nodes.
            Timeout: The node is not a voter yet. It keeps trying to join.
        """
        node = self.start_joining(replaces=replaces)
        self.wait_for(
            lambda: self.membership_changed(joined=node, left=replaces),
            what=f"waiting for node {node} to become a voter",
            timeout=timeout,
        )
        self._wait_for_commit(timeout)
        if replaces is not None:
            self.wait_for_removal(replaces, timeout=timeout)
        return node

    def start_joining(self, *, replaces: int | None = None) -> int:
        """Like `add_node`, but returns immediately. Poll `membership_changed` for completion."""
        node = max(self._nodes.addresses) + 1  # A removed node keeps its directory.
        self._plan_joining(node, replaces)
        self.ids.append(node)
        self._record(node, "added", f"node {node} joins")
        self._launch(node)
        return node

    def remove_node(self, node: int, *, timeout: float = WAIT_SECONDS) -> None:
        """Removes the node from the cluster and waits for it to exit. Raises like `wait_for`."""
        self._process(node)
        self._record(node, "removed", f"removal of node {node} requested")
        with self.client(timeout=timeout) as client:
            client.execute_command("KV.MEMBER", "REMOVE", node)
        self.wait_for(
            lambda: self.membership_changed(left=node),
            what=f"waiting for the removal of node {node}",
            timeout=timeout,
        )
        self._wait_for_commit(timeout)
        self.wait_for_removal(node, timeout=timeout)

    def _wait_for_commit(self, timeout: float) -> None:
        """A leader lists a configuration before it commits, and refuses changes until then."""
        last = max((each.last_index for each in self.statuses().values()), default=0)
        self.wait_for(
            lambda: any(
                each.is_leader and each.commit_index >= min(last, each.last_index)
                for each in self.statuses(timeout=0).values()
            ),
            what="waiting for the membership change to commit",
            timeout=timeout,
        )

    def membership_changed(self, *, joined: int | None = None, left: int | None = None) -> bool:
        """Returns whether a leader lists `joined` as a voter and no longer lists `left`."""
        if (leader := self.leader()) is None:
            return False
        try:
            reply = self._queries.ask(leader, ["KV.MEMBER", "LIST"], timeout=0)
        except Unavailable:
            return False
        roles = {member.id: member.role for member in replies.members(reply)}
        return (joined is None or roles.get(joined) == "voter") and left not in roles

    def wait_for_removal(self, node: int, *, timeout: float = WAIT_SECONDS) -> None:
        """Waits for a removed member to exit and drops it from `ids`. Raises like `wait_for`."""
        process = self._process(node)
        what = f"waiting for node {node} to exit"
        self.wait_for(lambda: not process.running, what=what, timeout=timeout)
        self.discard_node(node)

    def discard_node(self, node: int) -> None:
        """Kills a node that is not a member, if it still runs, and drops it from `ids`."""
        if self._process(node).running:
            self.kill(node)
        else:
            self._after_exit(node)
        self._nodes.remember_failure(node)
        self.ids.remove(node)
        del self._nodes.processes[node]

    @abstractmethod
    def _plan_joining(self, node: int, replaces: int | None) -> None:
        """Prepares a node that joins the running nodes, and enters its address in `_nodes`."""
