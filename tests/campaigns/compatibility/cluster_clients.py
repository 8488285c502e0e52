"""Runs Redis Cluster clients with default settings while each node is killed in turn.

Each program in `cluster/` takes the ports of the nodes, and follows the protocol of
load_balancer.py. It keeps one client for the whole run. In each round, it runs commands, a
transaction and a script, and receives a message from a sharded channel.
"""

from __future__ import annotations

from pathlib import Path

from tests.campaigns.compatibility.load_balancer import cluster_backends, run_rounds
from tests.campaigns.compatibility.outcomes import PartResult
from tests.campaigns.compatibility.runner import Log
from tests.harness.packages import command_for

_PROGRAMS = Path(__file__).resolve().parent / "cluster"

CLUSTER_CLIENTS = {
    "redis-py": "redis_py.py",
    "ioredis": "ioredis.mjs",
    "go-redis": "go_redis/main.go",
    "jedis": "JedisClient.java",
}


def run_cluster_client(name: str, work_dir: Path, log: Log) -> PartResult:
    program = command_for(_PROGRAMS / CLUSTER_CLIENTS[name])
    with cluster_backends({"cluster-enabled": True}) as (ports, take_down):
        command = [*program, *map(str, ports)]
        return run_rounds(name, command, take_down, work_dir / f"cluster-{name}.log", log)
