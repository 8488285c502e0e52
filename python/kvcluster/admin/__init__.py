"""Cluster administration: members, upgrades, backup, archive, restore and recovery.

>>> from kvcluster import Client, admin
>>> with Client(["127.0.0.1:9001"]) as client:  # doctest: +SKIP
...     print([member.id for member in admin.members(client)])
...     info = admin.take_backup(client, "monday.kvbackup")
[1, 2, 3]

Membership changes and upgrades work without the native module. The rest loads it on first use.
"""

from typing import TYPE_CHECKING

from kvcluster._lazy import lazy_exports

__all__ = [
    "ArchiveRange",
    "Archiver",
    "BackupInfo",
    "Difference",
    "DifferenceKind",
    "ExportReport",
    "FollowStatus",
    "ImportFailed",
    "Member",
    "Omit",
    "RdbReport",
    "RedisImport",
    "RedisSource",
    "UpgradeStatus",
    "archive_ranges",
    "backup_directory",
    "check_file",
    "check_redis",
    "diff",
    "export_rdb",
    "finish_import",
    "finish_upgrade",
    "generate_key",
    "import_file",
    "inspect_directory",
    "members",
    "move_member",
    "record_backup",
    "recover",
    "remove_member",
    "restore_archive",
    "restore_backup",
    "take_backup",
    "upgrade_status",
    "verify_backup",
]

if TYPE_CHECKING:
    from kvcluster.admin.archive import restore_archive
    from kvcluster.admin.archive_catalog import ArchiveRange, archive_ranges
    from kvcluster.admin.archiver import Archiver
    from kvcluster.admin.backup import restore_backup, verify_backup
    from kvcluster.admin.encryption import generate_key
    from kvcluster.admin.membership import (
        UpgradeStatus,
        finish_upgrade,
        members,
        move_member,
        remove_member,
        upgrade_status,
    )
    from kvcluster.admin.migration.diff.difference import Difference, DifferenceKind
    from kvcluster.admin.migration.diff.keyspace import diff
    from kvcluster.admin.migration.export import ExportReport, export_rdb
    from kvcluster.admin.migration.file_import import check_file, import_file
    from kvcluster.admin.migration.follow import (
        FollowStatus,
        RedisImport,
        check_redis,
        finish_import,
    )
    from kvcluster.admin.migration.snapshot import RdbReport
    from kvcluster.admin.migration.source import RedisSource
    from kvcluster.admin.migration.writer import ImportFailed
    from kvcluster.admin.online_backup import record_backup, take_backup
    from kvcluster.admin.recovery import Omit, backup_directory, inspect_directory, recover
    from kvcluster.client.replies import Member
    from kvcluster.native.backup import BackupInfo
else:
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "kvcluster.admin.archive": ["restore_archive"],
            "kvcluster.admin.archiver": ["Archiver"],
            "kvcluster.admin.archive_catalog": ["ArchiveRange", "archive_ranges"],
            "kvcluster.admin.backup": ["restore_backup", "verify_backup"],
            "kvcluster.admin.encryption": ["generate_key"],
            "kvcluster.admin.membership": [
                "UpgradeStatus",
                "finish_upgrade",
                "members",
                "move_member",
                "remove_member",
                "upgrade_status",
            ],
            "kvcluster.admin.migration.diff.difference": ["Difference", "DifferenceKind"],
            "kvcluster.admin.migration.diff.keyspace": ["diff"],
            "kvcluster.admin.migration.export": ["ExportReport", "export_rdb"],
            "kvcluster.admin.migration.file_import": ["check_file", "import_file"],
            "kvcluster.admin.migration.follow": [
                "FollowStatus",
                "RedisImport",
                "check_redis",
                "finish_import",
            ],
            "kvcluster.admin.migration.snapshot": ["RdbReport"],
            "kvcluster.admin.migration.source": ["RedisSource"],
            "kvcluster.admin.migration.writer": ["ImportFailed"],
            "kvcluster.admin.online_backup": ["record_backup", "take_backup"],
            "kvcluster.admin.recovery": [
                "Omit",
                "backup_directory",
                "inspect_directory",
                "recover",
            ],
            "kvcluster.native.backup": ["BackupInfo"],
            "kvcluster.client.replies": ["Member"],
        },
    )
