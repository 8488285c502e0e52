"""Builds the releases from which the campaigns upgrade, from their commits."""

import os
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.harness import BUILD, ROOT, HarnessError
from tests.harness.commands import capture
from tests.harness.packages import tool


@dataclass(frozen=True)
class OldRelease:
    version: str
    commit: str
    level: int

    @property
    def _cache(self) -> Path:
        return BUILD / f"kvstore-{self.version}"

    def source(self) -> Path:
        """Returns the release's source tree."""
        tree, partial = self._cache / "source", self._cache / "partial"
        if tree.exists():
            return tree
        if capture("git", "cat-file", "-e", self.commit, cwd=ROOT).returncode != 0:
            raise HarnessError(
                f"cannot build version {self.version}: {ROOT} lacks its commit {self.commit:.8}. "
                "Use a full clone, or run `git fetch --unshallow` in a shallow one."
            )
        shutil.rmtree(partial, ignore_errors=True)
        tool("git", "init", partial)
        tool("git", "fetch", "--depth=1", ROOT, self.commit, cwd=partial)
        tool("git", "checkout", self.commit, cwd=partial)
        return partial.rename(tree)

    def wheel(self) -> Path:
        """Returns the release's wheel, which contains its programs."""
        [path] = self.build().glob("*.whl")
        return path

    def build(self) -> Path:
        """Returns the directory of `kvstore` and the wheel. Only the first call compiles."""
        cache, server = self._cache, self._cache / "kvstore"
        if server.exists():
            return cache
        print(f"compiling {self.version} into {cache}, which takes a few minutes", flush=True)
        jobs = os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL", "2")
        tool(
            *("env", "--unset=SKBUILD_CMAKE_DEFINE", "SKBUILD_BUILD_DIR=build"),
            *(f"CMAKE_BUILD_PARALLEL_LEVEL={jobs}", sys.executable, "-m", "pip", "wheel"),
            *("--no-deps", "--no-build-isolation", f"--wheel-dir={cache}", self.source()),
        )
        (self.source() / "build/kvstore").rename(server)
        shutil.rmtree(self.source() / "build")
        return cache


LAST_RELEASE = OldRelease("0.8.0", "a67b14f0596ff6c2e8721700887b4f25d4972740", level=6)
EARLIER_RELEASE = OldRelease("0.7.0", "a6326ce5589c2d5b1f4b437aa1e2538b0e0cbe35", level=5)
