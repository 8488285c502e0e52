"""`kvcluster proxy`, which executes `kv_proxy`. That program checks the options."""

import os
from typing import Annotated

import typer

from kvcluster.cli.connection import NODES_VARIABLE
from kvcluster.native.binaries import find_binary


def proxy(
    nodes: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT,...",
            help=f"Addresses of all nodes. The default port is 9001. [env: {NODES_VARIABLE}]",
        ),
    ] = None,
    listen: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT", help="Address for the application. [default: 127.0.0.1:6379]"
        ),
    ] = None,
    http_port: Annotated[
        str | None,
        typer.Option(
            metavar="PORT,...",
            help="HTTP port of all nodes, or of each node. [default: a node's port plus 100]",
        ),
    ] = None,
    max_connections: Annotated[
        str | None,
        typer.Option(
            metavar="N",
            help="Most client connections. Further clients are refused. [default: 8000]",
        ),
    ] = None,
    status: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT", help="Address for the status page, /metrics, /readyz and /livez."
        ),
    ] = None,
    print_only: Annotated[bool, typer.Option("--print", hidden=True)] = False,
) -> None:
    """Run a proxy, so that an application reaches the cluster at one address on its own host.

    Example: `kvcluster proxy --nodes 10.0.0.1,10.0.0.2,10.0.0.3`. The proxy disconnects the clients
    of a failed node, even if its host no longer answers. It needs no password, and passes TLS on.
    """
    options = {
        "--nodes": nodes or None,
        "--listen": listen,
        "--http-port": http_port,
        "--max-connections": max_connections,
        "--status": status,
    }
    command = [str(find_binary("kv_proxy")), *(["--print"] if print_only else [])]
    for flag, value in options.items():
        if value is not None:
            command += [flag, value]
    os.execv(command[0], command)
