"""Replaces the data of a stopped node, for `kvcluster restore --replace`.

The new data directory is built beside the old one, which moves only when the new one is complete.
Redis's files move at the next start, because only the Redis entry point knows their names.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from pathlib import Path

from kvcluster import _core
from kvcluster.admin.backup import open_backup
from kvcluster.admin.encryption import prepend
from kvcluster.admin.migration import cache_size, handover
from kvcluster.admin.migration.append_only import find_files
from kvcluster.admin.migration.password_history import copy_password_history
from kvcluster.admin.migration.private_node import LoadedDirectory, build_directory
from kvcluster.admin.migration.redis_files import (
    DATA_DIRECTORY,
    LINK_NAME,
    MANIFEST,
    has_content,
    replace_file,
    sync,
)
from kvcluster.admin.migration.snapshot import Progress
from kvcluster.admin.safe_path import check_no_links
from kvcluster.errors import KvError
from kvcluster.native.backup import READ_BYTES, BackupInfo, restore

# An RDB file, or a command or annotation of an append-only file.
_REDIS_HEADERS = (b"REDIS", b"VALKEY", b"*", b"#TS:")


@contextmanager
def replacing(data_dir: Path, aside: Path) -> Iterator[Path]:
    """Yields the path for a new data directory, and then puts it in the place of `data_dir`.

    The old data moves into `aside`. An error in the block changes nothing.

    Raises:
        ValueError: The node is running, or `data_dir` cannot be replaced.
    """
    directory, scratch = data_dir.parent, handover.scratch_path(data_dir)
    _check_replaceable(data_dir)
    busy = ValueError(f"{data_dir} is in use. Stop its node, and repeat the command")
    with ExitStack() as stack:
        stack.enter_context(handover.locked(directory, busy))
        handover.clean_up(data_dir)
        with _stopped(data_dir, busy):  # The block takes this lock itself to read the users.
            stack.callback(handover.clean_up, data_dir)
        scratch.mkdir(0o700)
        new = scratch / "new"
        yield new
        stack.enter_context(_stopped(data_dir, busy))
        copy_password_history([data_dir], new)
        aside.mkdir(0o700, exist_ok=True)
        if data_dir.name == DATA_DIRECTORY:
            _mark_redis_files_stale(directory, new, aside)
        if data_dir.exists() and os.geteuid() == 0:
            owner = data_dir.stat()
            for path in (*new.rglob("*"), new, aside):
                os.lchown(path, owner.st_uid, owner.st_gid)
        new.rename(handover.restored_path(data_dir))
        sync(directory)
        if data_dir.exists():  # clean_up() then renames the new directory.
            data_dir.rename(aside / data_dir.name)
            sync(aside)


def _stopped(data_dir: Path, busy: Exception) -> AbstractContextManager[None]:
    lock = data_dir / "LOCK"
    return handover.locked(lock, busy) if lock.exists() else nullcontext()


def restore_any(
    source: str,
    data_dir: Path,
    *,
    node: int,
    min_revision: int,
    resume_ttls: bool,
    identities: Sequence[str],
    progress: Progress,
    users_from: Path | None,
) -> BackupInfo | LoadedDirectory:
    """Like `restore_backup`, but also accepts Redis's files. `data_dir` is from `replacing`.

    Redis's files have no users or stored settings, so these come from the directory `users_from`.
    """
    path, scratch = Path(source), data_dir.parent
    if path.suffix != ".manifest" and not any(path.glob("*.manifest")):
        with open_backup(source, identities, progress) as read_rest:
            header = read_rest(max(map(len, _REDIS_HEADERS)))
            read = prepend(header, read_rest)
            if not header.startswith(_REDIS_HEADERS):
                return restore(
                    read, data_dir, node=node, min_revision=min_revision, resume_ttls=resume_ttls
                )
            if identities or source == "-" or not path.is_file():  # The load reads it twice.
                path = scratch / "input"
                with path.open("wb") as copy:
                    while data := read(READ_BYTES):
                        copy.write(data)
    if min_revision or resume_ttls:
        raise ValueError("--min-revision and --resume-ttls need a backup, not a file of Redis")
    users, settings = read_users_and_settings(users_from)
    loaded = build_directory(
        path, scratch, node, progress, torn_end=True, users=users, settings=settings
    )
    _check_size(loaded, cache_size.read_used_memory(find_files(path)), settings)
    loaded.path.rename(data_dir)
    return loaded


def _check_size(loaded: LoadedDirectory, used_memory: int, settings: dict[str, str]) -> None:
    """Without a stored quota, this leaves the check to the next start, which has the arguments."""
    size, policy = loaded.data_bytes, settings.get("maxmemory-policy", "")
    if not settings.get("max-data-bytes"):
        record = f"{size} {used_memory} {policy}"
        replace_file(loaded.path / handover.RESTORED_SIZE, record.encode())
        return
    quota = int(settings["max-data-bytes"])
    may_evict = cache_size.would_evict(size, quota, policy or "that of the arguments")
    if may_evict and not cache_size.was_full(used_memory, quota):
        raise ValueError(
            f"the data takes {size:,} bytes, but the stored maxmemory is {quota:,}, so the node "
            "could evict keys. Nothing was changed. Run `CONFIG SET maxmemory "
            f"{cache_size.maxmemory_mib(size)}mb` on the node first, or add --discard-users"
        )


def read_users_and_settings(old: Path | None) -> tuple[dict[bytes, bytes], dict[str, str]]:
    if old is None or not any((old / name).exists() for name in ("identity", "CURRENT")):
        return {}, {}
    try:
        check_no_links(old.resolve())  # Opening the directory writes its lock files.
        state = _core.backup.Directory(str(old))
        state.apply_log()
        return state.users, state.settings
    except (KvError, OSError) as error:
        raise ValueError(
            f"cannot read the users and stored settings in {old}: {error}. Nothing was changed. "
            "To restore without them, add --discard-users. Only a configured password then "
            "protects the node, until you repeat your ACL SETUSER and CONFIG SET commands"
        ) from error


def _check_replaceable(data_dir: Path) -> None:
    names = {path.name for path in data_dir.iterdir()} if data_dir.exists() else set()
    if names and not names & {"identity", "wal", "LOCK"}:
        raise ValueError(
            f"{data_dir} is not a data directory. Under redis-server, that is the subdirectory "
            f"{DATA_DIRECTORY} of Redis's dir"
        )
    if data_dir.is_symlink() or data_dir.is_mount() or not os.access(data_dir.parent, os.W_OK):
        raise ValueError(
            f"cannot move {data_dir}. It must be neither a link nor a mount point, and user "
            f"{os.geteuid()} must be able to write {data_dir.parent}. You can also restore into a "
            "new --data-dir, and exchange the contents of the two"
        )


def _mark_redis_files_stale(directory: Path, new: Path, aside: Path) -> None:
    manifests = list(directory.glob("*/*.manifest"))
    for manifest in manifests:
        link = manifest.with_name(LINK_NAME)
        if link.exists() and has_content(manifest, MANIFEST):
            link.rename(aside / LINK_NAME)
            sync(link.parent)
    paths = [directory, *(manifest.parent for manifest in manifests)]
    handover.write_record(new, aside, handover.versions_of(directory, paths))
