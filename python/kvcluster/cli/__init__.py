"""The `kvcluster` command and its shell."""

from enum import IntEnum
from typing import TYPE_CHECKING

from kvcluster._lazy import lazy_exports

if TYPE_CHECKING:
    from kvcluster.cli.dispatch import main
else:
    __getattr__, __dir__ = lazy_exports(__name__, {"kvcluster.cli.dispatch": ["main"]})

__all__ = ["Exit", "main"]


class Exit(IntEnum):
    """Exit codes, the same as those of kv_client."""

    FAILED = 1  # A check failed, or a key was not found.
    USAGE = 2
    NOT_APPLIED = 3
    UNKNOWN = 4
