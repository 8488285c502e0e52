"""`kvcluster repl`."""

import sys
from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.cli import Exit, show
from kvcluster.cli.connection import ConnectionOptions, Seconds, connects
from kvcluster.cli.help_format import in_range
from kvcluster.cli.shell.context import ManagedCluster
from kvcluster.cli.shell.interpreter import Shell
from kvcluster.cli.shell.router import Router
from kvcluster.errors import KvError, Unavailable


@connects
def repl(
    connection: ConnectionOptions,
    cluster: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            help="Start a temporary cluster of this size (1 to 9).",
            callback=in_range(1, 9),
        ),
    ] = None,
    timeout: Seconds = 5.0,
    history: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="History file. [default: ~/.local/state/kvcluster/history]"
        ),
    ] = None,
) -> None:
    """Open an interactive shell with completion, history and hints.

    Type help to list the commands. With --port, all commands go to that node. With --cluster, the
    shell can also kill, pause and partition nodes. When it reads from a pipe or a file, the shell
    exits with 1 if any line failed.
    """
    if history is not None and not sys.stdin.isatty():
        raise ValueError("--history only applies to lines typed at a terminal")
    connection.check_exclusive({"--cluster": cluster})
    if cluster is not None:
        if connection != ConnectionOptions().with_environment():
            raise ValueError("--cluster starts a cluster that has no password and no TLS")
        run_on_temporary_cluster(cluster, timeout=timeout, history=history)
        return
    try:
        nodes = connection.addresses(include_stopped=True)
    except Unavailable as error:
        raise KvError(f"{error}. For a temporary one, run kvcluster repl --cluster 3") from error
    bound = nodes[0] if connection.port else None
    _run(Router(nodes, bound=bound, timeout=timeout, **connection.redis_options()), history)


def run_on_temporary_cluster(
    nodes: int, *, timeout: float = 5.0, history: Path | None = None, banner: str = ""
) -> None:
    """Runs a shell on a temporary cluster. Prints `banner`, with a node ID for `{leader}`."""
    # This mode exists to try out faults. A shell on a real cluster needs no testing code.
    from kvcluster.testing.local_cluster import LocalCluster

    show.note(f"starting a temporary cluster of {nodes}")
    with LocalCluster(nodes=nodes) as cluster:
        if banner:
            show.note(banner.format(leader=cluster.wait_for_leader()))
        _run(Router(cluster.nodes, timeout=timeout), history, cluster)


def _run(router: Router, history: Path | None, cluster: ManagedCluster | None = None) -> None:
    from kvcluster.cli.shell import prompt  # prompt_toolkit is slow to import.

    with closing(router):
        shell = Shell(router, show.console(), cluster)
        if sys.stdin.isatty():
            lines = prompt.LineHistory(history) if history else prompt.default_history(show.note)
            with prompt.without_echo(sys.stdin.fileno()):
                prompt.interact(shell, prompt.new_session(shell, lines))
        elif not prompt.run_lines(shell, sys.stdin):
            raise typer.Exit(Exit.FAILED)
