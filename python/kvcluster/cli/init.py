"""`kvcluster init`."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from kvcluster.cli import show
from kvcluster.cli.units import DAY, duration_option
from kvcluster.client.directory import format_address

if TYPE_CHECKING:
    from kvcluster.admin.config_directory import Node

_PROXY_FILES = (
    "--tls-cert-file proxy/proxy.pem --tls-key-file proxy/proxy.key --tls-ca-file proxy/ca.pem"
)


def init(
    hosts: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="HOST[:PORT]",
            help="Name or IP address of each node. The default port is 9001, or the next one if "
            "the host is repeated. The HTTP port is 100 higher.",
        ),
    ] = None,
    out: Annotated[Path, typer.Option(metavar="DIR", help="Directory for the files.")] = Path(
        "kvcluster-config"
    ),
    client_certs: Annotated[
        bool, typer.Option("--client-certs", help="Require client certificates (mutual TLS).")
    ] = False,
    san: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="Additional name or IP address for the certificates of the nodes and the proxy, "
            "such as that of a load balancer. Repeatable.",
        ),
    ] = None,
    listen: Annotated[
        str | None,
        typer.Option(
            metavar="ADDRESS",
            help="Address to listen on. [default: HOST if it is an IP address, otherwise 0.0.0.0]",
        ),
    ] = None,
    valid_for: Annotated[
        float,
        duration_option(
            "Lifetime of the certificates.", default="730d", minimum=3600, maximum=3650 * DAY
        ),
    ] = 730 * DAY,
    add: Annotated[
        bool, typer.Option("--add", help="Write the files of nodes that join the cluster in --out.")
    ] = False,
    renew: Annotated[
        bool, typer.Option("--renew", help="Reissue the certificates in --out, except the CA.")
    ] = False,
) -> None:
    """Write the secrets, certificates and config files of a secured cluster.

    Example: `kvcluster init kv1 kv2 kv3`. The command does not contact the hosts.
    """
    # cryptography is slow to import.
    from kvcluster.admin.config_directory import ConfigDirectory, is_loopback

    hosts = ",".join(hosts or ()).replace(",", " ").split()
    if hosts and hosts[0] in ("add", "renew", "help"):
        raise ValueError(f"{hosts[0]} would be the name of a host. Use --{hosts[0]}")
    if renew and (hosts or add or listen):
        raise ValueError("--renew takes no hosts, and cannot be combined with --add or --listen")
    if not (renew or hosts):
        raise ValueError("the hosts are missing. Example: kvcluster init kv1 kv2 kv3")
    if (add or renew) and client_certs:
        raise ValueError(
            "--client-certs applies only to a new cluster. An added node inherits the setting. "
            "To change it, edit node.toml on every node"
        )
    config = ConfigDirectory(path=out, days=valid_for / DAY, names=san or (), listen=listen)
    if renew:
        _show_nodes(config.renew())
        show.line("Copy node.pem and node.key to each node. It loads them without a restart.")
        show.line(f"Copy the files in {config.proxy} to each proxy, which does the same.")
        show.line(f"If clients use certificates, give them the new files in {config.client}.")
        return
    if add:
        nodes = config.add(hosts)
    else:
        nodes = config.create(hosts, client_certs=client_certs)
        if len(nodes) < 3 or len(nodes) % 2 == 0:
            show.note("warning: use 3 nodes to tolerate one failure, or 5 to tolerate two")
    names = [node.address[0] for node in nodes]
    if len(set(names)) < len(names) and not is_loopback(names[0]):
        show.note("warning: a host is repeated, so its failure would stop several nodes")
    _show_nodes(nodes)
    show.line(f"Keep {out} private. You need it to add nodes and to renew the certificates.")
    if is_loopback(nodes[0].address[0]):
        show.line("\nStart the nodes:")
        for node in nodes:
            show.line(f"  kvstore --config {shlex.quote(str(node.config))} &")
    else:
        _show_installation(nodes[0].directory.name)
    show.line("Then connect:")
    show.line(f"  . {shlex.quote(str(config.client / 'env.sh'))} && kvcluster status --wait 1m")
    addresses = shlex.quote(",".join(format_address(node.address) for node in nodes))
    if add:
        show.line(f"Proxies do not learn of new members. Add {addresses} to their --nodes.")
    elif not is_loopback(names[0]):
        show.line(f"Copy {config.proxy} to each application host, and run a proxy there:")
        show.line(f"  kvcluster proxy --nodes {addresses} {_PROXY_FILES}")


def _show_nodes(nodes: Sequence[Node]) -> None:
    for node in nodes:
        expiry = node.certificate.load().not_valid_after_utc
        address = format_address(node.address)
        show.line(f"Wrote {node.directory} for {address}, certificate valid until {expiry:%F}")


def _show_installation(directory: str) -> None:
    show.line("\nCopy each node's directory to its host, and start the node there:")
    show.line(f"  kvstore --config {directory}/node.toml    # The data goes to {directory}/data.")
    show.line("Or, with the Debian package:")
    show.line(f"  sudo install -o kvcluster -m 600 {directory}/* /etc/kvcluster/")
    show.line("  sudo systemctl enable --now kvstore")
