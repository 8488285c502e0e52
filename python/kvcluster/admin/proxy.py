"""The HAProxy configuration that gives an application one address on its own host."""

import ipaddress
import re
import socket
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from kvcluster.client.directory import Address, format_address, is_unix_socket

HOSTS_FILE = Path("/etc/hosts")
# Each connection takes two descriptors, so this number fits a limit of 16,384.
DEFAULT_MAX_CONNECTIONS = 8000
# The health checks pass through HAProxy itself, and must work while clients are at their limit.
_CHECK_CONNECTIONS = 100
_HOST_NAME = re.compile(r"(?!\d+$)[\w-]+(\.[\w-]+)*\.?", re.ASCII)

_TEMPLATE = """\
global
  maxconn {all_connections}
  noreuseport
  # After a reload, the old process checks no node, so it must not keep its connections.
  hard-stop-after 1s

# Follows the nodes to new addresses. If DNS fails, they keep their last addresses.
resolvers dns
  parse-resolv-conf
  accepted_payload_size 4096
  timeout resolve 2s
  hold nx 24d
  hold other 24d
  hold refused 24d
  hold timeout 24d

listen kvcluster
  bind {listen}
  mode tcp
  maxconn {client_connections}
  # A client address stays on one node. The seed makes each proxy choose its own.
  tcp-request connection set-var(proc.seed,ifnotset) rand()
  balance hash src,concat(/,proc.seed)
  hash-type consistent
  stick-table type ipv6 size 100k
  stick on src
  # HAProxy forwards a waiting write even if its client has given up, so the wait must be short.
  timeout connect 400ms
  option redispatch 1
  # Idle timeouts would close subscribers. HAProxy warns that they are missing.
  option tcpka
  clitcpka-idle 30s
  srvtcpka-idle 10s
  srvtcpka-intvl 5s
  timeout client-fin 1m
  timeout server-fin 1m
  # A node loses its connections after the section below has failed it for 2 seconds.
  option httpchk
  http-check send uri-lf /%[srv_name]
  default-server check addr {checks} inter 500ms rise 1 fall 5
  default-server weight 100 on-marked-down shutdown-sessions
  default-server {resolution}
{servers}

# Fails a node that is not ready while another one is. If none is ready, nothing changes.
listen ready
  bind {checks}
  mode http
  timeout connect 1s
  timeout client 5s
  timeout server 5s
  timeout check 1s
  option httpchk GET /readyz
  default-server check inter 500ms rise 1 fall 1
  default-server {resolution}
{http_servers}
  acl outage nbsrv(ready) eq 0
{rules}
  http-request return status 503
"""
# These must be on the last default-server line, because each such line resets some of them.
_RESOLUTION = "resolvers dns resolve-prefer ipv4 resolve-opts allow-dup-ip init-addr libc,none"
_RULE = """\
  http-request return status 200 if {{ path /{name} }} {{ srv_is_up(ready/{name}) }}
  http-request return status 200 if {{ path /{name} }} {{ srv_is_up(kvcluster/{name}) }} outage"""


@dataclass(frozen=True)
class Backend:
    """A node, with its ports for clients and for HTTP."""

    host: str
    port: int
    http_port: int


def configuration(
    nodes: Sequence[Backend], listen: Address, max_connections: int = DEFAULT_MAX_CONNECTIONS
) -> str:
    """Returns a configuration for HAProxy 2.6 or later, on Linux.

    Raises:
        ValueError: An address is neither a host name nor an IP address.
    """
    for address in (listen, *((node.host, node.port) for node in nodes)):
        if is_unix_socket(address) or not (_is_ip(address[0]) or _HOST_NAME.fullmatch(address[0])):
            raise ValueError(f"invalid host {address[0]!r}. Give a host name or an IP address")
    named = {f"node{number}": node for number, node in enumerate(nodes, 1)}
    return _TEMPLATE.format(
        all_connections=max_connections + _CHECK_CONNECTIONS,
        client_connections=max_connections,
        listen=format_address(listen),
        resolution=_RESOLUTION,
        checks=f"abns@kvcluster-{listen[0].replace(':', '.')}-{listen[1]}",
        # Keepalives pause while data is unacknowledged. HAProxy 2.6 ignores tcp-ut as a default.
        servers="\n".join(
            f"{_server(name, node.host, node.port)} tcp-ut 15s" for name, node in named.items()
        ),
        http_servers="\n".join(
            _server(name, node.host, node.http_port) for name, node in named.items()
        ),
        rules="\n".join(_RULE.format(name=name) for name in named),
    )


def resolvable_host(host: str) -> str | None:
    """Returns a form of `host` that HAProxy's resolver can follow, or None for an unknown name.

    That resolver reads no hosts file and applies no search domain. A name from the hosts file
    therefore becomes its address, and a partial name gets its domain.
    """
    if _is_ip(host) or host.endswith("."):
        return host
    with suppress(OSError):
        entries = (line.partition("#")[0].split() for line in HOSTS_FILE.read_text().splitlines())
        if found := [entry[0] for entry in entries if host.lower() in map(str.lower, entry[1:])]:
            return min(found, key=lambda address: ":" in address)  # Nodes default to IPv4.
    with suppress(OSError, UnicodeError):
        full_name = socket.getaddrinfo(host, None, flags=socket.AI_CANONNAME)[0][3]
        return full_name if full_name.lower().startswith(f"{host.lower()}.") else host
    return None


def _server(name: str, host: str, port: int) -> str:
    # HAProxy ignores tcp-ut without an address family. A name can still resolve to IPv6.
    family = "" if _is_ip(host) else "ipv4@"
    return f"  server {name} {family}{format_address((host, port))}"


def _is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return "%" not in host
