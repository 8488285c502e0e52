"""The third-party suites, their parts, and the commands that run them."""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from tests.campaigns.compatibility.sources import (
    RESP_COMMIT,
    RESP_REPOSITORY,
    compile_go_tests,
    fetch_go_module,
    fetch_python_package,
    fetch_redis,
    fetch_resp_compatibility,
    go_test_program,
    pinned,
    prepare_bullmq,
    redis_source_version,
)
from tests.harness import ROOT, HarnessError
from tests.harness.commands import run
from tests.harness.packages import install_python
from tests.harness.servers import redis_version

_HERE = Path(__file__).resolve().parent
# Excludes stress tests, and tests that need DEBUG or Redis replication.
_EXCLUDED_TAGS = "-slow -needs:debug -needs:repl"
# Markers and files of redis-py that need more than a standalone server.
_MARKER_FILTER = "not onlycluster and not redismod and not ssl"
_IGNORED_FILES = ("*cluster*", "*scenario*", "*maint_notifications*", "*multidb*", "*sentinel.py")
_VITEST = "node_modules/.bin/vitest"
_ASYNQ = "github.com/hibiken/asynq@v0.26.0"
_REDISLOCK = "github.com/bsm/redislock@v0.10.0"


@dataclass(frozen=True)
class Command:
    argv: Sequence[str]
    cwd: Path
    environment: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class RedisSuite:
    """The Redis Tcl tests. Each file gets a new server, because some change its settings."""

    source: Path
    title = "Redis test suite"

    @property
    def version(self) -> str:
        return f"Redis {redis_source_version(self.source)}"

    def parts(self) -> list[str]:
        """Returns the parts of the baseline run."""
        listing = run("tclsh", "tests/test_helper.tcl", "--list-tests", cwd=self.source)
        # The tests in other directories start their own servers.
        return re.findall(r"^unit/(?:type/)?[\w-]+$", listing, re.MULTILINE)

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        argv = ["tclsh", str(_HERE / "redis_suite.tcl"), str(outcomes), "--host", "127.0.0.1"]
        argv += ["--port", str(port), "--tags", _EXCLUDED_TAGS, "--single", part]
        return Command(argv, self.source)


@dataclass(frozen=True)
class RedisPySuite:
    """The redis-py tests that use a server."""

    source: Path
    python: Path
    title = "redis-py tests"

    @property
    def version(self) -> str:
        return self.source.name.replace("redis-", "redis-py ")

    def parts(self) -> list[str]:
        return ["."]

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        argv = _pytest(self.python, f"tests/{part}")
        argv += [f"--redis-url=redis://127.0.0.1:{port}/0", "--timeout=20", "-m", _MARKER_FILTER]
        argv += [f"--ignore-glob={pattern}" for pattern in _IGNORED_FILES]
        return Command(argv, self.source, _recorder_env(port, outcomes))


@dataclass(frozen=True)
class ClientSuite(RedisPySuite):
    """Tests of redis-py that run with kvcluster's clients, unless `substitute` is false."""

    hiredis: Path
    substitute: bool = True
    title = "redis-py tests on the Python clients"

    def parts(self) -> list[str]:
        topics = "commands", "pipeline", "lock", "scripting"
        return [f"{prefix}test_{topic}.py" for prefix in ("", "test_asyncio/") for topic in topics]

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        plain = super().command(part, port, outcomes)
        plugin = ["-p", "substitute_clients"] if self.substitute else []
        path = f"{_HERE}:{_HERE / 'default_port'}:{ROOT / 'python'}:{self.hiredis}"
        return Command(
            [*plain.argv, *plugin], self.source, plain.environment | {"PYTHONPATH": path}
        )


@dataclass(frozen=True)
class PythonLibrarySuite:
    """The tests of a Python library that expects Redis on the default port.

    Args:
        files: glob patterns relative to `source`.
    """

    library: str
    source: Path
    python: Path
    files: Sequence[str]
    environment: dict[str, str] = field(default_factory=dict)

    @property
    def title(self) -> str:
        return f"{self.library} tests"

    @property
    def version(self) -> str:
        return f"{self.library} {self.source.name.rpartition('-')[2]}"

    def parts(self) -> list[str]:
        return _matching(self.source, self.files)

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        # `record_outcomes.py` strips the `tests/` prefix from file names.
        file = part if (self.source / part).exists() else f"tests/{part}"
        environment = _recorder_env(port, outcomes) | self.environment
        environment["PYTHONPATH"] += f":{_HERE / 'default_port'}:{self.source}"
        environment["PATH"] = f"{self.python.parent}:{os.environ['PATH']}"
        return Command(_pytest(self.python, file), self.source, environment)


def _matching(source: Path, patterns: Sequence[str]) -> list[str]:
    return sorted(str(file.relative_to(source)) for each in patterns for file in source.glob(each))


def _pytest(python: Path, tests: str) -> list[str]:
    return [str(python), "-m", "pytest", "-p", "record_outcomes", "--tb=no", "-q", tests]


def _recorder_env(port: int, outcomes: Path) -> dict[str, str]:
    """Returns the environment variables for `record_outcomes.py`."""
    return {
        "COMPATIBILITY_PORT": str(port),
        "COMPATIBILITY_OUTCOMES": str(outcomes),
        "PYTHONPATH": str(_HERE),
    }


@dataclass(frozen=True)
class GoLibrarySuite:
    """The tests of a Go library, which read the server address from `-redis_addr`.

    Args:
        packages: the folders whose tests need a server.
    """

    source: Path
    packages: Sequence[str]

    @property
    def title(self) -> str:
        return f"{self.source.name.partition('@')[0]} tests"

    @property
    def version(self) -> str:
        return self.source.name.replace("@v", " ")

    def parts(self) -> list[str]:
        return _matching(self.source, [f"{package}/*_test.go" for package in self.packages])

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        argv = [sys.executable, "-m", "tests.campaigns.compatibility.go_suite", part, str(port)]
        argv += [str(outcomes), str(go_test_program((self.source / part).parent))]
        argv += [f"-redis_addr=127.0.0.1:{port}"]
        return Command(argv, self.source, {"PYTHONPATH": str(ROOT)})


@dataclass(frozen=True)
class RespSuite:
    """The tair-opensource/resp-compatibility cases for standalone Redis 7.0."""

    source: Path
    title = "resp-compatibility for Redis 7.0"
    version = f"commit {RESP_COMMIT[:7]}"

    def parts(self) -> list[str]:
        return ["cts.json"]

    def command(self, _part: str, port: int, outcomes: Path) -> Command:
        argv = [sys.executable, str(_HERE / "resp_suite.py"), str(port), str(outcomes)]
        return Command(argv, self.source, {"PYTHONPATH": f"{self.source}:{ROOT}"})


@dataclass(frozen=True)
class BullMqSuite:
    """BullMQ's default tests. Many depend on timing, so a failed test gets two more attempts."""

    source: Path
    title = "BullMQ tests"

    @property
    def version(self) -> str:
        return f"BullMQ {json.loads((self.source / 'package.json').read_text())['version']}"

    def parts(self) -> list[str]:
        listing = run(_VITEST, "list", "--filesOnly", cwd=self.source)
        return sorted(Path(file).name for file in listing.split())

    def command(self, part: str, port: int, outcomes: Path) -> Command:
        argv = [_VITEST, "run", "--retry=2", f"--reporter={_HERE / 'record_outcomes.mjs'}"]
        redirect = {"NODE_OPTIONS": f'--require "{_HERE / "default_port" / "redirect.cjs"}"'}
        return Command(
            [*argv, f"tests/{part}"], self.source, _recorder_env(port, outcomes) | redirect
        )


Suite = BullMqSuite | RedisSuite | RedisPySuite | RespSuite | PythonLibrarySuite | GoLibrarySuite


def _tcl(work_dir: Path, clone: Path | None) -> Suite:
    source = clone or fetch_redis(work_dir)
    # Another release would fail tests in the baseline, which silently excludes them.
    release = redis_source_version(source).rpartition(".")[0]
    if not redis_version().startswith(f"{release}."):
        raise HarnessError(
            f"the tests are for Redis {release}, but redis-server is {redis_version()}. "
            f"Put redis-server {release} first in PATH, or pass a matching --redis-repository"
        )
    return RedisSuite(source)


def _redis_py(work_dir: Path) -> RedisPySuite:
    return RedisPySuite(*fetch_python_package(work_dir, "redis", ["-r", "dev_requirements.txt"]))


def _clients(work_dir: Path) -> Suite:
    plain = _redis_py(work_dir)
    hiredis = install_python(work_dir / pinned("hiredis").replace("==", "-"), pinned("hiredis"))
    return ClientSuite(plain.source, plain.python, hiredis)


def _library(work_dir: Path, package: str, *requirements: str) -> tuple[Path, Path]:
    return fetch_python_package(
        work_dir, package, ["pytest", pinned("redis"), pinned(package), *requirements]
    )


def _huey(work_dir: Path) -> Suite:
    # Huey's other test files do not use Redis.
    files = "huey/tests/test_helpers.py", "huey/tests/test_storage.py"
    suite = PythonLibrarySuite("Huey", *_library(work_dir, "huey", "peewee"), files)
    # Without its own configuration, pytest would use this project's.
    (suite.source / "pytest.ini").touch()
    return suite


def _rq(work_dir: Path) -> Suite:
    source, python = _library(work_dir, "rq", "psutil")
    # Shorten the subscriber thread's timeout. It often delays worker shutdown, even on Redis.
    worker = source / "rq" / "worker" / "base.py"
    worker.write_text(worker.read_text().replace("sleep_time=60,", "sleep_time=1,"))
    # Skip a test that prints nothing for over a minute, which would abort its file as stalled.
    env = {"RUN_SLOW_TESTS_TOO": "1", "PYTEST_ADDOPTS": "-k 'not test_work_horse_force_death'"}
    return PythonLibrarySuite("RQ", source, python, ["tests/test_*.py"], env)


def _kombu(work_dir: Path) -> Suite:
    return PythonLibrarySuite(
        "kombu", *_library(work_dir, "kombu"), ["t/integration/test_redis*.py"]
    )


def _asynq(work_dir: Path) -> Suite:
    suite = GoLibrarySuite(fetch_go_module(work_dir, _ASYNQ), [".", "internal/rdb"])
    compile_go_tests(suite.source, suite.packages)
    return suite


def _redislock(work_dir: Path) -> Suite:
    suite = GoLibrarySuite(fetch_go_module(work_dir, _REDISLOCK), ["."])
    # The tests hardcode the address. Add the flag that asynq has.
    (suite.source / "address_test.go").write_text(
        'package redislock_test\nimport "flag"\n'
        'func init() { flag.StringVar(&redisOpts.Addr, "redis_addr", "", "") }\n'
    )
    compile_go_tests(suite.source, suite.packages)
    return suite


def suites(
    resp_repository: str = RESP_REPOSITORY,
    bullmq_repository: Path | None = None,
    redis_repository: Path | None = None,
) -> dict[str, Callable[[Path], Suite]]:
    """Returns the function that fetches each suite into a folder, by suite name."""
    return {
        "tcl": lambda work_dir: _tcl(work_dir, redis_repository),
        "redis-py": _redis_py,
        "clients": _clients,
        "resp": lambda work_dir: RespSuite(fetch_resp_compatibility(work_dir, resp_repository)),
        "huey": _huey,
        "rq": _rq,
        "kombu": _kombu,
        "asynq": _asynq,
        "redislock": _redislock,
        "bullmq": lambda _work_dir: BullMqSuite(prepare_bullmq(bullmq_repository)),
    }
