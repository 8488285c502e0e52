"""Finds the checkout, whose documents the gates and the report read."""

from pathlib import Path

from kvcluster.errors import KvError


def source_tree() -> Path:
    """Returns the project root at or above the working directory, or raises KvError."""
    cwd = Path.cwd()
    for directory in (cwd, *cwd.parents):
        if (directory / "demo/failover.md").exists() and (directory / "pyproject.toml").exists():
            return directory
    raise KvError(f"{cwd} is not in the project's source tree. Run the gate from a checkout")
