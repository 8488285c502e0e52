"""What `LocalCluster` and `SimulatedCluster` have in common.

The state is in parts that know nothing of the cluster: `NodeTable`, `NodeQueries`, `ActionLog`,
`CommandFaults`, and the links and disks of `cluster_parts`. `ClusterView` inspects the nodes. Each
base of `Cluster` adds one topic to it, and declares what it needs from another as abstract.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Mapping
from pathlib import Path
from urllib.parse import quote

from kvcluster.testing.cluster_commands import ClusterCommands
from kvcluster.testing.cluster_disks import ClusterDisks
from kvcluster.testing.cluster_hashes import ClusterHashes
from kvcluster.testing.cluster_members import ClusterMembers
from kvcluster.testing.cluster_network import ClusterNetwork
from kvcluster.testing.cluster_proxy import ClusterProxy


class Cluster(ClusterNetwork, ClusterMembers, ClusterDisks, ClusterCommands, ClusterHashes):
    """Adds the methods that span several topics.

    >>> cluster.partition([1], [2, 3])  # doctest: +SKIP
    >>> cluster.slow_disk(2, ms=50)  # doctest: +SKIP
    >>> cluster.heal()  # doctest: +SKIP
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._latest_proxy: ClusterProxy | None = None
        self._proxied_ids: set[int] = set()

    def proxy(self) -> ClusterProxy:
        """Starts kvcluster's proxy in front of the nodes, and waits until it has chosen one.

        Later calls return the same proxy. A proxy knows only the members at its start, so the first
        call after `add_node` starts another one. The faults of `url` and of single commands do not
        affect its connections.
        """
        self._check_caller()
        if self._latest_proxy is None or not self._proxied_ids.issuperset(self.ids):
            proxy = self._launch_proxy()
            proxy.node()
            self._latest_proxy, self._proxied_ids = proxy, set(self.ids)
        return self._latest_proxy

    def heal(self) -> None:
        """Clears all active and pending faults. Does not restart or resume nodes."""
        self._require_faults().heal()
        self._nodes.cut_links = frozenset()
        self._command_faults.clear()
        if self._url is not None:
            self._url.heal()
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

    @abstractmethod
    def _launch_proxy(self) -> ClusterProxy:
        """Starts a proxy for the nodes in `ids`. The cluster must stop it when it closes."""

    def _end_test(self) -> None:
        """Raises or warns if the test must not pass."""
        self.assert_no_node_failed()
        self.check_faults()

    def _unfired_faults(self) -> list[str]:
        disks = self._disks.items()
        on_disks = [f"{fault} of node {node}" for node, disk in disks for fault in disk.unfired]
        return super()._unfired_faults() + on_disks

    def _use_password(self, flags: Mapping[str, str | int]) -> None:
        if password_file := flags.get("requirepass-file"):
            text = Path(str(password_file)).read_text("utf-8-sig", "replace")  # The node checks it.
            self.client_options["password"] = text.partition("\n")[0]

    def _url_login(self) -> str:
        return "" if self.password is None else f"default:{quote(self.password, safe='')}@"
