"""Replaces Redis's files by the node's own, after a load or a restore has made them stale.

The new data directory contains a record of the stale files, which is deleted last. Every step can
be repeated after a crash. No step leaves a directory in which Redis would start empty, unless the
node writes no dumps.
"""

import fcntl
import itertools
import json
import os
import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Literal, TypeAlias

from kvcluster.admin.migration.redis_files import (
    OWN_DUMPS,
    SINGLE_AOF,
    RedisFiles,
    dump_line,
    files_in,
    replace_file,
    sync,
)
from kvcluster.admin.migration.start_plan import StartOptions

Log: TypeAlias = Callable[[Literal["info", "warn"], str], object]
"""Receives a level and a message."""
Versions: TypeAlias = dict[str, list[int]]
"""The size and the modification time of each file, by its path relative to Redis's directory."""

RECORD = "IMPORTED"
RESTORED_SIZE = "restored-size"
_LOADED, _LOADED_AT = "loaded", "loaded-at"  # See docs/internals/format.md.


def versions_of(directory: Path, paths: Iterable[Path]) -> Versions:
    return {
        os.path.relpath(file, directory): [file.stat().st_size, file.stat().st_mtime_ns]
        for path in paths
        for file in files_in(path)
    }


def unused_path(directory: Path, name: str) -> Path:
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    paths = (directory / each for each in names)
    return next(path for path in paths if not path.exists() or _is_empty_directory(path))


def _is_empty_directory(path: Path) -> bool:
    return path.is_dir() and os.access(path, os.R_OK) and not any(path.iterdir())


def scratch_path(data_dir: Path) -> Path:
    return data_dir.with_name(f"{data_dir.name}.loading")


def restored_path(data_dir: Path) -> Path:
    """Returns the name that a complete data directory has while a restore moves the old one."""
    return data_dir.with_name(f"{data_dir.name}.restored")


def clean_up(data_dir: Path) -> None:
    """Completes or discards the data directory of an interrupted load or restore."""
    scratch, restored = scratch_path(data_dir), restored_path(data_dir)
    shutil.rmtree(scratch, ignore_errors=True)
    if restored.exists():
        restored.rename(scratch if data_dir.exists() else data_dir)
        sync(data_dir.parent)
        shutil.rmtree(scratch, ignore_errors=True)


@contextmanager
def locked(path: Path, if_busy: Exception) -> Iterator[None]:
    # Over NFS, an exclusive lock on a file needs write access.
    descriptor = os.open(path, os.O_RDONLY if path.is_dir() else os.O_RDWR)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise if_busy from None
        yield
    finally:
        os.close(descriptor)


def write_record(data_dir: Path, target: Path, stale: Versions, *, needs_dump: bool = True) -> None:
    record = {"target": target.name, "files": stale, "needs_dump": needs_dump}
    replace_file(data_dir / RECORD, json.dumps(record).encode())


def write_load_time(data_dir: Path, loaded: Versions) -> None:
    """Records a time by which kvstore tells a later dump of Redis from a copy of an earlier one.

    A dump records whole seconds, so this waits for the end of the second in which Redis last wrote.
    """
    written_at = max(modified_ns for _, modified_ns in loaded.values()) / 1e9
    seconds = int(min(written_at, time.time())) + 1
    time.sleep(max(seconds - time.time(), 0))
    replace_file(data_dir / _LOADED_AT, b"%d\n" % seconds)


def complete(files: RedisFiles, options: StartOptions, log: Log) -> list[Path]:
    """Moves the recorded files aside. Returns the paths that are neither stale nor the node's."""
    if not (files.data_dir / RECORD).exists():
        return files.foreign()
    record = json.loads((files.data_dir / RECORD).read_text())
    target = files.directory / record["target"]

    def is_stale(paths: list[Path]) -> bool:
        return bool(versions_of(files.directory, paths).items() <= record["files"].items())

    def find_changed() -> list[Path]:
        return [path for path in files.foreign() if not is_stale(files.foreign_files(path))]

    if changed := find_changed():
        return changed
    old = {file for path in files.foreign() for file in files.foreign_files(path)}
    if files.dump and files.dump.is_file() and is_stale([files.dump]):
        old.add(files.dump)  # It may equal the new dump of an interrupted attempt.
    dump = files.dump if options.dumps and record.get("needs_dump") else None
    with _new_dump(dump, files.data_dir) if dump else nullcontext() as new_dump:
        if changed := find_changed():  # Redis may have saved while the dump was written.
            return changed
        is_complete = _replace(
            files, sorted(old), target, new_dump, log, appendonly=options.appendonly
        )
    if not is_complete:
        write_record(files.data_dir, target, record["files"], needs_dump=False)
        return []
    sizes = (f"{size} {target.absolute() / name}\n" for name, (size, _) in record["files"].items())
    replace_file(files.data_dir / _LOADED, os.fsencode("".join(sizes)))
    (files.data_dir / RECORD).unlink()
    sync(files.data_dir)
    if target.exists():
        log(
            "info",
            f"Moved the previous files to {target}. They do not receive new writes. To go back to "
            "Redis, see docs/guides/replacing-redis.md",
        )
    return []


@contextmanager
def _new_dump(dump: Path, data_dir: Path) -> Iterator[Path]:
    """Yields a temporary file that is listed as a dump of the node."""
    from kvcluster import _core
    from kvcluster.errors import KvError

    temporary = data_dir / "dump.tmp"
    try:
        temporary.unlink(missing_ok=True)
        with temporary.open("xb") as file:
            state = _core.backup.Directory(str(data_dir))
            state.apply_log()
            state.write_rdb(time.time_ns() // 1_000_000, False, file.write)
            del state  # It holds the lock of the directory.
        sync(temporary)
        with suppress(OSError):  # A backup job must still be able to read the file.
            os.chown(temporary, -1, dump.stat().st_gid)
            shutil.copymode(dump, temporary)
        listed = data_dir / OWN_DUMPS
        earlier = listed.read_bytes() if listed.exists() else b""  # From an interrupted attempt.
        replace_file(listed, earlier + dump_line(temporary))
        yield temporary
    except KvError as error:
        raise OSError(None, str(error), str(data_dir)) from error
    finally:
        temporary.unlink(missing_ok=True)


def _replace(
    files: RedisFiles,
    old: list[Path],
    target: Path,
    new_dump: Path | None,
    log: Log,
    *,
    appendonly: bool | None,
) -> bool:
    """Returns false if a stale file had to stay."""
    had_aof = any(file != files.dump for file in old)
    try:
        for file in old:
            _keep(file, target / file.relative_to(files.directory))
        sync(files.directory)
        if files.link in old:  # With the new manifest, Redis would load it without its increments.
            files.link.unlink()
            sync(files.aof_directory)
        if appendonly or (appendonly is None and had_aof):
            files.write_manifest()
            if files.single_aof in old:
                replace_file(files.single_aof, SINGLE_AOF)
        for file in old:
            if file not in (files.dump, files.link) and not files.is_own(file):
                file.unlink()
                sync(file.parent)
        if (target / files.aof_directory.name).exists():
            with suppress(OSError):  # It stays if it has the manifest or other files.
                files.aof_directory.rmdir()
        if files.dump and new_dump:
            new_dump.rename(files.dump)
            if appendonly:
                with suppress(OSError):  # Redis then refuses to start, and a stop reports why.
                    files.link.hardlink_to(files.dump)
        elif files.dump and files.dump in old:
            files.dump.unlink()
        sync(files.directory)
    except OSError as error:  # For example, a file is a mount point.
        path = error.filename2 or error.filename
        log("warn", f"Redis's files are now stale, but cannot move: {path}: {error.strerror}")
        return False
    return True


def _keep(file: Path, copy: Path) -> None:
    """Unlike a rename, this leaves no moment at which Redis would find no file."""
    copy.parent.mkdir(0o700, parents=True, exist_ok=True)
    copy.unlink(missing_ok=True)
    try:
        copy.hardlink_to(file.resolve())
    except OSError:
        shutil.copyfile(file, copy)
    sync(copy, copy.parent, copy.parent.parent)
