"""`kvcluster import`."""

from __future__ import annotations

import dataclasses
import re
import signal
import threading
import time
from pathlib import Path
from typing import Annotated, Literal

import typer

from kvcluster import admin
from kvcluster.cli import Exit, show
from kvcluster.cli.connection import ConnectionOptions, SourceCredentials, connects
from kvcluster.cli.progress import ProgressDisplay
from kvcluster.cli.units import duration_option
from kvcluster.client.sync import Client
from kvcluster.text.wording import format_count

_MISTYPED_SERVER = re.compile(r":\d+(/\d*)?$|:.*@[^/]*(/\d*)?$|^(redis|valkey)[\w+]*:")


@connects
def import_(
    connection: ConnectionOptions,
    credentials: SourceCredentials,
    source: Annotated[
        str | None,
        typer.Argument(
            metavar="SOURCE",
            help="Server as redis://HOST:PORT (rediss:// for TLS), an appendonlydir, or "
            "an RDB or append-only file as a path, - for a pipe, or a URL such as s3://bucket/key.",
        ),
    ] = None,
    follow: Annotated[
        bool,
        typer.Option("--follow", help="Keep applying the server's writes until Ctrl-C. Resumable."),
    ] = False,
    dry_run: Annotated[
        bool,
        typer.Option(
            "--dry-run",
            help="Check the source without a cluster. Exit with 1 if keys do not fit, or if the "
            "server has served commands that kvcluster lacks.",
        ),
    ] = False,
    merge: Annotated[
        bool, typer.Option("--merge", help="Keep existing keys, unless the source has them too.")
    ] = False,
    replace: Annotated[
        bool, typer.Option("--replace", help="Delete all keys and function libraries first.")
    ] = False,
    databases: Annotated[
        str | None,
        typer.Option(
            metavar="LIST",
            help="Import only these databases. 0,3:1 imports 0 as it is, and 3 into database 1.",
        ),
    ] = None,
    skip_unsupported: Annotated[
        bool,
        typer.Option("--skip-unsupported", help="Leave out keys that the cluster cannot hold."),
    ] = False,
    finish: Annotated[
        bool, typer.Option("--finish", help="End an unfinished import. It cannot be resumed.")
    ] = False,
    timeout: Annotated[
        float, duration_option("Time to wait for an unavailable cluster or source.", default="1m")
    ] = 60.0,
) -> None:
    """Import the data of Redis or Valkey.

    The whole snapshot is verified before the first write. The cluster must be empty, unless
    --merge or --replace is given.
    """
    if finish:
        if source or follow or dry_run or merge or replace or databases or skip_unsupported:
            raise ValueError("--finish takes no SOURCE and no other import option")
        _finish(connection)
        return
    if source is None:
        raise ValueError("SOURCE is missing. Example: kvcluster import dump.rdb")
    if source.endswith(".kvbackup"):
        raise ValueError("SOURCE is a backup of kvcluster. Use kvcluster restore")
    existing = _existing(merge=merge, replace=replace)
    selected = {} if databases is None else _databases(databases)
    server = _server(source, credentials, timeout)
    if server is None and (follow or credentials != SourceCredentials()):
        raise ValueError("--follow and the --source options need a URL such as redis://old:6379")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if dry_run:
        lacks_commands = server is not None and _show_usage(server)
        with ProgressDisplay() as progress:
            if server:
                report = admin.check_redis(server, databases=selected, progress=progress)
            else:
                report = admin.check_file(source, databases=selected, progress=progress)
        _show_check(report, skip_unsupported=skip_unsupported)
        if lacks_commands and not skip_unsupported:
            show.line("Stop using the missing commands, or accept them with --skip-unsupported")
            raise typer.Exit(Exit.FAILED)
        return
    started = time.monotonic()
    with _connect(connection, timeout) as client, ProgressDisplay() as progress:
        if server:
            job = admin.RedisImport(
                client,
                server,
                existing=existing,
                databases=selected,
                skip_unsupported=skip_unsupported,
                progress=progress,
            )
            if follow:
                _follow(job, server, progress)
                return
            report = job.copy()
        else:
            report = admin.import_file(
                client,
                source,
                existing=existing,
                databases=selected,
                skip_unsupported=skip_unsupported,
                progress=progress,
            )
    show.line(f"Imported {format_count(report.keys, 'key')} in {time.monotonic() - started:.1f} s")
    _show_details(report)


def _server(url: str, credentials: SourceCredentials, timeout: float) -> admin.RedisSource | None:
    """Returns None if `url` names a file."""
    if not url.lower().startswith(("redis://", "rediss://", "valkey://", "valkeys://")):
        if _MISTYPED_SERVER.search(url) and not Path(url).exists():
            # The message omits the argument, which may contain a password.
            raise ValueError(
                "SOURCE is neither a file nor a server URL. "
                "Use redis://[USER:PASSWORD@]HOST:PORT, or rediss:// for TLS"
            )
        return None
    server = admin.RedisSource.from_url(url)
    return dataclasses.replace(
        server,
        user=credentials.user or server.user,
        password=credentials.password() or server.password,
        tls=credentials.tls_context() or server.tls,
        timeout=timeout,
    )


def _follow(job: admin.RedisImport, server: admin.RedisSource, progress: ProgressDisplay) -> None:
    stop, streaming = threading.Event(), threading.Event()

    def on_signal(*_: object) -> None:
        if stop.is_set() or not streaming.is_set():
            raise KeyboardInterrupt
        stop.set()

    def on_snapshot(report: admin.RdbReport) -> None:
        progress.clear()
        show.line(f"Imported a snapshot of {format_count(report.keys, 'key')}")
        _show_details(report)

    def on_status(status: admin.FollowStatus) -> None:
        streaming.set()
        action = "Stopping (Ctrl-C again to abort)" if stop.is_set() else f"Following {server}"
        lag = (
            f"unknown, reconnecting: {status.problem}"
            if status.problem
            else f"{status.lag_bytes:,} bytes"
        )
        progress.status(f"{action}: offset {status.offset}, lag {lag}")

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, on_signal)
    end = job.follow(stop, on_snapshot=on_snapshot, on_status=on_status)
    progress.clear()
    if end.problem:
        show.line(f"Stopped at offset {end.offset}. The source may have more writes: {end.problem}")
        show.line("Run the import again to resume, or accept the data with --finish")
        raise typer.Exit(Exit.UNKNOWN)
    show.line(f"Stopped at offset {end.offset}. All writes made before the stop are applied")
    if end.other_writes:
        show.line("Warning: other clients wrote to the cluster, so it may differ from the source")
    show.line("To complete the switch, run: kvcluster import --finish")
    show.line("To resume instead, run the import again within an hour")


def _existing(*, merge: bool, replace: bool) -> Literal["refuse", "merge", "replace"]:
    if merge and replace:
        raise ValueError("--merge and --replace are mutually exclusive")
    return "merge" if merge else "replace" if replace else "refuse"


def _databases(text: str) -> dict[int, int]:
    items = [re.fullmatch(r"(\d{1,9})(?::(\d{1,9}))?", item.strip()) for item in text.split(",")]
    targets = {int(item[1]): int(item[2] or item[1]) for item in items if item}
    if len(targets) < len(items):
        raise ValueError(f"--databases is {text!r}. List each database once, as in 0,3:1")
    return targets


def _connect(connection: ConnectionOptions, timeout: float) -> Client:
    with connection.client() as probe:  # A wrong address should not take the whole timeout.
        probe.ping()
    return connection.client(timeout)


def _finish(connection: ConnectionOptions) -> None:
    from kvcluster.admin.migration.source import Position  # Loads the native module.

    with connection.client() as client:
        record = admin.finish_import(client)
    if record is None:
        show.line("No import is in progress")
        return
    position = Position.decode(record.position)
    if position is None or record.error:
        cause = record.error or "the snapshot was only partly loaded"
        show.line(f"Import ended, but the data is incomplete: {cause}")
        raise typer.Exit(Exit.FAILED)
    show.line(f"Import finished at offset {position.offset} of the source")
    if record.state == "lapsed":
        show.note("Warning: the importer last ran more than an hour ago")


def _show_usage(server: admin.RedisSource) -> bool:
    """Returns whether commands are missing."""
    from kvcluster.admin.migration.source_usage import read_usage  # Loads the native module.

    usage = read_usage(server)
    if usage.missing is None:
        show.note(f"Warning: commands and modules were not checked, because {server} refused INFO")
    elif not usage.missing:
        show.line(f"No command is missing that {server} has served since its start or RESETSTAT")
    for name, calls in (usage.missing or {}).items():
        show.line(f"Missing command: {name} ({format_count(calls, 'call')})")
    if usage.modules:
        show.line(f"The source has modules, which kvcluster lacks: {', '.join(usage.modules)}")
    return bool(usage.missing)


def _show_check(report: admin.RdbReport, *, skip_unsupported: bool) -> None:
    show.line(f"Dry run: {format_count(report.keys, 'key')} can be imported. Nothing was written")
    _show_details(report)
    if report.unsupported and not skip_unsupported:
        show.line("Change these keys in the source, or leave them out with --skip-unsupported")
        raise typer.Exit(Exit.FAILED)


def _show_details(report: admin.RdbReport) -> None:
    for database, keys in report.databases.items():
        show.line(f"  database {database}: {format_count(keys, 'key')}")
    if report.libraries:
        show.line(f"  function libraries: {report.libraries}")
    if report.replaced_keys:
        show.line(f"Replaced in the cluster: {format_count(report.replaced_keys, 'key')}")
    if report.expired_keys:
        show.line(f"Already expired: {format_count(report.expired_keys, 'key')}")
    for omission in report.skipped_metadata:
        show.line(f"Metadata left out: {omission}")
    for omission in report.unsupported:
        show.line(f"Unsupported, left out: {omission}")
    for warning in report.warnings:
        show.note(f"Warning: {warning}")
