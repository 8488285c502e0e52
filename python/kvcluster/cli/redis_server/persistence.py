"""Decides whether a start keeps the node's data. See cpp/storage/directory/temporary_data.hpp."""

from collections.abc import Callable, Mapping
from pathlib import Path

from kvcluster.admin.migration.first_start import delete_temporary_data


def is_off(values: Mapping[str, str]) -> bool:
    """Returns whether Redis would keep nothing with these settings."""
    return values.get("save") == "" and values.get("appendonly") != "yes"


def start_empty(
    values: Mapping[str, str], data_dir: Path, warn: Callable[[str], None], *, has_peers: bool
) -> bool:
    """Returns whether the node keeps nothing. The data of its last run is then gone."""
    if not is_off(values):
        return False
    if "appendonly" in values and not has_peers:
        delete_temporary_data(data_dir)
        if not (data_dir / "identity").exists():
            return True
    warn(
        "these settings turn Redis's persistence off, but this node writes all data to disk and "
        "keeps it across restarts. To empty it, run FLUSHALL. A single node keeps nothing only if "
        'its directory has always had both `--save ""` and `--appendonly no`. For that, stop the '
        f"node, and delete {data_dir} and any dump. To keep the data without dumps, set "
        "KVSTORE_DUMP_INTERVAL_MS=never instead"
    )
    return False
