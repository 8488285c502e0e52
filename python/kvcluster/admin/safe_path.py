"""Checks that keep other users from redirecting file access.

A path is safe if only the current user and root can change what it refers to. The result of
such a check stays true, so the path can be used afterwards, also by child processes.
"""

import grp
import os
import pwd
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


class UnsafePathError(PermissionError):
    """Another user may control the path or its contents."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__(f"refusing to use {path}: {problem}. Fix that, or use another directory")


def private_directory(path: Path, *, create: bool = False) -> Path:
    """Checks a directory and every step that leads to it, and returns its real path.

    Only an absolute path may contain symbolic links. Below the working directory, ownership proves
    nothing about a link, because an unpacked archive belongs to the user who unpacked it.

    Raises:
        UnsafePathError: Another user can modify or replace the directory.
        FileNotFoundError: The directory is missing and `create` is false.
    """
    directory = _resolve(path.absolute(), create=create, follow_links=path.is_absolute())
    _check_private(directory, directory.lstat())
    return directory


def check_private(path: Path) -> None:
    """Like `check_no_links`, and also requires that only the current user can modify the files."""
    for entry, info in _walk(path):
        _check_type(entry, info)
        _check_private(entry, info)


def check_no_links(path: Path) -> None:
    """Raises UnsafePathError if a file or tree has a link or a special file. It may be missing."""
    for entry, info in _walk(path):
        _check_type(entry, info)


def _resolve(path: Path, *, create: bool, follow_links: bool) -> Path:
    current = Path("/")
    # In a user namespace, the files of root appear under another ID.
    trusted_users = (os.geteuid(), 0, current.stat().st_uid)
    for name in path.parts[1:]:
        parent = current.stat()
        if _others_can_write(current, parent) and not parent.st_mode & stat.S_ISVTX:
            raise UnsafePathError(current, "other users can write to it")
        current = current.parent if name == ".." else current / name
        if create:
            with suppress(FileExistsError):
                current.mkdir(mode=0o700)
        info = current.lstat()
        if info.st_uid not in trusted_users:
            raise UnsafePathError(current, f"it belongs to another user (uid {info.st_uid})")
        if stat.S_ISLNK(info.st_mode):
            if not follow_links:
                raise UnsafePathError(current, "it is a symbolic link")
            current.stat()  # Raises if the links form a loop.
            current = _resolve(current.parent / current.readlink(), create=False, follow_links=True)
    return current


def _walk(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    with suppress(FileNotFoundError):
        info = path.lstat()
        yield path, info
        if stat.S_ISDIR(info.st_mode):
            for child in path.iterdir():
                if child.name != "lost+found":  # Belongs to root, and nodes never open it.
                    yield from _walk(child)


def _check_type(path: Path, info: os.stat_result) -> None:
    if stat.S_ISDIR(info.st_mode):
        return
    if stat.S_ISLNK(info.st_mode):
        raise UnsafePathError(path, "it is a symbolic link")
    if not stat.S_ISREG(info.st_mode):
        raise UnsafePathError(path, "it is not a regular file")
    if info.st_nlink > 1:
        raise UnsafePathError(path, f"it has {info.st_nlink} hard links")


def _check_private(path: Path, info: os.stat_result) -> None:
    if info.st_uid != os.geteuid():
        raise UnsafePathError(path, f"it belongs to another user (uid {info.st_uid})")
    if _others_can_write(path, info):
        raise UnsafePathError(path, "other users can write to it")


def _others_can_write(path: Path, info: os.stat_result) -> bool:
    if info.st_mode & stat.S_IWOTH:
        return True
    if not info.st_mode & stat.S_IWGRP:
        return False
    # With an access control list, the group bits also cover named users and groups.
    return not _is_own_group(info.st_gid) or "system.posix_acl_access" in os.listxattr(path)


def _is_own_group(gid: int) -> bool:
    """Many distributions give each user a group of the same name, and a umask of 002."""
    try:
        group, user = grp.getgrgid(gid), pwd.getpwuid(os.geteuid())
    except KeyError:
        return False
    return group.gr_name != "root" and {group.gr_name, *group.gr_mem} == {user.pw_name}
