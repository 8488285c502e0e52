"""Selects the size of a test: brief in `./dev test`, and full in `./dev test --all`.

A variant that runs only with `--all` has the marker `full`.
"""

import os
from typing import TypeVar

T = TypeVar("T")


def sized(*, brief: T, full: T) -> T:
    """Returns `full` if KVCLUSTER_FULL_TESTS is set, and otherwise `brief`."""
    return full if "KVCLUSTER_FULL_TESTS" in os.environ else brief
