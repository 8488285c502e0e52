"""Runs programs to completion.

./dev release uses this module without the kvcluster package, so it needs only the standard library.
"""

import os
import shlex
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from tests.harness import ROOT, CommandError, HarnessError

KVCLUSTER = (sys.executable, "-m", "kvcluster")
# Command prefix that lets a program configure its own network without root privileges.
# `ip netns` needs a writable /run.
UNSHARE = (
    *("unshare", "--user", "--map-root-user", "--net", "--mount"),
    *("sh", "-c", 'mount -t tmpfs tmpfs /run && exec "$@"', "sh"),
)


def python(*paths: Path) -> list[str]:
    """Returns a Python command that imports from `paths` and this repository in any directory."""
    path = filter(None, [*map(str, paths), str(ROOT), os.environ.get("PYTHONPATH")])
    # -P prevents a program from shadowing the library of the same name.
    return ["env", f"PYTHONPATH={os.pathsep.join(path)}", sys.executable, "-P", "-u"]


def capture(
    *command: object,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    stdin: str = "",
    timeout: float = 600,
) -> subprocess.CompletedProcess[str]:
    """Runs a command to completion, whatever its exit code. `env` replaces the environment."""
    argv = list(map(str, command))
    try:
        return subprocess.run(
            argv, cwd=cwd, env=env, input=stdin, capture_output=True, text=True, timeout=timeout
        )
    except subprocess.TimeoutExpired:
        raise HarnessError(f"{shlex.join(argv)} timed out after {timeout} s") from None


def run(*command: object, cwd: Path | None = None, stdin: str = "", timeout: float = 600) -> str:
    """Returns the standard output of a command. Raises `CommandError` if it fails."""
    result = capture(*command, cwd=cwd, stdin=stdin, timeout=timeout)
    if result.returncode != 0:
        raise CommandError(
            f"{shlex.join(result.args)} exited with code {result.returncode}\n"
            f"{result.stdout[-4000:]}{result.stderr[-4000:]}"
        )
    return result.stdout


def extract(archive: Path, target: Path, *patterns: str) -> None:
    """Unpacks all or the matching members. Debian 12's Python lacks the filters of `tarfile`."""
    target.mkdir(parents=True, exist_ok=True)
    run("tar", "-xf", archive, "-C", target, "--no-same-owner", "--wildcards", *patterns)
