"""Network namespaces for the nodes of a local cluster.

Each node is attached to a bridge by a veth pair. A blackhole route in the sender's namespace cuts
a link. Unlike the proxy, this exercises the kernel's TCP retransmissions and timeouts.
"""

from __future__ import annotations

import os
import random
import shutil
import subprocess
from collections.abc import Iterable

from kvcluster.errors import NodeFailed
from kvcluster.testing.cluster_parts import Link
from kvcluster.testing.guard import Guard
from kvcluster.testing.link_faults import NO_FAULTS, LinkQuality

_MAX_SUBNET_ATTEMPTS = 20


class NamespaceNetwork:
    """Creates a namespace for each of up to 200 nodes, and registers it with `guard`.

    Raises:
        NodeFailed: The process is not root, `ip` is missing, or the kernel refused.
    """

    def __init__(self, ids: Iterable[int], guard: Guard) -> None:
        if os.geteuid() != 0:
            raise NodeFailed("network namespaces need root; use the proxy (network='proxy')")
        if shutil.which("ip") is None:
            raise NodeFailed("network namespaces need the program ip (Debian package iproute2)")
        self._ids = list(ids)
        self._tag = f"kv{random.randrange(16**6):06x}"
        self._subnet = ""
        for node in self._ids:
            guard.remove_namespace(self._name(node))
        guard.remove_interface(self._tag)
        try:
            self._create()
        except NodeFailed:
            self.close()
            raise

    def host(self, node: int) -> str:
        """Returns the node's IP address, which is also reachable from this process."""
        return f"{self._subnet}.{node}"

    def prefix(self, node: int) -> list[str]:
        """Returns the command prefix that execs a program in the node's namespace."""
        return ["ip", "netns", "exec", self._name(node)]

    def cut(self, links: Iterable[Link]) -> None:
        """Drops all packets on these `(source, target)` links."""
        for source, target in links:
            self._ip("-n", self._name(source), "route", "replace", "blackhole", self.host(target))

    def degrade(self, quality: LinkQuality, links: Iterable[Link] | None = None) -> None:
        """Raises `ValueError` for any fault. Only the proxy can degrade links."""
        if quality != NO_FAULTS:
            raise ValueError("links between namespaces cannot be degraded: use network='proxy'")

    def heal(self) -> None:
        """Restores all links."""
        for node in self._ids:
            self._ip("-n", self._name(node), "route", "flush", "type", "blackhole")

    def close(self) -> None:
        """Removes the namespaces and the bridge."""
        for node in self._ids:
            _run("ip", "netns", "del", self._name(node))
        _run("ip", "link", "del", self._tag)

    def _name(self, node: int) -> str:
        return f"{self._tag}-{node}"

    def _create(self) -> None:
        self._ip("link", "add", self._tag, "type", "bridge")
        self._ip("link", "set", self._tag, "up")
        self._subnet = self._assign_subnet()
        for node in self._ids:
            name, outer, inner = self._name(node), f"{self._tag}h{node}", f"{self._tag}n{node}"
            self._ip("netns", "add", name)
            self._ip("link", "add", outer, "type", "veth", "peer", "name", inner, "netns", name)
            self._ip("link", "set", outer, "master", self._tag, "up")
            self._ip("-n", name, "addr", "add", f"{self.host(node)}/24", "dev", inner)
            self._ip("-n", name, "link", "set", inner, "up")
            self._ip("-n", name, "link", "set", "lo", "up")

    def _assign_subnet(self) -> str:
        """Assigns an unused subnet to the bridge and returns its prefix."""
        routes = _run("ip", "route").stdout
        for _ in range(_MAX_SUBNET_ATTEMPTS):
            subnet = f"10.{random.randrange(64, 256)}.{random.randrange(256)}"
            if f"{subnet}." not in routes:
                self._ip("addr", "add", f"{subnet}.254/24", "dev", self._tag)
                return subnet
        raise NodeFailed("no free network of the form 10.x.y.0/24 was found")

    def _ip(self, *args: str) -> None:
        result = _run("ip", *args)
        if result.returncode != 0:
            raise NodeFailed(
                f"network namespaces cannot be used: ip {' '.join(args)}: {result.stderr.strip()}"
            )


def _run(*args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(args, capture_output=True, text=True, check=False)
