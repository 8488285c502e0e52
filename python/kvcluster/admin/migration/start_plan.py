"""Decides what a start of the Redis entry point does with Redis's files.

Nothing here reads a file or a clock. first_start.py collects the facts, and executes the plan.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Literal, NamedTuple, TypeAlias

from kvcluster.admin.migration import cache_size
from kvcluster.admin.migration.cache_size import MIB
from kvcluster.admin.migration.redis_files import RedisFiles

Note: TypeAlias = tuple[Literal["info", "warn"], str]

_NEW_CLUSTER = "The other nodes must start with empty volumes"
# Redis saves its dump last when it shuts down, so a dump that is this much newer is normal.
_SHUTDOWN_SAVE_SECONDS = 10.0


class LoadFailed(Exception):  # noqa: N818 - named like ImportFailed.
    """The node must not start. The message states why, and what to do."""


@dataclass(frozen=True)
class StartOptions:
    """The settings of Redis and of the node that affect a load."""

    appendonly: bool | None = None  # If it is not given, the newer kind of file is loaded.
    dumps: bool = True  # Whether the node writes its dump after a load.
    aof_load_truncated: bool = True
    maxmemory: int = 0
    quota: int = 0  # It is below `maxmemory` if the volume is too small for that.
    policy: str = "noeviction"
    node: int = 1
    in_cluster: bool = False  # Whether the node has peers or joins a cluster.
    joins: bool = False  # Whether the node never forms a cluster. It cannot load files then.
    keeps_nothing: bool = False  # Whether every start loads the dump into a new directory.


class OwnData(NamedTuple):
    """The data of a node that has formed or joined a cluster, or holds a restored backup."""

    has_keys: bool
    has_peers: bool
    written_at: float


@dataclass(frozen=True)
class Facts:
    """What a start finds on the disk. Times are Unix times in seconds."""

    found: Mapping[Path, float]  # The result of `RedisFiles.foreign`, with modification times.
    found_files: Sequence[Path]  # The files in those paths.
    unused: Path  # A free name for a directory.
    data_dir: Literal["missing", "empty", "other files", "node"] = "missing"
    own: OwnData | None = None  # It is read only if something was found.
    manifest: Literal["missing", "own", "foreign"] = "missing"
    has_other_manifests: bool = False
    link_user: Path | None = None  # See `RedisFiles.link_user`.
    dump_is_empty: bool = False
    dump_saved_at: float | None = None  # Redis records it in the file, but a node does not.


class Plan(NamedTuple):
    """The file to load, if any, and the lines to log."""

    source: Path | None = None
    notes: Sequence[Note] = ()


def decide(files: RedisFiles, options: StartOptions, facts: Facts) -> Plan:
    """Raises `LoadFailed` if the files cannot be loaded, or it is unclear which data is current."""
    if facts.link_user:
        raise LoadFailed(
            f"{facts.link_user} belongs to another server, which needs {files.link}. Set "
            "appendfilename as in that server, or run BGREWRITEAOF there"
        )
    if facts.own:
        return _keep_own_data(files, options, facts, facts.own)
    if not facts.found:
        _check_start_without_files(files, options, facts)
        return Plan()
    names = _names(facts)
    if options.joins:
        raise LoadFailed(
            f"found {names}, but only a new cluster can start from Redis's files. To load them, "
            f"set KVSTORE_PEERS instead of KVSTORE_JOIN on all nodes. {_NEW_CLUSTER}. To join an "
            f"existing cluster instead, move the files away with {_move_command(facts)}"
        )
    if facts.data_dir == "other files":
        raise LoadFailed(
            f"cannot load {names}, because {files.data_dir} contains other files. Move that "
            "directory away, and start again"
        )
    source, notes = _choose(files, facts, appendonly=options.appendonly)
    may_be_misnamed = options.appendonly and facts.has_other_manifests and source == files.dump
    if facts.manifest == "missing" and (source == files.manifest or may_be_misnamed):
        raise _missing_manifest(files)
    if source == files.dump and facts.dump_is_empty:
        raise LoadFailed(f"{source} is empty. Restore it, or move it away to start empty")
    if source != files.dump and not options.appendonly:
        stale = f"{source} may be stale. Redis ignores it, because appendonly is not yes"
        notes.append(("warn", stale))
    return Plan(source, notes)


def check_size(options: StartOptions, data_bytes: int, used_memory: int, file_bytes: int) -> None:
    """Raises `LoadFailed` if the node would evict keys that Redis had room for."""
    evicts = cache_size.would_evict(data_bytes, options.quota, options.policy)
    if not evicts or cache_size.was_full(used_memory, options.maxmemory):
        return
    needed = cache_size.maxmemory_mib(data_bytes)
    volume = cache_size.volume_mib(needed * MIB, file_bytes)
    limit = (
        "maxmemory is" if options.quota == options.maxmemory else "the volume limits maxmemory to"
    )
    raise LoadFailed(
        f"{options.policy} would evict keys, because the data takes {data_bytes / MIB:.1f} MiB in "
        f"this node, and {limit} {options.quota / MIB:.1f} MiB. No key was deleted, and Redis's "
        f"files are unchanged.\nTo keep all keys, every node needs at least `--maxmemory "
        f"{needed}mb`, and a volume of {volume} MiB plus the size of any unrelated files.\nTo "
        "accept the eviction instead, start once with `--maxmemory-policy noeviction`"
    )


def _check_start_without_files(files: RedisFiles, options: StartOptions, facts: Facts) -> None:
    if facts.manifest == "missing":
        if facts.has_other_manifests and facts.data_dir != "node" and options.appendonly:
            raise _missing_manifest(files)
    elif options.appendonly and facts.data_dir == "missing" and not options.in_cluster:
        raise LoadFailed(
            f"{files.aof_directory} has no data, because the node that wrote it kept its data in "
            f"{files.data_dir}, which is missing. Restore a dump or a backup with `kvcluster "
            f"restore FILE --replace --data-dir {shlex.quote(str(files.data_dir))}`, or move "
            f"{files.manifest} away to start empty"
        )


def _missing_manifest(files: RedisFiles) -> LoadFailed:
    return LoadFailed(
        f"{files.manifest} is missing. Restore it, or set appendfilename as in Redis. To start "
        f"without the files in {files.aof_directory}, set another appenddirname"
    )


def _choose(files: RedisFiles, facts: Facts, *, appendonly: bool | None) -> tuple[Path, list[Note]]:
    """Chooses between the dump and the append-only file."""
    dump, aof_files = files.dump, list(facts.found)[-1]
    aof = files.manifest if aof_files == files.aof_directory else aof_files
    if dump is None or dump not in facts.found:
        return aof, []
    # A node's manifest only refers to a dump.
    if aof == dump or (aof == files.manifest and facts.manifest == "own"):
        return dump, []
    lead_seconds = facts.found[aof_files] - facts.found[dump]
    if appendonly is False and lead_seconds > 0:
        raise LoadFailed(
            f"appendonly is no, but {aof_files} is {lead_seconds:,.0f} s newer than {dump}. To "
            f"load it, set appendonly to yes. To load the dump instead, move {aof_files} away"
        )
    if appendonly and lead_seconds < -_SHUTDOWN_SAVE_SECONDS:
        newer = f"{dump} is {-lead_seconds:,.0f} s newer than {aof_files}"
        return aof, [("warn", f"{newer}. As in Redis, it is not loaded, because appendonly is yes")]
    if appendonly or lead_seconds > 0:
        return aof, [("info", f"{dump} is not loaded, because {aof_files} is current")]
    reason = f"{dump} is newer and appendonly is not yes"
    return dump, [("warn", f"{aof_files} is not loaded, because {reason}")]


def _keep_own_data(files: RedisFiles, options: StartOptions, facts: Facts, own: OwnData) -> Plan:
    """Stops the start, except for an old dump on a member of a larger cluster."""
    source, _ = _choose(files, facts, appendonly=options.appendonly or None)
    names, written_at = _names(facts), max(facts.found.values())
    saved_at = facts.dump_saved_at if source == files.dump else written_at
    if saved_at is None:
        newer = "Redis did not save this file, so the node's data is probably newer"
    else:
        owner = "Redis's" if saved_at > own.written_at else "The node's"
        newer = f"{owner} data is newer. Redis wrote at {_time(saved_at)}"
    restore = ["kvcluster", "restore", str(source), "--replace", "--data-dir", str(files.data_dir)]
    advice = (
        f"This node has its own data in {files.data_dir}, which it last wrote at "
        f"{_time(own.written_at)}. {newer}.\nTo use {source}, run `{shlex.join(restore)}`. This "
        "discards the writes that only the node has, and keeps its users and stored settings."
        + (f" {_NEW_CLUSTER}." if own.has_peers else "")
        + f"\nTo use the node's data, run {_move_command(facts)}. This discards the writes that "
        f"are only in {names}"
    )
    if source != files.dump:
        problem = f"Redis or another program has written to {list(facts.found)[-1]}"
    elif not own.has_peers or len(facts.found) > 1:
        problem = f"{source} is not the dump that this node wrote last"
    elif not own.has_keys:  # Every start writes to the log, so its age says nothing about the data.
        problem = f"found {names}, but this node would serve no keys"
    elif written_at > own.written_at:
        problem = f"found {names}, which may have newer data than this node has"
    else:
        reason = "because the node's files are newer"
        return Plan(notes=[("warn", f"Not loading {names}, {reason}. {advice}")])
    raise LoadFailed(f"{problem}. {advice}")


def _move_command(facts: Facts) -> str:
    move = shlex.join(map(str, ["mv", *facts.found_files, facts.unused]))
    script = f"mkdir -p {shlex.quote(str(facts.unused))} && {move}"
    return f"`sh -c {shlex.quote(script)}`"


def _names(facts: Facts) -> str:
    return " and ".join(map(str, facts.found))


def _time(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"
