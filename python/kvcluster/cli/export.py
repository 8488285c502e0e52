"""`kvcluster export`."""

import signal
import sys
from contextlib import ExitStack
from typing import Annotated

import typer

from kvcluster import admin
from kvcluster.admin.archive_catalog import format_time
from kvcluster.cli import show
from kvcluster.cli.backup_options import (
    File,
    Force,
    Identity,
    Recipients,
    check_overwrite,
    public_keys,
    read_keys,
)
from kvcluster.cli.connection import ConnectionOptions, connects
from kvcluster.cli.progress import ProgressDisplay
from kvcluster.text.wording import format_count


@connects
def export(
    connection: ConnectionOptions,
    file: File,
    backup: Annotated[
        str | None,
        typer.Option(metavar="FILE", help="Backup or archive to export instead of a cluster."),
    ] = None,
    recipients: Recipients = None,
    identity: Identity = None,
    force: Force = False,
    new_listpacks: Annotated[
        bool,
        typer.Option(
            "--new-listpacks",
            help="Encode streams for Redis 8.8 and Valkey 9.1 only. A warning appears if the "
            "data needs this option.",
        ),
    ] = False,
    drop_field_ttls: Annotated[
        bool,
        typer.Option(
            "--drop-field-ttls",
            help="Make hash fields permanent. Valkey and Redis before 7.4 reject a file that has "
            "their TTLs.",
        ),
    ] = False,
) -> None:
    """Write an RDB file for Redis 7.0 and later or Valkey.

    The file is a consistent snapshot of all databases and functions, and the cluster keeps serving
    clients. Data that the file cannot hold, such as users, is reported. The directory of FILE needs
    space for a temporary copy of the data.
    """
    connection.check_exclusive({"--backup": backup})
    if file == "-" and sys.stdout.isatty():
        raise ValueError("an RDB file is binary. Redirect standard output, or give a file name")
    check_overwrite(file, force)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Removes the temporary files.
    with ExitStack() as stack, ProgressDisplay() as progress:
        source = stack.enter_context(connection.client()) if backup is None else backup
        report = admin.export_rdb(
            source,
            file,
            new_listpacks=new_listpacks,
            drop_field_ttls=drop_field_ttls,
            recipients=public_keys(recipients),
            identities=read_keys(identity),
            progress=progress,
        )
    contents = format_count(report.keys, "key")
    if count := report.libraries:
        contents += f" and {count} function {'library' if count == 1 else 'libraries'}"
    show.note(
        f"{'standard output' if file == '-' else file}: {contents} as of entry "
        f"{report.snapshot.index}, {format_time(report.snapshot.time)}"
    )
    if recipients:
        show.note(
            "The file is encrypted. Before loading it, run: age --decrypt --identity KEY FILE"
        )
    for warning in report.warnings:
        show.note(f"warning: {warning}")
