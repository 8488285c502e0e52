"""`kvcluster member` and `kvcluster upgrade`."""

import dataclasses
from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer
from rich.text import Text

from kvcluster import admin
from kvcluster.cli import Exit, address_check, show
from kvcluster.cli.connection import ConnectionOptions, Seconds, connects, typed_address
from kvcluster.cli.help_format import PlainGroup, PlainUsage
from kvcluster.cli.polling import poll
from kvcluster.client.directory import parse_address
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError, KvError, Timeout

app = typer.Typer(
    cls=PlainGroup, help="Show and change the members of a running cluster.", no_args_is_help=True
)
upgrade_app = typer.Typer(
    cls=PlainGroup, help="Check and finish a rolling upgrade.", no_args_is_help=True
)

_UPDATE_PROXIES = "Proxies do not learn of this change. Add node {}'s address to their --nodes."

DryRun = Annotated[bool, typer.Option("--dry-run", help="Describe the change without making it.")]
MemberId = Annotated[int, typer.Argument(metavar="ID", help="ID of the member.")]
NewNode = Annotated[
    str, typer.Argument(metavar="HOST:PORT", help="Client address of the new node.")
]
NodePassword = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="Password of the new node (its --requirepass-file). Needed with --user, because an "
        "empty node does not have the cluster's users yet.",
    ),
]


@app.command("list", cls=PlainUsage)
@connects
def list_members(connection: ConnectionOptions) -> None:
    """List the members with their roles and addresses."""
    with connection.client() as client:
        _show(admin.members(client))


@app.command(cls=PlainUsage)
@connects
def add(
    connection: ConnectionOptions,
    new: NewNode,
    dry_run: DryRun = False,
    timeout: Seconds = 60.0,
    node_password_file: NodePassword = None,
) -> None:
    """Add a node that was started with an empty data directory and `--join=later`.

    With `--join=later`, a new node waits for this command. It then copies the data, and becomes
    a voter once it has caught up. A node started with `--join=HOST:PORT` joins by itself.
    """
    _join(connection, new, None, dry_run, timeout, node_password_file)


@app.command(cls=PlainUsage)
@connects
def replace(
    connection: ConnectionOptions,
    member: MemberId,
    new: NewNode,
    dry_run: DryRun = False,
    timeout: Seconds = 60.0,
    node_password_file: NodePassword = None,
) -> None:
    """Replace a member with a new node.

    Start the new node with an empty data directory and `--join=later`, which makes it wait for
    this command. The new node first copies the data. A single membership change then makes it a
    voter and removes the old member.
    """
    _join(connection, new, member, dry_run, timeout, node_password_file)


@app.command(cls=PlainUsage)
@connects
def remove(
    connection: ConnectionOptions,
    member: MemberId,
    dry_run: DryRun = False,
    timeout: Seconds = 60.0,
) -> None:
    """Remove a member, which then exits. A leader transfers its leadership first."""
    with connection.client(timeout) as client:
        show.line(admin.remove_member(client, member, dry_run=dry_run))
        if not dry_run:
            _wait(client, timeout, lambda roles: member not in roles)


@app.command(cls=PlainUsage)
@connects
def move(
    connection: ConnectionOptions,
    member: MemberId,
    address: Annotated[str, typer.Argument(metavar="HOST:PORT", help="New peer address.")],
    dry_run: DryRun = False,
    force: Annotated[bool, typer.Option("--force", help="Do not check the new address.")] = False,
) -> None:
    """Change the peer address of a member, which must already listen at the new address."""
    with connection.client() as client:
        if not force:
            admin.move_member(client, member, address, dry_run=True)  # Validates the arguments.
            _check_address(client, connection, member, address)
        show.line(admin.move_member(client, member, address, dry_run=dry_run))
    show.note(_UPDATE_PROXIES.format(member))


@upgrade_app.command(cls=PlainUsage)
@connects
def status(connection: ConnectionOptions) -> None:
    """Show the progress of a rolling upgrade. Exit with 1 if it cannot be finished yet.

    The cluster's feature level determines which features its members may use. It can be raised
    once every member runs a version that supports the next level.
    """
    with connection.client() as client:
        upgrade = admin.upgrade_status(client)
    if upgrade.next == upgrade.level:
        show.line(f"feature level {upgrade.level}: no member supports a higher one")
        return
    show.line(f"feature level {upgrade.level}; the next one is {upgrade.next}")
    if upgrade.missing:
        show.line("\n".join(upgrade.missing))
        raise typer.Exit(Exit.FAILED)
    show.line("every member supports it. Run kvcluster upgrade finish")


@upgrade_app.command(cls=PlainUsage)
@connects
def finish(connection: ConnectionOptions, dry_run: DryRun = False) -> None:
    """Enable the features of the new version. Nodes cannot be downgraded afterwards."""
    with connection.client() as client:
        show.line(admin.finish_upgrade(client, dry_run=dry_run))


def _check_address(
    client: Client, connection: ConnectionOptions, member: int, address: str
) -> None:
    members = {each.id: each for each in admin.members(client)}
    problem = address_check.find_problem(
        parse_address(address), members[member], client.status(), connection.redis_options()
    )
    if problem:
        raise KvError(
            f"node {member} was not moved to {address}: {problem}. Start the node at that address "
            "first. If only the members can reach the address, add --force"
        )


def _join(
    connection: ConnectionOptions,
    address: str,
    old: int | None,
    dry_run: bool,
    timeout: float,
    node_password_file: Path | None,
) -> None:
    login = connection
    if connection.user or node_password_file:
        login = dataclasses.replace(connection, user=None, password_file=node_password_file)
    with (
        connection.client(timeout) as client,
        Client([typed_address(address)], **login.redis_options()) as node,
    ):
        members = admin.members(client)
        ids = {member.id for member in members}
        if old is not None and old not in ids:
            raise KvError(f"node {old} is not a member of this cluster")
        try:
            new = node.status()
        except CommandError as error:
            raise ValueError(
                f"{address} replied: {error}. Give its password with --node-password-file"
            ) from error
        if new.phase != "bootstrapping" or not new.fields["joining"]:
            raise KvError(
                f"node {new.id} at {address} is not waiting to join. Start it with an empty data "
                "directory and --join=later"
            )
        if new.id in ids:
            raise KvError(f"node {new.id} already exists. Start the new node with another --id")
        show.line(f"the members will be {', '.join(map(str, sorted(ids - {old} | {new.id})))}")
        show.note(_UPDATE_PROXIES.format(new.id))
        if dry_run:
            return
        peers = ",".join(member.address for member in members if member.connected)
        node.execute_command("KV.MEMBER", "JOIN", peers, *(("REPLACING", old) if old else ()))
        _wait(client, timeout, lambda roles: roles.get(new.id) == "voter" and old not in roles)


def _wait(client: Client, timeout: float, is_done: Callable[[dict[int, str]], bool]) -> None:
    """Waits until `is_done` accepts the roles by member ID, and prints the members."""
    for _ in poll(timeout, interval=0.2):
        members = admin.members(client)
        if done := is_done({member.id: member.role for member in members}):
            break
    _show(members)
    if not done:
        raise Timeout(f"the change is still in progress after {timeout:g} s, and will continue")


def _show(members: list[admin.Member]) -> None:
    table = show.table("id", "role", "peer address", "client address", "connected")
    for member in members:
        role = "leader" if member.is_leader else member.role
        connected = "yes" if member.connected else Text("no", "bold red")
        table.add_row(str(member.id), role, member.address, member.client_address, connected)
    show.console().print(table)
