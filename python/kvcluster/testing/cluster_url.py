"""One address for all nodes of a local cluster."""

from __future__ import annotations

import contextlib
import ssl
import threading
from collections.abc import Iterable
from typing import TYPE_CHECKING
from urllib.parse import quote

from kvcluster.client.directory import Address
from kvcluster.errors import KvError
from kvcluster.testing.client_proxy import ClientProxy
from kvcluster.testing.cluster_view import ClusterView

if TYPE_CHECKING:
    from kvcluster.certificates import Authority, Certificate


class ClusterUrl(ClusterView):
    """The `url` of `LocalCluster`. Its proxy starts on first use.

    The injected faults determine which nodes are lost. A health check would notice a fault late,
    and would close healthy connections on a busy machine.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._tls_files: tuple[Authority, Certificate] | None = None
        self._proxy: ClientProxy | None = None
        self._proxy_lock = threading.Lock()
        self._is_closed = False

    @property
    def url(self) -> str:
        """A Redis URL that survives the loss of any node. It includes the password and the CA.

        A new connection goes to the leader, or to any node if there is no majority. It closes when
        its node exits, is paused or is partitioned from the majority.
        """
        login = "" if self.password is None else f"default:{quote(self.password, safe='')}@"
        location = f"{login}127.0.0.1:{self._client_proxy().port}"
        if self._tls_files is None:
            return f"redis://{location}"
        return f"rediss://{location}?ssl_ca_certs={quote(self.client_options['ssl_ca_certs'])}"

    def _client_proxy(self) -> ClientProxy:
        with self._proxy_lock:
            if self._is_closed or not self._processes:
                raise ValueError("the cluster is not running: use url between start() and close()")
            if self._proxy is None:
                self._proxy = self._start_proxy()
            return self._proxy

    def _start_proxy(self) -> ClientProxy:
        if self._tls_files is None:
            return ClientProxy(self._choose_node)
        authority, certificate = self._tls_files
        accept_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        accept_tls.load_cert_chain(certificate.file, certificate.key)
        return ClientProxy(self._choose_node, accept_tls, authority.context())

    def _close_url(self) -> None:
        with self._proxy_lock:
            self._is_closed = True
            if self._proxy is not None:
                self._proxy.close()
                self._proxy = None

    def _disconnect_lost_nodes(self) -> None:
        if self._proxy is not None:
            usable = self._with_majority() or self._active()
            self._proxy.cut_except([self._specs[node].address for node in usable])

    def _choose_node(self) -> Address | None:
        """Returns None during an election. Runs concurrently with changes to the cluster."""
        majority = self._with_majority()
        if not (usable := majority or self._active()):
            raise ConnectionRefusedError("no node is running")
        statuses = []
        for node in usable:
            with contextlib.suppress(KvError, ValueError):  # It is starting, exiting or removed.
                statuses.append(self.status(node, timeout=0))
        # A resumed node may still consider itself the leader of an earlier term.
        best = max(statuses, key=lambda status: (status.term, status.is_leader), default=None)
        if best is None or (majority and not best.is_leader):
            return None
        return self._specs[best.id].address
