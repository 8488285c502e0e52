"""The faults of the links between a cluster's nodes, and of the connections to its `url`."""

from __future__ import annotations

import itertools
from abc import abstractmethod
from collections.abc import Iterable, Sequence

from kvcluster.client.directory import Address
from kvcluster.testing.cluster_parts import Link, Links, UrlProxy
from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.link_faults import LinkQuality
from kvcluster.text.wording import format_list, nodes


class ClusterNetwork(ClusterView):
    """The network faults of a cluster. All methods raise `ValueError` with `faults=False`.

    A link is a `(source, target)` pair of node IDs, and `links=None` selects all links. Link faults
    do not affect direct client connections.

    The injected faults determine which nodes `url` leaves. A health check would notice a fault
    late, and would close healthy connections on a busy machine.
    """

    _links: Links | None = None
    _url: UrlProxy | None = None  # None until `_client_proxy` has started it.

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
        self._nodes.cut_links = frozenset()
        self._record(0, "healed_links", "network healed")

    def cut_connections(self) -> None:
        """Closes all connections to `url`. Clients can reconnect at once."""
        self._require_faults()
        self._client_proxy().cut_all()
        self._record(0, "cut_connections", "client connections cut")

    def delay_connections(self, ms: float) -> None:
        """Delays each reply and message on the connections to `url`, preserving order."""
        if ms < 0:
            raise ValueError("a delay must not be negative")
        self._require_faults()
        self._client_proxy().delay_seconds = ms / 1000
        self._record(0, "delayed_connections", f"replies to clients take {ms:g} ms longer")

    def silence_connections(self, *, new: bool = True) -> None:
        """Drops all packets to `url`, as if its host had died. No connection is closed.

        `heal` closes the silenced connections, as a restarted host would.

        Args:
            new: Also let new connections time out. With False they succeed, as they do once a
                load balancer has replaced the dead host.
        """
        self._require_faults()
        self._client_proxy().silence(new=new)
        self._record(0, "silenced_connections", "client connections silenced")

    @abstractmethod
    def _client_proxy(self) -> UrlProxy: ...

    def _require_faults(self) -> Links:
        self._check_caller()
        if self._links is None:
            raise ValueError("link faults are disabled: start the cluster with faults=True")
        return self._links

    def _peer_links(self) -> Links:
        if len(self.ids) == 1:
            raise ValueError("a single node has no links")
        return self._require_faults()

    def _check_links(self, links: Iterable[Link]) -> None:
        self._peer_links()
        for source, target in links:
            if source == target or not {source, target} <= self._nodes.addresses.keys():
                raise ValueError(f"there is no link from node {source} to node {target}")

    def _cut(self, links: set[Link]) -> None:
        self._check_links(links)
        self._peer_links().cut(links)
        self._nodes.cut_links |= links
        self._disconnect_lost_nodes()

    def _disconnect_lost_nodes(self) -> None:
        if self._url is not None:
            usable = self._nodes.with_majority() or self._nodes.active()
            self._url.cut_except([self._nodes.addresses[node] for node in usable])

    def _choose_node(self) -> Address | None:
        """Returns None during an election. Runs concurrently with changes to the cluster."""
        majority = self._nodes.with_majority()
        if not (usable := majority or self._nodes.active()):
            raise ConnectionRefusedError("no node is running")
        progress = self._progress(usable)
        # A resumed node may still consider itself the leader of an earlier term.
        best = max(progress, key=lambda n: (progress[n].term, progress[n].is_leader), default=None)
        if best is None or (majority and not progress[best].is_leader):
            return None
        return self._nodes.addresses[best]


def _format_groups(parts: Iterable[Sequence[int]]) -> str:
    """Formats groups in the syntax of the shell and the lab: `1 | 2 3`."""
    return " | ".join(" ".join(map(str, part)) for part in parts)
