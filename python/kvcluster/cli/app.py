"""The command table."""

from importlib.metadata import version
from typing import Annotated

import typer

from kvcluster.cli import (
    backup,
    chaos,
    chat,
    check,
    cluster,
    demo,
    diff,
    export,
    import_command,
    init,
    keys,
    lab,
    member,
    proxy,
    recover,
    repl,
    show,
    status,
)
from kvcluster.cli.help_format import PlainGroup, PlainUsage

app = typer.Typer(
    name="kvcluster",
    cls=PlainGroup,
    context_settings={"help_option_names": ["--help", "-h"]},
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode="markdown",
    pretty_exceptions_enable=False,
    epilog="Exit codes: 0 success, 1 check failed or key not found, 2 usage error, "
    "3 not applied, 4 outcome unknown.",
)

for command in (cluster.up, status.status, cluster.down, repl.repl, keys.put, keys.get):
    app.command(cls=PlainUsage)(command)
app.command("del", cls=PlainUsage)(keys.delete)

for command in (
    init.init,
    proxy.proxy,
    status.leader,
    status.transfer,
    backup.archive,
    backup.restore,
    recover.recover,
):
    app.command(rich_help_panel="Administration", cls=PlainUsage)(command)
app.add_typer(backup.app, name="backup", rich_help_panel="Administration")
app.add_typer(member.app, name="member", rich_help_panel="Administration")
app.add_typer(member.upgrade_app, name="upgrade", rich_help_panel="Administration")


@app.command(
    "redis-server",
    rich_help_panel="Migration",
    add_help_option=False,
    context_settings={"allow_extra_args": True, "ignore_unknown_options": True},
)
def redis_server(context: typer.Context) -> None:
    """Run one node with the arguments and the redis.conf of a Redis server."""
    from kvcluster.cli.redis_server import start

    start.main(context.args)


app.command("import", rich_help_panel="Migration", cls=PlainUsage)(import_command.import_)
for command in (diff.diff, export.export):
    app.command(rich_help_panel="Migration", cls=PlainUsage)(command)

for command in (lab.lab, chat.chat, demo.gate, demo.report, chaos.chaos, check.check):
    app.command(rich_help_panel="Demos and checks", cls=PlainUsage)(command)
app.add_typer(demo.app, name="demo", rich_help_panel="Demos and checks")


def _print_version(requested: bool) -> None:
    if requested:
        show.line(f"kvcluster {version('kvcluster')}")
        raise typer.Exit


@app.callback()
def kvcluster(
    _: Annotated[
        bool,
        typer.Option(
            "--version", callback=_print_version, is_eager=True, help="Print the version."
        ),
    ] = False,
) -> None:
    """Run, use, administer and test a replicated key-value store."""
