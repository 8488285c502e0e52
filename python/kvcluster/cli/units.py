"""Options that take a value with a unit."""

import re
from typing import Any

import typer

DAY = 86400
_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "min": 60, "h": 3600, "d": DAY, "w": 7 * DAY}
_NUMBER = r"[0-9]*\.?[0-9]+"
_TERM = rf"({_NUMBER}) ?(ms|s|min|m|h|d|w)"


def parse_duration(text: str) -> float:
    """Converts a duration such as 500ms or 1h30m to seconds. A bare number is in seconds."""
    if re.fullmatch(_NUMBER, text):
        return float(text)
    if not re.fullmatch(f"(?:{_TERM})+", text):
        raise ValueError(f"expected a duration such as 500ms, 30s, 5m, 1h30m or 7d, got {text}")
    return sum(float(number) * _SECONDS[unit] for number, unit in re.findall(_TERM, text))


def format_duration(seconds: float) -> str:
    """Formats a duration in the largest unit that divides it."""
    for unit in "dhms":
        if seconds and seconds % _SECONDS[unit] == 0:
            return f"{seconds / _SECONDS[unit]:.0f}{unit}"
    return f"{seconds * 1000:g}ms"


def duration_option(
    description: str,
    *,
    default: str | None = None,
    minimum: float = 0.001,
    maximum: float = 36500 * DAY,
) -> Any:
    """Returns an option whose value is in seconds. `default` only appears in the help."""

    def duration(value: str | float) -> float:
        try:
            seconds = parse_duration(value) if isinstance(value, str) else value
        except ValueError as error:
            raise typer.BadParameter(str(error)) from error
        if seconds < minimum:
            raise typer.BadParameter(f"must be at least {format_duration(minimum)}, got {value}")
        if seconds > maximum:
            raise typer.BadParameter(f"must be at most {format_duration(maximum)}, got {value}")
        return seconds

    return typer.Option(
        metavar="DURATION",
        help=f"{description} [default: {default}]" if default else description,
        parser=duration,
        show_default=default is None,
    )
