"""Builtins, which are the shell's own commands, and the state that they work on."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from rich.console import Console, RenderableType
from rich.text import Text

from kvcluster.cli.shell.router import Router
from kvcluster.client.directory import Address, parse_address
from kvcluster.client.replies import NodeStatus
from kvcluster.errors import CommandError, KvError


class ManagedCluster(Protocol):
    """A cluster that the shell started and may inject faults into, such as a `LocalCluster`."""

    @property
    def ids(self) -> Sequence[int]: ...
    @property
    def running(self) -> Sequence[int]: ...
    def address(self, node: int) -> str: ...
    def status(self, node: int) -> NodeStatus: ...
    def leader(self) -> int | None: ...
    def wait_for_leader(self, *, timeout: float, among: Sequence[int]) -> int: ...
    def kill(self, node: int) -> None: ...
    def restart(self, node: int) -> None: ...
    def pause(self, node: int) -> None: ...
    def resume(self, node: int) -> None: ...
    def add_node(self) -> int: ...
    def remove_node(self, node: int) -> None: ...
    def partition(self, *groups: Sequence[int]) -> None: ...
    def heal_links(self) -> None: ...
    def dismiss_failures(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Builtin:
    """A command of the shell. Names are lowercase, so `WATCH` still reaches the server.

    Attributes:
        run: Called with the context and the arguments. Raises KvError or ValueError on failure.
        choices: Returns the completions of the first argument.
    """

    name: str
    syntax: str
    summary: str
    run: Callable[..., None]
    choices: Callable[[Context], Sequence[object]] = lambda shell: ()


class Context:
    """The state of a shell. `cluster` is set only if the shell started the cluster."""

    def __init__(self, router: Router, console: Console, cluster: ManagedCluster | None) -> None:
        self.router = router
        self.cluster = cluster
        self.builtins: dict[str, Builtin] = {}
        self.paused: set[int] = set()
        self.ids: dict[Address, int] = {}
        if cluster is not None:
            self.ids = {parse_address(cluster.address(node)): node for node in cluster.ids}
        self._console = console

    def print(self, message: str) -> None:
        self.show(Text(message))

    def show(self, output: RenderableType) -> None:
        self._console.print(output, soft_wrap=isinstance(output, Text), highlight=False)

    def node_ids(self) -> list[int]:
        """Returns the IDs that are known without asking a node."""
        return sorted(self.cluster.ids if self.cluster else set(self.ids.values()))

    def statuses(self) -> dict[Address, NodeStatus | KvError]:
        """Queries all nodes, and remembers their IDs."""
        statuses = self.router.statuses()
        for address, status in statuses.items():
            if isinstance(status, NodeStatus):
                self.ids[address] = status.id
        return statuses

    def require_cluster(self) -> ManagedCluster:
        if self.cluster is None:
            raise ValueError(
                "this builtin needs a temporary cluster. Run kvcluster repl --cluster 3"
            )
        self.cluster.dismiss_failures()  # `status` shows a failed node as down.
        return self.cluster

    def describe_failure(self, address: Address, error: KvError) -> str:
        """Returns a short reason why a node did not respond."""
        if isinstance(error, CommandError):
            return error.code
        node = self.ids.get(address)
        if self.cluster and node and node not in self.cluster.running:
            return "down"
        return "paused" if node in self.paused else "no reply"
