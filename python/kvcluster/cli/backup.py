"""`kvcluster backup`, `archive` and `restore`."""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from datetime import UTC, datetime
from functools import partial
from itertools import zip_longest
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import redis
import typer
from rich import filesize

from kvcluster import admin
from kvcluster.admin.archive_catalog import Catalog, describe_gap, format_time, is_archive
from kvcluster.admin.backup_series import NAME_FORMAT, backup_location, list_backups, prune_backups
from kvcluster.admin.encryption import is_encrypted
from kvcluster.admin.migration.handover import unused_path
from kvcluster.admin.migration.redis_files import DATA_DIRECTORY
from kvcluster.admin.safe_path import private_directory
from kvcluster.admin.storage import is_directory, is_stream, join, locked, make_directory, reading
from kvcluster.cli import show
from kvcluster.cli.background import DEFAULT_DIRECTORY
from kvcluster.cli.backup_options import (
    At,
    Directory,
    File,
    Force,
    Identity,
    Keep,
    Recipients,
    check_location,
    check_overwrite,
    public_keys,
    read_keys,
)
from kvcluster.cli.connection import ConnectionOptions, connects
from kvcluster.cli.help_format import PlainGroup, PlainUsage, in_range
from kvcluster.cli.progress import ProgressDisplay
from kvcluster.cli.recover import MinRevision, Skip, StopBefore, loss_report
from kvcluster.cli.redis_server.container import in_image, node_id
from kvcluster.cli.units import duration_option, format_duration
from kvcluster.client.sync import Client
from kvcluster.errors import KvError, StorageError
from kvcluster.text.wording import format_count

if TYPE_CHECKING:
    from kvcluster.admin.migration.private_node import LoadedDirectory

# The archiver reads no log while it waits for a leader that hangs.
_ARCHIVER_TIMEOUT_SECONDS = 2.0
_RETRY_SECONDS = 60.0
_TAKE_OMITTED = "kvcluster.take_omitted"


class _TakeByDefault(PlainGroup):
    def parse_args(self, context: Any, args: list[str]) -> list[str]:
        if args and args[0] not in (*self.commands, *context.help_option_names):
            context.meta[_TAKE_OMITTED] = True
            args = ["take", *args]
        return super().parse_args(context, args)


def _check_target(context: typer.Context, file: str) -> str:
    """Keeps a mistyped subcommand from becoming the name of a backup."""
    is_path = "/" in file or file.endswith(".kvbackup") or is_stream(file) or is_directory(file)
    if context.meta.get(_TAKE_OMITTED) and not is_path:
        raise ValueError(
            f"backup has no command {file!r}. Its commands are take, list, verify and keygen. To "
            f"write a backup with this name, run: kvcluster backup take {file}"
        )
    return check_location(file)


app = typer.Typer(
    cls=_TakeByDefault,
    help="Take, list or verify backups. `take` may be omitted before a directory, a path with a "
    "slash, or a name that ends in .kvbackup.",
    no_args_is_help=True,
)


@app.command(cls=PlainUsage)
@connects
def take(
    connection: ConnectionOptions,
    file: Annotated[
        str,
        typer.Argument(
            metavar="FILE",
            help="Path, - for a pipe, or URL such as s3://bucket/key.",
            callback=_check_target,
        ),
    ],
    keep: Keep = None,
    every: Annotated[
        float | None,
        duration_option("Repeat the backup after this pause, until Ctrl-C.", minimum=1),
    ] = None,
    recipients: Recipients = None,
    force: Force = False,
    data_dir: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Data directory of a stopped node.")
    ] = None,
    skip: Skip = None,
    stop_before: StopBefore = None,
) -> None:
    """Back up a running cluster or a stopped node.

    The backup of a cluster has every write that was acknowledged before it began. The data is read
    from a follower if possible, and the cluster keeps serving clients. FILE appears only when the
    backup is complete. If FILE is a directory or ends with a slash, the backup is stored in it
    under the current time and the cluster's ID. --keep deletes only backups of this cluster, and
    never the three newest.
    """
    connection.check_exclusive({"--data-dir": data_dir})
    if (skip or stop_before) and data_dir is None:
        raise ValueError("--skip and --stop-before need --data-dir")
    keys = public_keys(recipients)
    if is_directory(file):
        make_directory(file)
        if not keys:
            _check_unencrypted(file)
    elif keep or every:
        option = "--keep" if keep else "--every"
        raise ValueError(f"{option} needs a directory, such as backups/, got {file}")
    elif is_stream(file) and sys.stdout.isatty():
        raise ValueError("a backup is binary. Redirect standard output, or give a file name")
    else:
        check_overwrite(file, force)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Removes the unfinished file.
    run = partial(_take, connection, file, keys, keep, data_dir, skip, stop_before)
    if every is None:
        run()
    while every:
        pause = every
        try:
            run()
        except (redis.RedisError, OSError) as error:
            pause = min(every, _RETRY_SECONDS)
            show.note(
                f"warning: the backup failed, and repeats in {format_duration(pause)}: {error}"
            )
        time.sleep(pause)


def _take(
    connection: ConnectionOptions,
    file: str,
    keys: list[str],
    keep: float | None,
    data_dir: Path | None,
    skip: Skip,
    stop_before: StopBefore,
) -> None:
    began = datetime.now(UTC).replace(microsecond=0)
    target, is_series = file, is_directory(file)
    if data_dir is None:
        with connection.client() as client:
            from kvcluster.admin.online_backup import cluster_id  # Needs the native module.

            cluster = cluster_id(client)
            if is_series:
                target = backup_location(file, began, cluster)
            info = _backup_cluster(client, cluster, target, keys)
    else:
        if is_series:
            target = backup_location(file, began, admin.inspect_directory(data_dir).cluster)
        omit = admin.Omit(skip or (), stop_before)
        for line in loss_report(data_dir, omit):
            show.note(line)
        info = admin.backup_directory(data_dir, target, omit=omit, recipients=keys)
    name = "standard output" if is_stream(target) else target
    show.note(f"{name}: {_describe(info)}{', encrypted' if keys else ''}")
    if keep is not None:
        _prune(file, info.cluster, began, keep)


def _prune(directory: str, cluster: str, now: datetime, keep: float) -> None:
    pruned = prune_backups(directory, cluster, now, keep)
    for name in pruned.deleted:
        show.note(f"deleted {join(directory, name)}")
    for names, reason in (
        (pruned.other_cluster, "of other clusters"),
        (pruned.unknown_cluster, "whose cluster cannot be read (encrypted, corrupt or no access)"),
    ):
        if names:
            show.note(
                f"warning: kept {format_count(len(names), 'old backup')} {reason}, up to "
                f"{join(directory, names[-1])}. Delete such files when you no longer need them"
            )


def _check_unencrypted(directory: str) -> None:
    with suppress(StorageError):  # Credentials may allow writing only.
        for newest in list_backups(directory)[-1:]:
            with reading(newest.location) as read:
                if is_encrypted(read):
                    raise ValueError(
                        f"the backups in {directory} are encrypted. Give their public key with "
                        "--recipient, or use another directory"
                    )


def _backup_cluster(client: Client, cluster: str, file: str, keys: list[str]) -> admin.BackupInfo:
    with ProgressDisplay() as progress:
        report = partial(progress, "Backing up")
        info = admin.take_backup(client, file, cluster=cluster, recipients=keys, progress=report)
    try:
        admin.record_backup(client)
    except KvError as error:
        show.note(f"warning: the backup is stored, but its time was not recorded: {error}")
    return info


@app.command("list", cls=PlainUsage)
def list_(target: Directory, identity: Identity = None) -> None:
    """List the backups in a directory, or the time ranges that an archive can restore."""
    catalog = Catalog(target)
    ranges, backups = catalog.ranges(), list_backups(target)
    if not ranges and not backups:
        raise ValueError(f"{target} is not an archive, and has no backup named {NAME_FORMAT}")
    for each, following in zip_longest(ranges, ranges[1:]):
        show.line(
            f"{format_time(each.start)} to {format_time(each.end)}  "
            f"entries {each.first_index} to {each.last_index}"
        )
        if following or each.last_index < catalog.last_index:
            show.line(describe_gap(each, following))
    keys = read_keys(identity)
    for backup in backups:
        size, cluster = filesize.decimal(backup.size), backup.cluster(keys) or "unknown"
        show.line(f"{backup.time:%FT%TZ}  {size:>9}  cluster {cluster:8.8}  {backup.location}")


@app.command(cls=PlainUsage)
def keygen(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="New file for the private key.")],
) -> None:
    """Create a key pair for encrypted backups, and print the public key."""
    identity, recipient = admin.generate_key()
    file.touch(0o600, exist_ok=False)
    with file.open("w") as stream:
        print(f"# public key: {recipient}\n{identity}", file=stream, flush=True)
        os.fsync(stream)
    show.note(f"Keep {file} safe. Backups cannot be restored without it. The key for --recipient:")
    show.line(recipient)


@app.command(cls=PlainUsage)
def verify(file: File, identity: Identity = None) -> None:
    """Recompute the checksums of a backup. Exit with 1 if it is corrupt or truncated."""
    if is_archive(file):
        raise ValueError(f"{file} is an archive. To verify it, restore it into a new directory")
    with ProgressDisplay() as progress:
        info = admin.verify_backup(file, identities=read_keys(identity), progress=progress)
    show.line(f"Backup OK: {_describe(info)}; {format_count(info.sessions, 'session')}")
    show.line(f"cluster {info.cluster}")
    show.line(f"state   {info.state}")
    show.line(f"history {info.history}")
    show.line(f"records {info.records}")


@connects
def archive(
    connection: ConnectionOptions,
    target: Directory,
    every: Annotated[
        float,
        duration_option("Longest time before new writes are stored.", default="5s", minimum=0.1),
    ] = 5.0,
    backup_every: Annotated[
        float, duration_option("Interval between base backups.", default="1d", minimum=1)
    ] = 86_400.0,
    keep: Keep = None,
    recipients: Recipients = None,
) -> None:
    """Archive the log of a cluster until Ctrl-C, for point-in-time restore.

    `kvcluster backup list TARGET` shows the time range. Restore with
    `kvcluster restore TARGET --at 2026-12-01T14:03:00Z`.
    """
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    keys = public_keys(recipients)
    with connection.client(_ARCHIVER_TIMEOUT_SECONDS) as client, locked(target, "another archiver"):
        archiver = admin.Archiver(
            client, target, backup_every=backup_every, keep=keep, recipients=keys, log=show.note
        )
        if keep is None:
            show.note(f"{target} grows without limit. To delete old files, add --keep 14d")
        archiver.run(stop, every=every)
    show.note(f"{target}: archived up to entry {archiver.last_index}")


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
    replace: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="Replace the data of a stopped node, and move the old data aside. FILE may also "
            "be an RDB file or an append-only file.",
        ),
    ] = False,
    discard_users: Annotated[
        bool,
        typer.Option(
            "--discard-users",
            help="With --replace and a file of Redis, do not keep the node's users and stored "
            "settings.",
        ),
    ] = False,
    node: Annotated[
        int | None,
        typer.Option(
            "--id",
            metavar="ID",
            help="Node ID for --data-dir. [default: 1, or that of the replaced node]",
            callback=in_range(1),
        ),
    ] = None,
    at: At = None,
    index: Annotated[
        int | None,
        typer.Option(
            metavar="INDEX",
            help="Last log entry to restore. Requires an archive.",
            callback=in_range(1),
        ),
    ] = None,
    resume_ttls: Annotated[
        bool,
        typer.Option(
            "--resume-ttls",
            help="Keep keys and hash fields whose TTL has passed since the restored time. Each TTL "
            "continues with what was left of it then.",
        ),
    ] = False,
    min_revision: MinRevision = 0,
    identity: Identity = None,
) -> None:
    """Create a new cluster from a backup or an archive.

    Writes the data directory of one node, and never deletes data. Start that node, and any
    number of others with empty directories. They copy the data from it. If FILE is a directory of
    backups, the newest one is restored. They must all belong to one cluster.
    """
    if data_dir is not None and directory is not None:
        raise ValueError("--dir and --data-dir are mutually exclusive")
    if replace:
        if directory is not None:
            raise ValueError("--replace needs --data-dir instead of --dir")
        data_dir = (data_dir or _entry_point_data_dir()).absolute()
        node = node or _node_id(data_dir)
    elif discard_users:
        raise ValueError("--discard-users needs --replace")
    node = node or 1
    if data_dir is None and node != 1:
        raise ValueError("--id needs --data-dir")
    if in_image() and data_dir is None and directory is None:  # The node would ignore the result.
        raise ValueError("add --replace to replace the stopped node's data, or name a --data-dir")
    from kvcluster.admin.migration.replacement import replacing, restore_any

    target = data_dir or _first_data_dir(directory or DEFAULT_DIRECTORY)
    aside = unused_path(target.parent, "replaced")
    from_any = partial(restore_any, users_from=None if discard_users else target)
    from_file = from_any if replace else admin.restore_backup
    from_archive = partial(admin.restore_archive, index=index, at=at)
    run: Callable[..., admin.BackupInfo | LoadedDirectory] = (
        from_archive if at or index or is_archive(file) else from_file
    )
    keys = read_keys(identity)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Removes the unfinished directory.
    with (
        ProgressDisplay() as progress,
        replacing(target, aside) if replace else nullcontext(target) as new,
    ):
        info = run(
            file,
            new,
            node=node,
            min_revision=min_revision,
            resume_ttls=resume_ttls,
            identities=keys,
            progress=progress,
        )
    if isinstance(info, admin.BackupInfo):
        show.line(f"restored into {target}: {_describe(info)}")
        if not resume_ttls:
            show.note("Keys whose TTL has passed since then will expire. --resume-ttls keeps them.")
        show.note("Reuse the password and the other settings of the old nodes.")
        if replace:
            show.line("The users and stored settings are now those of the backup.")
            show.note("Later ACL changes are undone, which can open the node. Check ACL LIST.")
    else:
        show.line(f"restored into {target}: {format_count(info.keys, 'key')}")
        show.line(f"Users kept: {', '.join(info.users) or 'none'}")
        show.line(f"Stored settings kept: {', '.join(info.settings) or 'none'}")
        for warning in info.warnings:
            show.note(f"warning: {warning}")
    if replace:
        show.line(f"Any previous data is in {aside}. Delete it when you no longer need it.")
        show.line(f"Next, start node {node}. Any other nodes must start with empty directories.")
    elif data_dir is not None:
        show.line(
            f"next: start node {node} on it and the others on empty directories, with --peers"
        )
        if in_image():
            show.line("With redis-server, set KVSTORE_PEERS instead of KVSTORE_JOIN")
    else:
        show.line(f"next: kvcluster up --dir {directory}" if directory else "next: kvcluster up")


def _entry_point_data_dir() -> Path:
    """Finds the data of `redis-server`, whose `dir` is usually the working directory."""
    default = Path(DATA_DIRECTORY)
    if (default / "LOCK").exists():
        return default
    # Data in a subdirectory may belong to another `dir`, or may have been moved aside.
    locks = Path().glob(f"*/{DATA_DIRECTORY}/LOCK")
    if in_image() and all(lock.parts[0].startswith("replaced") for lock in locks):
        return default
    raise ValueError("name the stopped node's directory, as in --data-dir /data/kvcluster")


def _node_id(data_dir: Path) -> int | None:
    if configured := node_id():
        return configured
    with suppress(KvError, ValueError, OSError):  # The directory may be missing or damaged.
        return admin.inspect_directory(data_dir).node
    return None


def _first_data_dir(directory: Path) -> Path:
    if any(private_directory(directory, create=True).glob("node-*")):
        raise ValueError(f"{directory} already holds a cluster. Use another --dir")
    return directory / "node-1"


def _describe(info: admin.BackupInfo) -> str:
    keys = format_count(info.keys, "key")
    # A cluster has no time before its first write.
    when = f", {format_time(info.time)}" if info.time.timestamp() else ""
    return f"{keys} as of entry {info.index} of term {info.term}{when}"
