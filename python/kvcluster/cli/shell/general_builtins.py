"""The builtins that work on any cluster."""

from collections import defaultdict
from contextlib import suppress

from rich.table import Table
from rich.text import Text

from kvcluster.cli import show
from kvcluster.cli.polling import poll
from kvcluster.cli.shell.catalog import ALIASES
from kvcluster.cli.shell.context import Builtin, Context
from kvcluster.cli.shell.render import STATUS, format_change
from kvcluster.client.directory import format_address, parse_address
from kvcluster.client.replies import Checksums, NodeStatus, StateHash
from kvcluster.errors import KvError, Unavailable

_CATCH_UP_SECONDS = 2.0
_TRANSFER_SECONDS = 5.0


def show_help(shell: Context, *topic: str) -> None:
    shell.router.load_catalog()
    if topic:
        _describe(shell, topic[0])
        return
    builtins = Table(title="Shell builtins", title_justify="left", box=None, show_header=False)
    for builtin in shell.builtins.values():
        builtins.add_row(Text(f"{builtin.name} {builtin.syntax}"), builtin.summary)
    shell.show(builtins)
    groups = defaultdict(list)
    for command in shell.router.catalog.values():
        groups[command.group].append(command.name)
    commands = Table(title="Server commands", title_justify="left", box=None, show_header=False)
    for group, names in sorted(groups.items()):
        commands.add_row(group, " ".join(sorted(names)))
    shell.show(commands)
    aliases = ", ".join(f"{alias} is {name}" for alias, name in ALIASES.items())
    shell.print(f"Type help NAME for details. {aliases}. JSON documents need no quotes.")


def _describe(shell: Context, name: str) -> None:
    if builtin := shell.builtins.get(name):
        shell.print(f"{builtin.name} {builtin.syntax}".rstrip())
        shell.print(f"  {builtin.summary}")
    if command := shell.router.catalog.find(name):
        alias = f"; the same as {command.name}" if name.upper() in ALIASES else ""
        shell.print(f"{name.upper()} {command.syntax}".rstrip())
        shell.print(f"  {command.summary} ({command.group}{alias})")
    if not builtin and not command:
        raise ValueError(f"there is no command {name!r}. Type help for a list")


def show_status(shell: Context) -> None:
    statuses = shell.statuses()
    rows = []
    for address, status in statuses.items():
        state = shell.describe_failure(address, status) if isinstance(status, KvError) else status
        rows.append((str(shell.ids.get(address, "?")), format_address(address), state))
    shell.show(show.node_table(rows))
    up = [status for status in statuses.values() if isinstance(status, NodeStatus)]
    if not any(status.is_leader for status in up):
        reasons = "; ".join(sorted({status.message for status in up if status.message}))
        raise Unavailable(f"no leader: {reasons or 'no node is reachable'}")


def show_hashes(shell: Context) -> None:
    for _ in poll(_CATCH_UP_SECONDS):
        polled = shell.router.checksums()
        sums = {address: each for address, each in polled.items() if isinstance(each, Checksums)}
        if len(indexes := {each.index for each in sums.values()}) <= 1:
            break
    results = polled | (shell.router.state_hashes([*sums]) if len(indexes) == 1 else {})
    table = show.table("address", "index", "keys", "state hash", "history checksum")
    for address, each in results.items():
        name = format_address(address)
        if isinstance(each, KvError):
            table.add_row(name, shell.describe_failure(address, each), style="red")
        else:
            state = each.state[:16] if isinstance(each, StateHash) else ""
            table.add_row(name, str(each.index), str(each.keys), state, sums[address].history[:16])
    shell.show(table)
    unreachable = sum(isinstance(each, KvError) for each in results.values())
    if unreachable == len(results):
        raise Unavailable("no node is reachable")
    note = f"; {unreachable} of {len(results)} did not respond" if unreachable else ""
    if len(indexes) == 1 and len(set(sums.values())) > 1:
        raise ValueError(f"DIFFERENT checksums at index {indexes.pop()}{note}")
    hashes = [each for each in results.values() if isinstance(each, StateHash)]
    # An election advances the index without changing a record.
    if len({each.state for each in hashes}) == 1:
        shell.show(Text(f"equal at index {hashes[0].index}{note}", STATUS))
    elif len({each.index for each in hashes}) == 1:
        raise ValueError(f"DIFFERENT state hashes at index {hashes[0].index}{note}")
    else:
        raise Unavailable(f"the nodes are at different indexes and cannot be compared{note}")


def use(shell: Context, node: str) -> None:
    if node == "any":
        shell.router.bind(None)
        shell.print("commands go to the leader")
        return
    shell.statuses()
    by_id = {str(number): address for address, number in shell.ids.items()}
    if node not in by_id and ":" not in node:
        raise ValueError(f"there is no node {node}. Give an ID from status, or host:port")
    address = by_id.get(node) or parse_address(node)
    shell.router.bind(address)
    shell.print(f"commands go to {format_address(address)}. Type use any to follow the leader")


def transfer(shell: Context, node: str) -> None:
    with shell.router.connect(shell.router.best_node()) as leader:
        leader.call("KV.TRANSFER", node, timeout=_TRANSFER_SECONDS)
    for _ in poll(_TRANSFER_SECONDS):
        for status in shell.statuses().values():
            if isinstance(status, NodeStatus) and status.is_leader and status.id == int(node):
                shell.print(f"node {status.id} is the leader in term {status.term}")
                return
    raise Unavailable(f"node {node} did not become the leader within {_TRANSFER_SECONDS:g} s")


def watch(shell: Context, prefix: str, keyword: str = "", revision: str = "") -> None:
    if keyword and not (keyword.upper() == "FROM" and revision.isdecimal()):
        raise ValueError("usage: watch prefix [FROM revision]")
    first = int(revision) if revision else None
    with suppress(KeyboardInterrupt), shell.router.watch(prefix, first) as changes:
        shell.print("Watching. Press Ctrl-C to stop.")
        for change in changes:
            shell.show(format_change(change))


def exit_shell(shell: Context) -> None:
    raise EOFError


def _topics(shell: Context) -> list[str]:
    return [*shell.builtins, *sorted(shell.router.catalog)]


def _targets(shell: Context) -> list[object]:
    return ["any", *shell.node_ids()]


BUILTINS = (
    Builtin("help", "[name]", "List builtins and commands, or describe one.", show_help, _topics),
    Builtin(
        "status", "", "Show the role, term, applied index and checksum of every node.", show_status
    ),
    Builtin(
        "hash",
        "",
        "Compare the state hashes. Blocks the nodes while they read all data.",
        show_hashes,
    ),
    Builtin(
        "use", "node|host:port|any", "Send commands to one node, or to the leader.", use, _targets
    ),
    Builtin("watch", "prefix [FROM revision]", "Print changes to keys with a prefix.", watch),
    Builtin("transfer", "node", "Transfer leadership to a node.", transfer, Context.node_ids),
    Builtin("exit", "", "Exit the shell and stop its temporary cluster.", exit_shell),
    Builtin("quit", "", "Same as exit.", exit_shell),
)
