"""Describes the machine and the build of a benchmark run."""

from __future__ import annotations

import os
import platform
import re
import subprocess
from datetime import UTC, datetime
from pathlib import Path

from kvcluster.native.binaries import find_binary
from tests.harness import ROOT
from tests.harness.commands import run

# Syncs are free on these file systems.
_MEMORY_FILE_SYSTEMS = {"tmpfs", "ramfs"}


def file_system(directory: Path) -> str:
    return run("df", "--output=fstype", directory).split()[-1]


def is_in_memory(directory: Path) -> bool:
    return file_system(directory) in _MEMORY_FILE_SYSTEMS


def _read_field(file: str, name: str) -> str:
    for line in Path(file).read_text().splitlines():
        key, _, value = line.partition(":")
        if key.strip() == name:
            return value.strip()
    return "unknown"


def describe_build(directory: Path) -> str:
    """Returns how the programs in `directory` were built, if it is a CMake build directory."""
    cache = directory / "CMakeCache.txt"
    if not cache.exists():
        return "prebuilt server with unknown build settings"
    settings = dict(re.findall(r"^(\w+):\w+=(.*)$", cache.read_text(), re.MULTILINE))
    if settings["KVCLUSTER_WHOLE_PROGRAM"] != "ON":
        return "build without link-time or profile-guided optimization"
    # cmake/ProfileGuided.cmake continues without a profile if the training fails.
    trained = (directory / "counting" / "trained").exists()
    if settings.get("KVCLUSTER_PROFILE_GUIDED") == "ON" and trained:
        return "release build with link-time and profile-guided optimization"
    return "build with link-time optimization, but without a profile"


def _commit() -> str:
    def git(*args: str) -> str:
        return subprocess.run(["git", "-C", ROOT, *args], capture_output=True, text=True).stdout

    # An earlier run may have changed the page and the README.
    modified = git("status", "--porcelain", "--untracked-files=no", ":!docs", ":!README.md")
    commit = git("rev-parse", "--short", "HEAD").strip() or "unknown"
    return f"{commit} with local changes" if modified else commit


def describe_run(command: str, directory: Path) -> str:
    """Returns when, where and with which programs a run with data in `directory` starts."""
    memory_gib = int(_read_field("/proc/meminfo", "MemTotal").split()[0]) / 2**20
    return (
        f"Measured on {datetime.now(UTC):%Y-%m-%d} by `{command}` at commit {_commit()} "
        f"({describe_build(find_binary('kvstore').parent)}). Machine: {os.cpu_count()} x "
        f"{_read_field('/proc/cpuinfo', 'model name')}, {memory_gib:.0f} GiB, Linux "
        f"{platform.release()}, {file_system(directory)}, load average "
        f"{os.getloadavg()[0]:.1f} at the start."
    )
