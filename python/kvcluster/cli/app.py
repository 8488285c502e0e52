"""The command table. A command's module is imported only when that command is needed."""

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.main import get_group

from kvcluster.cli.help_format import PlainGroup, PlainUsage

# The commands of each help panel, with the function or Typer in `kvcluster.cli` that defines them.
_PANELS = {
    None: {
        "up": "cluster.up",
        "status": "status.status",
        "down": "cluster.down",
        "repl": "repl.repl",
        "put": "keys.put",
        "get": "keys.get",
        "del": "keys.delete",
    },
    "Administration": {
        "init": "init.init",
        "proxy": "proxy.proxy",
        "leader": "status.leader",
        "transfer": "status.transfer",
        "archive": "backup.archive",
        "restore": "backup.restore",
        "recover": "recover.recover",
        "backup": "backup.app",
        "member": "member.app",
        "upgrade": "member.upgrade_app",
    },
    "Migration": {
        "redis-server": "app.redis_server",
        "import": "import_command.import_",
        "diff": "diff.diff",
        "export": "export.export",
    },
    "Demos and checks": {
        "lab": "lab.lab",
        "chat": "chat.chat",
        "gate": "demo.gate",
        "report": "demo.report",
        "chaos": "chaos.chaos",
        "check": "check.check",
        "demo": "demo.app",
    },
}
_PANEL_OF = {name: panel for panel, commands in _PANELS.items() for name in commands}
_STYLE: dict[str, Any] = {"rich_markup_mode": "markdown", "pretty_exceptions_enable": False}


class _Commands(Mapping[str, Any]):
    """Creates each command on first use."""

    def __init__(self) -> None:
        self._created: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self._created:
            self._created[name] = _create(name, _PANEL_OF[name])
        return self._created[name]

    def __iter__(self) -> Iterator[str]:
        return iter(_PANEL_OF)

    def __len__(self) -> int:
        return len(_PANEL_OF)


class _LazyGroup(PlainGroup):
    def __init__(self, **options: Any) -> None:
        options["commands"] = _Commands()
        super().__init__(**options)


def _create(name: str, panel: str | None) -> Any:
    module, attribute = _PANELS[panel][name].split(".")
    definition = getattr(import_module(f"kvcluster.cli.{module}"), attribute)
    parent = typer.Typer(**_STYLE)
    if isinstance(definition, typer.Typer):
        parent.add_typer(definition, name=name, rich_help_panel=panel)
    elif definition is redis_server:
        settings = {"allow_extra_args": True, "ignore_unknown_options": True}
        parent.command(
            name, rich_help_panel=panel, add_help_option=False, context_settings=settings
        )(definition)
    else:
        parent.command(name, rich_help_panel=panel, cls=PlainUsage)(definition)
    return get_group(parent).commands[name]


app = typer.Typer(
    name="kvcluster",
    cls=_LazyGroup,
    context_settings={"help_option_names": ["--help", "-h"]},
    no_args_is_help=True,
    add_completion=False,
    epilog="Exit codes: 0 success, 1 check failed or key not found, 2 usage error, "
    "3 not applied, 4 outcome unknown.",
    **_STYLE,
)


def redis_server(context: typer.Context) -> None:
    """Run one node with the arguments and the redis.conf of a Redis server."""
    from kvcluster.cli.redis_server import start

    start.main(context.args)


def _print_version(requested: bool) -> None:
    if requested:
        from importlib.metadata import version

        print(f"kvcluster {version('kvcluster')}")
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
