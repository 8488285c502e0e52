"""Comparing the data of a cluster's nodes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import TypeVar

import redis

from kvcluster.client import replies
from kvcluster.client.replies import Checksums, StateHash
from kvcluster.errors import Corruption, KvError, Unavailable
from kvcluster.testing.cluster_view import ClusterView
from kvcluster.testing.key_contents import (
    ContentHash,
    Key,
    Stored,
    differing_keys,
    read_keys,
    shown_lines,
)
from kvcluster.testing.waiting import WAIT_SECONDS
from kvcluster.text.wording import by_node

T = TypeVar("T")
_FULL_HASH_ATTEMPT_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class CommonHash(StateHash):
    """The result of `assert_hashes_equal`. It equals the `StateHash` of each of its `nodes`."""

    nodes: list[int]

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, StateHash):
            return NotImplemented
        return (self.index, self.state, self.keys) == (other.index, other.state, other.keys)

    def __hash__(self) -> int:
        return StateHash.__hash__(self)


def _common_index(results: Iterable[Checksums | StateHash]) -> int | None:
    indexes = {result.index for result in results}
    return indexes.pop() if len(indexes) == 1 else None


class ClusterHashes(ClusterView):
    """The hashes of a cluster."""

    def hash(self, node: int) -> Checksums:
        """Returns the node's checksums (`KV.HASH`). The call is cheap enough to poll."""
        return replies.checksums(self._queries.ask(node, ["KV.HASH"]))

    def full_hash(self, node: int) -> StateHash:
        """Returns the state hash (`KV.HASH FULL`). The node blocks while it reads all its data."""
        reply = self._queries.ask(
            node, ["KV.HASH", "FULL"], attempt_timeout=_FULL_HASH_ATTEMPT_SECONDS
        )
        return replies.state_hash(reply)

    def content_hash(self, *, timeout: float = WAIT_SECONDS) -> ContentHash:
        """Returns a hash of the names, types and values of the keys in all databases.

        Clusters with the same data have the same hash, however the data was written. The hash
        omits revisions, expiry times, the IDs and consumer groups of streams, and the order of
        hashes and sets. `ContentHash.differences` names the keys that differ.

        The keys are read from the leader in batches, so call it while no client writes. Raises
        like `wait_for`.
        """

        def read() -> ContentHash | None:
            try:
                contents = self._read_keys(self.wait_for_leader(), "READWRITE", Stored.content)
            except (Unavailable, redis.ConnectionError, redis.TimeoutError, redis.ReadOnlyError):
                return None
            return ContentHash.of(contents)

        return self.wait_for(read, what="reading all keys from the leader", timeout=timeout)

    def assert_hashes_equal(self, *, timeout: float = WAIT_SECONDS) -> CommonHash:
        """Waits until all running nodes are at one index and returns their common state hash.

        Each node hashes all its data with BLAKE2b. This is repeated only if the data changes or a
        node fails to respond during the comparison. The result names the nodes that were compared.

        Raises:
            NodeFailed: A node exited unexpectedly.
            Corruption: Two nodes differ in their checksums or state hashes. The message names
                the first 10 keys that differ.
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
            raise self._mismatch("checksums", index, short)
        hashes = self._from_each(self.full_hash)
        self.assert_no_node_failed()
        # An election advances the index without changing a record.
        if len({each.state for each in hashes.values()}) == 1:
            first = next(iter(hashes.values()))
            return CommonHash(first.index, first.state, first.keys, sorted(hashes))
        if (index := _common_index(hashes.values())) is None:
            return None
        short = {node: f"hash {each.state:.16}" for node, each in hashes.items()}
        raise self._mismatch("state hashes", index, short)

    def _mismatch(self, what: str, index: int, hashes: Mapping[int, str]) -> Corruption:
        """Returns an error that names the keys that differ."""
        contents: dict[int, Mapping[Key, str]] = {}
        remarks = []
        # A node refuses reads once it learns that it has diverged, so the minority is read first.
        votes = Counter(hashes.values())
        for node in sorted(hashes, key=lambda node: votes[hashes[node]]):
            try:
                before = self.hash(node)
                contents[node] = self._read_keys(node, "READONLY", Stored.exact)
                if before.index != index or self.hash(node) != before:
                    remarks.append(f"node {node} had moved past index {index} when it was read")
            except (KvError, redis.RedisError) as error:
                remarks.append(f"the keys of node {node} cannot be read: {error}")
        rows = differing_keys(list(contents.values()))
        keys = [f"{key}: {by_node(dict(zip(contents, row, strict=True)))}" for key, row in rows]
        lines = shown_lines(keys) + remarks or [
            "all keys have the same values and expiry times, so the nodes differ in their history, "
            "revisions, consumer groups or other records"
        ]
        title = f"the {what} differ at index {index}: {by_node(hashes)}"
        return Corruption("\n  ".join([title, *lines]))

    def _read_keys(self, node: int, mode: str, describe: Callable[[Stored], str]) -> dict[Key, str]:
        """Describes all keys. `mode` is `READONLY` for the node's own state, or `READWRITE`."""
        names = [name.removeprefix("db") for name in self.info(node) if name.startswith("db")]
        databases = {0, *(int(name) for name in names if name.isdigit())}
        with self.node_client(
            node, protocol=2, socket_timeout=_FULL_HASH_ATTEMPT_SECONDS
        ) as client:
            keys = read_keys(client, sorted(databases), mode=mode)
            return {key: describe(stored) for key, stored in keys}

    def _from_each(self, query: Callable[[int], T]) -> dict[int, T]:
        """Returns the result of every running node, or no results."""
        try:
            return {node: query(node) for node in self.running}
        except Unavailable:  # A node is paused, has exited or stays silent.
            return {}
