"""A directory of backups that are named after the time at which they began."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime

from kvcluster.admin.storage import Location, delete, final_name, join, list_directory

_NAME = re.compile(r"(\d{8}T\d{6}Z)\.kvbackup")
# After a long pause, one new backup must not replace all earlier ones.
_MIN_BACKUPS = 3


@dataclass(frozen=True, slots=True)
class StoredBackup:
    """A file of the series. The size is in bytes."""

    location: str
    time: datetime
    size: int


def new_backup_location(directory: Location) -> str:
    return join(directory, f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}.kvbackup")


def list_backups(directory: Location) -> list[StoredBackup]:
    """Returns the backups, oldest first. Files with other names are ignored."""
    return [
        StoredBackup(join(directory, name), time, size)
        for name, size in list_directory(directory).items()
        if (time := _time_of(name))
    ]


def prune_backups(directory: Location, newest: str, keep: float) -> list[str]:
    """Deletes the backups that began over `keep` seconds before `newest`, also unfinished ones.

    The three newest backups are always kept. Returns the names of the deleted files.
    """
    began = _time_of(newest.rpartition("/")[2])
    assert began is not None
    names = list(list_directory(directory))
    protected = list(filter(_time_of, names))[-_MIN_BACKUPS:]
    expired = [
        name
        for name in names
        if name not in protected
        if (time := _time_of(final_name(name))) and (began - time).total_seconds() > keep
    ]
    delete(directory, expired)
    return expired


def _time_of(name: str) -> datetime | None:
    match = _NAME.fullmatch(name)
    return datetime.fromisoformat(match[1]) if match else None
