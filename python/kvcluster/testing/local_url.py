"""The proxy between a local cluster and its clients."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterable
from typing import TYPE_CHECKING
from urllib.parse import quote

from kvcluster.testing.client_proxy import ClientProxy
from kvcluster.testing.cluster_members import ClusterMembers

if TYPE_CHECKING:
    from kvcluster.certificates import Authority, Certificate


class LocalUrl(ClusterMembers):
    """The `url` of `LocalCluster`."""

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._tls_files: tuple[Authority, Certificate] | None = None
        self._proxy: ClientProxy | None = None  # It starts on first use.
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
            return ClientProxy(self._choose_node, self._command_faults)
        authority, certificate = self._tls_files
        accept_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        accept_tls.load_cert_chain(certificate.file, certificate.key)
        return ClientProxy(self._choose_node, self._command_faults, accept_tls, authority.context())

    def _close_url(self) -> None:
        with self._proxy_lock:
            self._is_closed = True
            if self._proxy is not None:
                self._proxy.close()
                self._proxy = None
