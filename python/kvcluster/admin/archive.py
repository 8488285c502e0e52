"""Point-in-time restore.

An archive is a directory of base backups and the log between them (see `archive_catalog`). The log
includes the checksums that the nodes computed, so a replay verifies the history.
"""

import os
from collections.abc import Sequence
from datetime import datetime
from tempfile import TemporaryDirectory

from kvcluster import _core
from kvcluster.admin.archive_catalog import Base, Catalog, base_name, describe_gap, format_time
from kvcluster.admin.backup import restore_backup
from kvcluster.admin.encryption import decrypting
from kvcluster.admin.migration.snapshot import Progress
from kvcluster.admin.storage import Location, join, reading
from kvcluster.errors import Corruption
from kvcluster.native.backup import BackupInfo, backup_info, decompress, new_directory, unix_millis

_NO_LIMIT = 2**64 - 1


def restore_archive(
    source: Location,
    data_dir: str | os.PathLike[str],
    *,
    node: int = 1,
    index: int | None = None,
    at: datetime | None = None,
    min_revision: int = 0,
    resume_ttls: bool = False,
    identities: Sequence[str] = (),
    progress: Progress = lambda *_: None,
) -> BackupInfo:
    """Like `restore_backup`, for a point in time of an archive. The default is its end.

    Args:
        source: The archive.
        data_dir: The directory to create. It must be empty or missing.
        node: The ID of the node that will use the directory.
        index: The last log entry to restore.
        at: The time to restore. A naive value is local time.
        min_revision: As in `restore_backup`.
        resume_ttls: As in `restore_backup`. The TTLs continue from `at`, if it is given.
        identities: As in `restore_backup`.
        progress: As in `restore_backup`.

    Raises:
        ValueError: The archive does not cover that point, or `data_dir` is not empty.
        Corruption: The archive is corrupt or has a gap.

    >>> restore_archive("archive", "node-1", at=datetime(2026, 12, 1, 14, 3))  # doctest: +SKIP
    """
    at = at.astimezone() if at else None
    catalog = Catalog(source)
    base = _base_for(catalog, index, at)
    last = catalog.last_index_from(base.index)
    # The replay would find these gaps too, but it can take hours.
    if at is None and last < (index or catalog.last_index):
        raise _gap(catalog, last)
    if at and not index and _is_in_gap(catalog, base, at):
        raise _gap(catalog, last)
    # Revisions are log indexes. Clients may have seen those after the restore point, so the new
    # cluster must start above all archived indexes.
    with (
        new_directory(data_dir, node, max(min_revision, catalog.last_index + 1)) as restore,
        # The replay needs as much space as the data, and the parent may be read-only.
        TemporaryDirectory(prefix=".replay-", dir=data_dir) as scratch,
    ):
        backup = join(source, base_name(base.number))
        info = restore_backup(backup, f"{scratch}/state", identities=identities, progress=progress)
        restore.keep_settings(info.settings)
        state = _core.backup.Directory(f"{scratch}/state")
        if not _replay(catalog, state, index, at, identities, progress):
            covers_time = at and at <= base.end_time and state.applied >= base.end_index
            if not covers_time and state.applied < (index or catalog.last_index):
                raise _gap(catalog, state.applied)
        check = _core.backup.Check()
        written = 0

        def write(chunk: bytes) -> None:
            nonlocal written
            check.feed(chunk)
            restore.feed(chunk)
            written += len(chunk)
            progress("Restoring", written, None)

        state.write_to(write)
        info = backup_info(check.finish(), info.settings)
        if resume_ttls:
            restore.resume_ttls(unix_millis(at or info.time))
        restore.finish()
    return info


def _replay(
    catalog: Catalog,
    state: _core.backup.Directory,
    index: int | None,
    at: datetime | None,
    identities: Sequence[str],
    progress: Progress,
) -> bool:
    """Returns True if the replay stopped at `index` or `at`, and False if the log ran out."""
    until_ms = unix_millis(at) if at else _NO_LIMIT
    replayed = 0
    for log in catalog.logs_after(state.applied):
        with (
            reading(join(catalog.location, log.name)) as stored,
            decrypting(stored, identities) as read,
        ):
            for entries in decompress(read):
                if not state.replay(entries, index or _NO_LIMIT, until_ms):
                    return True
                replayed += len(entries)
                progress("Replaying the log", replayed, None)
        if state.applied < log.last:
            raise Corruption(f"{log.name} is truncated after entry {state.applied}")
    return False


def _is_in_gap(catalog: Catalog, base: Base, at: datetime) -> bool:
    last = catalog.last_index_from(base.index)
    later = catalog.bases[catalog.bases.index(base) + 1 :]
    return bool(later) and base.end_index <= last < later[0].index and at > base.end_time


def _gap(catalog: Catalog, last: int) -> Corruption:
    ranges = catalog.ranges()
    before = [each for each in ranges if each.first_index <= last][-1]
    after = ranges[ranges.index(before) + 1 :]
    return Corruption(
        f"{catalog.location} has a {describe_gap(before, after[0] if after else None)}. Before the "
        f"gap, entry {last} is the last one that can be restored. Choose a time or an entry from: "
        f"kvcluster backup list {catalog.location}"
    )


def _base_for(catalog: Catalog, index: int | None, at: datetime | None) -> Base:
    source, bases = catalog.location, catalog.bases
    if not bases:
        raise ValueError(f"{source} is not an archive: it has no base backup")
    if index is not None and index > catalog.last_index:
        raise ValueError(f"{source} ends at entry {catalog.last_index}")
    if at is not None and at > bases[-1].end_time:
        raise ValueError(
            f"{source} ends at {format_time(bases[-1].end_time)}, before {format_time(at)}. "
            "Give an earlier time, or omit --at to restore everything"
        )
    for base in reversed(bases):
        if (index is None or base.index <= index) and (at is None or base.time <= at):
            return base
    raise ValueError(
        f"{source} begins with entry {bases[0].index}, at {format_time(bases[0].time)}"
    )
