"""The proxies between a local cluster and its clients."""

from __future__ import annotations

import os
import ssl
import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.directory import Address
from kvcluster.client.sync import Client
from kvcluster.testing.client_proxy import ClientProxy
from kvcluster.testing.cluster_members import ClusterMembers
from kvcluster.testing.routed_connections import route_connections

if TYPE_CHECKING:
    from kvcluster.certificates import Authority, Certificate


class LocalUrl(ClusterMembers):
    """The `url` of `LocalCluster`, and the proxies that apply aimed faults to its own clients.

    Those clients connect directly, except from the time that a fault is aimed until `heal`.
    """

    def __init__(self, ids: Iterable[int]) -> None:
        super().__init__(ids)
        self._tls_files: tuple[Authority, Certificate] | None = None
        self._proxy: ClientProxy | None = None  # It starts on first use.
        self._node_proxies: dict[Address, ClientProxy] = {}
        self._proxy_lock = threading.Lock()
        self._proxy_pid = os.getpid()
        self._is_closed = False

    @property
    def url(self) -> str:
        """A Redis URL that survives the loss of any node. It includes the password and the CA.

        A new connection goes to the leader, or to any node if there is no majority. It closes when
        its node exits, is paused or is partitioned from the majority.
        """
        return self._url_of(("127.0.0.1", self._client_proxy().port))

    def _url_of(self, address: Address) -> str:
        location = "{}{}:{}".format(self._url_login(), *address)
        if self._tls_files is None:
            return f"redis://{location}"
        return f"rediss://{location}?ssl_ca_certs={quote(self.client_options['ssl_ca_certs'])}"

    def client(self, **options: Any) -> Client:
        """Returns a new `kvcluster.Client` with the given options. The caller closes it."""
        client = super().client(**options)
        route_connections(client.connection_pool, self._route)
        return client

    def async_client(self, **options: Any) -> AsyncClient:
        """Returns a new `kvcluster.asyncio.Client` with the given options. The caller closes it."""
        client = super().async_client(**options)
        route_connections(client.connection_pool, self._route)
        return client

    def _route(self, node: Address) -> Address:
        # A forked child has no proxy threads.
        if not self._command_faults.is_in_use or os.getpid() != self._proxy_pid:
            return node
        with self._proxy_lock:
            if self._is_closed:
                return node
            if node not in self._node_proxies:
                self._node_proxies[node] = self._start_proxy(lambda: node)
            return "127.0.0.1", self._node_proxies[node].port

    def _after_exit(self, node: int) -> None:
        if (proxy := self._node_proxies.get(self._addresses[node])) is not None:
            proxy.cut_all()  # A reply that is held is lost with its node.
        super()._after_exit(node)

    def _client_proxy(self) -> ClientProxy:
        with self._proxy_lock:
            if self._is_closed or not self._processes:
                raise ValueError("the cluster is not running: use url between start() and close()")
            if self._proxy is None:
                self._check_caller()
                self._proxy = self._start_proxy(self._choose_node)
            return self._proxy

    def _start_proxy(self, choose_node: Callable[[], Address | None]) -> ClientProxy:
        if self._tls_files is None:
            return ClientProxy(choose_node, self._command_faults)
        authority, certificate = self._tls_files
        accept_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        accept_tls.load_cert_chain(certificate.file, certificate.key)
        return ClientProxy(choose_node, self._command_faults, accept_tls, authority.context())

    def _close_url(self) -> None:
        with self._proxy_lock:
            self._is_closed = True
            if self._proxy is not None:
                self._proxy.close()
                self._proxy = None
            while self._node_proxies:
                self._node_proxies.popitem()[1].close()
