"""`kvcluster backup`, `archive` and `restore`."""

from __future__ import annotations

import signal
import threading
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from kvcluster import admin
from kvcluster.admin.safe_path import private_directory
from kvcluster.cli import show
from kvcluster.cli.background import DEFAULT_DIRECTORY
from kvcluster.cli.connection import ConnectionOptions, connects
from kvcluster.cli.help_format import PlainUsage, in_range
from kvcluster.cli.progress import ProgressDisplay
from kvcluster.cli.recover import MinRevision, Skip, StopBefore, loss_report
from kvcluster.errors import CommandError, KvError
from kvcluster.testing.wording import format_count

_TIME_FORMATS = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M:%S.%f"]
_ACCESS_DENIED = ("NOAUTH", "WRONGPASS", "NOPERM")

File = Annotated[
    str, typer.Argument(metavar="FILE", help="Path, - for a pipe, or URL such as s3://bucket/key.")
]


class _TakeByDefault(TyperGroup):
    def parse_args(self, context: Any, args: list[str]) -> list[str]:
        if args and args[0] not in (*self.commands, "--help"):
            args = ["take", *args]
        return super().parse_args(context, args)


app = typer.Typer(
    cls=_TakeByDefault,
    help="Take or verify a backup. `backup FILE` is short for `backup take FILE`.",
    no_args_is_help=True,
)


@app.command(cls=PlainUsage)
@connects
def take(
    connection: ConnectionOptions,
    file: File,
    data_dir: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Data directory of a stopped node.")
    ] = None,
    skip: Skip = None,
    stop_before: StopBefore = None,
) -> None:
    """Back up a running cluster or a stopped node.

    The backup of a cluster has every write that was acknowledged before it began. The data is read
    from a follower if possible, and the cluster keeps serving clients. FILE is replaced when the
    backup is complete.
    """
    connection.check_exclusive({"--data-dir": data_dir})
    if data_dir is not None:
        omit = admin.Omit(skip or (), stop_before)
        for line in loss_report(data_dir, omit):
            show.note(line)
        info = admin.backup_directory(data_dir, file, omit=omit)
    elif skip or stop_before:
        raise ValueError("--skip and --stop-before need --data-dir")
    else:
        info = _backup_cluster(connection, file)
    show.note(f"{'standard output' if file == '-' else file}: {_describe(info)}")


def _backup_cluster(connection: ConnectionOptions, file: str) -> admin.BackupInfo:
    with connection.client() as client, ProgressDisplay() as progress:
        return admin.take_backup(client, file, progress=partial(progress, "Backing up"))


@app.command(cls=PlainUsage)
def verify(file: File) -> None:
    """Recompute the hashes of a backup. Exit with 1 if it is corrupt or truncated."""
    info = admin.verify_backup(file)
    show.line(f"Backup OK: {_describe(info)}; {format_count(info.sessions, 'session')}")
    show.line(f"cluster {info.cluster}")
    show.line(f"state   {info.state}")
    show.line(f"history {info.history}")
    show.line(f"records {info.records}")


@connects
def archive(
    connection: ConnectionOptions,
    target: Annotated[str, typer.Argument(help="Directory, or URL such as s3://bucket/name.")],
    every: Annotated[
        float,
        typer.Option(
            metavar="SECONDS", help="Seconds between polls of the log.", callback=in_range(0.1)
        ),
    ] = 5.0,
    backup_hours: Annotated[
        float, typer.Option(metavar="HOURS", help="Hours between backups.", callback=in_range(0.01))
    ] = 24.0,
) -> None:
    """Archive the log of a cluster until Ctrl-C, for point-in-time restore.

    Restore with `kvcluster restore TARGET --at "2026-12-01 14:03"`.
    """
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    with connection.client(30.0) as client:
        archiver = admin.Archiver(client, target, backup_every=backup_hours * 3600)
        previous_failure = None
        while not stop.is_set():
            failure = _try_step(archiver)
            if failure != previous_failure:
                show.note(failure or f"{target}: archived up to entry {archiver.last_index}")
            previous_failure = failure
            stop.wait(every)
        archiver.step()
        show.note(f"{target}: archived up to entry {archiver.last_index}")


def _try_step(archiver: admin.Archiver) -> str:
    """Returns the message of an error that is worth a retry, or an empty string."""
    try:
        archiver.step()
    except KvError as error:
        if isinstance(error, CommandError) and error.code in _ACCESS_DENIED:
            raise
        return f"kvcluster: {error}"
    return ""


def restore(
    file: File,
    directory: Annotated[
        Path | None,
        typer.Option(
            "--dir", metavar="DIR", help="Directory for kvcluster up. [default: data/cluster]"
        ),
    ] = None,
    data_dir: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Data directory of a single node.")
    ] = None,
    node: Annotated[
        int,
        typer.Option("--id", metavar="ID", help="Node ID for --data-dir.", callback=in_range(1)),
    ] = 1,
    at: Annotated[
        datetime | None,
        typer.Option(
            metavar="TIME",
            help="Restore the data as it was at this local time, given as "
            "'YYYY-MM-DD HH:MM' with optional seconds. Requires an archive.",
            formats=_TIME_FORMATS,
        ),
    ] = None,
    index: Annotated[
        int | None,
        typer.Option(
            metavar="INDEX",
            help="Last log entry to restore. Requires an archive.",
            callback=in_range(1),
        ),
    ] = None,
    min_revision: MinRevision = 0,
) -> None:
    """Create a new cluster from a backup or an archive.

    Writes the data directory of one node, and never overwrites data. Start that node, and any
    number of others with empty directories. They copy the data from it.
    """
    from kvcluster.admin.archive import is_archive

    if data_dir is not None and directory is not None:
        raise ValueError("--dir and --data-dir are mutually exclusive")
    if data_dir is None and node != 1:
        raise ValueError("--id needs --data-dir")
    target = data_dir or _first_data_dir(directory or DEFAULT_DIRECTORY)
    if at or index or is_archive(file):
        info = admin.restore_archive(
            file, target, node=node, index=index, at=at, min_revision=min_revision
        )
    else:
        info = admin.restore_backup(file, target, node=node, min_revision=min_revision)
    show.line(f"restored into {target}: {_describe(info)}")
    if data_dir is not None:
        show.line(
            f"next: start node {node} on it and the others on empty directories, with --peers"
        )
    else:
        show.line(f"next: kvcluster up --dir {directory}" if directory else "next: kvcluster up")


def _first_data_dir(directory: Path) -> Path:
    if any(private_directory(directory, create=True).glob("node-*")):
        raise ValueError(f"{directory} already holds a cluster. Use another --dir")
    return directory / "node-1"


def _describe(info: admin.BackupInfo) -> str:
    keys = format_count(info.keys, "key")
    return f"{keys} as of entry {info.index} of term {info.term}, {info.time:%F %T} UTC"
