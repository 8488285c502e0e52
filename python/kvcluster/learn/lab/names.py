"""Replaces the addresses in messages with the names of the nodes.

The nodes reach each other through the ports of the link proxy, which mean nothing to the user.
"""

import re

from kvcluster.client.replies import NodeStatus, mapping, text

_ADDRESS = re.compile(r"(?P<name>node \d+ at )?(?P<address>127\.0\.0\.1:\d+)")


class NodeNames:
    """The client and peer addresses of all nodes that have been members."""

    def __init__(self) -> None:
        self._nodes: dict[str, int] = {}

    def add(self, node: int, address: str) -> None:
        self._nodes[address] = node

    def update(self, status: NodeStatus) -> None:
        """Adds the peer addresses that a status lists."""
        for member in map(mapping, status.fields["members"]):
            self.add(int(member["id"]), text(member["peer_address"]))

    def apply(self, message: str) -> str:
        """Returns the message with `node N` in place of each known address."""

        def name(match: re.Match[str]) -> str:
            if match["name"]:
                return match["name"].removesuffix(" at ")
            node = self._nodes.get(match["address"])
            return f"node {node}" if node else match["address"]

        return _ADDRESS.sub(name, message)
