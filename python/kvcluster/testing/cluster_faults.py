"""Network and disk fault injection for a cluster."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Mapping, Sequence

from kvcluster.testing.cluster_parts import Disk, Link, Links
from kvcluster.testing.cluster_processes import ClusterProcesses
from kvcluster.testing.disk_faults import DiskCounters, Operation, When
from kvcluster.testing.link_faults import LinkQuality
from kvcluster.text.wording import format_list, nodes


class ClusterFaults(ClusterProcesses):
    """The network and disk faults of a cluster.

    A link is a `(source, target)` pair of node IDs, and `links=None` selects all links. Link faults
    do not affect direct client connections. All methods raise `ValueError` with `faults=False`.
    A `file` is a pattern for the base names of the affected files, as in `DiskFaults`.

    >>> cluster.partition([1], [2, 3])  # doctest: +SKIP
    >>> cluster.slow_disk(2, ms=50)  # doctest: +SKIP
    >>> cluster.heal()  # doctest: +SKIP
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._disks: Mapping[int, Disk] = {}
        self._injected_before_full: dict[int, int] = {}
        self._disk_faults_error = "start the cluster with faults=True"

    def partition(self, *groups: Iterable[int]) -> None:
        """Silently drops all traffic between the groups, in addition to earlier cuts.

        The nodes that are not listed form one more group. A call without groups cuts every link.
        """
        parts = [sorted(group) for group in groups] or [[node] for node in self.ids]
        grouped = [node for part in parts for node in part]
        if len(set(grouped)) < len(grouped) or not set(grouped) <= set(self.ids):
            raise ValueError(
                f"invalid partition {_format_groups(parts)}: "
                f"list each of {nodes(self.ids)} at most once"
            )
        parts = [part for part in (*parts, sorted(set(self.ids) - set(grouped))) if part]
        if len(parts) == 1 and len(self.ids) > 1:
            raise ValueError(f"invalid partition {_format_groups(parts)}: it needs two groups")
        intact = {link for part in parts for link in itertools.permutations(part, 2)}
        self._cut(set(itertools.permutations(self.ids, 2)) - intact)
        self._record(0, "partitioned", f"network partitioned: {_format_groups(parts)}")

    def isolate(self, node: int) -> None:
        """Silently drops all traffic between this node and the others."""
        self.partition([node])

    def cut(self, source: int, target: int) -> None:
        """Drops traffic from `source` to `target`. The opposite direction still works."""
        self._cut({(source, target)})
        self._record(0, "cut", f"link cut from node {source} to node {target}")

    def ring(self, order: Sequence[int] | None = None) -> None:
        """Cuts links so that each node receives from a different majority.

        A node's majority is itself and its successors in `order`. With three nodes no link works
        in both directions, so no leader can be elected.
        """
        ring = list(self.ids if order is None else order)
        self._check_links(itertools.permutations(ring, 2))
        majority = len(ring) // 2 + 1
        intact = {
            (ring[(position + step) % len(ring)], node)
            for position, node in enumerate(ring)
            for step in range(majority)
        }
        self._cut(set(itertools.permutations(ring, 2)) - intact)
        self._record(0, "ring", f"network cut into a ring of {nodes(ring)}")

    def delay(
        self, ms: float, jitter_ms: float = 0, *, links: Iterable[Link] | None = None
    ) -> None:
        """Delays traffic by `ms` plus up to `jitter_ms`, preserving order."""
        self.degrade(LinkQuality(delay_ms=ms, jitter_ms=jitter_ms), links=links)

    def drop(self, ratio: float, *, links: Iterable[Link] | None = None) -> None:
        """Resets the connection with probability `ratio` for each forwarded chunk.

        TCP retransmits lost packets, so a node sees packet loss only as delay, silence or a reset.
        """
        self.degrade(LinkQuality(drop_ratio=ratio), links=links)

    def corrupt(self, ratio: float, *, links: Iterable[Link] | None = None) -> None:
        """Flips one bit with probability `ratio` in each forwarded chunk."""
        self.degrade(LinkQuality(corrupt_ratio=ratio), links=links)

    def bandwidth(self, bytes_per_second: float, *, links: Iterable[Link] | None = None) -> None:
        """Limits the throughput of each link."""
        self.degrade(LinkQuality(bytes_per_second=bytes_per_second), links=links)

    def degrade(self, quality: LinkQuality, *, links: Iterable[Link] | None = None) -> None:
        """Applies a combination of link faults, replacing the previous quality of these links."""
        selected = None if links is None else list(links)
        self._check_links(selected or ())
        self._peer_links().degrade(quality, selected)
        pairs = [f"{source} to {target}" for source, target in selected or ()]
        scope = "all links" if selected is None else f"links {format_list(pairs)}"
        self._record(0, "degraded", f"{scope}: {quality}")

    def heal_links(self) -> None:
        """Clears the faults of all links."""
        self._peer_links().heal()
        self._cut_links = frozenset()
        self._record(0, "healed_links", "network healed")

    def heal(self) -> None:
        """Clears all active and pending faults. Does not restart or resume nodes."""
        self._require_faults().heal()
        self._cut_links = frozenset()
        self._command_faults.clear()
        if self._proxy is not None:
            self._proxy.heal()
        for disk in self._disks.values():
            disk.heal()
        self._record(0, "healed", "network and disks healed")

    def recover(self) -> None:
        """Clears all faults, resumes or restarts each node and waits for convergence.

        Tests that share a cluster call it between them. It first calls `check_faults`, and raises
        like `wait_for`.
        """
        self.check_faults()
        self._injected_before_full.clear()
        if self._links is not None:
            self.heal()
        for node in self.ids:
            process = self._process(node)
            # A node may be about to exit after a disk fault.
            if not process.running or process.expected_codes != {0}:
                self.restart(node)
            elif process.paused:
                self.resume(node)
        self.wait_for_leader()
        self.wait_for_convergence()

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

    def _cut(self, links: set[Link]) -> None:
        self._check_links(links)
        self._peer_links().cut(links)
        self._cut_links |= links
        self._disconnect_lost_nodes()

    def _check_links(self, links: Iterable[Link]) -> None:
        self._peer_links()
        for source, target in links:
            if source == target or not {source, target} <= self._addresses.keys():
                raise ValueError(f"there is no link from node {source} to node {target}")

    def _peer_links(self) -> Links:
        if len(self.ids) == 1:
            raise ValueError("a single node has no links")
        return self._require_faults()

    def _disk(self, node: int) -> Disk:
        self._check_caller()
        if node not in self.ids:
            raise ValueError(f"there is no node {node}")
        if node not in self._disks:
            raise ValueError(f"disk faults are disabled: {self._disk_faults_error}")
        return self._disks[node]

    def _unfired_faults(self) -> list[str]:
        disks = self._disks.items()
        on_disks = [f"{fault} of node {node}" for node, disk in disks for fault in disk.unfired]
        return super()._unfired_faults() + on_disks


def _format_groups(parts: Iterable[Sequence[int]]) -> str:
    """Formats groups in the syntax of the shell and the lab: `1 | 2 3`."""
    return " | ".join(" ".join(map(str, part)) for part in parts)
