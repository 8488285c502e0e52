"""Runs applications through a round-robin HAProxy while each node is killed in turn.

Each program in `balanced/` takes HAProxy's port, and keeps its workers and clients for the whole
run. It reads a round number from standard input, checks the application, prints `ok` and waits for
the next round. It exits if a check fails. Nodes are killed between rounds.
"""

from __future__ import annotations

import select
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.campaigns.compatibility.outcomes import Outcome, PartResult
from tests.campaigns.compatibility.runner import Log
from tests.campaigns.compatibility.sources import build_go_program
from tests.harness import ROOT
from tests.harness.packages import command_for
from tests.harness.pops import wait_for_pending_pops
from tests.harness.processes import Process, free_port
from tests.harness.servers import (
    close_connections,
    local_cluster,
    redis_server,
    wait_until_ready,
)

_PROGRAMS = Path(__file__).resolve().parent / "balanced"
_EXPORTER = "github.com/oliver006/redis_exporter@v1.99.0"
_HAPROXY = "/usr/sbin/haproxy"
_ROUND_TIMEOUT_SECONDS = 120

APPLICATIONS = {
    "socket.io": "socket_io.mjs",
    "bullmq": "bullmq_workers.mjs",
    "sidekiq": "sidekiq_workers.rb",
    "celery": "celery_workers.py",
    "redis-py-cache": "redis_py_cache.py",
    "redisson": "RedissonLocks.java",
    "spring-session": "SpringSession.java",
    "rate-limiter-flexible": "rate_limiter.mjs",
    "redis_exporter": "exporter.py",
}

# The node that is down in each round. Every node is killed, so the leader is killed at least once.
_ROUNDS = {
    "all nodes up": None,
    "node 1 killed": 1,
    "node 2 killed": 2,
    "node 3 killed": 3,
    "all nodes restarted": None,
}

# The ports of three nodes, and a function that leaves only the given node down.
_Backends = tuple[Sequence[int], Callable[[int | None], None]]


def run_application(name: str, work_dir: Path, log: Log, *, on_redis: bool) -> PartResult:
    """Runs an application on an empty cluster."""
    with (
        _redis_backends() if on_redis else cluster_backends() as (ports, take_down),
        haproxy(ports) as port,
    ):
        command = [*command_for(_PROGRAMS / APPLICATIONS[name]), str(port)]
        if name == "redis_exporter":
            command.append(str(build_go_program(work_dir, _EXPORTER)))
        return run_rounds(name, command, take_down, work_dir / f"haproxy-{name}.log", log)


def run_rounds(
    name: str, command: list[str], take_down: Callable[[int | None], None], output: Path, log: Log
) -> PartResult:
    """Runs a program through all rounds. The rounds after a failure count as failed."""
    output.unlink(missing_ok=True)
    with Process(*command, cwd=ROOT, log=output, pipes=True, group=True) as program:
        for index, (title, node) in enumerate(_ROUNDS.items()):
            take_down(node)
            start_time = time.monotonic()
            error = _run_round(program.child, index + 1)
            result = f"FAILED: {error}. See {output}" if error else "ok"
            log(f"{time.monotonic() - start_time:6.1f} s  {name}: {title}: {result}")
            if error:
                failures = [Outcome(f"{name}::{each}", "failed", error) for each in _ROUNDS]
                return PartResult(name, len(_ROUNDS), tuple(failures[index:]))
    return PartResult(name, len(_ROUNDS), ())


def _run_round(program: subprocess.Popen[bytes], number: int) -> str | None:
    """Returns an error message if the round fails."""
    assert program.stdin is not None
    assert program.stdout is not None
    with suppress(BrokenPipeError):  # The read below detects that the program has exited.
        program.stdin.write(b"%d\n" % number)
    if not select.select([program.stdout], [], [], _ROUND_TIMEOUT_SECONDS)[0]:
        return f"round {number} timed out after {_ROUND_TIMEOUT_SECONDS} s"
    return None if program.stdout.readline() == b"ok\n" else f"a check failed in round {number}"


@contextmanager
def haproxy(backends: Sequence[int]) -> Iterator[int]:
    environment = {f"NODE{node}_PORT": str(each) for node, each in enumerate(backends, start=1)}
    with free_port() as port:
        environment["PORT"] = str(port)
        with Process(_HAPROXY, "-f", "haproxy.cfg", cwd=_PROGRAMS, env=environment) as proxy:
            wait_until_ready(proxy, port)
            yield port


@contextmanager
def cluster_backends(options: dict[str, str | int] | None = None) -> Iterator[_Backends]:
    with local_cluster(options) as cluster:

        def take_down(node: int | None) -> None:
            for stopped in set(cluster.ids) - set(cluster.running):
                cluster.restart(stopped)
            cluster.wait_for_convergence()
            if node is not None:
                # The programs count their jobs exactly, and a pop of the last 0.1 s may repeat
                # (docs/guides/job-queues.md).
                wait_for_pending_pops(cluster, node, 0)
                cluster.kill(node)
            cluster.wait_for_leader()

        yield [cluster.port(node) for node in cluster.ids], take_down


@contextmanager
def _redis_backends() -> Iterator[_Backends]:
    """One Redis replaces all nodes, to validate the programs. A kill closes its connections."""
    with redis_server() as server:

        def take_down(node: int | None) -> None:
            if node is not None:
                close_connections(server.port)

        yield [server.port] * 3, take_down
