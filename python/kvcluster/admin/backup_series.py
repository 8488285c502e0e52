"""A directory of backups, named `<time>-<cluster ID>.kvbackup` after their start and their source.

A directory can hold several clusters without anybody's intent. A node that starts on an empty
volume forms a new cluster, and the scheduled backups continue. The names of version 0.3.0 have no
cluster ID, so it is read from these files.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from kvcluster.admin.encryption import decrypting
from kvcluster.admin.storage import Location, delete, final_name, join, list_directory, reading
from kvcluster.errors import Corruption, StorageError

NAME_FORMAT = "<time>-<cluster>.kvbackup"
_NAME = re.compile(r"(?P<time>\d{8}T\d{6}Z)(-(?P<cluster>[0-9a-f]{32}))?\.kvbackup")
# After a long pause, one new backup must not replace all earlier ones.
_MIN_BACKUPS = 3
# Covers the first Zstandard block, which has up to 128 KiB. s3fs would read 50 MiB ahead.
_HEADER_READAHEAD_BYTES = 256 << 10


@dataclass(frozen=True, slots=True)
class StoredBackup:
    """A file of the series. The size is in bytes."""

    name: str
    location: str
    time: datetime
    size: int
    named_cluster: str | None

    @property
    def is_complete(self) -> bool:
        return final_name(self.name) == self.name

    def cluster(self, identities: Sequence[str] = ()) -> str | None:
        """Returns the ID of the source cluster, or None if it cannot be read."""
        if self.named_cluster:
            return self.named_cluster
        # Every command imports this module, and some work without the native module.
        from kvcluster.native.backup import read_cluster

        try:
            with (
                reading(self.location, readahead=_HEADER_READAHEAD_BYTES) as read_stored,
                decrypting(read_stored, identities) as read,
            ):
                return read_cluster(read)
        except (Corruption, StorageError, ValueError):
            return None


class Pruned(NamedTuple):
    """The names of the expired files that were deleted, and of those kept for their cluster."""

    deleted: list[str]
    other_cluster: list[str]
    unknown_cluster: list[str]


def backup_location(directory: Location, began: datetime, cluster: str) -> str:
    return join(directory, f"{began.astimezone(UTC):%Y%m%dT%H%M%SZ}-{cluster}.kvbackup")


def list_backups(directory: Location) -> list[StoredBackup]:
    """Returns the backups, oldest first. Files with other names are ignored."""
    return [file for file in _list_files(directory) if file.is_complete]


def newest_backup(directory: Location, identities: Sequence[str]) -> str:
    """Returns the location of the newest backup.

    Raises:
        ValueError: There is no backup, or the backups may belong to different clusters.
    """
    backups = list_backups(directory)
    if not backups:
        raise ValueError(f"{directory} has no backup named {NAME_FORMAT}. Give a file name")
    if len(backups) == 1:
        return backups[0].location
    newest = {backup.cluster(identities): backup for backup in backups}
    if None in newest:
        raise ValueError(
            f"cannot read which cluster {newest[None].location} belongs to. If it is encrypted, "
            f"give its key with --identity. Or name a file from: kvcluster backup list {directory}"
        )
    if len(newest) > 1:
        choices = ", ".join(f"{each.location} ({each.size:,} bytes)" for each in newest.values())
        raise ValueError(
            f"{directory} has backups of {len(newest)} clusters. Name the file to use. The newest "
            f"backups of these clusters are {choices}"
        )
    return backups[-1].location


def prune_backups(directory: Location, cluster: str, now: datetime, keep: float) -> Pruned:
    """Deletes a cluster's backups that began over `keep` seconds ago, also unfinished ones.

    The three newest backups of the cluster are always kept.
    """
    clusters = {file: file.cluster() for file in _list_files(directory)}
    own = [file for file in clusters if clusters[file] == cluster and file.is_complete]
    pruned = Pruned([], [], [])
    for file, source in clusters.items():
        if file in own[-_MIN_BACKUPS:] or (now - file.time).total_seconds() <= keep:
            continue
        if source == cluster:
            pruned.deleted.append(file.name)
        elif source is None:
            pruned.unknown_cluster.append(file.name)
        else:
            pruned.other_cluster.append(file.name)
    delete(directory, pruned.deleted)
    return pruned


def _list_files(directory: Location) -> list[StoredBackup]:
    return [
        StoredBackup(
            name=name,
            location=join(directory, name),
            time=datetime.fromisoformat(match["time"]),
            size=size,
            named_cluster=match["cluster"],
        )
        for name, size in list_directory(directory).items()
        if (match := _NAME.fullmatch(final_name(name)))
    ]
