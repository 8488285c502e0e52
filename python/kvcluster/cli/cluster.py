"""`kvcluster up` and `down`."""

import os
import re
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.cli import show
from kvcluster.cli.background import DEFAULT_DIRECTORY, BackgroundCluster
from kvcluster.cli.connection import NODES_VARIABLE
from kvcluster.cli.help_format import in_range
from kvcluster.cli.status import render
from kvcluster.text import wording

Directory = Annotated[
    Path, typer.Option("--dir", metavar="DIR", help="Directory for data, logs and state.")
]


def up(
    nodes: Annotated[
        int | None,
        typer.Option(
            metavar="N", help="Number of nodes (1 to 31). [default: 3]", callback=in_range(1, 31)
        ),
    ] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    port: Annotated[
        int | None,
        typer.Option(
            metavar="PORT",
            help="First port, or 0 for any free ports. [default: 9001]",
            callback=in_range(0, 65505),
        ),
    ] = None,
    follower_mode: Annotated[
        str | None,
        typer.Option(
            metavar="MODE",
            help="How followers handle commands that need the leader: "
            "proxy or reject. [default: proxy]",
        ),
    ] = None,
    cluster_enabled: Annotated[
        bool | None, typer.Option(help="Accept Redis Cluster clients too. [default: no]")
    ] = None,
    priority: Annotated[
        str | None, typer.Option(metavar="N,N,...", help="Leader priorities. 3,1,1 prefers node 1.")
    ] = None,
    primary: Annotated[
        int | None,
        typer.Option(
            metavar="ID",
            help="Make this node the leader now. Unlike --priority, this does not reclaim "
            "leadership after a failover.",
        ),
    ] = None,
) -> None:
    """Start a cluster and its proxy in the background, or restart what has stopped.

    They run until `kvcluster down`. The number of nodes and their ports are set at the first start.
    The node settings are saved, and can be changed while the cluster is stopped. The proxy listens
    on the first port plus 200 if that is free. `--follower-mode reject` starts no proxy.
    """
    if priority is not None and not re.fullmatch(r"[0-9]+(,[0-9]+)*", priority):
        raise ValueError(f"--priority {priority}: expected a number for each node, such as 3,1,1")
    cluster = BackgroundCluster(directory)
    old_proxy = cluster.proxy
    started = cluster.up(
        nodes=nodes,
        first_port=port,
        follower_mode=follower_mode,
        cluster_enabled=cluster_enabled,
        priority=[int(number) for number in priority.split(",")] if priority else None,
        primary=primary,
    )
    proxy = cluster.proxy
    if not started and proxy == old_proxy:
        show.line("nothing to start: every node was running")
    if primary is not None:
        show.line(f"node {primary} is the leader")
    show.console().print(render(cluster.surveyor().survey(), title=str(cluster.directory)))
    if os.environ.get(NODES_VARIABLE):
        show.note(f"warning: {NODES_VARIABLE} is set. To use this cluster, add --dir {directory}")
    if pages := cluster.status_pages():
        show.line(f"status pages: {' '.join(pages)}")
    port = (proxy or cluster.nodes[0]).port
    show.line(f"try: kvcluster put greeting hello; redis-cli -p {port} get greeting")
    if proxy:
        show.line(f"URL for applications: {proxy.url}")


def down(directory: Directory = DEFAULT_DIRECTORY) -> None:
    """Stop the cluster and its proxy, and keep the data."""
    cluster = BackgroundCluster(directory)
    stopped = cluster.down()
    if not cluster.nodes:
        problem = f"there is no cluster in {cluster.directory}. Give its directory with --dir"
        if directory != DEFAULT_DIRECTORY:
            raise ValueError(problem)
        show.note(f"warning: {problem}")
    show.line(f"stopped {wording.nodes(stopped)}" if stopped else "no node was running")
