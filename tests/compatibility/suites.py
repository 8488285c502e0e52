"""The suites: how one runs a part of them against a server, and in which parts."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from tests.compatibility.servers import ask, cluster_of_three
from tests.compatibility.sources import (
    RESP_COMMIT,
    fetch_redis,
    fetch_redis_py,
    fetch_resp_compatibility,
)

_HERE = Path(__file__).resolve().parent
# Stress tests, and what needs commands for the developers of Redis or a replica of its kind.
_LEFT_OUT = "-slow -needs:debug -needs:repl"
# Tests of what is no single Redis: the marks of redis-py, and files that are slow to find it out.
_OTHER_MARKS = "not onlycluster and not redismod and not ssl"
_OTHER_FILES = ("*cluster*", "*scenario*", "*maint_notifications*", "*multidb*", "*sentinel.py")


@dataclass(frozen=True)
class Command:
    words: Sequence[str]
    folder: Path
    environment: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class RedisSuite:
    """The Tcl tests of Redis. Each file gets a server of its own: some leave settings behind."""

    source: Path
    has_databases: bool
    title = "Redis's own tests"

    @classmethod
    def fetch(cls, place: Path, port: int) -> RedisSuite:
        return cls(fetch_redis(place), ask(port, "SELECT 9").startswith(b"+OK"))

    @property
    def version(self) -> str:
        return self.source.name.replace("-", " ").capitalize()

    def parts(self) -> list[str]:
        """What is run on Redis itself, part by part."""
        words = ["tclsh", "tests/test_helper.tcl", "--list-tests"]
        listed = subprocess.run(words, cwd=self.source, capture_output=True, text=True, check=True)
        # The others start servers of their own.
        return [unit for unit in listed.stdout.split() if unit.startswith("unit/")]

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        words = ["tclsh", str(_HERE / "redis_suite.tcl"), str(outcomes), "--host", "127.0.0.1"]
        words += ["--port", str(port), "--tags", _LEFT_OUT, "--single", part]
        return Command(words if self.has_databases else [*words, "--singledb"], self.source)


@dataclass(frozen=True)
class RedisPySuite:
    """The tests of the Python client: those that talk to a server."""

    source: Path
    python: Path
    title = "The tests of redis-py"

    @property
    def version(self) -> str:
        return self.source.name.replace("redis-", "redis-py ")

    def parts(self) -> list[str]:
        return ["."]

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        words = [str(self.python), "-m", "pytest", "-p", "record_outcomes", f"tests/{part}"]
        words += [f"--redis-url=redis://127.0.0.1:{port}/0", "--timeout=20", "-m", _OTHER_MARKS]
        words += ["--tb=no", "-q"]
        words += [f"--ignore-glob={pattern}" for pattern in _OTHER_FILES]
        environment = {
            "COMPATIBILITY_PORT": str(port),
            "COMPATIBILITY_OUTCOMES": str(outcomes),
            "PYTHONPATH": str(_HERE),
        }
        return Command(words, self.source, environment)


@dataclass(frozen=True)
class RespSuite:
    """The cases of tair-opensource/resp-compatibility for a single Redis 7.0."""

    source: Path
    title = "resp-compatibility for Redis 7.0"
    version = f"commit {RESP_COMMIT[:7]}"

    def parts(self) -> list[str]:
        return ["cts.json"]

    def command(self, _part: str, port: int, outcomes: Path) -> Command:
        words = [sys.executable, str(_HERE / "resp_suite.py"), str(port), str(outcomes)]
        return Command(words, self.source, {"PYTHONPATH": str(self.source)})


Suite = RedisSuite | RedisPySuite | RespSuite
SUITES = ("tcl", "redis-py", "resp")


def fetch_suite(name: str, place: Path, resp_repository: str) -> Suite:
    """One of `SUITES`, with its sources below `place`."""
    if name == "resp":
        return RespSuite(fetch_resp_compatibility(place, resp_repository))
    if name == "redis-py":
        return RedisPySuite(*fetch_redis_py(place))
    with cluster_of_three() as server:
        return RedisSuite.fetch(place, server.port)
