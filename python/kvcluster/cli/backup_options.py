"""The options shared by the commands that write or read backups."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.cli.units import parse_duration

_MAX_KEY_FILE_BYTES = 1 << 20


def _retention(text: str) -> float:
    # Users may mean days by 7, months by 6m and forever by 0d. Each mistake would delete backups.
    with suppress(ValueError):
        if text.endswith(("s", "min", "h", "d", "w")) and (seconds := parse_duration(text)):
            return seconds
    raise typer.BadParameter(
        f"expected a period with a unit, such as 30min, 12h or 14d, got {text}"
    )


def _time(text: str) -> datetime:
    try:
        return datetime.fromisoformat(text.replace(" UTC", "Z")).astimezone()
    except (ValueError, OverflowError) as error:
        raise typer.BadParameter(
            f"expected an ISO 8601 time such as 2026-12-01T14:03:00+01:00, got {text}"
        ) from error


File = Annotated[
    str, typer.Argument(metavar="FILE", help="Path, - for a pipe, or URL such as s3://bucket/key.")
]
Directory = Annotated[
    str, typer.Argument(metavar="TARGET", help="Directory, or URL such as s3://bucket/name.")
]
Keep = Annotated[
    float | None,
    typer.Option(
        metavar="DURATION",
        help="Retention period, such as 14d. Older backups are deleted once a new one is stored.",
        parser=_retention,
    ),
]
At = Annotated[
    datetime | None,
    typer.Option(
        metavar="TIME",
        help="Time to restore, in ISO 8601: 2026-12-01T14:03:00Z. A time without a zone is local. "
        "Requires an archive.",
        parser=_time,
    ),
]
Recipients = Annotated[
    list[str] | None,
    typer.Option(
        "--recipient",
        metavar="KEY",
        envvar="KVCLUSTER_BACKUP_RECIPIENT",
        help="Encrypt to this age public key, or to the keys in this file. Repeatable.",
    ),
]
Identity = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        envvar="KVCLUSTER_BACKUP_IDENTITY",
        help="File with the age private keys that decrypt the backup.",
    ),
]


def public_keys(recipients: list[str] | None) -> list[str]:
    keys = []
    for value in recipients or ():
        keys += [value] if value.startswith("age1") else read_keys(Path(value))
    return keys


def read_keys(path: Path | None) -> list[str]:
    """Reads a file with one key per line and optional comments."""
    if path is None:
        return []
    if "AGE-SECRET-KEY-" in str(path):  # Keeps the key out of error messages.
        raise ValueError("a private key belongs in a file, which --identity names")
    with path.open(errors="replace") as file:
        lines = [line.strip() for line in file.read(_MAX_KEY_FILE_BYTES).splitlines()]
    keys = [line for line in lines if line and not line.startswith("#")]
    if not keys:
        raise ValueError(f"{path} contains no key. Create one with: kvcluster backup keygen FILE")
    return keys
