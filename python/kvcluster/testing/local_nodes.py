"""The processes, files and links of a local cluster."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from kvcluster.process.node import NodeProcess, NodeSpec, require_owner
from kvcluster.process.timeline import Event, read_log, summary_text
from kvcluster.testing import clock
from kvcluster.testing.disk_faults import DiskFaults
from kvcluster.testing.guard import Guard
from kvcluster.testing.link_proxy import LinkProxy
from kvcluster.testing.local_proxy import LocalProxy
from kvcluster.testing.local_url import LocalUrl
from kvcluster.testing.namespaces import NamespaceNetwork


class LocalNodes(LocalUrl):
    """The methods of `LocalCluster` that need real processes.

    Attributes:
        directory: Location of the data directories and logs.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self.directory = Path()
        self._specs: dict[int, NodeSpec] = {}
        self._processes: dict[int, NodeProcess] = {}
        self._disks: dict[int, DiskFaults] = {}
        self._links: LinkProxy | NamespaceNetwork | None = None
        self._native_proxies: list[LocalProxy] = []
        self._guard: Guard | None = None
        self._owner_pid = os.getpid()

    def pid(self, node: int) -> int:
        """Returns the ID of the node's most recent process."""
        return self._processes[self._spec(node).id].pid

    def log(self, node: int) -> Path:
        """Returns the node's log file. Restarts append to it."""
        return self._spec(node).log

    def data_dir(self, node: int) -> Path:
        """Returns the node's data directory."""
        return self._spec(node).data_dir

    def arrivals(self, source: int, target: int) -> list[float]:
        """Returns the `time.monotonic()` of the last 1000 deliveries. Requires the proxy."""
        links = self._peer_links()
        if not isinstance(links, LinkProxy):
            raise ValueError("arrival times require network='proxy'")
        return links.arrivals(source, target)

    def shorten_writes(self, node: int, *, every: int = 1, file: str = "*") -> None:
        """Turns one in `every` writes into a short write of half its length."""
        self.disk(node).shorten(file=file, every=every, times=None)
        self._record(node, "short_writes", f"1 in {every} writes of node {node} is short")

    def disk(self, node: int) -> DiskFaults:
        """Returns the node's disk fault injector, for finer control than the other methods give."""
        self._disk(node)
        return self._disks[node]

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
        spec = self._spec(node)
        program = spec.program if bin_dir is None else Path(bin_dir) / "kvstore"
        self._specs[node] = replace(spec, program=program, flags={**spec.flags, **(options or {})})
        super().restart(node)

    def _spec(self, node: int) -> NodeSpec:
        self._address(node)
        return self._specs[node]

    def _launch(self, node: int, *, primary: bool = False) -> None:
        spec = self._specs[node]
        if primary:
            spec = replace(spec, flags={**spec.flags, "primary": True})
        disk = self._disks.get(node)
        pending = disk.pending_exit_codes if disk is not None else set()
        pid = 0
        self._announce_pid(node, None)
        try:
            process = NodeProcess(spec, environment=disk.environment if disk else None)
            process.expected_codes |= pending
            self._processes[node] = process
            pid = process.pid
        finally:
            self._announce_pid(node, pid)
        if disk is not None:
            disk.on_fatal_fault = process.expect_exit
        if self._guard is not None:
            self._guard.watch(process.pid)

    def _announce_pid(self, node: int, pid: int | None) -> None:
        if isinstance(self._links, LinkProxy):
            self._links.set_pid(node, pid)

    def _check_caller(self) -> None:
        require_owner(self._owner_pid)
        if clock.is_virtual():
            raise RuntimeError(
                "a LocalCluster needs real time, but a simulated cluster is open. "
                "Use kv_cluster and kv_sim in separate tests"
            )

    def _after_exit(self, node: int) -> None:
        if self._guard is not None:
            self._guard.forget(self._processes[node].pid)
        super()._after_exit(node)

    def _forget(self, node: int) -> None:
        del self._processes[node]

    def _logged_events(self) -> list[Event]:
        return [event for spec in self._specs.values() for event in read_log(spec.log)]

    def _report(self) -> tuple[str, str]:
        title = f"The timeline of the cluster in {self.directory}:\n"
        timeline = summary_text(self._test_timeline()).rstrip()
        return title, "\n".join([timeline, *(proxy.report() for proxy in self._native_proxies)])
