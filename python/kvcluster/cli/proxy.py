"""`kvcluster proxy`."""

import os
import re
import shutil
import signal
import socket
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Annotated, NoReturn

import typer

from kvcluster.admin.proxy import DEFAULT_MAX_CONNECTIONS, Backend, configuration, resolvable_hosts
from kvcluster.cli import show
from kvcluster.cli.connection import NODES_VARIABLE, ConnectionOptions, typed_address
from kvcluster.cli.help_format import in_range
from kvcluster.client.directory import HTTP_PORT_OFFSET, Address, format_address, parse_address

_REDIS_PORT, _STATUS_PORT = 6379, 8404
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
            help="Most client connections. Further clients are refused.",
            callback=in_range(1, 1_000_000),
        ),
    ] = DEFAULT_MAX_CONNECTIONS,
    status: Annotated[
        str | None,
        typer.Option(metavar="HOST:PORT", help="Address for HAProxy's status page and /metrics."),
    ] = None,
    print_only: Annotated[
        bool, typer.Option("--print", help="Print the configuration instead of running HAProxy.")
    ] = False,
) -> None:
    """Run HAProxy, so that an application reaches the cluster at one address on its own host.

    Example: `kvcluster proxy --nodes 10.0.0.1,10.0.0.2,10.0.0.3`. The proxy disconnects the clients
    of a failed node, even if its host no longer answers. It needs no password, and passes TLS on.
    """
    if not (nodes := nodes or os.environ.get(NODES_VARIABLE)):
        raise ValueError("the nodes are missing. Example: --nodes 10.0.0.1,10.0.0.2,10.0.0.3")
    backends = _backends(ConnectionOptions(nodes=nodes).addresses(), http_port)
    address = _local_address(listen, _REDIS_PORT)
    status_address = _local_address(status, _STATUS_PORT) if status else None
    text = configuration(backends, address, max_connections, status_address)
    if print_only:
        sys.stdout.write(text)
        return
    program = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin")
    if program is None:
        raise OSError(
            "HAProxy is not installed. Install version 2.6 or later, for example with "
            "`apt install haproxy`, or use kvcluster's image"
        )
    with ThreadPoolExecutor(len(backends)) as pool:
        for problem in filter(None, pool.map(_find_problem, backends)):
            show.note(f"warning: {problem}")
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
    hosts = _resolve([host for host, _ in addresses])
    backends = [
        Backend(host, port, int(http))
        for host, (_, port), http in zip(hosts, addresses, http_ports, strict=True)
    ]
    if len({(node.host, node.http_port) for node in backends}) < len(backends):
        raise ValueError("two nodes have the same HTTP address. Check --nodes and --http-port")
    if len({(node.host, node.port) for node in backends}) < len(backends):
        raise ValueError("two nodes have the same address. Check --nodes")
    return backends


def _local_address(text: str, default_port: int) -> Address:
    return typed_address(f"127.0.0.1:{text}" if text.isdecimal() else text, default_port)


def _resolve(names: Sequence[str]) -> list[str]:
    """Waits for DNS if necessary, because HAProxy could not complete a short name later."""
    if (hosts := resolvable_hosts(names)) is None:
        show.note(
            f"warning: cannot resolve the short names among {','.join(names)}. The proxy waits "
            "until DNS knows one of them. With full names, it would start at once"
        )
        # Process 1 of a container ignores a signal that has no handler.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    while hosts is None:
        time.sleep(1)
        hosts = resolvable_hosts(names)
    return hosts


def _find_problem(node: Backend) -> str | None:
    client, http = (node.host, node.port), (node.host, node.http_port)
    try:
        serves, reports = _accepts(client), _accepts(http)
    except (socket.gaierror, UnicodeError):
        return f"cannot resolve {node.host}. The proxy keeps asking DNS for exactly this name"
    if serves and not reports:
        return (
            f"the HTTP port {format_address(http)} does not answer, so the proxy cannot check this "
            "node. Start the node with --http-port, open the firewall, or correct --http-port"
        )
    if not serves:
        advice = ", but the HTTP port does. Check" if reports else ". If the node is running, check"
        return (
            f"the client port {format_address(client)} does not answer{advice} the firewall and "
            f"the port in --nodes. A node that runs as redis-server uses {_REDIS_PORT} by default"
        )
    return None


def _accepts(address: Address) -> bool:
    try:
        socket.create_connection(address, timeout=1).close()
    except OSError as error:
        if isinstance(error, socket.gaierror):
            raise
        return False
    return True


def _run_haproxy(program: str, text: str) -> NoReturn:
    # A file in memory works on a read-only file system, and disappears with the process.
    descriptor = os.memfd_create("haproxy.cfg", 0)
    os.write(descriptor, text.encode())
    # Without a master process (-W), HAProxy ignores SIGTERM as process 1 of a container.
    os.execv(program, [program, "-W", "-db", "-f", f"/proc/self/fd/{descriptor}"])
