"""Builds the release from which the campaigns upgrade, from its commit."""

import os
import shutil
import sys
from pathlib import Path

from tests.campaigns.harness import BUILD, ROOT, HarnessError
from tests.campaigns.harness.commands import capture
from tests.campaigns.harness.packages import tool

VERSION = "0.3.0"
COMMIT = "b3875124d30304f62a7fec64a072427cd635d6b8"
LEVEL = 1
_CACHE = BUILD / f"kvstore-{VERSION}"


def source() -> Path:
    """Returns the release's source tree."""
    tree, partial = _CACHE / "source", _CACHE / "partial"
    if tree.exists():
        return tree
    if capture("git", "cat-file", "-e", COMMIT, cwd=ROOT).returncode != 0:
        raise HarnessError(
            f"cannot build version {VERSION}: {ROOT} lacks its commit {COMMIT:.8}. "
            "Use a full clone, or run `git fetch --unshallow` in a shallow one."
        )
    shutil.rmtree(partial, ignore_errors=True)
    tool("git", "init", partial)
    tool("git", "fetch", "--depth=1", ROOT, COMMIT, cwd=partial)
    tool("git", "checkout", COMMIT, cwd=partial)
    return partial.rename(tree)


def wheel() -> Path:
    """Returns the release's wheel, which contains its programs."""
    [path] = build().glob("*.whl")
    return path


def build() -> Path:
    """Returns the directory of the release's `kvstore` and wheel. Only the first call compiles."""
    server = _CACHE / "kvstore"
    if server.exists() and any(_CACHE.glob("*.whl")):
        return _CACHE
    print(f"compiling version {VERSION} into {_CACHE}, which takes a few minutes", flush=True)
    jobs = os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL", "2")
    tool(
        *("env", "--unset=SKBUILD_CMAKE_DEFINE", "SKBUILD_BUILD_DIR=build"),
        *(f"CMAKE_BUILD_PARALLEL_LEVEL={jobs}", sys.executable, "-m", "pip", "wheel"),
        *("--no-deps", "--no-build-isolation", f"--wheel-dir={_CACHE}", source()),
    )
    (source() / "build/kvstore").rename(server)
    shutil.rmtree(source() / "build")
    return _CACHE
