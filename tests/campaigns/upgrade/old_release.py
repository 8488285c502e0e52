"""Builds the server of the release from which the campaign upgrades."""

import os
import shutil
from pathlib import Path

from tests.campaigns.harness import BUILD, ROOT, HarnessError
from tests.campaigns.harness.commands import capture
from tests.campaigns.harness.packages import tool

VERSION = "0.3.0"
COMMIT = "b3875124d30304f62a7fec64a072427cd635d6b8"
LEVEL = 1


def build() -> Path:
    """Returns the directory of the release's `kvstore`. Only the first call compiles it."""
    bin_dir = BUILD / f"kvstore-{VERSION}"
    if (bin_dir / "kvstore").exists():
        return bin_dir
    if capture("git", "cat-file", "-e", COMMIT, cwd=ROOT).returncode != 0:
        raise HarnessError(
            f"cannot build version {VERSION}: {ROOT} lacks its commit {COMMIT:.8}. "
            "Use a full clone, or run `git fetch --unshallow` in a shallow one."
        )
    print(f"compiling version {VERSION} into {bin_dir}, which takes a few minutes", flush=True)
    source = bin_dir / "source"
    shutil.rmtree(source, ignore_errors=True)
    tool("git", "init", source)
    tool("git", "fetch", "--depth=1", ROOT, COMMIT, cwd=source)
    tool("git", "checkout", COMMIT, cwd=source)
    settings = "-DKVCLUSTER_BUILD_TESTS=OFF", "-DKVCLUSTER_STATIC_LIBRARIES=ON"
    tool("cmake", "--preset=release", *settings, cwd=source)
    jobs = os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL", "2")
    tool("cmake", "--build", "build", "--target", "kvstore", "--parallel", jobs, cwd=source)
    (source / "build" / "kvstore").rename(bin_dir / "kvstore")
    shutil.rmtree(source)
    return bin_dir
