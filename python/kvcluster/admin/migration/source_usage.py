"""Finds the commands and modules of a running Redis that kvcluster lacks."""

import re
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from kvcluster.admin.migration.private_node import private_node
from kvcluster.admin.migration.source import Link, RedisSource
from kvcluster.client.sync import Client

# These replicate or administer Redis itself. POST and Host: are its traps for HTTP requests.
_IGNORED = re.compile(
    r"bgrewriteaof|config\|rewrite|debug|failover|host.|memory\|purge|pfdebug|pfselftest|post"
    r"|replicaof|restore-asking|slaveof|(cluster|module)\|.*"
)
_ALWAYS_FAILS = "object|freq"


@dataclass(frozen=True)
class SourceUsage:
    """`missing` has the calls of each missing command. It is None if INFO is not permitted."""

    missing: dict[str, int] | None
    modules: list[str]


def read_usage(source: RedisSource) -> SourceUsage:
    with closing(Link(source)) as link:
        statistics, modules = (link.report(name) for name in (b"commandstats", b"modules"))
    names = re.findall(r"^module:name=([^,\s]+)", modules, re.MULTILINE)
    if not statistics.startswith("#"):
        return SourceUsage(None, names)
    served = re.findall(r"^cmdstat_(\S+):calls=([1-9]\d*)", statistics.lower(), re.MULTILINE)
    with TemporaryDirectory() as scratch, private_node(Path(scratch)) as node:
        node.response_callbacks.clear()
        missing = {
            name.upper().replace("|", " "): int(calls)
            for name, calls in sorted(served)
            if not _IGNORED.fullmatch(name) and not _supports(node, name)
        }
    return SourceUsage(missing, names)


def _supports(node: Client, name: str) -> bool:
    command, _, subcommand = name.partition("|")
    if name == _ALWAYS_FAILS or node.execute_command("COMMAND", "INFO", command) == [None]:
        return False
    usages = node.execute_command(command, "HELP")[1::2] if subcommand else []
    return not subcommand or any(line.split()[0].lower() == subcommand.encode() for line in usages)
