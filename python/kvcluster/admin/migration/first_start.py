"""Loads the files of a Redis server at the first start of the Redis entry point.

start_plan.py decides, and this module executes the plan.
The load builds a data directory under a temporary name, and commits it with one rename. A crash
before the rename starts over, and a crash after it only repeats the handover (handover.py). At a
later start, a file that the node did not write may be data that somebody wants to restore.

Every start imports this module, so it imports the slow modules only if there are files to load.
"""

import os
import re
import shutil
import signal
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path

from kvcluster.admin.migration import cache_size, handover
from kvcluster.admin.migration.handover import Log
from kvcluster.admin.migration.redis_files import (
    OWN_DUMPS,
    TEMPORARY_MARK,
    RedisFiles,
    dump_line,
    files_in,
    replace_file,
    sync,
)
from kvcluster.admin.migration.start_plan import (
    Facts,
    LoadFailed,
    OwnData,
    StartOptions,
    check_size,
    decide,
)

_PROGRESS_SECONDS = 5.0
_RECREATE = "A Kubernetes Deployment needs `strategy: Recreate`"
_INTERRUPTED = (
    "The previous load was interrupted, and starts over. If this repeats, the likely cause is a "
    "startup or liveness probe that ends the container, because the port is closed during the load"
)


def load_redis_files(files: RedisFiles, options: StartOptions, log: Log) -> Path | None:
    """Creates the data directory from Redis's files, if there are any and the node has no data.

    Call it in the main thread before every start. SIGTERM and SIGINT end a load with `SystemExit`.
    Returns the value for --dump-link, if the node needs one.

    Raises:
        LoadFailed: The files cannot be loaded, or it is unclear which data is current.
    """
    directory, data_dir = files.directory, files.data_dir
    unfinished = handover.scratch_path(data_dir), handover.restored_path(data_dir)
    busy = _busy(directory)
    try:
        if options.keeps_nothing:  # As in Redis, the files stay, and only the dump counts.
            if files.dump and files.dump.is_file():
                with handover.locked(directory, busy):
                    _commit_load(files.dump, files, options, log)
            return None
        if files.dump and files.is_own(files.dump):
            log("info", f"Not loading {files.dump}, because this node wrote it from {data_dir}")
        has_work = files.foreign() or any(
            p.exists() for p in (*unfinished, data_dir / handover.RECORD)
        )
        with handover.locked(directory, busy) if has_work else nullcontext():
            found, was_interrupted = [], unfinished[0].exists()
            if has_work and not files.link_user():
                handover.clean_up(data_dir)
                _check_restored_size(files, options)
                found = handover.complete(files, options, log)
            plan = decide(files, options, _observe(files, options, found))
            for level, message in plan.notes:
                log(level, message)
            if plan.source:
                if was_interrupted:
                    log("warn", _INTERRUPTED)
                _commit_load(plan.source, files, options, log)
                if changed := handover.complete(files, options, log):  # Redis is still running.
                    decide(files, options, _observe(files, options, changed))
            return _prepare_link(files, log, appendonly=options.appendonly)
    except OSError as error:
        raise LoadFailed(
            f"cannot load Redis's files: {error.filename or directory}: {error.strerror}. Nothing "
            f"was deleted. User {os.geteuid()} must be able to read the files and write {directory}"
        ) from error


def delete_temporary_data(data_dir: Path) -> None:
    """Deletes what a killed node without persistence has left. Raises `LoadFailed`."""
    with handover.locked(data_dir.parent, _busy(data_dir.parent)):
        handover.clean_up(data_dir)  # A restore that is complete must not look like a new node.
        if not (data_dir / TEMPORARY_MARK).exists():
            return
        from kvcluster import _core
        from kvcluster.errors import KvError

        try:
            _core.backup.delete_if_temporary(str(data_dir))
        except KvError as error:
            raise LoadFailed(str(error)) from error


def _busy(directory: Path) -> LoadFailed:
    return LoadFailed(f"another process is loading {directory}. Wait, or stop it. {_RECREATE}")


def _observe(files: RedisFiles, options: StartOptions, found: list[Path]) -> Facts:
    facts = Facts(
        found={path: _written_at(files.files_at(path)) for path in found},
        found_files=[file for path in found for file in files.files_at(path)],
        unused=handover.unused_path(files.directory, "unused"),
        own=_own_data(files.data_dir, in_cluster=options.in_cluster) if found else None,
        has_other_manifests=bool(files.other_manifests()),
        link_user=files.link_user(),
    )
    if (files.data_dir / "identity").exists():
        facts = replace(facts, data_dir="node")
    elif files.data_dir.exists():
        has_files = any(files.data_dir.iterdir())
        facts = replace(facts, data_dir="other files" if has_files else "empty")
    if files.manifest.exists():
        facts = replace(facts, manifest="own" if files.is_own(files.manifest) else "foreign")
    if files.dump and files.dump in found:
        with files.dump.open("rb") as file:
            header = file.read(cache_size.HEADER_BYTES)
        facts = replace(facts, dump_is_empty=not header)
        # A copy has a new modification time. The recorded time is rounded down to a second.
        if field := re.search(rb"(?s)\xfa\x05ctime\xc2(.{4})", header):
            latest = int.from_bytes(field[1], "little") + 1
            facts = replace(facts, dump_saved_at=min(latest, facts.found[files.dump]))
    return facts


def _check_restored_size(files: RedisFiles, options: StartOptions) -> None:
    """A restore of Redis's files does not know the node's arguments."""
    if (record := files.data_dir / handover.RESTORED_SIZE).exists():
        data_bytes, used_memory, stored_policy = record.read_text().split(" ")
        options = replace(options, policy=stored_policy or options.policy)
        check_size(options, int(data_bytes), int(used_memory), _file_bytes(files))
        record.unlink()


def _file_bytes(files: RedisFiles) -> int:
    return sum(size for size, _ in _versions(files).values())


def _commit_load(source: Path, files: RedisFiles, options: StartOptions, log: Log) -> None:
    """Creates the data directory with a record of the files that it makes stale."""
    scratch, versions = handover.scratch_path(files.data_dir), _versions(files)
    with _stoppable(scratch, log), ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, scratch, ignore_errors=True)
        loaded = _load(source, scratch, files, options, log)
        if not options.in_cluster and not options.keeps_nothing:
            handover.write_load_time(loaded, versions)
        if _versions(files) != versions:
            raise LoadFailed(
                f"{source} changed while it was loaded. Stop the Redis server that uses "
                f"{files.directory}, and start again. {_RECREATE}"
            )
        if (files.data_dir / "identity").exists():  # The node has only waited for a cluster.
            aside = handover.unused_path(files.directory, "replaced")
            aside.mkdir(0o700, exist_ok=True)
            files.data_dir.rename(aside / files.data_dir.name)
        if options.keeps_nothing:
            replace_file(loaded / TEMPORARY_MARK, (loaded / "identity").read_bytes())
            replace_file(loaded / OWN_DUMPS, dump_line(source))  # SAVE replaces it.
        else:
            handover.write_record(
                loaded, handover.unused_path(files.directory, "imported"), versions
            )
        loaded.rename(files.data_dir)
        sync(files.data_dir.parent)


def _versions(files: RedisFiles) -> handover.Versions:
    found = (file for path in files.foreign() for file in files.files_at(path))
    return handover.versions_of(files.directory, found)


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


def _written_at(files: Iterable[Path]) -> float:
    return max(file.stat().st_mtime for file in files)


def read_cache_size(data_dir: Path) -> int:
    """Returns the size of the data that the node's arguments may evict from, or 0 if unknown."""
    if not (data_dir / "identity").exists() or (data_dir / handover.RESTORED_SIZE).exists():
        return 0  # `check_size` covers Redis's files.
    from kvcluster import _core
    from kvcluster.admin.safe_path import check_no_links
    from kvcluster.errors import KvError

    try:
        check_no_links(data_dir.resolve())
        state = _core.backup.Directory(str(data_dir))
        state.apply_log()
    except (KvError, PermissionError):  # kvstore reports or repairs what is wrong.
        return 0
    stored = state.settings
    is_decided = stored.get("max-data-bytes") or stored.get("maxmemory-policy") == "noeviction"
    return 0 if is_decided else state.data_bytes


def _own_data(data_dir: Path, *, in_cluster: bool) -> OwnData | None:
    """Returns None unless the node has formed or joined a cluster, or holds a restored backup."""
    if not (data_dir / "identity").exists():
        return None
    from kvcluster import _core
    from kvcluster.admin.safe_path import check_no_links
    from kvcluster.errors import KvError

    written_at = _written_at([data_dir / "identity", *files_in(data_dir / "wal")])
    try:
        check_no_links(data_dir.resolve())  # Opening the directory writes its lock files.
        state = _core.backup.Directory(str(data_dir))
        if state.last.index == 0 and not any(state.cluster_id):
            return None
        if state.key_count == 0:
            state.apply_log()
        return OwnData(state.key_count > 0, len(state.members.members) > 1, written_at)
    except KvError:  # kvstore reports or repairs what is wrong with the directory.
        return OwnData(has_keys=True, has_peers=in_cluster, written_at=written_at)


def _load(source: Path, scratch: Path, files: RedisFiles, options: StartOptions, log: Log) -> Path:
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
        loaded = build_directory(
            source, scratch, options.node, progress, torn_end=options.aof_load_truncated
        )
    except KvError as error:
        raise LoadFailed(
            f"cannot load Redis's data: {str(error).rstrip('.')}. Redis's files are unchanged. You "
            "can correct the cause, go back to Redis, or move them away to start empty"
        ) from error
    for warning in loaded.warnings:
        log("warn", warning)
    # A dump beside an append-only file may be newer than its base.
    found = (file for path in files.foreign() for file in files.files_at(path))
    used_memory = cache_size.read_used_memory(file for file in found if os.access(file, os.R_OK))
    if used_memory or not options.keeps_nothing:  # A full cache must restart on its own dump.
        check_size(options, loaded.data_bytes, used_memory, _file_bytes(files))
    log("info", f"Loaded {format_count(loaded.keys, 'key')} in {time.monotonic() - started:.1f} s")
    if 0 < options.quota < loaded.data_bytes:
        log(
            "warn",
            f"The loaded data takes {loaded.data_bytes:,} bytes, which exceeds maxmemory "
            f"({options.quota:,}). The node will evict keys or refuse writes, as "
            "maxmemory-policy says. To keep all keys and accept writes, raise maxmemory to "
            f"{cache_size.maxmemory_mib(loaded.data_bytes)}mb",
        )
    return loaded.path


@contextmanager
def _stoppable(scratch: Path, log: Log) -> Iterator[None]:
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
        scratch.mkdir(0o700, exist_ok=True)  # As after a kill, it tells the next start.
        log("warn", "Stopped by a signal. The next start loads Redis's files")
        raise SystemExit(0) from None
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
