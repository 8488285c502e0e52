"""The options shared by the commands that write or read backups."""

import os
import re
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from kvcluster.admin.storage import Location, has_content
from kvcluster.cli.units import parse_duration
from kvcluster.text.files import without_byte_order_mark

_MAX_KEY_FILE_BYTES = 1 << 20
_RECIPIENT_VARIABLE = "KVCLUSTER_BACKUP_RECIPIENT"
# A URL that lacks a character, or a target of scp.
_MISTYPED_LOCATION = re.compile(r"(s3|gs|gcs)(:(?!//)|//)|[\w.@-]+:/(?!/)")
# fromisoformat alone takes any character for the T, and reads 14.03 as 14:00:00.03.
_TIME = re.compile(
    r"(\d{4}-?\d\d-?\d\d)(?:([Tt ]\d\d:?\d\d(?::?\d\d(?:[.,]\d+)?)?)"
    r"(?: ?(?:([Zz]|UTC)|([+-]\d\d(?::?[0-5]\d)?)))?)?"
)


def check_location(text: str) -> str:
    if _MISTYPED_LOCATION.match(text):
        raise typer.BadParameter(
            "expected a local path or a URL such as s3://bucket/name. If this is a local path, "
            "start it with ./"
        )
    return text


def check_overwrite(file: Location, force: bool) -> None:
    if not force and has_content(file):
        raise ValueError(f"{file} already exists. Choose another name, or replace it with --force")


def _retention(text: str) -> float:
    # Users may mean days by 7, months by 6m and forever by 0d. Each mistake would delete backups.
    with suppress(ValueError):
        if text.endswith(("s", "min", "h", "d", "w")) and (seconds := parse_duration(text)):
            return seconds
    raise typer.BadParameter(
        f"expected a period with a unit, such as 30min, 12h or 14d, got {text}"
    )


def _time(text: str) -> datetime:
    with suppress(ValueError, OverflowError):
        if match := _TIME.fullmatch(text):
            date, clock, utc, offset = match.groups("")
            time = datetime.fromisoformat(date + clock + ("Z" if utc else offset))
            if time.timestamp() != time.replace(fold=1).timestamp():
                raise typer.BadParameter(
                    f"the local clock skipped or repeated {text}. Add an offset, such as +01:00"
                )
            return time.astimezone()
    raise typer.BadParameter(
        f"expected an ISO 8601 time such as 2026-12-01T14:03:00+01:00, got {text}"
    )


File = Annotated[
    str,
    typer.Argument(
        metavar="FILE",
        help="Path, - for a pipe, or URL such as s3://bucket/key.",
        callback=check_location,
    ),
]
Directory = Annotated[
    str,
    typer.Argument(
        metavar="TARGET",
        help="Directory, or URL such as s3://bucket/name.",
        callback=check_location,
    ),
]
Force = Annotated[bool, typer.Option("--force", help="Replace the output file if it exists.")]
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
        envvar=_RECIPIENT_VARIABLE,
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
    if not recipients and _RECIPIENT_VARIABLE in os.environ:
        raise ValueError(
            f"{_RECIPIENT_VARIABLE} is empty. Set it to a public key, or unset it to write "
            "unencrypted data"
        )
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
    with path.open("rb") as file:
        content = without_byte_order_mark(file.read(_MAX_KEY_FILE_BYTES), path)
    lines = [line.strip() for line in content.decode(errors="replace").splitlines()]
    keys = [line for line in lines if line and not line.startswith("#")]
    if not keys:
        raise ValueError(f"{path} contains no key. Create one with: kvcluster backup keygen FILE")
    return keys
