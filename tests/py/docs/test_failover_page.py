"""Runs the commands in demo/failover.md, with each node as the initial leader."""

import os
import re
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import ELECTION_TIMEOUT_MS

TIMEOUT_SECONDS = 30
END_MARKER = "END OF OUTPUT"
CONSOLE = re.compile(r"^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def commands(page: str) -> list[tuple[str, list[str]]]:
    """Returns each command with its documented output."""
    found: list[tuple[str, list[str]]] = []
    for block in CONSOLE.findall(page):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append((line[2:], []))
            else:
                found[-1][1].append(line)
    return found


class Shell:
    """A bash process that runs commands and returns their output."""

    def __init__(self, directory: Path) -> None:
        bin_dir = find_binary("kvstore").parent
        self._bash = subprocess.Popen(
            ["bash", "--norc"],
            cwd=directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "TMPDIR": str(directory), "PATH": f"{bin_dir}:{os.environ['PATH']}"},
        )

    def run(self, command: str) -> list[str]:
        assert self._bash.stdin is not None
        assert self._bash.stdout is not None
        self._bash.stdin.write(f"{command}\necho '{END_MARKER}'\n")
        self._bash.stdin.flush()
        return [line.rstrip("\n") for line in iter(self._bash.stdout.readline, f"{END_MARKER}\n")]

    def close(self) -> None:
        self.run("kill $(jobs -p) 2>/dev/null; wait")
        self._bash.communicate()


@pytest.fixture
def shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shell]:
    # The page assumes that only its own commands change the leader.
    monkeypatch.setenv("KVSTORE_ELECTION_TIMEOUT_MS", "-".join(map(str, ELECTION_TIMEOUT_MS)))
    shell = Shell(tmp_path)
    yield shell
    shell.close()


@pytest.fixture
def ports() -> Iterator[list[ReservedPort]]:
    """Three reserved ports, sorted because node IDs follow port order."""
    reserved = [ReservedPort() for _ in range(3)]
    yield sorted(reserved, key=lambda port: port.number)
    for port in reserved:
        port.release()


def normalize(lines: list[str]) -> list[str]:
    """Sorts the lines and replaces each distinct run-specific value with a placeholder."""
    names: dict[str, str] = {}
    volatile = r"[0-9a-f]{64}|\b1\d\d\b|(?<=index: )\d+|(?<=node )\d|(?<=term.:)\d+|(?<=leader.:)\d"
    return [
        re.sub(volatile, lambda match: names.setdefault(match[0], f"<{len(names)}>"), line)
        for line in sorted(lines)
    ]


def output_matches(actual: list[str], expected: list[str]) -> bool:
    if not expected or not expected[0].startswith("... "):
        return normalize(actual) == normalize(expected)
    # For log excerpts, compare only the message of the last line.
    message = expected[-1].split(": ", 1)[1].removesuffix(" ...")
    pattern = re.sub(r"\d+", r"\\d+", re.escape(message))
    return bool(actual) and re.search(pattern, actual[-1]) is not None


class OutputError(Exception):
    """A command printed something other than the page shows."""


def check_output(shell: Shell, command: str, expected: list[str]) -> bool:
    if not output_matches(actual := shell.run(command), expected):
        raise OutputError(f"actual: {actual}\nexpected: {expected}")
    return True


@pytest.mark.parametrize(
    "leader", [pytest.param(1, marks=pytest.mark.full), 2, pytest.param(3, marks=pytest.mark.full)]
)
def test_the_documented_output_is_correct_for_any_leader(
    leader: int, repository: Path, shell: Shell, ports: list[ReservedPort]
) -> None:
    page = (repository / "demo/failover.md").read_text()
    for number, port in zip((9001, 9002, 9003), ports, strict=True):
        page = page.replace(str(number), str(port.number))
    for command, expected in commands(page):
        if command.startswith(("cmake ", "export PATH=")):
            continue  # The binaries are already built.
        if command.startswith("old="):
            shell.run(
                f"until [ $(leader 1 2 3) = {leader} ]; do "
                f"kv $(leader 1 2 3) raw KV.TRANSFER {leader}; sleep 0.1; done"
            )
        # Followers apply the last write slightly later, so retry.
        check = partial(check_output, shell, command, expected)
        wait_until(check, command, timeout=TIMEOUT_SECONDS, retry_on=OutputError)
