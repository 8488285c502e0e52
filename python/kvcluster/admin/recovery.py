"""Turns the data directories of stopped nodes into a new cluster or a backup.

Recovery is never automatic. It can lose acknowledged writes, and only an operator knows that the
lost members will not return.
"""

import os
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kvcluster import _core
from kvcluster._core.raft import MemberRole
from kvcluster.admin.backup import BackupWriter
from kvcluster.admin.encryption import encrypting
from kvcluster.admin.member_probe import Finding, MemberProbe, Presence
from kvcluster.admin.migration.password_history import copy_password_history
from kvcluster.admin.migration.redis_files import OWN_DUMPS, last_settings, replace_file
from kvcluster.admin.safe_path import check_no_links
from kvcluster.admin.storage import Location, writing
from kvcluster.client.directory import Address, parse_address
from kvcluster.errors import Corruption, KvError
from kvcluster.native.backup import BackupInfo, new_directory
from kvcluster.text import wording

# With this file, the new cluster supersedes the old one. A restored cluster does not.
_RECOVERED = "RECOVERED"


@dataclass(frozen=True, slots=True)
class DirectoryInfo:
    """The contents of a stopped node's data directory.

    Attributes:
        path: The directory.
        node: The node ID.
        cluster: The cluster ID, in hex.
        last_index: The index of the last log entry.
        last_term: The term of the last log entry.
        committed: The highest index known to be committed. Later entries may be committed too.
        members: The peer address of each voter, by ID.
        corruption: What is corrupt, or an empty string. The log ends before the first lost entry.
        lost_entries: The number of entries that are lost after `last_index`, or None if unknown.
    """

    path: Path
    node: int
    cluster: str
    last_index: int
    last_term: int
    committed: int
    members: Mapping[int, Address]
    corruption: str = ""
    lost_entries: int | None = 0


@dataclass(frozen=True, slots=True)
class Omit:
    """Log entries that must not be applied. They must be newer than the directory's checkpoint.

    Attributes:
        skip: Indexes of single entries.
        stop_before: The index from which all entries are omitted.
    """

    skip: Collection[int] = ()
    stop_before: int | None = None

    def indexes(self, last: int) -> Iterator[int]:
        """The omitted indexes in ascending order, for a log that ends at `last`."""
        stop = self.stop_before
        yield from sorted({index for index in self.skip if stop is None or index < stop})
        if stop is not None:
            yield stop  # even beyond `last`, so that a mistyped index is reported
            yield from range(stop + 1, last + 1)


@dataclass(frozen=True, slots=True)
class Loss:
    """The omitted entries of one command and one user.

    Attributes:
        command: The name of the command, as in the log line of a crash.
        user: The user who sent it.
        count: The number of entries.
        first: The index of the first entry.
        last: The index of the last entry.
    """

    command: str
    user: str
    count: int
    first: int
    last: int


def inspect_directory(path: str | os.PathLike[str]) -> DirectoryInfo:
    """Reads a data directory without changing its data.

    Raises:
        StorageError: `path` is not a data directory.
        Unavailable: The node is running.
        Corruption: The directory is too corrupt for a recovery.
        PermissionError: The directory contains links.

    >>> inspect_directory("data/cluster/node-3").last_index  # doctest: +SKIP
    81319
    """
    try:
        found = _open(path, salvage=True)
    except Corruption as error:
        raise Corruption(
            f"cannot recover from {path}: {error}. If its node does not start either, use the "
            "directories of other members, or restore a backup"
        ) from error
    return DirectoryInfo(
        path=Path(path),
        node=found.node,
        cluster=found.cluster_id.hex(),
        last_index=found.last.index,
        last_term=found.last.term,
        committed=found.committed,
        members={
            each.id: parse_address(each.address)
            for each in found.members.members
            if each.role is not MemberRole.LEARNER
        },
        corruption=found.corruption,
        lost_entries=None if found.written is None else found.written - found.last.index,
    )


def newest_of(directories: Sequence[DirectoryInfo]) -> DirectoryInfo:
    """Returns the directory with the most up-to-date log, by last term and then last index.

    Raises:
        ValueError: There are no directories, or they belong to different clusters.
    """
    if not directories:
        raise ValueError("at least one data directory is required")
    if len({each.cluster for each in directories}) > 1:
        raise ValueError("these directories belong to different clusters")
    return max(directories, key=lambda each: (each.last_term, each.last_index))


def may_lack_writes(directories: Sequence[DirectoryInfo]) -> bool:
    """Returns whether acknowledged writes may be lost, because complete logs are a minority."""
    members = newest_of(directories).members
    complete = {each.node for each in directories if each.lost_entries == 0}
    return len(complete & members.keys()) <= len(members) // 2


def losses(path: str | os.PathLike[str], omit: Omit) -> list[Loss]:
    """Summarizes the entries that `omit` selects in a data directory. Applies none of them.

    Raises:
        ValueError: An index is beyond the log, or already part of the checkpoint.
    """
    source = _open(path, salvage=True)
    groups: defaultdict[tuple[str, bytes], list[int]] = defaultdict(list)
    for index in omit.indexes(source.last.index):
        groups[source.describe(index)].append(index)
    return [
        Loss(command, user.decode(errors="replace"), len(indexes), indexes[0], indexes[-1])
        for (command, user), indexes in groups.items()
    ]


def check_quorum_lost(
    directories: Sequence[DirectoryInfo], probe: MemberProbe | None = None
) -> dict[int, Finding]:
    """Verifies that a recovery would not split a working cluster. Returns the findings by member.

    Raises:
        KvError: A member has a leader, or a majority may still run with its data.
    """
    newest = newest_of(directories)
    findings = (probe or MemberProbe()).survey(newest.cluster, newest.members)
    intact = [node for node, found in findings.items() if found.presence is Presence.MEMBER]
    unknown = [node for node, found in findings.items() if found.presence is Presence.UNKNOWN]
    if len(intact) > len(findings) // 2:
        raise KvError(
            f"{wording.nodes(intact)} of {len(findings)} respond, which is a majority: the cluster "
            "needs no recovery. Start the others with their own directories, or with empty ones"
        )
    for found in findings.values():
        if found.leader is not None:
            raise KvError(
                f"node {found.leader} is the leader after a membership change. The cluster "
                "needs no recovery"
            )
    if len(intact) + len(unknown) > len(findings) // 2:
        raise KvError(
            f"cannot identify {wording.nodes(unknown)}, so a majority may still have its data: "
            f"{findings[unknown[0]].error}. Stop these nodes, or give access to them with "
            "--password-file, --user, --cacert or --nodes"
        )
    return findings


def recover(
    directories: Sequence[DirectoryInfo],
    data_dir: str | os.PathLike[str],
    *,
    node: int | None = None,
    omit: Omit | None = None,
    min_revision: int = 0,
    probe: MemberProbe | None = None,
) -> None:
    """Creates the first data directory of a new cluster from the newest surviving directory.

    The old directories are not changed. Start the new cluster as after `restore_backup`.
    Proxies change to it, and old members stop serving once they reach one of its nodes.

    Args:
        directories: All surviving directories.
        data_dir: The directory to create. It must be empty or missing.
        node: The ID of the node that will use it. Defaults to that of the newest directory.
        omit: Entries to leave out. An entry that crashes nodes otherwise crashes this process too.
        min_revision: As in `restore_backup`.
        probe: How to reach the members that still run.

    Raises:
        KvError: The cluster has a leader, or a majority may still run with its data.
        ValueError: `data_dir` is not empty, or an omitted entry is not in the log.
        Corruption: The newest directory is corrupt. Nothing is left in `data_dir`.

    >>> recover([inspect_directory("old/node-3")], "new/node-3")  # doctest: +SKIP
    """
    newest = newest_of(directories)
    check_quorum_lost(directories, probe)
    source = _replay(_open(newest.path, salvage=bool(newest.corruption)), omit)
    with new_directory(data_dir, newest.node if node is None else node, min_revision) as restore:
        source.write_to(restore.feed)
        restore.keep_settings(last_settings(newest.path))
        # The Redis entry point would otherwise take the node's dump for an attempt to restore.
        lists = [each.path / OWN_DUMPS for each in directories]
        if dumps := b"".join(file.read_bytes() for file in lists if file.exists()):
            replace_file(Path(data_dir, OWN_DUMPS), dumps)
        copy_password_history((each.path for each in directories), Path(data_dir))
        replace_file(Path(data_dir, _RECOVERED), b"")
        restore.finish()


def backup_directory(
    path: str | os.PathLike[str],
    target: Location,
    *,
    omit: Omit | None = None,
    recipients: Sequence[str] = (),
) -> BackupInfo:
    """Writes a backup of a stopped node's data directory, which is not changed.

    The backup includes the whole log, also entries that the node did not know to be committed.

    Args:
        path: The data directory.
        target: As in `take_backup`.
        omit: As in `recover`.
        recipients: As in `take_backup`.

    Raises:
        Unavailable: The node is running.
        Corruption: The directory is corrupt.
        StorageError: `path` is not a data directory, or the target cannot be written.
        ValueError: An omitted entry is not in the log.

    >>> backup_directory("data/cluster/node-3", "monday.kvbackup")  # doctest: +SKIP
    """
    source = _replay(_open(path), omit)
    with writing(target) as stored, encrypting(stored, recipients) as file:
        writer = BackupWriter(file)
        source.write_to(writer.write)
        return writer.finish(last_settings(Path(path)))


def _open(path: str | os.PathLike[str], *, salvage: bool = False) -> _core.backup.Directory:
    check_no_links(Path(path).resolve())  # Opening the directory writes its lock files.
    return _core.backup.Directory(os.fspath(path), salvage)


def _replay(source: _core.backup.Directory, omit: Omit | None) -> _core.backup.Directory:
    """Applies the log. Call this before creating any output, because an entry may crash."""
    for index in (omit or Omit()).indexes(source.last.index):
        source.skip(index)
    source.apply_log()
    return source
