"""Runs applications and clients while each node is killed in turn.

Each program keeps its workers and clients for the whole run. It reads a round number from standard
input, makes its checks, prints `ok` and waits for the next round. It exits if a check fails. Nodes
are killed between rounds.

- An application in `balanced/` takes the port of a round-robin HAProxy.
- A Sentinel client in `sentinel/` takes the ports of the nodes. In each round, it writes to the
  master and reads the value from a replica.
- A Redis Cluster client in `cluster/` takes the same ports. In each round, it runs commands, a
  transaction and a script, and receives a message from a sharded channel.
"""

from __future__ import annotations

import select
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from tests.campaigns.compatibility.outcomes import Outcome, PartResult
from tests.campaigns.compatibility.runner import Log
from tests.campaigns.compatibility.sources import build_go_program
from tests.harness import ROOT
from tests.harness.packages import command_for
from tests.harness.pops import wait_for_pending_pops
from tests.harness.processes import Process
from tests.harness.servers import close_connections, haproxy, local_cluster, redis_server

_HERE = Path(__file__).resolve().parent
_EXPORTER = "github.com/oliver006/redis_exporter@v1.99.0"
_ROUND_TIMEOUT_SECONDS = 120

# The programs of each suite.
PROGRAMS = {
    "haproxy": {
        "socket.io": "balanced/socket_io.mjs",
        "bullmq": "balanced/bullmq_workers.mjs",
        "sidekiq": "balanced/sidekiq_workers.rb",
        "celery": "balanced/celery_workers.py",
        "redis-py-cache": "balanced/redis_py_cache.py",
        "redisson": "balanced/RedissonLocks.java",
        "spring-session": "balanced/SpringSession.java",
        "rate-limiter-flexible": "balanced/rate_limiter.mjs",
        "redis_exporter": "balanced/exporter.py",
    },
    "sentinel": {
        "predis": "sentinel/predis.php",
        "redis-rb": "sentinel/redis_rb.rb",
        "ioredis": "sentinel/ioredis.mjs",
        "redis-py": "sentinel/redis_py.py",
    },
    "cluster": {
        "redis-py": "cluster/redis_py.py",
        "ioredis": "cluster/ioredis.mjs",
        "go-redis": "cluster/go_redis.go",
        "jedis": "cluster/JedisClient.java",
    },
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


def run_rounds(suite: str, name: str, work_dir: Path, log: Log, *, on_redis: bool) -> PartResult:
    """Runs a program on an empty cluster. The rounds after a failure count as failed."""
    command = command_for(_HERE / PROGRAMS[suite][name])
    extra = [build_go_program(work_dir, _EXPORTER)] if name == "redis_exporter" else []
    output = work_dir / f"{suite}-{name}.log"
    output.unlink(missing_ok=True)
    with ExitStack() as stack:
        ports, take_down = stack.enter_context(_redis() if on_redis else _cluster(suite))
        if suite == "haproxy":
            ports = [stack.enter_context(haproxy(ports))]
        program = Process(*command, *ports, *extra, cwd=ROOT, log=output, pipes=True, group=True)
        stack.enter_context(program)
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
def _cluster(suite: str) -> Iterator[_Backends]:
    with local_cluster({"cluster-enabled": True} if suite == "cluster" else None) as cluster:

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
def _redis() -> Iterator[_Backends]:
    """One Redis replaces all nodes, to validate the programs. A kill closes its connections."""
    with redis_server() as server:

        def take_down(node: int | None) -> None:
            if node is not None:
                close_connections(server.port)

        yield [server.port] * 3, take_down
