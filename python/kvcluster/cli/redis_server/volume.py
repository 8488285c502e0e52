"""Fits the quota of a cache to its volume, so that the node evicts before its disk is full."""

import os
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from kvcluster.admin.migration import cache_size
from kvcluster.admin.migration.cache_size import DISK_BYTES_PER_DATA_BYTE, MIB, RESERVED_BYTES
from kvcluster.admin.migration.first_start import read_cache_size
from kvcluster.admin.migration.redis_files import last_settings
from kvcluster.admin.migration.start_plan import LoadFailed


def fit_quota(
    maxmemory: int, data_dir: Path, other_files: Iterable[str], warn: Callable[[str], None]
) -> int:
    """Returns the quota for an evicting policy. `other_files` are the node's, beside `data_dir`.

    Raises:
        ValueError: No data fits.
        LoadFailed: The volume is smaller than before, so the node would evict keys that had room.
    """
    record, earlier = data_dir.with_suffix(".space"), 0
    with suppress(OSError, ValueError):
        earlier = int(record.read_text()) if data_dir.exists() else 0
    usable = _usable_bytes(data_dir, other_files, earlier)
    quota = min(maxmemory, _fitting_bytes(usable))
    space = f"{data_dir.parent} has {usable // MIB:,} MiB for this node"
    if maxmemory == 0:  # Redis evicts nothing either, so the keys may not be expendable.
        fitting_mib = _fitting_bytes(usable) // MIB
        advice = f"set maxmemory to at most {fitting_mib}mb" if fitting_mib else "add space"
        warn(f"maxmemory is not set, so no key is evicted. {space}. For a cache, {advice}")
    elif quota < maxmemory:
        needed = f"maxmemory needs {cache_size.space_mib(maxmemory):,} MiB"
        problem = f"{space}, but {needed}. Free space or enlarge the volume"
        if quota == 0:
            raise ValueError(f"the volume is too small for a cache. {problem}")
        earlier_quota = _fitting_bytes(earlier) or _recorded_quota(data_dir) or maxmemory
        _check_size(data_dir, quota, min(maxmemory, earlier_quota))
        warn(f"maxmemory is reduced to {quota // MIB}mb, unless a value is stored. {problem}")
    if usable != earlier and usable >= RESERVED_BYTES:
        with suppress(OSError):
            record.unlink(missing_ok=True)  # It may be a link, or belong to another user.
            with record.open("x") as file:
                print(usable, file=file)
    return quota


def _usable_bytes(data_dir: Path, other_files: Iterable[str], earlier: int) -> int:
    """Returns the free space plus that of the node's files. It does not depend on the data size.

    A node keeps the largest result of its starts, unless the volume has become smaller than that.
    Otherwise a restart while another program fills the volume would evict everything.
    """
    volume = os.statvfs(data_dir if data_dir.exists() else data_dir.parent)
    roots = filter(Path.exists, (data_dir, *map(data_dir.with_name, other_files)))
    files = [file for root in roots for file in (root, *root.rglob("*"))]
    usable = volume.f_bavail * volume.f_frsize + sum(file.lstat().st_blocks * 512 for file in files)
    return earlier if usable <= earlier <= volume.f_blocks * volume.f_frsize else usable


def _fitting_bytes(usable: int) -> int:
    return max(usable - RESERVED_BYTES, 0) // DISK_BYTES_PER_DATA_BYTE // MIB * MIB


def _recorded_quota(data_dir: Path) -> int:
    """Returns the quota under which a restored or copied directory last ran, or 0."""
    found = re.search(r"(?m)^max-data-bytes=(\d+)$", last_settings(data_dir))
    return int(found[1]) if found else 0


def _check_size(data_dir: Path, quota: int, earlier_quota: int) -> None:
    size = read_cache_size(data_dir) if quota < earlier_quota else 0
    if cache_size.would_evict(size, quota, "any") and not cache_size.was_full(size, earlier_quota):
        needed = min(cache_size.maxmemory_mib(size) * MIB, earlier_quota)
        raise LoadFailed(
            f"the node would evict keys, because the data takes {size / MIB:.1f} MiB, and the "
            f"volume limits maxmemory to {quota // MIB} MiB. No key was deleted.\nTo keep all "
            f"keys, use a volume of {cache_size.volume_mib(needed)} MiB plus the size of any "
            "unrelated files.\nTo accept the eviction instead, start with "
            f"`--maxmemory {quota // MIB}mb`"
        )
