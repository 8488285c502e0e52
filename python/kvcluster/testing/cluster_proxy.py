"""kvcluster's proxy in front of a test cluster."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

import redis

from kvcluster.client.directory import Address


class ClusterProxy(ABC):
    """The result of a cluster's `proxy()`. It stops with the cluster.

    Attributes:
        url: The proxy's Redis URL. It includes the password and the CA.
    """

    def __init__(self, address: Address, url: str, client_options: Mapping[str, Any]) -> None:
        self.url = url
        self._address = address
        self._client_options = client_options

    def client(self, **options: Any) -> redis.Redis:
        """Returns a plain redis-py client, with its default retries. The caller closes it."""
        return redis.Redis(*self._address, **{**self._client_options, **options})

    @abstractmethod
    def node(self) -> int:
        """Returns the ID of the node in use. After a fault, the proxy needs a moment to leave it.

        Raises:
            Timeout: The proxy has not chosen its first node within a minute.
        """
