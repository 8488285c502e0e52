"""The code that the campaigns, the benchmarks and the Python tests share.

`commands` runs programs to completion, `processes` runs them in the background, `servers` starts
Redis or a cluster, `packages` installs third-party programs and libraries, `clients` has a program
for each Redis library, and `jobs` drives job libraries during faults.
"""

import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "build"
VERSION: str = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]


class HarnessError(Exception):
    """A program, a server or a check failed, or a command timed out."""


class CommandError(HarnessError):
    """A command exited with an error. The message contains the end of its output."""
