"""Verifies the new address of a member, for `kvcluster member move`."""

import socket
from collections.abc import Mapping
from typing import Any

from kvcluster.cli.node_connection import NodeConnection
from kvcluster.cli.redis_server.addresses import is_loopback, is_wildcard
from kvcluster.client.directory import Address, parse_address
from kvcluster.client.replies import Member, NodeStatus, mapping, node_status, text
from kvcluster.errors import KvError

# A node that has moved has no leader yet, and its first login waits 4 s for one.
_TIMEOUT_SECONDS = 10.0


def find_problem(
    address: Address, member: Member, cluster: NodeStatus, options: Mapping[str, Any]
) -> str | None:
    """Returns None if `member` accepts peers at `address`. `options` are those of redis-py."""
    host, port = address
    # These addresses would pass the following checks on the member's own host.
    if is_wildcard(host) or (
        is_loopback(host) and not is_loopback(parse_address(member.address)[0])
    ):
        return "other hosts cannot reach that address"
    try:
        socket.create_connection(address, _TIMEOUT_SECONDS).close()
    except OSError as error:
        return f"cannot connect to it ({error})"
    try:
        node, peer_ports = _identify(address, options)
    except KvError as error:
        # A separate peer port serves no commands, so the client port of that host must confirm it.
        try:
            client_port = parse_address(member.client_address or member.address)[1]
            node, peer_ports = _identify((host, client_port), options)
        except KvError:
            peer_ports = set()
        if not peer_ports:
            return f"cannot identify the server there ({error})"
    if text(node.fields["cluster_id"]) not in ("", text(cluster.fields["cluster_id"])):
        return "the node there belongs to another cluster"
    if node.id != member.id:
        return f"node {node.id} listens there"
    if peer_ports and str(port) not in peer_ports:
        return f"its peer port is {' or '.join(sorted(peer_ports))}"
    return None


def _identify(address: Address, options: Mapping[str, Any]) -> tuple[NodeStatus, set[str]]:
    """Returns the node's status, and its peer ports unless peers use its client port."""
    with NodeConnection(address, timeout=_TIMEOUT_SECONDS, **options) as connection:
        ports = mapping(connection.call("CONFIG", "GET", "peer-port", "advertise-peer-port"))
        return node_status(connection.call("KV.STATUS")), set(map(text, ports.values())) - {""}
