"""`kvcluster recover`, and the options that it shares with `backup` and `restore`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from kvcluster.admin.member_probe import MemberProbe
from kvcluster.admin.safe_path import check_private
from kvcluster.cli import show
from kvcluster.cli.connection import Credentials, connects
from kvcluster.cli.help_format import in_range
from kvcluster.text.tables import table

if TYPE_CHECKING:
    from kvcluster.admin.recovery import DirectoryInfo, Omit

_MAX_INDEX = 2**53

Skip = Annotated[
    list[int] | None,
    typer.Option(
        metavar="INDEX", help="Omit this log entry. Repeatable.", callback=in_range(1, _MAX_INDEX)
    ),
]
StopBefore = Annotated[
    int | None,
    typer.Option(
        metavar="INDEX",
        help="Omit this log entry and all later ones.",
        callback=in_range(1, _MAX_INDEX),
    ),
]
MinRevision = Annotated[
    int,
    typer.Option(
        metavar="REVISION",
        help="Lowest revision (key version number) for new writes. By default, revisions "
        "start at the current Unix time in microseconds. Set this only if the old cluster may "
        "have used higher revisions.",
        callback=in_range(0, _MAX_INDEX),
        show_default=False,
    ),
]


@connects
def recover(
    connection: Credentials,
    directories: Annotated[
        list[Path], typer.Argument(metavar="DIR", help="All surviving data directories.")
    ],
    data_dir: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="New directory. [default: the most up-to-date DIR + -recovered]"
        ),
    ] = None,
    node: Annotated[
        int | None,
        typer.Option(
            "--id", metavar="ID", help="New node ID. [default: unchanged]", callback=in_range(1)
        ),
    ] = None,
    skip: Skip = None,
    stop_before: StopBefore = None,
    min_revision: MinRevision = 0,
    nodes: Annotated[
        str | None,
        typer.Option(
            metavar="HOST:PORT,...",
            help="Client addresses of the old members, used to check whether they are still "
            "running. Needed only for members that use --peer-port.",
        ),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Perform the recovery.")] = False,
) -> None:
    """Rebuild a cluster from its remaining data directories.

    Use this if a majority of the nodes are permanently lost, if a log entry crashes the nodes, or
    if a single node does not start because its files are damaged.

    Without --yes, only prints the last log entry in each DIR and which writes may be lost. With
    --yes, uses the most up-to-date DIR to create the data directory for the first node of a new
    cluster. The old directories are not changed. The command fails if a majority of the old
    members are still running with their data, because recovery would split the cluster.
    """
    from kvcluster.admin import recovery

    survivors = [recovery.inspect_directory(path) for path in directories]
    newest = recovery.newest_of(survivors)
    if not newest.members:
        raise ValueError(f"{newest.path} never belonged to a cluster: there is nothing to recover")
    _show_directories(survivors, newest)
    count = len(newest.members)
    present = len({each.node for each in survivors} & newest.members.keys())
    for each in survivors:
        _show_corruption(each)
    if present <= count // 2:
        show.prose(
            f"These are {present} of {count} members, a minority. Writes that were "
            f"acknowledged after entry {newest.committed} may be missing."
        )
    elif recovery.may_lack_writes(survivors):
        if count > 1:  # The loss of a single node is known exactly.
            show.prose(
                f"Writes that were acknowledged after entry {newest.committed} may be missing."
            )
    else:
        show.prose(
            f"These are {present} of {count} members, a majority. The newest has every "
            "acknowledged write."
        )
    omit = recovery.Omit(skip or (), stop_before)
    for line in loss_report(newest.path, omit):
        show.line(line)
    addresses = nodes.split(",") if nodes else ()
    probe = MemberProbe(addresses, connection.redis_options())
    for member, finding in recovery.check_quorum_lost(survivors, probe).items():
        show.line(f"Node {member} {finding.presence.value}.")
    target = data_dir or newest.path.with_name(f"{newest.path.name}-recovered")
    if data_dir is None:
        check_private(target)  # The name is predictable, so someone may have planted a link.
    if not yes:
        show.prose(f"Nothing was changed. Add --yes to create a new cluster in {target}.")
        return
    recovery.recover(
        survivors, target, node=node, omit=omit, min_revision=min_revision, probe=probe
    )
    if count == 1:
        show.line(
            f"next: start node {node or newest.node} on {target}, or move that directory to the "
            f"place of {newest.path}"
        )
        return
    show.line(
        f"next: start node {node or newest.node} on {target}, and the other members of the new "
        "cluster with empty data directories, all with their --peers"
    )


def loss_report(data_dir: Path, omit: Omit) -> Iterator[str]:
    """Yields the lines that list the omitted entries, if there are any."""
    from kvcluster.admin import recovery

    if losses := recovery.losses(data_dir, omit):
        yield "These entries are omitted. Their writes are lost, even if they were acknowledged:"
        yield from table(
            ("command", "user", "entries", "first", "last"),
            ((loss.command, loss.user, loss.count, loss.first, loss.last) for loss in losses),
        )


def _show_corruption(found: DirectoryInfo) -> None:
    if found.corruption:
        show.line(f"{found.path} is damaged: {found.corruption}")
    last, lost = found.last_index, found.lost_entries
    if lost != 0:
        entries = f"Entries {last + 1} to {last + lost}" if lost else f"Any entries after {last}"
        show.line(f"{entries} of {found.path} are lost, even if their writes were acknowledged.")


def _show_directories(survivors: Sequence[DirectoryInfo], newest: DirectoryInfo) -> None:
    headings = ("directory", "node", "last entry", "of term", "committed at least up to")
    rows = []
    for each in survivors:
        name = f"{each.path} (newest)" if each is newest else each.path
        rows.append((name, each.node, each.last_index, each.last_term, each.committed))
    show.line("\n".join(table(headings, rows)))
