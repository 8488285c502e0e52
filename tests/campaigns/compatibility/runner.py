"""Runs a suite, and unblocks tests that wait for a reply forever."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from tests.campaigns.compatibility.outcomes import (
    Outcome,
    PartResult,
    compare,
    passing_tests,
    read_outcomes,
)
from tests.campaigns.compatibility.suites import ClientSuite, Suite
from tests.harness.processes import Process
from tests.harness.servers import (
    Server,
    ServerFactory,
    close_connections,
    local_cluster,
    redis_server,
    redis_version,
    send_command,
    three_node_cluster,
)

# Must exceed 15 s, because some tests sleep that long.
_STALL_SECONDS = 25
# A test that still sends commands gets that time again, but must leave time for the later tests.
_MAX_EXTENSIONS = 4
# Extra time before the first test, because a new environment compiles its modules.
_STARTUP_GRACE_SECONDS = 120
_PART_TIMEOUT_SECONDS = 600

Log = Callable[[str], None]


def run_suite(suite: Suite, work_dir: Path, log: Log) -> list[PartResult]:
    """Runs the suite on kvcluster, and compares the results with a cached baseline from Redis."""
    cache = _baseline_path(suite, work_dir)
    if not cache.exists():
        partial = cache.with_suffix(".part")
        partial.unlink(missing_ok=True)
        for part in suite.parts():
            log(f"{part} on Redis (baseline)")
            _run_part(suite, part, redis_server, partial)
        if not passing_tests(read_outcomes(partial.read_text())):
            raise RuntimeError(f"no test passed on Redis: see {partial.with_suffix('.log')}")
        partial.rename(cache)
    expected = passing_tests(read_outcomes(cache.read_text()))
    units = []
    for number, (name, tests) in enumerate(expected.items(), start=1):
        units.append(compare(name, tests, _run_on_cluster(suite, name, work_dir)))
        log(f"[{number}/{len(expected)}] {name}: {units[-1].passed} of {len(tests)} passed")
    return units


def run_client_suite(suite: ClientSuite, work_dir: Path, log: Log) -> list[PartResult]:
    """Runs each part on a new cluster with plain redis-py, and then with kvcluster's clients."""
    units = []
    for part in suite.parts():
        baseline = passing_tests(_run_on_cluster(replace(suite, substitute=False), part, work_dir))
        if part not in baseline:
            raise RuntimeError(
                f"no test in {part} passed with plain redis-py: see logs in {work_dir}"
            )
        units.append(compare(part, baseline[part], _run_on_cluster(suite, part, work_dir)))
        log(f"{part}: {units[-1].passed} of {units[-1].total} passed")
    return units


def run_through_proxy(suite: Suite, parts: list[str], work_dir: Path, log: Log) -> list[PartResult]:
    """Runs each part directly, and then through the proxy. Only tests that pass directly count."""
    units = []
    for part in parts:
        direct = passing_tests(_run_on_cluster(suite, part, work_dir))
        proxied = _run_on_cluster(suite, part, work_dir, _proxied_cluster)
        for name, tests in direct.items():
            units.append(compare(name, tests, proxied))
            log(f"{name}: {units[-1].passed} of {len(tests)} passed")
    return units


@contextmanager
def _proxied_cluster() -> Iterator[Server]:
    """Runs three nodes and a proxy. Its node is the leader, as in `three_node_cluster`."""
    with local_cluster() as cluster:
        proxy = cluster.proxy()
        port = proxy.client().get_connection_kwargs()["port"]
        send_command(cluster.port(cluster.wait_for_leader()), f"KV.TRANSFER {proxy.node()}")
        cluster.wait_for_leader()
        close_connections(port)

        def ensure_running() -> None:
            for node in set(cluster.ids) - set(cluster.running):
                cluster.restart(node)

        yield Server(port, ensure_running)


def _baseline_path(suite: Suite, work_dir: Path) -> Path:
    """Returns the file that caches the outcomes on Redis."""
    return work_dir / f"{suite.version.replace(' ', '-')}-on-{redis_version()}.outcomes"


def _run_on_cluster(
    suite: Suite, name: str, work_dir: Path, start: ServerFactory = three_node_cluster
) -> list[Outcome]:
    file = _baseline_path(suite, work_dir).with_suffix(".cluster")
    file.unlink(missing_ok=True)
    _run_part(suite, name, start, file)
    return read_outcomes(file.read_text())


def _run_part(suite: Suite, part: str, start: ServerFactory, outcomes: Path) -> None:
    outcomes.touch()
    log = outcomes.with_suffix(".log")
    log.unlink(missing_ok=True)
    with start() as server:
        command = suite.command(part, server.port, outcomes)
        with Process(
            *command.argv, cwd=command.cwd, env=command.environment, log=log, group=True
        ) as process:
            _watch(process.child, server, outcomes)


def _count_commands(server: Server) -> int:
    """Returns the number of commands that the server has run, or 0 if it does not answer."""
    info = send_command(server.port, "INFO stats")
    return sum(map(int, re.findall(rb"total_commands_processed:(\d+)", info)))


def _watch(process: subprocess.Popen[bytes], server: Server, outcomes: Path) -> None:
    """Waits for the process. Closes the connections of a test that hangs."""
    last_size, idle_seconds = outcomes.stat().st_size, -_STARTUP_GRACE_SECONDS
    extensions = commands = 0
    for _ in range(_PART_TIMEOUT_SECONDS):
        try:
            process.wait(timeout=1)
            return
        except subprocess.TimeoutExpired:
            size = outcomes.stat().st_size
        server.ensure_running()
        idle_seconds, extensions = (idle_seconds + 1, extensions) if size == last_size else (0, 0)
        if idle_seconds == _STALL_SECONDS - 1:
            commands = _count_commands(server) + 1  # That INFO counts too.
        elif idle_seconds == _STALL_SECONDS:
            if extensions < _MAX_EXTENSIONS and _count_commands(server) > commands:
                idle_seconds, extensions = 0, extensions + 1
                continue
            with outcomes.open("a") as file:
                size += file.write("silent\t\t\n")
            close_connections(server.port)
        elif idle_seconds == 2 * _STALL_SECONDS:
            return
        last_size = size
