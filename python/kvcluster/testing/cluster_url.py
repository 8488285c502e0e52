"""One address for all nodes of a cluster, and the faults of its connections."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Mapping
from pathlib import Path
from urllib.parse import quote

from kvcluster.client.directory import Address
from kvcluster.testing.cluster_hashes import ClusterHashes
from kvcluster.testing.cluster_parts import Links, UrlProxy
from kvcluster.testing.cluster_proxy import ClusterProxy


class ClusterUrl(ClusterHashes):
    """The connections to `url`, and `proxy`.

    The injected faults determine which nodes are lost. A health check would notice a fault late,
    and would close healthy connections on a busy machine.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._proxy: UrlProxy | None = None
        self._links: Links | None = None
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

    def _use_password(self, flags: Mapping[str, str | int]) -> None:
        if password_file := flags.get("requirepass-file"):
            text = Path(str(password_file)).read_text("utf-8-sig", "replace")  # The node checks it.
            self.client_options["password"] = text.partition("\n")[0]

    def _url_login(self) -> str:
        return "" if self.password is None else f"default:{quote(self.password, safe='')}@"

    @abstractmethod
    def _launch_proxy(self) -> ClusterProxy:
        """Starts a proxy for the nodes in `ids`. The cluster must stop it when it closes."""

    @abstractmethod
    def _client_proxy(self) -> UrlProxy: ...

    def _require_faults(self) -> Links:
        self._check_caller()
        if self._links is None:
            raise ValueError("link faults are disabled: start the cluster with faults=True")
        return self._links

    def _disconnect_lost_nodes(self) -> None:
        if self._proxy is not None:
            usable = self._with_majority() or self._active()
            self._proxy.cut_except([self._addresses[node] for node in usable])

    def _choose_node(self) -> Address | None:
        """Returns None during an election. Runs concurrently with changes to the cluster."""
        majority = self._with_majority()
        if not (usable := majority or self._active()):
            raise ConnectionRefusedError("no node is running")
        progress = self._progress(usable)
        # A resumed node may still consider itself the leader of an earlier term.
        best = max(progress, key=lambda n: (progress[n].term, progress[n].is_leader), default=None)
        if best is None or (majority and not progress[best].is_leader):
            return None
        return self._addresses[best]
