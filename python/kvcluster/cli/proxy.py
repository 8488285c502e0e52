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
            help="Only for nodes of version 0.8.0: the HTTP port of all, or of each. "
            "[default: a node's port plus 100]",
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
    tls_cert_file: Annotated[
        str | None,
        typer.Option(
            metavar="FILE",
            help="The proxy's own certificate, with which TLS connections survive their node.",
        ),
    ] = None,
    tls_key_file: Annotated[
        str | None, typer.Option(metavar="FILE", help="Private key for --tls-cert-file.")
    ] = None,
    tls_ca_file: Annotated[
        str | None,
        typer.Option(
            metavar="FILE",
            help="CAs that verify the nodes, and the clients if the nodes do. [default: the "
            "system's CAs, for the nodes only]",
        ),
    ] = None,
) -> None:
    """Run a proxy, so that an application reaches the cluster at one address on its own host.

    Example: `kvcluster proxy --nodes 10.0.0.1,10.0.0.2,10.0.0.3`. The proxy continues the
    connections of a failed node on another one. It needs no password. For TLS it needs a
    certificate of its own, and otherwise only passes those connections through.
    """
    options = {
        "--nodes": nodes or None,
        "--listen": listen,
        "--http-port": http_port,
        "--max-connections": max_connections,
        "--status": status,
        "--tls-cert-file": tls_cert_file,
        "--tls-key-file": tls_key_file,
        "--tls-ca-file": tls_ca_file,
    }
    command = [str(find_binary("kv_proxy"))]
    for flag, value in options.items():
        if value is not None:
            command += [flag, value]
    os.execv(command[0], command)
