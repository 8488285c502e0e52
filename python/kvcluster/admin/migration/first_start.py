"""Loads the files of a Redis server at the first start of the Redis entry point.

The load builds a data directory under a temporary name, and commits it with one rename. The new
directory contains a record of the files that were loaded. These files then move to `imported/`, and
the record is deleted. A crash before the rename therefore starts over, and a crash after it only
repeats the move.

The node later writes dumps under the same name as Redis. It lists them in its data directory, so
that a start can distinguish them from a dump that somebody wants to restore.

Every start imports this module, so it imports the slow modules only if there are files to load.
"""

import fcntl
import itertools
import json
import os
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Literal, NamedTuple, TypeAlias

Log: TypeAlias = Callable[[Literal["info", "warn"], str], object]
"""Receives a level and a message."""

_RECORD = "IMPORTED"
_OWN_DUMPS = "dumps"  # See docs/internals/format.md.
_CHECKSUM_BYTES = 8
_NEW_CLUSTER = "The other nodes must start with empty volumes"
_PROGRESS_SECONDS = 5.0
# Redis saves its dump last when it shuts down, so a dump that is this much newer is normal.
_SHUTDOWN_SAVE_SECONDS = 10.0
# The size and the modification time of each file, by its path relative to Redis's directory.
_Versions: TypeAlias = dict[str, list[int]]


class LoadFailed(Exception):  # noqa: N818 - named like ImportFailed.
    """The node must not start. The message states why, and what to do."""


def load_redis_files(
    directory: Path,
    data_dir: Path,
    *,
    log: Log,
    appendonly: bool | None = None,
    dbfilename: str = "dump.rdb",
    appendfilename: str = "appendonly.aof",
    appenddirname: str = "appendonlydir",
    aof_load_truncated: bool = True,
    maxmemory: int = 0,
    node: int = 1,
    in_cluster: bool = False,
    joins: bool = False,
) -> None:
    """Creates `data_dir` from Redis's files, if there are any and the node has no data yet.

    Call it in the main thread before every start. SIGTERM and SIGINT end a load with `SystemExit`.
    The options that are not listed here are the settings of Redis.

    Args:
        directory: Redis's `dir`.
        data_dir: The node's data directory. It must not be `directory` itself or a mount point.
        log: Receives the progress and the warnings.
        appendonly: None if the setting is not given. The newer kind of file is then loaded.
        node: The ID of the node that will use `data_dir`.
        in_cluster: Whether the node has peers or joins a cluster.
        joins: Whether the node never forms a cluster. It cannot load files then.

    Raises:
        LoadFailed: The files cannot be loaded, or it is unclear which data is current.
    """
    dump, aof_directory = directory / dbfilename, directory / appenddirname
    manifest = aof_directory / f"{appendfilename}.manifest"
    # An empty dbfilename is a way to turn Redis's dump off.
    candidates = [directory / name for name in (dbfilename, appendfilename, appenddirname) if name]
    scratch = data_dir.with_name(f"{data_dir.name}.loading")
    try:
        if dbfilename and is_own_dump(dump, data_dir):
            candidates.remove(dump)
            log("info", f"Not loading {dump}, because this node wrote it from {data_dir}")
        if not (_present(candidates) or scratch.exists() or (data_dir / _RECORD).exists()):
            return
        with _locked(directory):
            shutil.rmtree(scratch, ignore_errors=True)
            _move_loaded_files(directory, data_dir, log)
            if not (found := _present(candidates)) or (data_dir / _RECORD).exists():
                return
            if own := _own_data(data_dir):
                _report_unused(found, dump, own, log, in_cluster=in_cluster)
                return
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
            aof = manifest if aof_directory in found else directory / appendfilename
            source = _choose(dump, aof, log, appendonly=appendonly) if dump in found else aof
            if source == manifest and not manifest.exists():
                raise LoadFailed(
                    f"{manifest} is missing. Restore it, set appendfilename as in Redis, or move "
                    f"{aof_directory} away"
                )
            if source == aof and not appendonly:
                log(
                    "warn",
                    f"{aof} may be stale. Redis ignores it, because appendonly is not yes",
                )
            if source == dump and dump.stat().st_size == 0:
                raise LoadFailed(f"{dump} is empty. Restore it, or move it away to start empty")
            versions = _versions(directory, found)
            with _stoppable(log), ExitStack() as cleanup:
                cleanup.callback(shutil.rmtree, scratch, ignore_errors=True)
                loaded = _load(source, scratch, node, maxmemory, log, torn_end=aof_load_truncated)
                if _versions(directory, _present(candidates)) != versions:
                    raise LoadFailed(
                        f"{source} changed while it was loaded. Stop the Redis server that uses "
                        f"{directory}, and start again"
                    )
                _commit(loaded, data_dir, directory, versions)
            _move_loaded_files(directory, data_dir, log)
    except OSError as error:
        raise LoadFailed(
            f"cannot load Redis's files: {error.filename or directory}: {error.strerror}. Nothing "
            f"was deleted. User {os.geteuid()} must be able to read the files and write {directory}"
        ) from error


def is_own_dump(dump: Path, data_dir: Path) -> bool:
    """Returns whether `dump` is the current dump of the node that uses `data_dir`."""
    try:
        listed = (data_dir / _OWN_DUMPS).read_bytes().splitlines()
        with dump.open("rb") as file:
            size = file.seek(-_CHECKSUM_BYTES, os.SEEK_END) + _CHECKSUM_BYTES
            return f"{size} {file.read().hex()}".encode() in listed
    except OSError:  # The node can read its own dump, which is longer than a checksum.
        return False


def _present(paths: list[Path]) -> list[Path]:
    """Leaves out missing files and empty directories."""
    return [path for path in paths if (any(path.iterdir()) if path.is_dir() else path.exists())]


def _names(paths: list[Path]) -> str:
    return " and ".join(map(str, paths))


def _files(path: Path) -> list[Path]:
    return sorted(path.iterdir()) if path.is_dir() else [path]


def _versions(directory: Path, paths: list[Path]) -> _Versions:
    return {
        os.path.relpath(file, directory): [file.stat().st_size, file.stat().st_mtime_ns]
        for path in paths
        for file in _files(path)
    }


def _written_at(*paths: Path) -> float:
    return max(file.stat().st_mtime for path in paths for file in _files(path))


def _choose(dump: Path, aof: Path, log: Log, *, appendonly: bool | None) -> Path:
    """Chooses between the dump and the append-only file. The dump exists."""
    aof_files = aof.parent if aof.suffix == ".manifest" else aof
    if not aof_files.exists():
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


def _own_data(data_dir: Path) -> _OwnData | None:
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
        return _OwnData(data_dir, has_keys=True, has_peers=False)


def _report_unused(
    found: list[Path], dump: Path, own: _OwnData, log: Log, *, in_cluster: bool
) -> None:
    """Stops the start if the files may be the data that the user wants. Otherwise warns."""
    is_member = in_cluster or own.has_peers
    advice = (
        f"This node has its own data in {own.path}. To keep it, move {_names(found)} away. To load "
        f"Redis's files instead, move {own.path} away" + (f". {_NEW_CLUSTER}" if is_member else "")
    )
    if dump in found and not is_member and (own.path / _OWN_DUMPS).exists():
        raise LoadFailed(f"{dump} is not the dump that this node wrote last. {advice}")
    if not own.has_keys:  # Every start writes to the log, so its age says nothing about the data.
        raise LoadFailed(f"found {_names(found)}, but this node would serve no keys. {advice}")
    if _written_at(*found) > _written_at(*_present([own.path / "identity", own.path / "wal"])):
        raise LoadFailed(f"found {_names(found)} with newer data than this node has. {advice}")
    if not is_member and any(found[0].parent.glob("imported*")):  # `mv` keeps a file's age.
        raise LoadFailed(f"{_names(found)} appeared after the first load. {advice}")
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


def _commit(loaded: Path, data_dir: Path, directory: Path, versions: _Versions) -> None:
    names = itertools.chain(["imported"], (f"imported-{number}" for number in itertools.count(2)))
    target = next(name for name in names if not _present([directory / name]))
    (loaded / _RECORD).write_text(json.dumps({"target": target, "files": versions}))
    _sync(loaded / _RECORD, loaded)
    loaded.rename(data_dir)
    _sync(data_dir.parent)


def _move_loaded_files(directory: Path, data_dir: Path, log: Log) -> None:
    """Completes a committed load. A file that has changed since the load stays where it is."""
    if not (data_dir / _RECORD).exists():
        return
    record = json.loads((data_dir / _RECORD).read_text())
    target = directory / record["target"]
    for path in _present(
        [directory / name for name in {Path(f).parts[0] for f in record["files"]}]
    ):
        if _versions(directory, [path]).items() <= record["files"].items():
            try:
                target.mkdir(0o700, exist_ok=True)
                path.rename(target / path.name)
                _sync(target, directory)
            except OSError as error:  # For example, the file is a mount point.
                log("warn", f"{path} is loaded and now stale, but cannot move: {error.strerror}")
                return
    (data_dir / _RECORD).unlink()
    _sync(data_dir)
    if not _present([target]):
        return
    log(
        "warn",
        f"Moved Redis's files to {target}. They do not receive new writes. To go back to Redis "
        f"with the old data, stop this node and move them to {directory}. To go back with the "
        "current data, run SAVE, and start Redis once with `--appendonly no`",
    )


def _sync(*paths: Path) -> None:
    for path in paths:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LoadFailed(f"another process is loading {directory}. Wait, or stop it") from None
        yield
    finally:
        os.close(descriptor)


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
