"""Membership changes and upgrades of a running cluster."""

from dataclasses import dataclass

from kvcluster.client import replies
from kvcluster.client.replies import Member, mapping, text
from kvcluster.client.sync import Client


@dataclass(frozen=True, slots=True)
class UpgradeStatus:
    """The progress of a rolling upgrade.

    Attributes:
        level: The active feature level, which determines the features that members may use.
        next: The highest level that any member supports. Equals `level` if there is no upgrade.
        missing: The reasons why the upgrade cannot finish yet. Empty if it can.
    """

    level: int
    next: int
    missing: tuple[str, ...]


def members(client: Client) -> list[Member]:
    """Returns the members of the cluster, as seen by the connected node.

    Raises:
        Unavailable: No node is reachable.

    >>> [member.role for member in members(client)]  # doctest: +SKIP
    ['voter', 'voter', 'voter']
    """
    return replies.members(client.execute_command("KV.MEMBER", "LIST"))


def remove_member(client: Client, member: int, *, dry_run: bool = False) -> str:
    """Starts removing the member with this ID, and returns a description of the change.

    Poll `members` to see the change complete. A leader transfers its leadership first. The removed
    node exits. With `dry_run`, the change is only validated.

    Raises:
        CommandError: There is no such member, or the remaining members would lack a quorum.
        Timeout: The change may or may not have started.

    >>> remove_member(client, 3)  # doctest: +SKIP
    """
    return _change(client, "KV.MEMBER", "REMOVE", member, dry_run=dry_run)


def move_member(client: Client, member: int, address: str, *, dry_run: bool = False) -> str:
    """Changes the peer address of a member, and returns a description of the change.

    With `dry_run`, the change is only validated. Unlike `kvcluster member move`, this function does
    not check that the member listens at the address.

    Raises:
        CommandError: There is no such member, or another member has the address.
        Timeout: The change may or may not have started.

    >>> move_member(client, 3, "10.0.0.7:9001")  # doctest: +SKIP
    """
    return _change(client, "KV.MEMBER", "MOVE", member, address, dry_run=dry_run)


def upgrade_status(client: Client) -> UpgradeStatus:
    """Returns the progress of a rolling upgrade, as seen by the connected node.

    Raises:
        Unavailable: No node is reachable.

    >>> upgrade_status(client)  # doctest: +SKIP
    UpgradeStatus(level=6, next=6, missing=())
    """
    fields = mapping(client.execute_command("KV.UPGRADE", "STATUS"))
    return UpgradeStatus(fields["level"], fields["next"], tuple(map(text, fields["missing"])))


def finish_upgrade(client: Client, *, dry_run: bool = False) -> str:
    """Raises the feature level, and returns a description of the change.

    Older versions cannot join the cluster afterwards. With `dry_run`, the change is only validated.
    Does nothing if no member supports a higher level.

    Raises:
        CommandError: A member is disconnected or runs an older version. Nothing was changed.
        Timeout: The level may or may not have been raised.

    >>> finish_upgrade(client)  # doctest: +SKIP
    """
    description = _change(client, "KV.UPGRADE", "FINISH", dry_run=dry_run)
    if not dry_run:
        # A write that changes nothing. It is applied after the entry that raises the level.
        client.cad("\0", revision=2**53)
    return description


def _change(client: Client, *command: str | int, dry_run: bool) -> str:
    return text(client.execute_command(*command, *(["DRYRUN"] if dry_run else [])))
