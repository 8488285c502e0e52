"""Runs the procedure of docs/runbooks/migration.md under write load, with crashes."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import redis

from kvcluster import Client, LocalCluster
from kvcluster.cli.redis_server.settings import ALIASES, REFUSED, interpret
from kvcluster.cli.redis_server.syntax import Directive
from tests.campaigns.compatibility.checks import CheckError
from tests.campaigns.compatibility.migration_data import WriteLoad, fill, has_field_ttls
from tests.campaigns.compatibility.outcomes import Outcome, PartResult
from tests.campaigns.compatibility.runner import Log
from tests.harness.commands import KVCLUSTER, capture
from tests.harness.failures import FAILURES
from tests.harness.packages import REDIS, VALKEY
from tests.harness.processes import Process
from tests.harness.servers import local_cluster, redis_server

# The conda-forge package of each source. None is the system's Redis.
SOURCES = {"redis-7": None, "redis-8": REDIS, "valkey-9": VALKEY}

_SOURCE_OPTIONS = ["--repl-backlog-size", "256mb", "--repl-diskless-sync-delay", "0"]
_TIMEOUT_SECONDS = 600
_MAX_IMPORTER_MIB = 200


def run_migration(part: str, program: Path | None, scale: float, log: Log) -> PartResult:
    """Migrates from a server to a cluster and back. A failed step fails all later steps."""
    with (
        redis_server(program, options=_SOURCE_OPTIONS) as server,
        redis.Redis("127.0.0.1", server.port, socket_timeout=_TIMEOUT_SECONDS) as source,
        local_cluster() as cluster,
        cluster.client(timeout=60) as target,
    ):
        fill(source, scale)
        migration = _Migration(program, f"redis://127.0.0.1:{server.port}", source, cluster, target)
        steps = [
            migration.settings,
            migration.follow,
            migration.verify,
            migration.export,
            migration.go_back,
        ]
        for index, step in enumerate(steps):
            start_time = time.monotonic()
            try:
                result = step()
            except (*FAILURES, OSError, redis.RedisError) as error:
                log(f"{part}: {step.__name__}: FAILED: {error}")
                names = [f"{part}::{failed.__name__}" for failed in steps[index:]]
                failures = tuple(Outcome(name, "failed", str(error)) for name in names)
                return PartResult(part, len(steps), failures)
            log(f"{time.monotonic() - start_time:6.1f} s  {part}: {step.__name__}: {result}")
    return PartResult(part, len(steps), ())


@dataclass(frozen=True)
class _Migration:
    """The steps of a migration. Each returns a summary."""

    program: Path | None
    source_url: str
    source: redis.Redis
    cluster: LocalCluster
    target: Client

    def settings(self) -> str:
        values = {str(name): str(value) for name, value in self.source.config_get("*").items()}
        names = [name for name in values if ALIASES.get(name, name) not in REFUSED]
        try:
            interpret(Directive(name, [values[name]], name) for name in names)
        except ValueError as error:
            raise CheckError(str(error)) from error
        return f"kvcluster redis-server accepts {len(names)} settings"

    def follow(self) -> str:
        keys = self.source.dbsize()
        with ExitStack() as importers:
            with WriteLoad(self.source):
                with self._importer() as importer:
                    self._wait(importer, "the first keys", lambda: self.target.dbsize() > keys / 3)
                    self._kill_leader()
                    self._wait_for_new_writes(importer)
                    peak_mib = _peak_memory_mib(importer.child.pid)
                importer = importers.enter_context(self._importer())
                self._wait_for_new_writes(importer)
                self._kill_leader()
                self._wait_for_new_writes(importer)
            importer.child.terminate()
            if code := importer.child.wait(_TIMEOUT_SECONDS):
                raise CheckError(f"the importer exited with {code} after SIGTERM")
        if self.source.info("stats")["sync_full"] != 1:
            raise CheckError("the importer loaded another snapshot instead of resuming")
        if peak_mib > _MAX_IMPORTER_MIB:
            raise CheckError(f"the importer used {peak_mib} MiB. The limit is {_MAX_IMPORTER_MIB}")
        _run("import", "--finish", "--nodes", self._nodes)
        return f"{self._imported_rounds()} rounds of writes, importer peak {peak_mib} MiB"

    def verify(self) -> str:
        return _run("diff", self.source_url, f"redis://{self._nodes}")

    def export(self) -> str:
        options = ["--nodes", self._nodes, *(["--drop-field-ttls"] if self._is_valkey else [])]
        output = _run("export", str(self.cluster.directory / "dump.rdb"), *options)
        if has_field_ttls(self.source) and "TTL" not in output:
            raise CheckError(f"the export did not report field TTLs: {output}")
        return output

    def go_back(self) -> str:
        with redis_server(self.program, options=["--dir", str(self.cluster.directory)]) as server:
            urls = f"redis://{self._nodes}", f"redis://127.0.0.1:{server.port}"
            return _run("diff", *urls, *(["--ignore", "field-ttl"] if self._is_valkey else []))

    @property
    def _is_valkey(self) -> bool:
        return "valkey_version" in self.source.info("server")

    @property
    def _nodes(self) -> str:
        return ",".join(self.cluster.nodes)

    def _importer(self) -> Process:
        return Process(*KVCLUSTER, "import", self.source_url, "--follow", "--nodes", self._nodes)

    def _kill_leader(self) -> None:
        leader = self.cluster.wait_for_leader()
        self.cluster.kill(leader)
        self.cluster.wait_for_leader(timeout=60)
        self.cluster.restart(leader)

    def _imported_rounds(self) -> int:
        return int(self.target.get("rounds") or 0)

    def _wait_for_new_writes(self, importer: Process) -> None:
        goal = int(self.source.get("rounds") or 0) + 10
        self._wait(importer, f"round {goal}", lambda: self._imported_rounds() >= goal)
        rounds, balance = (int(value or 0) for value in self.target.mget("rounds", "balance"))
        if rounds + balance:
            raise CheckError(f"a transaction was split: {rounds} rounds, balance {balance}")

    def _wait(self, importer: Process, what: str, condition: Callable[[], bool]) -> None:
        def poll() -> bool:
            if importer.exit_code is not None:
                raise CheckError(f"the importer exited with {importer.exit_code} before {what}")
            return condition()

        self.cluster.wait_for(poll, what=what, timeout=_TIMEOUT_SECONDS)


def _run(*arguments: str) -> str:
    result = capture(*KVCLUSTER, *arguments)
    output = (result.stderr + result.stdout).strip()
    if result.returncode != 0:
        raise CheckError(f"kvcluster {arguments[0]} exited with {result.returncode}: {output}")
    return output


def _peak_memory_mib(pid: int) -> int:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10
