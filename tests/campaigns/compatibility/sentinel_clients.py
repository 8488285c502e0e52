"""Runs Sentinel clients that read from replicas while each node is killed in turn.

Each program in `sentinel/` takes the ports of the nodes, and follows the protocol of
load_balancer.py. In each round, it writes to the master and reads the value from a replica.
"""

from __future__ import annotations

from pathlib import Path

from tests.campaigns.compatibility.load_balancer import cluster_backends, run_rounds
from tests.campaigns.compatibility.outcomes import PartResult
from tests.campaigns.compatibility.runner import Log
from tests.harness.packages import command_for

_PROGRAMS = Path(__file__).resolve().parent / "sentinel"

SENTINEL_CLIENTS = {
    "predis": "predis.php",
    "redis-rb": "redis_rb.rb",
    "ioredis": "ioredis.mjs",
    "redis-py": "redis_py.py",
}


def run_sentinel_client(name: str, work_dir: Path, log: Log) -> PartResult:
    program = command_for(_PROGRAMS / SENTINEL_CLIENTS[name])
    with cluster_backends() as (ports, take_down):
        command = [*program, *map(str, ports)]
        return run_rounds(name, command, take_down, work_dir / f"sentinel-{name}.log", log)
