"""The HAProxy configuration that gives an application one address on its own host."""

import ipaddress
import re
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from kvcluster.client.directory import Address, format_address, is_unix_socket

HOSTS_FILE = Path("/etc/hosts")
RESOLVER_FILE = Path("/etc/resolv.conf")
# Each connection takes two descriptors, so this number fits a limit of 16,384.
DEFAULT_MAX_CONNECTIONS = 8000
# HAProxy must accept a client in order to refuse it. The health checks and the status page also
# pass through HAProxy, and must work while clients are at their limit.
_REFUSED_CONNECTIONS, _OTHER_CONNECTIONS = 50, 50
_HOST_NAME = re.compile(r"(?!\d+$)[\w-]+(\.[\w-]+)*\.?", re.ASCII)

_TEMPLATE = """\
global
  log stdout format iso daemon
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
  log global
  maxconn {accepted_connections}
  # A client address stays on one node. The seed makes each proxy choose its own.
  tcp-request connection set-var(proc.seed,ifnotset) rand()
  balance hash src,concat(/,proc.seed)
  hash-type consistent
  stick-table type ipv6 size 100k
  stick on src
  # A waiting client's write could arrive after newer ones, so a full proxy refuses clients.
  acl full be_conn ge {clients}
  acl logged date(-10),sub(proc.logged_at) lt 0
  tcp-request content set-log-level silent if !full or logged
  tcp-request content set-var(proc.logged_at) date if full !logged
  tcp-request content reject if full
  log-format "Refused %ci: the proxy has {clients} connections. Raise --max-connections."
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
  http-check expect status 200 on-error "see the last line about ready/%[srv_name]"
  http-check disable-on-404
  default-server check addr {checks} inter 500ms rise 1 fall 5
  default-server weight 100 on-marked-down shutdown-sessions
  default-server {resolution}
{servers}

defaults
  mode http
  log global
  timeout connect 1s
  timeout check 1s
  timeout client 5s
  timeout server 5s
  default-server check inter 2s downinter 500ms rise 1
  default-server {resolution}

# Fails a node that is not ready while another one is. If none is ready, no node fails, and after
# 10 seconds the nodes with an unreachable HTTP port pass too. 404 only keeps new clients away.
frontend checks
  bind {checks}
  no log
{states}
  acl outage nbsrv(ready) eq 0
  acl long_outage date(-10),sub(proc.ready_at) gt 0
  acl ready var(txn.node) -m sub ready=1
  acl used var(txn.node) -m sub kvcluster=1
  acl http_port var(txn.node) -m sub http_port=1
  acl client_port var(txn.node) -m sub client_port=1
  http-request set-var(proc.ready_at,ifnotset) date
  http-request set-var(proc.ready_at) date unless outage
  http-request return status 503 unless ready or outage used or long_outage client_port !http_port
  http-request return status 404 unless client_port
  http-request return status 200

backend ready
  option httpchk GET /readyz
  http-check expect status 200 on-error %[res.body,word(1,\\n)]
{ready_servers}

backend http_port
{http_servers}

backend client_port
{client_servers}
"""
# These must be on the last default-server line, because each such line resets some of them.
_RESOLUTION = "resolvers dns resolve-prefer ipv4 resolve-opts allow-dup-ip init-addr libc,none"
_STATE = ",".join(
    f"{section}=%[srv_is_up({section}/{{0}})]"
    for section in ("kvcluster", "ready", "http_port", "client_port")
)
_STATUS = """
frontend status
  bind {}
  no log
  maxconn 10
  http-request use-service prometheus-exporter if {{ path /metrics }}
  stats uri /
  stats show-legends
"""


@dataclass(frozen=True)
class Backend:
    """A node, with its ports for clients and for HTTP."""

    host: str
    port: int
    http_port: int


def configuration(
    nodes: Sequence[Backend],
    listen: Address,
    max_connections: int = DEFAULT_MAX_CONNECTIONS,
    status: Address | None = None,
) -> str:
    """Returns a configuration for HAProxy 2.6 or later, on Linux.

    `status` is the address of HAProxy's status page and of its `/metrics`.

    Raises:
        ValueError: An address is neither a host name nor an IP address.
    """
    for address in (listen, status or listen, *((node.host, node.port) for node in nodes)):
        if is_unix_socket(address) or not (_is_ip(address[0]) or _HOST_NAME.fullmatch(address[0])):
            raise ValueError(f"invalid host {address[0]!r}. Give a host name or an IP address")
    # HAProxy's log and metrics show a server's name, but not its address.
    share_a_host = len({node.host for node in nodes}) < len(nodes)
    named = {f"{node.host}:{node.port}" if share_a_host else node.host: node for node in nodes}

    def servers(port: Callable[[Backend], int], options: str = "") -> str:
        # HAProxy ignores tcp-ut without an address family. A name can still resolve to IPv6.
        return "\n".join(
            f"  server {name} {'' if _is_ip(node.host) else 'ipv4@'}"
            f"{format_address((node.host, port(node)))}{options}"
            for name, node in named.items()
        )

    return _TEMPLATE.format(
        all_connections=max_connections + _REFUSED_CONNECTIONS + _OTHER_CONNECTIONS,
        accepted_connections=max_connections + _REFUSED_CONNECTIONS,
        clients=max_connections,
        listen=format_address(listen),
        resolution=_RESOLUTION,
        checks=f"abns@kvcluster-{listen[0].replace(':', '.')}-{listen[1]}",
        # Keepalives pause while data is unacknowledged. HAProxy 2.6 ignores tcp-ut as a default.
        servers=servers(lambda node: node.port, " tcp-ut 15s"),
        ready_servers=servers(lambda node: node.http_port, " inter 500ms fall 1"),
        http_servers=servers(lambda node: node.http_port),
        client_servers=servers(lambda node: node.port),
        states="\n".join(
            f"  http-request set-var-fmt(txn.node) {_STATE.format(name)} if {{ path /{name} }}"
            for name in named
        ),
    ) + (_STATUS.format(format_address(status)) if status else "")


def resolvable_hosts(hosts: Sequence[str]) -> list[str] | None:
    """Returns forms of `hosts` that HAProxy's resolver can follow.

    That resolver reads no hosts file and applies no search domain. A name from the hosts file
    therefore becomes its address, and a partial name gets its domain. A short name that DNS does
    not know gets the domain of another one. The result is None if DNS knows no short name, and the
    other hosts are no majority.
    """
    domains = [
        domain.strip(".")
        for words in _lines(RESOLVER_FILE)
        if words[0] in ("search", "domain")
        for domain in words[1:]
        if domain != "."
    ]
    found = {host: _listed_address(host) or _full_name(host, domains) for host in hosts}
    short = {host: name for host, name in found.items() if "." not in host}
    suffixes = [
        name.removeprefix(host) for host, name in short.items() if name and not _is_ip(name)
    ]
    unknown = list(short.values()).count(None)
    if domains and not suffixes and 2 * unknown >= len(found):
        return None
    suffix = next((each for each in suffixes if each[1:] in domains), "")
    return [found[host] or (host + suffix if host in short else host) for host in hosts]


def _listed_address(host: str) -> str | None:
    names = ((words[0], map(str.lower, words[1:])) for words in _lines(HOSTS_FILE))
    listed = [address for address, aliases in names if host.lower() in aliases]
    return min(listed, key=lambda address: ":" in address, default=None)  # Nodes default to IPv4.


def _full_name(host: str, domains: Sequence[str]) -> str | None:
    """Returns the name under which DNS knows `host`, or its address if another source knows it."""
    if _is_ip(host) or host.endswith("."):
        return host
    if not (addresses := _look_up(host)):
        return None
    # The canonical name would not do, because an alias can be pointed at another host.
    completed = [f"{host}.{domain}" for domain in domains]
    for name in [host, *completed] if "." in host else [*completed, host]:
        if addresses & _look_up(f"{name}."):
            return name
    return min(addresses, key=lambda address: ":" in address)


def _look_up(name: str) -> set[str]:
    with suppress(OSError, UnicodeError):
        return {str(entry[4][0]) for entry in socket.getaddrinfo(name, None)}
    return set()


def _lines(file: Path) -> list[list[str]]:
    """Returns the words of each line that is not a comment."""
    with suppress(OSError):
        lines = file.read_text().splitlines()
        return [words for line in lines if (words := line.partition("#")[0].split())]
    return []


def _is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return "%" not in host
