"""The proxies between a local cluster and its clients."""

from __future__ import annotations

import os
import ssl
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from kvcluster.client.directory import Address
from kvcluster.testing.client_proxy import ClientProxy
from kvcluster.testing.command_faults import CommandFaults

if TYPE_CHECKING:
    from kvcluster.certificates import Authority, Certificate

NOT_RUNNING = "the cluster is not running: use url between start() and close()"


class ClientProxies:
    """The proxy behind `url`, and those that apply aimed faults to the cluster's own clients.

    Those clients connect directly, except from the time that a fault is aimed until `heal`.
    All methods are thread-safe.
    """

    def __init__(self, faults: CommandFaults) -> None:
        self.tls_files: tuple[Authority, Certificate] | None = None
        self._faults = faults
        self._proxies: dict[Address | None, ClientProxy] = {}  # By node. `url` has none.
        self._lock = threading.Lock()
        self._pid = os.getpid()
        self._is_closed = False

    def for_url(self, choose_node: Callable[[], Address | None]) -> ClientProxy:
        """Starts the proxy on first use."""
        with self._lock:
            if self._is_closed:
                raise ValueError(NOT_RUNNING)
            return self._get(None, choose_node)

    def route(self, node: Address) -> Address:
        """Returns the address at which a client of the cluster should reach this node."""
        # A forked child has no proxy threads.
        if not self._faults.is_in_use or os.getpid() != self._pid:
            return node
        with self._lock:
            return node if self._is_closed else ("127.0.0.1", self._get(node, lambda: node).port)

    def cut(self, node: Address) -> None:
        if (proxy := self._proxies.get(node)) is not None:
            proxy.cut_all()

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            while self._proxies:
                self._proxies.popitem()[1].close()

    def _get(self, key: Address | None, choose_node: Callable[[], Address | None]) -> ClientProxy:
        if key not in self._proxies:
            self._proxies[key] = self._start(choose_node)
        return self._proxies[key]

    def _start(self, choose_node: Callable[[], Address | None]) -> ClientProxy:
        if self.tls_files is None:
            return ClientProxy(choose_node, self._faults)
        authority, certificate = self.tls_files
        accept_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        accept_tls.load_cert_chain(certificate.file, certificate.key)
        return ClientProxy(choose_node, self._faults, accept_tls, authority.context())
