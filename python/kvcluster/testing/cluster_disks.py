"""The faults of a cluster's disks."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Mapping

from kvcluster.testing.cluster_parts import Disk
from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.disk_faults import DiskCounters, Operation, When


class ClusterDisks(ClusterView):
    """The disk faults of a cluster. All methods raise `ValueError` with `faults=False`.

    A `file` is a pattern for the base names of the affected files, as in `DiskFaults`.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._disks: Mapping[int, Disk] = {}
        self._injected_before_full: dict[int, int] = {}

    def slow_disk(self, node: int, ms: float) -> None:
        """Adds `ms` to each of the node's syncs."""
        if ms < 0:
            raise ValueError("a delay must not be negative")
        self._disk(node).slow(sync_ms=ms)
        self._record(node, "slow_disk", f"each sync of node {node} takes {ms} ms longer")

    def hang_disk(self, node: int) -> None:
        """Blocks the node's syncs until `heal_disk`. A leader then steps down."""
        self._disk(node).hang()
        self._record(node, "hung_disk", f"syncs of node {node} hang")

    def fill_disk(self, node: int, *, free_bytes: int = 0) -> None:
        """Leaves `free_bytes` free on the node's disk.

        The node refuses writes that grow the data. If it runs out of space, it exits with code 5.
        """
        if free_bytes < 0:
            raise ValueError("free_bytes must not be negative")
        self._injected_before_full.setdefault(node, self.disk_counters(node).injected)
        self._disk(node).fill(free_bytes=free_bytes)
        self._record(node, "full_disk", f"disk of node {node} has {free_bytes} bytes free")

    def free_disk(self, node: int) -> None:
        """Reverts `fill_disk`, and restarts the node if it has run out of space meanwhile."""
        self._disk(node).free()
        self._record(node, "freed_disk", f"disk of node {node} is no longer full")
        # A node that is still running after a failed write may be about to exit.
        injected = self.disk_counters(node).injected
        if injected > self._injected_before_full.pop(node, injected):
            self.restart(node)

    def break_disk(
        self, node: int, *, operations: Operation = Operation.SYNC, file: str = "*"
    ) -> None:
        """Fails the node's next matching operation with EIO. The node exits and needs `restart`."""
        self._disk(node).fail(operations, file=file)
        self._record(node, "broken_disk", f"next {operations.name} of node {node} fails with EIO")

    def heal_disk(self, node: int) -> None:
        """Clears the node's active and pending disk faults."""
        self._disk(node).heal()
        self._record(node, "healed_disk", f"disk of node {node} healed")

    def crash_at(
        self,
        node: int,
        number: int,
        *,
        operations: Operation = Operation.ANY,
        file: str = "*",
        when: When = When.BEFORE,
    ) -> None:
        """Kills the node before, during or after its `number`th matching operation from now."""
        self._disk(node).kill_at(number, kinds=operations, file=file, when=when)
        self._record(
            node,
            "crash_planned",
            f"node {node} will crash at disk operation {number} ({when.name})",
        )

    def disk_counters(self, node: int) -> DiskCounters:
        """Returns the node's disk operation counts since the cluster started."""
        return self._disk(node).counters()

    @abstractmethod
    def restart(self, node: int) -> None: ...

    def _disk(self, node: int) -> Disk:
        self._check_caller()
        self._nodes.address(node)
        return self._disks[node]
