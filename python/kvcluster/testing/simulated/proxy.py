"""The proxy of a simulated cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvcluster._core.sim import ScriptedCluster
from kvcluster.testing.cluster_proxy import ClusterProxy
from kvcluster.testing.simulated.connections import PROXY_ADDRESS
from kvcluster.testing.waiting import wait_until


class SimulatedProxy(ClusterProxy):
    """Runs the decisions of `kv_proxy` in virtual time. It also knows the nodes that join later."""

    def __init__(self, core: ScriptedCluster, login: str, options: Mapping[str, Any]) -> None:
        super().__init__(PROXY_ADDRESS, "redis://{}{}:{}".format(login, *PROXY_ADDRESS), options)
        self._core = core
        core.start_proxy()

    def node(self) -> int:
        return wait_until(self._core.proxy_node, "waiting for the proxy to choose a node")
