"""Loads the files of a Redis server at the first start of the Redis entry point.

The load builds a data directory under a temporary name, and commits it with one rename. A crash
before the rename starts over, and a crash after it only repeats the handover (handover.py). At a
later start, a file that the node did not write may be data that somebody wants to restore.

Every start imports this module, so it imports the slow modules only if there are files to load.
"""

import os
import shlex
import shutil
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from kvcluster.admin.migration import handover
from kvcluster.admin.migration.handover import Log
from kvcluster.admin.migration.redis_files import RedisFiles, files_in, sync

_NEW_CLUSTER = "The other nodes must start with empty volumes"
_PROGRESS_SECONDS = 5.0
# Redis saves its dump last when it shuts down, so a dump that is this much newer is normal.
_SHUTDOWN_SAVE_SECONDS = 10.0


class LoadFailed(Exception):  # noqa: N818 - named like ImportFailed.
    """The node must not start. The message states why, and what to do."""


def load_redis_files(
    directory: Path,
    data_dir: Path,
    *,
    log: Log,
    appendonly: bool | None = None,
    dumps: bool = True,
    dbfilename: str = "dump.rdb",
    appendfilename: str = "appendonly.aof",
    appenddirname: str = "appendonlydir",
    aof_load_truncated: bool = True,
    maxmemory: int = 0,
    node: int = 1,
    in_cluster: bool = False,
    joins: bool = False,
) -> Path | None:
    """Creates `data_dir` from Redis's files, if there are any and the node has no data yet.

    Call it in the main thread before every start. SIGTERM and SIGINT end a load with `SystemExit`.
    The options that are not listed here are the settings of Redis.

    Args:
        directory: Redis's `dir`.
        data_dir: The node's data directory. It must not be `directory` itself or a mount point.
        log: Receives the progress and the warnings.
        appendonly: None if the setting is not given. The newer kind of file is then loaded.
        dumps: Whether the node writes its dump after a load.
        node: The ID of the node that will use `data_dir`.
        in_cluster: Whether the node has peers or joins a cluster.
        joins: Whether the node never forms a cluster. It cannot load files then.

    Returns:
        The value for --dump-link, if the node needs one.

    Raises:
        LoadFailed: The files cannot be loaded, or it is unclear which data is current.
    """
    dump, aof_directory = directory / dbfilename, directory / appenddirname
    # An empty dbfilename is a way to turn Redis's dump off.
    files = RedisFiles(
        directory, data_dir, dump if dbfilename else None, directory / appendfilename, aof_directory
    )
    manifest, scratch = files.manifest, handover.scratch_path(data_dir)
    unfinished = (scratch, handover.restored_path(data_dir), data_dir / handover.RECORD)
    busy = LoadFailed(f"another process is loading {directory}. Wait, or stop it")
    try:
        if files.dump and files.is_own(dump):
            log("info", f"Not loading {dump}, because this node wrote it from {data_dir}")
        if not (files.foreign() or any(map(Path.exists, unfinished))):
            if appendonly and manifest.exists() and not (in_cluster or data_dir.exists()):
                raise LoadFailed(
                    f"{aof_directory} has no data, because the node that wrote it kept its data in "
                    f"{data_dir}, which is missing. Restore a dump or a backup with `kvcluster "
                    f"restore FILE --replace`, or move {aof_directory} away to start empty"
                )
            return _prepare_link(files, log, appendonly=appendonly)
        with handover.locked(directory, busy):
            handover.clean_up(data_dir)
            if not (found := handover.complete(files, log, appendonly=appendonly, dumps=dumps)):
                return _prepare_link(files, log, appendonly=appendonly)
            if own := _own_data(data_dir, in_cluster=in_cluster):
                _report_unused(found, files, own, log, appendonly=appendonly)
                return _prepare_link(files, log, appendonly=appendonly)
            if joins:
                raise LoadFailed(
                    f"found {_names(found)}, but only a new cluster can start from Redis's files. "
                    "To load them, set KVSTORE_PEERS instead of KVSTORE_JOIN on all nodes. "
                    f"{_NEW_CLUSTER}. To join an existing cluster instead, move the files away"
                )
            if (data_dir / "identity").exists():  # The node has only waited for a cluster.
                shutil.rmtree(data_dir.rename(scratch))
            if _present([data_dir]):
                raise LoadFailed(
                    f"cannot load {_names(found)}, because {data_dir} contains other files. "
                    "Move that directory away, and start again"
                )
            source = _choose(found, files, log, appendonly=appendonly)
            if source == manifest and not manifest.exists():
                raise LoadFailed(
                    f"{manifest} is missing. Restore it, set appendfilename as in Redis, or move "
                    f"{aof_directory} away"
                )
            if source != dump and not appendonly:
                log(
                    "warn",
                    f"{source} may be stale. Redis ignores it, because appendonly is not yes",
                )
            if source == dump and dump.stat().st_size == 0:
                raise LoadFailed(f"{dump} is empty. Restore it, or move it away to start empty")
            versions = handover.versions_of(directory, found)
            with _stoppable(log), ExitStack() as cleanup:
                cleanup.callback(shutil.rmtree, scratch, ignore_errors=True)
                loaded = _load(source, scratch, node, maxmemory, log, torn_end=aof_load_truncated)
                if handover.versions_of(directory, files.foreign()) != versions:
                    raise LoadFailed(
                        f"{source} changed while it was loaded. Stop the Redis server that uses "
                        f"{directory}, and start again"
                    )
                handover.write_record(loaded, handover.unused_path(directory, "imported"), versions)
                loaded.rename(data_dir)
                sync(data_dir.parent)
            handover.complete(files, log, appendonly=appendonly, dumps=dumps)
            return _prepare_link(files, log, appendonly=appendonly)
    except OSError as error:
        raise LoadFailed(
            f"cannot load Redis's files: {error.filename or directory}: {error.strerror}. Nothing "
            f"was deleted. User {os.geteuid()} must be able to read the files and write {directory}"
        ) from error


def _prepare_link(files: RedisFiles, log: Log, *, appendonly: bool | None) -> Path | None:
    """Returns the link that kvstore must maintain. Otherwise removes it, as it would go stale."""
    if any(path != files.dump for path in files.foreign()):  # It could not move, which is logged.
        return None
    if appendonly:
        try:
            files.data_dir.mkdir(0o700, exist_ok=True)  # A manifest without it stops the start.
            files.write_manifest()
            return files.link
        except OSError as error:  # A node on a full disk must start, so that keys can be deleted.
            log(
                "warn",
                f"cannot write {files.manifest}: {error.strerror}. Redis would start empty with "
                "`appendonly yes`. Remove the cause, and restart this node before you go back",
            )
    if files.link.exists():
        files.link.unlink()
        sync(files.aof_directory)
    return None


def _present(paths: list[Path]) -> list[Path]:
    """Leaves out missing files and empty directories."""
    return [path for path in paths if (any(path.iterdir()) if path.is_dir() else path.exists())]


def _names(paths: list[Path]) -> str:
    return " and ".join(map(str, paths))


def _written_at(*paths: Path) -> float:
    return max(file.stat().st_mtime for path in paths for file in files_in(path))


def _choose(found: list[Path], files: RedisFiles, log: Log, *, appendonly: bool | None) -> Path:
    """Chooses between the dump and the append-only file."""
    dump, aof_files = files.dump, found[-1]
    aof = files.manifest if aof_files == files.aof_directory else aof_files
    if dump is None or dump not in found:
        return aof
    if aof == dump or files.is_own(aof):  # A node's manifest only refers to a dump.
        return dump
    lead_seconds = _written_at(aof_files) - _written_at(dump)
    if appendonly is False and lead_seconds > 0:
        raise LoadFailed(
            f"appendonly is no, but {aof_files} is {lead_seconds:,.0f} s newer than {dump}. To "
            f"load it, set appendonly to yes. To load the dump instead, move {aof_files} away"
        )
    if appendonly and lead_seconds < -_SHUTDOWN_SAVE_SECONDS:
        log(
            "warn",
            f"{dump} is {-lead_seconds:,.0f} s newer than {aof_files}. As in Redis, it is not "
            "loaded, because appendonly is yes",
        )
    elif appendonly or lead_seconds > 0:
        log("info", f"{dump} is not loaded, because {aof_files} is current")
    else:
        log("warn", f"{aof_files} is not loaded, because {dump} is newer and appendonly is not yes")
        return dump
    return aof


class _OwnData(NamedTuple):
    path: Path
    has_keys: bool
    has_peers: bool


def _own_data(data_dir: Path, *, in_cluster: bool) -> _OwnData | None:
    """Returns None unless the node has formed or joined a cluster, or holds a restored backup."""
    if not (data_dir / "identity").exists():
        return None
    from kvcluster import _core
    from kvcluster.admin.safe_path import check_no_links
    from kvcluster.errors import KvError

    try:
        check_no_links(data_dir.resolve())  # Opening the directory writes its lock files.
        state = _core.backup.Directory(str(data_dir))
        if state.last.index == 0 and not any(state.cluster_id):
            return None
        if state.key_count == 0:
            state.apply_log()
        return _OwnData(data_dir, state.key_count > 0, len(state.members.members) > 1)
    except KvError:  # kvstore reports or repairs what is wrong with the directory.
        return _OwnData(data_dir, has_keys=True, has_peers=in_cluster)


def _report_unused(
    found: list[Path], files: RedisFiles, own: _OwnData, log: Log, *, appendonly: bool | None
) -> None:
    """Stops the start, except for an old dump on a member of a larger cluster."""
    source = _choose(found, files, lambda *_: None, appendonly=appendonly or None)
    command = ["kvcluster", "restore", str(source), "--replace", "--data-dir", str(own.path)]
    advice = (
        f"This node has its own data in {own.path}. To keep it, move {_names(found)} away. To "
        f"replace it, run `{shlex.join(command)}`" + (f". {_NEW_CLUSTER}" if own.has_peers else "")
    )
    if source != files.dump:
        raise LoadFailed(f"Redis or another program has written to {found[-1]}. {advice}")
    if not own.has_peers or len(found) > 1:
        raise LoadFailed(f"{source} is not the dump that this node wrote last. {advice}")
    if not own.has_keys:  # Every start writes to the log, so its age says nothing about the data.
        raise LoadFailed(f"found {_names(found)}, but this node would serve no keys. {advice}")
    if _written_at(*found) > _written_at(*_present([own.path / "identity", own.path / "wal"])):
        raise LoadFailed(f"found {_names(found)} with newer data than this node has. {advice}")
    log("warn", f"Not loading {_names(found)}, because the node's files are newer. {advice}")


def _load(
    source: Path, scratch: Path, node: int, maxmemory: int, log: Log, *, torn_end: bool
) -> Path:
    """Returns a data directory inside `scratch` that has the data of `source`."""
    from kvcluster.admin.migration.private_node import build_directory
    from kvcluster.errors import KvError
    from kvcluster.text.wording import format_count

    started = reported = time.monotonic()

    def progress(phase: str, done: int, total: int | None) -> None:
        nonlocal reported
        if time.monotonic() - reported >= _PROGRESS_SECONDS:
            reported = time.monotonic()
            share = f" of {total / 1e6:,.0f}" if total else ""
            log("info", f"{phase}: {done / 1e6:,.0f}{share} MB")

    log("info", f"Loading {source}. The node accepts connections when the load is complete")
    scratch.mkdir(0o700, parents=True)
    try:
        loaded = build_directory(source, scratch, node, progress, torn_end=torn_end)
    except KvError as error:
        raise LoadFailed(
            f"cannot load Redis's data: {str(error).rstrip('.')}. Redis's files are unchanged. You "
            "can correct the cause, go back to Redis, or move them away to start empty"
        ) from error
    for warning in loaded.warnings:
        log("warn", warning)
    log("info", f"Loaded {format_count(loaded.keys, 'key')} in {time.monotonic() - started:.1f} s")
    if 0 < maxmemory < loaded.data_bytes:
        log(
            "warn",
            f"The loaded data takes {loaded.data_bytes:,} bytes, which exceeds maxmemory "
            f"({maxmemory:,}). The node will evict keys or refuse writes, as maxmemory-policy "
            "says. To keep all keys and accept writes, raise maxmemory",
        )
    return loaded.path


@contextmanager
def _stoppable(log: Log) -> Iterator[None]:
    """Handles the signals, which the first process of a container would otherwise ignore."""
    stopped = False

    def stop(*_: object) -> None:
        nonlocal stopped
        stopped = True
        raise KeyboardInterrupt

    previous = {number: signal.signal(number, stop) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    except BaseException:  # A native module that is starting turns the interrupt into ImportError.
        if not stopped:
            raise
        log("warn", "Stopped by a signal. The next start loads Redis's files")
        raise SystemExit(0) from None
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
