"""The nodes of a test cluster: their addresses, processes, links and failures."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Generic, TypeVar

from kvcluster.client.directory import Address
from kvcluster.errors import NodeFailed
from kvcluster.testing.cluster_parts import Link, Process
from kvcluster.text.wording import format_list

P = TypeVar("P", bound=Process)


class NodeTable(Generic[P]):
    """What the harness knows without asking a node. Other threads may read it during a change.

    Attributes:
        ids: The current members.
        addresses: The client addresses of current and former members.
        processes: The latest process of each member that has started.
        cut_links: The links that a fault has cut.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        self.ids = list(ids)
        self.addresses: dict[int, Address] = {}
        self.processes: dict[int, P] = {}
        self.cut_links: frozenset[Link] = frozenset()
        self._past_failures: list[str] = []  # Of replaced processes, and not yet reported.
        self._reported: set[P] = set()

    def address(self, node: int) -> Address:
        if node not in self.ids:
            raise ValueError(f"there is no node {node}: the IDs are {format_list(self.ids)}")
        if node not in self.addresses:
            raise ValueError("the cluster was not started: use a with statement or call start()")
        return self.addresses[node]

    def active(self) -> list[int]:
        processes = dict(self.processes)
        return [node for node, each in processes.items() if each.running and not each.paused]

    def with_majority(self) -> list[int]:
        """Returns the nodes that can exchange messages with a majority, counting themselves."""
        active = self.active()

        def reached_by(node: int) -> int:
            return sum(not {(node, other), (other, node)} & self.cut_links for other in active)

        return [node for node in active if reached_by(node) > len(self.ids) // 2]

    def failures(self) -> list[str]:
        current = [process.failure for process in dict(self.processes).values()]
        return [*self._past_failures, *filter(None, current)]

    def raise_failures(self) -> None:
        if failures := self.failures():
            self._past_failures.clear()
            self._reported.update(each for each in self.processes.values() if each.failure)
            raise NodeFailed("\n".join(failures))

    def dismiss_failures(self) -> None:
        self._past_failures.clear()
        for process in dict(self.processes).values():
            if not process.running:
                process.expected_codes.add(process.wait())

    def remember_failure(self, node: int) -> None:
        """Keeps the failure of a process that is about to be replaced or forgotten."""
        process = self.processes[node]
        if process not in self._reported and (failure := process.failure):
            self._past_failures.append(failure)
