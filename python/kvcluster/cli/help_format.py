"""The classes of all commands. They keep Typer's notation out of --help, and catch typos."""

import math
from collections.abc import Callable
from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

_MAY_BE_EMPTY = ("key", "keys", "value")  # As in Redis.


def _without_types(parameters: list[Any]) -> list[Any]:
    """Hides Python types, such as <list[str]>. An option with a value shows its metavar."""
    for parameter in parameters:
        if parameter.param_type_name == "argument":
            parameter.display_type_rich = lambda ctx: None  # Typer has no setting for this.
        elif parameter.is_flag:
            parameter.metavar = ""
    return parameters


def _label(parameter: Any) -> str:
    name = parameter.opts[0]
    return str(name if name.startswith("-") else parameter.metavar or name.upper())


def _check_host_flag(context: Any, args: list[str]) -> None:
    """In redis-cli, -h names the host. Showing the help instead would look like success."""
    if "-h" in args[: args.index("--") if "--" in args else -1]:
        context.fail("-h shows the help, and must come last. To name a host, use --nodes")


class PlainGroup(TyperGroup):
    """A group of commands whose help shows no Python types."""

    def get_params(self, context: Any) -> list[Any]:
        return _without_types(super().get_params(context))

    def parse_args(self, context: Any, args: list[str]) -> list[str]:
        _check_host_flag(context, args[:2])
        return super().parse_args(context, args)


class PlainUsage(TyperCommand):
    """A command that refuses what a shell has not expanded. Its help shows KEY, not {key}."""

    def get_params(self, context: Any) -> list[Any]:
        return _without_types(super().get_params(context))

    def parse_args(self, context: Any, args: list[str]) -> list[str]:
        _check_host_flag(context, args)
        # An unset shell variable would otherwise select the working directory or a default.
        values, _, given = self.make_parser(context).parse_args(list(args))
        for parameter in given:
            name = parameter.name or ""
            value = values.get(name)
            words = value if isinstance(value, (list, tuple)) else [value]
            if "" in words and name not in _MAY_BE_EMPTY:
                context.fail(f"{_label(parameter)} is empty")
            is_path = parameter.metavar in ("FILE", "DIR", "TARGET")
            if is_path and any(str(word).startswith("~") for word in words):
                context.fail(
                    f"{_label(parameter)} starts with ~, which the shell has not expanded. "
                    "Write the absolute path"
                )
        return super().parse_args(context, args)

    def collect_usage_pieces(self, context: Any) -> list[str]:
        pieces = super().collect_usage_pieces(context)
        return [piece.replace("{", "").replace("}", "").upper() for piece in pieces]


def in_range(low: float, high: float | None = None) -> Callable[[Any], Any]:
    """Returns an option callback that checks inclusive bounds.

    Typer's own `min` and `max` would appear in the help as [1<=x<=9].
    """
    expected = f"at least {low}" if high is None else f"between {low} and {high}"

    def check(value: Any) -> Any:
        for number in value if isinstance(value, (list, tuple)) else [value]:
            if number is not None and not low <= number <= (math.inf if high is None else high):
                raise typer.BadParameter(f"must be {expected}, got {number}")
        return value

    return check
