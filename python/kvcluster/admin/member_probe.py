"""Finds out what runs at the addresses of a cluster's members, before the cluster is recovered."""

import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster.client.attempts import handshake
from kvcluster.client.directory import Address, format_address, is_unix_socket, parse_address
from kvcluster.client.replies import NodeStatus, node_status, text
from kvcluster.errors import KvError

_TIMEOUT_SECONDS = 3.0


class Presence(Enum):
    """What a probe found. Each value completes a sentence that starts with the member."""

    ABSENT = "does not respond"
    EMPTY = "runs with an empty data directory"
    REPLACED = "was replaced by a server outside this cluster"
    MEMBER = "runs with its data"
    UNKNOWN = "cannot be identified"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of probing one member.

    Attributes:
        presence: What runs there.
        leader: The leader that a `MEMBER` follows, if any.
        error: Why the presence is `UNKNOWN`.
    """

    presence: Presence
    leader: int | None = None
    error: str = ""


@dataclass(frozen=True, slots=True)
class MemberProbe:
    """Asks members for `KV.STATUS`.

    Attributes:
        nodes: Client addresses. Only needed for nodes with a separate `--peer-port`, because a data
            directory records peer addresses only.
        options: redis-py options for credentials and TLS.
    """

    nodes: Sequence[str] = ()
    options: Mapping[str, Any] = field(default_factory=dict, repr=False)

    def survey(self, cluster: str, members: Mapping[int, Address]) -> dict[int, Finding]:
        """Probes each member of the cluster with this id.

        Raises:
            KvError: One of `nodes` responds but refuses to report its status.
        """
        findings = {node: self._probe(cluster, address) for node, address in members.items()}
        for address in filter(_speaks_resp, map(parse_address, self.nodes)):
            status = self._status(address)
            if status.id in findings and findings[status.id].presence is not Presence.MEMBER:
                findings[status.id] = _classify(cluster, status)
        return findings

    def _probe(self, cluster: str, address: Address) -> Finding:
        if not _speaks_resp(address):
            return Finding(Presence.ABSENT)
        try:
            return _classify(cluster, self._status(address))
        except KvError as error:
            if str(error.__cause__).startswith("unknown command"):
                return Finding(Presence.REPLACED)
            return Finding(Presence.UNKNOWN, error=str(error))

    def _status(self, address: Address) -> NodeStatus:
        host, port = address
        try:
            with redis.Redis(
                host,
                port,
                socket_timeout=_TIMEOUT_SECONDS,
                retry=Retry(NoBackoff(), 0),
                redis_connect_func=handshake,  # type: ignore[arg-type]
                **self.options,
            ) as node:
                return node_status(node.execute_command("KV.STATUS"))
        except redis.RedisError as error:
            raise KvError(f"{format_address((host, port))}: {error}") from error


def _classify(cluster: str, status: NodeStatus) -> Finding:
    found = text(status.fields["cluster_id"])
    if found == cluster:
        return Finding(Presence.MEMBER, leader=status.leader or None)
    return Finding(Presence.REPLACED if found else Presence.EMPTY)


def _speaks_resp(address: Address) -> bool:
    """An open port may be a proxy without a backend. A node replies, if only with an error."""
    if is_unix_socket(address):  # Only a single node records such an address.
        return False
    try:
        with socket.create_connection(address, _TIMEOUT_SECONDS) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(1) in (b"+", b"-")
    except OSError:
        return False
