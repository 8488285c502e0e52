"""The nodes that a client knows, and the choice of the next one to try."""

from __future__ import annotations

import ipaddress
import logging
import random
import re
from collections.abc import Sequence
from typing import TypeAlias

Address: TypeAlias = tuple[str, int]

DEFAULT_PORT = 9001
# By convention, the HTTP port of a node is this much higher than its port for clients.
HTTP_PORT_OFFSET = 100
_MAX_NODES = 64
_HOST_NAME = re.compile(r"""[^\0-\x20\s\[\]:@/,;"']+""")
_log = logging.getLogger(__package__)


def parse_address(node: str | Address, default_port: int | None = None) -> Address:
    """Parses `"host:port"` or `"[::1]:port"`, or validates a pair.

    The port is optional if `default_port` is given. The absolute path or the abstract name of a
    Unix socket gets port 0.

    Raises:
        ValueError: The host is missing or malformed, or the port is not in the range 1 to 65535.
    """
    if (name := node if isinstance(node, str) else node[0]).startswith(("/", "\0")):
        return name.removesuffix(":0"), 0
    if default_port and isinstance(node, str) and node.count(":") != 1 and "]:" not in node:
        node = f"{node}:{default_port}"
    host, port = node.rpartition(":")[::2] if isinstance(node, str) else node
    if not host or not str(port).isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"invalid address {node!r}: expected host:port with a port of 1 to 65535")
    host = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    if not _is_host(host):
        raise ValueError(f"invalid host {host!r}: expected one name or IP address")
    return host, int(port)


def _is_host(text: str) -> bool:
    try:
        return bool(_HOST_NAME.fullmatch(text) or ipaddress.IPv6Address(text))
    except ValueError:
        return False


def is_unix_socket(address: Address) -> bool:
    return address[1] == 0


def format_address(address: Address) -> str:
    """Returns the string that `parse_address` accepts."""
    host, port = address
    if is_unix_socket(address):
        return host
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class Directory:
    """The known nodes and the presumed leader.

    Thread-safe: each update is a single assignment or a single operation on a container.
    """

    follows_leader = True

    def __init__(self, nodes: Sequence[str | Address]) -> None:
        if not nodes:
            raise ValueError("a client needs at least one node")
        self.nodes: list[Address] = [parse_address(node) for node in nodes]
        self.leader: Address | None = None
        self._in_use: Address | None = None  # The last leader, or a node that forwarded to it.
        self._reporter: Address | None = None  # The last node that named a leader, until it fails.
        self._unreachable: dict[Address, float] = {}
        self._last = random.randrange(len(self.nodes))

    def choose(self, avoid: Address | None) -> Address:
        """Returns the leader, or else the node that named it, or else the nodes in rotation.

        Unreachable nodes and `avoid` are chosen only if there is no other.
        """
        leader, reporter = self.leader, self._reporter
        if leader is not None and leader != avoid:
            return leader
        if reporter is not None and reporter != avoid and reporter not in self._unreachable:
            return reporter
        nodes = self.nodes
        start = self._last % len(nodes) + 1
        chosen = min(
            nodes[start:] + nodes[:start],
            key=lambda node: (node == avoid, node in self._unreachable, *self._penalties(node)),
        )
        self._last = nodes.index(chosen)
        return chosen

    def _penalties(self, node: Address) -> Sequence[bool]:
        """Returns further reasons against a node, the most important first."""
        return ()

    def on_leader_report(
        self, reporter: Address, nodes: Sequence[Address], avoid: Address | None
    ) -> None:
        """Records the members that a node reported. The first is the leader.

        A leader that just failed (`avoid`) or is unreachable is not followed, unless it is the
        reporter. The report may be stale, or the address may be valid only inside the cluster's
        network. In both cases the reporter can forward commands.
        """
        for node in nodes:
            self.learn(node)
        leader = nodes[0]
        self._reporter = reporter
        self._unreachable.pop(reporter, None)
        if leader == reporter or (leader != avoid and leader not in self._unreachable):
            self.follow(leader)

    def mark_unreachable(self, address: Address, until: float) -> None:
        self._unreachable[address] = until

    def expire_unreachable(self, now: float) -> None:
        for address, until in self._unreachable.copy().items():
            if until <= now:
                self._unreachable.pop(address, None)

    def learn(self, address: Address) -> None:
        if address not in self.nodes and len(self.nodes) < _MAX_NODES:
            self.nodes.append(address)

    def follow(self, address: Address) -> None:
        self.learn(address)
        self.leader = address
        self._use(address)

    def _use(self, address: Address) -> None:
        previous, self._in_use = self._in_use, address
        if previous is not None and previous != address:
            _log.info(
                "failing over from %s to %s", format_address(previous), format_address(address)
            )

    def failed(self, address: Address) -> None:
        if self.leader == address:
            self.leader = None
        if self._reporter == address:
            self._reporter = None

    def served(self, address: Address) -> None:
        """Records that a node completed a command that needs a leader."""
        if self.leader is None:
            self._use(address)


class StickyNodeDirectory(Directory):
    """Uses one node, leader or not, until that node fails or redirects.

    The replacement is preferably a node that the caller configured or that served before. An
    address that the cluster advertises may be unreachable from the client's network.
    """

    follows_leader = False

    def __init__(self, nodes: Sequence[str | Address], home: str | Address) -> None:
        super().__init__(nodes)
        self.follow(parse_address(home))
        self._trusted = set(self.nodes)
        self._failed: set[Address] = set()  # Since the last success.

    def served(self, address: Address) -> None:
        self._trusted.add(address)
        self._failed.clear()

    def _penalties(self, node: Address) -> Sequence[bool]:
        return node in self._failed, node not in self._trusted

    def failed(self, address: Address) -> None:
        self._failed.add(address)
        if self.leader == address:
            self.follow(self.choose(avoid=address))
