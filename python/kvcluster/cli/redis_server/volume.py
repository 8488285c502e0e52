"""Fits the quota of a cache to its volume, so that the node evicts before its disk is full."""

import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from kvcluster.admin.migration.cache_size import (
    DISK_BYTES_PER_DATA_BYTE,
    MIB,
    RESERVED_BYTES,
    space_mib,
)


def usable_bytes(data_dir: Path, other_files: Iterable[Path]) -> int:
    """Returns the free space plus that of the node's files. It does not depend on the data size.

    A node keeps the largest result of its starts, unless the volume has become smaller than that.
    Otherwise a restart while another program fills the volume would evict everything.
    """
    volume = os.statvfs(data_dir if data_dir.exists() else data_dir.parent)
    roots = [path for path in (data_dir, *other_files) if path.exists()]
    files = [file for root in roots for file in (root, *root.rglob("*"))]
    usable = volume.f_bavail * volume.f_frsize + sum(file.lstat().st_blocks * 512 for file in files)
    record = data_dir.with_suffix(".space")
    with suppress(OSError, ValueError):
        earlier = int(record.read_text())
        if data_dir.exists() and usable <= earlier <= volume.f_blocks * volume.f_frsize:
            return earlier
    if usable >= RESERVED_BYTES:
        with suppress(OSError):
            record.unlink(missing_ok=True)  # It may be a link, or belong to another user.
            with record.open("x") as file:
                print(usable, file=file)
    return usable


def fit_quota(maxmemory: int, usable: int, directory: Path, warn: Callable[[str], None]) -> int:
    """Returns the quota for an evicting policy. Raises ValueError if no data fits."""
    fitting_mib = (usable - RESERVED_BYTES) // DISK_BYTES_PER_DATA_BYTE // MIB
    space = f"{directory} has {usable // MIB:,} MiB for this node"
    if maxmemory == 0:  # Redis evicts nothing either, so the keys may not be expendable.
        advice = f"set maxmemory to at most {fitting_mib}mb" if fitting_mib > 0 else "add space"
        warn(f"maxmemory is not set, so no key is evicted. {space}. For a cache, {advice}")
        return 0
    if maxmemory <= fitting_mib * MIB:
        return maxmemory
    needed_mib = space_mib(maxmemory)
    problem = f"{space}, but maxmemory needs {needed_mib:,} MiB. Free space or enlarge the volume"
    if fitting_mib <= 0:
        raise ValueError(f"the volume is too small for a cache. {problem}")
    warn(
        f"maxmemory is reduced to {fitting_mib}mb, unless CONFIG SET has stored a value. {problem}"
    )
    return fitting_mib * MIB
