"""The base class of the gates, and the git tag that records a pass."""

import subprocess
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from kvcluster.errors import KvError
from kvcluster.learn.demo.script import write_json

_FAILURES = (AssertionError, KvError, ImportError, OSError, subprocess.SubprocessError)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The outcome of one checklist item."""

    number: int
    title: str
    passed: bool
    evidence: str


class Gate(ABC):
    """A checklist. Logs and results are written to the existing directory `evidence`."""

    tag: ClassVar[str]
    tag_message: ClassVar[str]

    def __init__(self, evidence: Path) -> None:
        self.evidence = evidence

    @abstractmethod
    def points(self) -> dict[str, Callable[[], str]]:
        """Returns the checks by title. A check returns one line of evidence, or raises."""

    def run(self, on_verdict: Callable[[Verdict], None]) -> list[Verdict]:
        """Runs every check, even after a failure, and passes each verdict to `on_verdict`."""
        verdicts = []
        for number, (title, check) in enumerate(self.points().items(), start=1):
            try:
                verdict = Verdict(number, title, True, check())
            except _FAILURES as error:
                verdict = Verdict(number, title, False, str(error) or type(error).__name__)
            verdicts.append(verdict)
            on_verdict(verdict)
        write_json(self.evidence / "verdicts.json", verdicts)
        return verdicts


def create_tag(repository: Path, name: str, message: str) -> str:
    """Creates an annotated tag unless it exists or the tree is dirty. Returns a status line."""

    def git(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["git", *arguments], cwd=repository, capture_output=True, text=True)

    if git("rev-parse", "HEAD").returncode != 0:
        return f"no tag {name}: not a git repository"
    existing = git("rev-parse", "--short", "--verify", f"refs/tags/{name}^{{commit}}")
    if existing.returncode == 0:
        return f"tag {name} already exists at {existing.stdout.strip()} and was not moved"
    if git("status", "--porcelain", "--untracked-files=no").stdout:
        return f"no tag {name}: there are uncommitted changes"
    created = git("tag", "-a", name, "-m", message)
    if created.returncode != 0:
        return f"no tag {name}: {created.stderr.strip()}"
    return f"tag {name} created"
