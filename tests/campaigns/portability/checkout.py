"""Gives a step its own copy of the sources."""

from pathlib import Path

from tests.harness import ROOT
from tests.harness.commands import run


def check_out(directory: Path) -> None:
    """Checks out the last commit. Unchanged files keep their times, so builds are incremental."""
    run("git", "init", directory)
    run("git", "-C", directory, "fetch", "--tags", ROOT, "HEAD")
    run("git", "-C", directory, "checkout", "--force", "--detach", "FETCH_HEAD")
