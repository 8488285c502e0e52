"""`kvcluster proxy`."""

import os
import re
import shutil
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Annotated, NoReturn

import typer

from kvcluster.admin.proxy import DEFAULT_MAX_CONNECTIONS, Backend, configuration, resolvable_host
from kvcluster.cli import show
from kvcluster.cli.connection import NODES_VARIABLE, ConnectionOptions
from kvcluster.cli.help_format import in_range
from kvcluster.client.directory import HTTP_PORT_OFFSET, format_address, parse_address

_REDIS_PORT = 6379
_LOOPBACK = re.compile(r"127\.|::1$|localhost$")


def proxy(
    nodes: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT,...",
            help=f"Addresses of all nodes. The default port is 9001. [env: {NODES_VARIABLE}]",
        ),
    ] = None,
    listen: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Address for the application.")
    ] = f"127.0.0.1:{_REDIS_PORT}",
    http_port: Annotated[
        str | None,
        typer.Option(
            metavar="PORT,...",
            help="HTTP port of all nodes, or of each node. [default: a node's port plus 100]",
        ),
    ] = None,
    max_connections: Annotated[
        int,
        typer.Option(
            metavar="N",
            help="Most client connections. Further clients wait.",
            callback=in_range(1, 1_000_000),
        ),
    ] = DEFAULT_MAX_CONNECTIONS,
    print_only: Annotated[
        bool, typer.Option("--print", help="Print the configuration instead of running HAProxy.")
    ] = False,
) -> None:
    """Run HAProxy, so that an application reaches the cluster at one address on its own host.

    Example: `kvcluster proxy --nodes kv1,kv2,kv3`. The proxy disconnects the clients of a node that
    has failed, even if its host no longer answers. It needs no password, and TLS passes through.
    """
    if not (nodes := nodes or os.environ.get(NODES_VARIABLE)):
        raise ValueError("the nodes are missing. Example: kvcluster proxy --nodes kv1,kv2,kv3")
    backends = _backends(ConnectionOptions(nodes=nodes).addresses(), http_port)
    address = parse_address(f"127.0.0.1:{listen}" if listen.isdecimal() else listen, _REDIS_PORT)
    text = configuration(backends, address, max_connections)
    if print_only:
        sys.stdout.write(text)
        return
    program = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin")
    if program is None:
        raise OSError(
            "HAProxy is not installed. Install version 2.6 or later, for example with "
            "`apt install haproxy`, or use kvcluster's image"
        )
    if not any(map(_accepts_http, backends)):
        ports = ", ".join(format_address((node.host, node.http_port)) for node in backends)
        show.note(
            f"warning: no node answers on its HTTP port ({ports}). Until one does, the proxy "
            "cannot detect a failed node. Start the nodes with --http-port, or correct --http-port"
        )
    if not _LOOPBACK.match(address[0]) and any(_LOOPBACK.match(node.host) for node in backends):
        show.note(
            "warning: remote clients will reach a node from a loopback address, so protected mode "
            "does not stop them. Give the nodes a password"
        )
    show.note(f"Starting HAProxy on {format_address(address)}. Ignore its warning about timeouts.")
    _run_haproxy(program, text)


def _backends(nodes: Sequence[str], http_port: str | None) -> list[Backend]:
    addresses = [parse_address(node) for node in nodes]
    http_ports = [str(port + HTTP_PORT_OFFSET) for _, port in addresses]
    if http_port is not None:
        http_ports = http_port.split(",") if "," in http_port else [http_port] * len(nodes)
    if len(http_ports) != len(nodes) or not all(
        port.isdecimal() and 0 < int(port) < 65536 for port in http_ports
    ):
        raise ValueError(
            f"invalid HTTP ports {','.join(http_ports)}. Give --http-port one port of 1 to 65535, "
            f"or one for each of the {len(nodes)} nodes"
        )
    backends = [
        Backend(_host(host), port, int(http))
        for (host, port), http in zip(addresses, http_ports, strict=True)
    ]
    if len({(node.host, node.http_port) for node in backends}) < len(backends):
        raise ValueError("two nodes have the same HTTP address. Check --nodes and --http-port")
    return backends


def _host(name: str) -> str:
    if (host := resolvable_host(name)) is None:
        show.note(
            f"warning: cannot resolve {name}. The proxy keeps asking DNS for exactly this name, "
            "without a search domain. If it needs one, give the full name"
        )
    return host or name


def _accepts_http(node: Backend) -> bool:
    with suppress(OSError), socket.create_connection((node.host, node.http_port), timeout=1):
        return True
    return False


def _run_haproxy(program: str, text: str) -> NoReturn:
    # A file in memory works on a read-only file system, and disappears with the process.
    descriptor = os.memfd_create("haproxy.cfg", 0)
    os.write(descriptor, text.encode())
    # Without a master process (-W), HAProxy ignores SIGTERM as process 1 of a container.
    os.execv(program, [program, "-W", "-db", "-f", f"/proc/self/fd/{descriptor}"])
