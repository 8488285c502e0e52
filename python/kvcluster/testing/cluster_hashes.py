"""Comparing the data of a cluster's nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TypeVar

from kvcluster.client import replies
from kvcluster.client.replies import Checksums, StateHash
from kvcluster.errors import Corruption, Unavailable
from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.waiting import WAIT_SECONDS
from kvcluster.text.wording import by_node

T = TypeVar("T")
_FULL_HASH_ATTEMPT_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class CommonHash(StateHash):
    """The result of `assert_hashes_equal`. Its `nodes` are the IDs of the nodes with this hash."""

    nodes: list[int]


def _common_index(results: Iterable[Checksums | StateHash]) -> int | None:
    indexes = {result.index for result in results}
    return indexes.pop() if len(indexes) == 1 else None


class ClusterHashes(ClusterView):
    """The hashes of a cluster."""

    def hash(self, node: int) -> Checksums:
        """Returns the node's checksums (`KV.HASH`). The call is cheap enough to poll."""
        return replies.checksums(self._query(node, ["KV.HASH"]))

    def full_hash(self, node: int) -> StateHash:
        """Returns the state hash (`KV.HASH FULL`). The node blocks while it reads all its data."""
        reply = self._query(node, ["KV.HASH", "FULL"], attempt_timeout=_FULL_HASH_ATTEMPT_SECONDS)
        return replies.state_hash(reply)

    def assert_hashes_equal(self, *, timeout: float = WAIT_SECONDS) -> CommonHash:
        """Waits until all running nodes are at one index and returns their common state hash.

        Each node hashes all its data with BLAKE2b. This is repeated only if the data changes or a
        node fails to respond during the comparison. The result names the nodes that were compared.

        Raises:
            NodeFailed: A node exited unexpectedly.
            Corruption: Two nodes differ in their checksums or state hashes.
            Timeout: The nodes did not converge.
        """
        self.wait_for_convergence(timeout=timeout)
        what = "waiting for state hashes at one index"
        return self.wait_for(self._common_hash, what=what, timeout=timeout)

    def _common_hash(self) -> CommonHash | None:
        """Returns None if the nodes cannot be compared yet."""
        sums = self._from_each(self.hash)
        if (index := _common_index(sums.values())) is None:
            return None
        if len(set(sums.values())) > 1:
            short = {n: f"state {s.state:.16}, history {s.history:.16}" for n, s in sums.items()}
            raise Corruption(f"the checksums differ at index {index}: {by_node(short)}")
        hashes = self._from_each(self.full_hash)
        self.assert_no_node_failed()
        # An election advances the index without changing a record.
        if len({each.state for each in hashes.values()}) == 1:
            first = next(iter(hashes.values()))
            return CommonHash(first.index, first.state, first.keys, sorted(hashes))
        if (index := _common_index(hashes.values())) is None:
            return None
        short = {node: f"hash {each.state:.16}" for node, each in hashes.items()}
        raise Corruption(f"the state hashes differ at index {index}: {by_node(short)}")

    def _from_each(self, query: Callable[[int], T]) -> dict[int, T]:
        """Returns the result of every running node, or no results."""
        try:
            return {node: query(node) for node in self.running}
        except Unavailable:  # A node is paused, has exited or stays silent.
            return {}
