"""Hands the data to an unprivileged user and becomes that user, as Redis's image does."""

import os
import pwd
import re
import stat
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

USER_VARIABLE = "KVCLUSTER_RUN_AS"
_CAP_SETGID_AND_SETUID = 0b11 << 6  # From capabilities(7).


def drop_privileges(directory: Path, names: Iterable[str], warn: Callable[[str], None]) -> None:
    """Takes over `directory` and its entries `names`, if root runs this and has named a user.

    Owners change only below the working directory. `directory` must be a resolved path.
    """
    user = os.environ.get(USER_VARIABLE)
    if not user or os.geteuid() != 0:
        return
    uid, gid = _find_user(user)
    if uid == 0:
        return
    if not _can_change_user():
        warn(f"running as root, because changing to {user} needs CAP_SETUID and CAP_SETGID")
        return
    try:
        if directory.is_relative_to(Path.cwd()):
            with _open_without_links(directory.relative_to(Path.cwd())) as parent:
                info = os.fstat(parent)
                if info.st_uid != uid and not info.st_mode & stat.S_IWOTH:  # /tmp stays as it is.
                    os.chown(".", uid, gid, dir_fd=parent)
                links: Counter[tuple[int, int]] = Counter()
                for name in set(names):
                    _take_over(name, parent, uid, gid, links)
    except OSError as error:  # The user may have access anyway, for example over NFS.
        warn(f"cannot give {error.filename} to {user}: {error.strerror}")
    try:
        become(uid, gid)
    except OSError as error:
        raise ValueError(
            f"cannot change to the user {user}: {error.strerror}. To run as root, set "
            f"{USER_VARIABLE} to an empty value"
        ) from None


def become(uid: int, gid: int) -> None:
    # Kubernetes grants access to volumes and secrets through supplementary groups.
    os.setgroups([group for group in os.getgroups() if group != 0])
    os.setgid(gid)
    os.setuid(uid)


def _find_user(user: str) -> tuple[int, int]:
    if match := re.fullmatch(r"([0-9]+)(?::([0-9]+))?", user):
        return int(match[1]), int(match[2] or match[1])
    try:
        entry = pwd.getpwnam(user)
    except KeyError:
        raise ValueError(
            f"{USER_VARIABLE} must be a user's name or UID:GID, not {user!r}"
        ) from None
    return entry.pw_uid, entry.pw_gid


def _can_change_user() -> bool:
    effective = Path("/proc/self/status").read_bytes().partition(b"CapEff:")[2].split()[0]
    return int(effective, 16) & _CAP_SETGID_AND_SETUID == _CAP_SETGID_AND_SETUID


@contextmanager
def _open_without_links(relative: Path) -> Iterator[int]:
    """The unprivileged user could replace any directory with a link at any time."""
    flags = os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW
    opened = [os.open(".", flags)]
    try:
        for name in relative.parts:
            opened.append(os.open(name, flags, dir_fd=opened[-1]))
        yield opened[-1]
    finally:
        for descriptor in opened:
            os.close(descriptor)


def _take_over(name: str, parent: int, uid: int, gid: int, links: Counter[tuple[int, int]]) -> None:
    if not os.access(name, os.F_OK, dir_fd=parent, follow_symlinks=False):
        return
    is_directory = stat.S_ISDIR(os.lstat(name, dir_fd=parent).st_mode)
    # Without CAP_DAC_OVERRIDE, root cannot enter a private directory after giving it away.
    if is_directory and os.access(name, os.R_OK | os.X_OK, dir_fd=parent):
        for _, directories, files, inner in os.fwalk(name, topdown=False, dir_fd=parent):
            for entry in (*directories, *files):
                _give(entry, inner, uid, gid, links)
    _give(name, parent, uid, gid, links)


def _give(name: str, parent: int, uid: int, gid: int, links: Counter[tuple[int, int]]) -> None:
    """Skips a file until all its hard links were seen, because one of them may be anywhere."""
    info = os.lstat(name, dir_fd=parent)
    inode = info.st_dev, info.st_ino
    links[inode] += 1
    if info.st_uid != uid and (stat.S_ISDIR(info.st_mode) or info.st_nlink == links[inode]):
        os.chown(name, uid, gid, dir_fd=parent, follow_symlinks=False)
