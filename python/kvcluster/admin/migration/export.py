"""Export to an RDB file.

A backup stores the pages of a collection apart from its key, so it cannot be converted in one pass.
The export restores it into a temporary directory and reads the keys from there.
"""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from kvcluster import _core
from kvcluster.admin.archive import restore_archive
from kvcluster.admin.archive_catalog import is_archive
from kvcluster.admin.backup import restore_backup
from kvcluster.admin.encryption import encrypting
from kvcluster.admin.migration.diff.difference import quote
from kvcluster.admin.migration.snapshot import Progress
from kvcluster.admin.online_backup import take_backup
from kvcluster.admin.storage import Location, is_remote, is_stream, writing
from kvcluster.client.sync import Client
from kvcluster.native.backup import BackupInfo
from kvcluster.text.wording import format_count


@dataclass(frozen=True, slots=True)
class ExportReport:
    """The result of an export.

    Attributes:
        snapshot: The state that was exported.
        keys: Number of keys in the file.
        libraries: Number of function libraries in the file.
        field_ttls: Number of hash fields that have a TTL, whether it was kept or dropped.
        warnings: One message for each kind of data that the target will not receive or may reject.
    """

    snapshot: BackupInfo
    keys: int
    libraries: int
    field_ttls: int
    warnings: tuple[str, ...]


def export_rdb(
    source: Client | Location,
    target: Location,
    *,
    new_listpacks: bool = False,
    drop_field_ttls: bool = False,
    recipients: Sequence[str] = (),
    identities: Sequence[str] = (),
    progress: Progress = lambda *_: None,
) -> ExportReport:
    """Writes a consistent snapshot as an RDB file of the oldest version that can hold the data.

    Redis 7.0 and later and Valkey load the file. If a hash field has a TTL, it needs Redis 7.4.
    A temporary copy of the data is kept beside a local `target`, and otherwise in `TMPDIR`.

    Args:
        source: A client of a running cluster, or the location of a backup or an archive. The
            export of a cluster includes every write acknowledged before the call.
        target: A file, `-` for standard output, or a URL such as `s3://bucket/key`. An existing
            file is replaced only when the export is complete.
        new_listpacks: Encode streams for Redis 8.8 and Valkey 9.1 instead of older servers. This
            affects only strings of three exact lengths, and a warning reports them.
        drop_field_ttls: Make hash fields permanent, for Valkey and for Redis before 7.4.
        recipients: The age public keys to encrypt the file to. The temporary copy is unencrypted.
        identities: The age private keys to try if the backup is encrypted.
        progress: Called with the phase, the bytes processed in it, and the total if it is known.

    Raises:
        Unavailable: No node could provide a snapshot.
        CommandError: The user may not take backups.
        Corruption: The backup is corrupt or truncated.
        StorageError: A file cannot be read or written.
        ValueError: `target` is the backup itself.

    >>> export_rdb(client, "dump.rdb").keys  # doctest: +SKIP
    1200
    """
    path = _local_path(target)
    if path and not isinstance(source, Client) and path == _local_path(source):
        raise ValueError(f"the export would overwrite the backup {source}. Choose another file")
    with (
        writing(target) as stored,
        encrypting(stored, recipients) as file,
        TemporaryDirectory(prefix=".export-", dir=path.parent if path else None) as scratch,
    ):
        if isinstance(source, Client):
            backup = Path(scratch, "backup")
            take_backup(source, backup, progress=partial(progress, "Downloading"))
            source = backup
        data_dir = f"{scratch}/state"
        restore = restore_archive if is_archive(source) else restore_backup
        snapshot = restore(source, data_dir, identities=identities, progress=progress)
        written = 0

        def write(chunk: bytes) -> None:
            nonlocal written
            file.write(chunk)
            written += len(chunk)
            progress("Writing", written, None)

        now_ms = int(time.time() * 1000)
        summary = _core.backup.Directory(data_dir).write_rdb(
            now_ms, new_listpacks, write, drop_field_ttls
        )
    warnings = tuple(
        _warnings(summary, new_listpacks=new_listpacks, drop_field_ttls=drop_field_ttls)
    )
    return ExportReport(snapshot, summary.keys, summary.libraries, summary.field_ttls, warnings)


def _local_path(location: Location) -> Path | None:
    return None if is_stream(location) or is_remote(location) else Path(location).resolve()


def _warnings(
    summary: _core.backup.ExportSummary, *, new_listpacks: bool, drop_field_ttls: bool
) -> Iterator[str]:
    if summary.unportable_stream is not None and not new_listpacks:
        yield (
            f"stream {quote(summary.unportable_stream)} has a string whose encoding changed in "
            "Redis 8.8 and Valkey 9.1. Those servers cannot load this file. "
            "For them, export again with --new-listpacks"
        )
    if summary.field_ttls:
        hashes = [f"database {number}: {quote(key)}" for number, key in summary.first_hashes]
        if unlisted := summary.hashes - len(hashes):
            hashes.append(f"and {unlisted} more")
        ttls = format_count(summary.field_ttls, "field TTL")
        problem = (
            f"omitted {ttls}. The fields are in the file, but will not expire"
            if drop_field_ttls
            else f"the file has {ttls}, so it needs Redis 7.4 or later. For an older Redis or "
            "Valkey, export again with --drop-field-ttls"
        )
        yield "\n  ".join([f"{problem}. Affected keys:", *hashes])
    if summary.expired_keys:
        yield (
            f"omitted {format_count(summary.expired_keys, 'key')} that expired since the snapshot. "
            "To keep such keys, restore a backup with --resume-ttls and export that cluster"
        )
    if summary.users:
        yield (
            f"omitted {format_count(summary.users, 'ACL user')}, which an RDB file cannot hold. "
            "Copy the output of ACL LIST into the configuration of the target"
        )
    for name in summary.valkey_libraries:
        yield (
            f"library {name} calls server.register_function, so only Valkey will load the file. "
            "For Redis, replace `server` with `redis` in the library and export again"
        )
