"""Checks that subscribers with default settings receive messages again after an outage.

The programs in `tests/harness/clients/` run at once, and connect to the same node. That node is
without a majority for 8, 18 and 60 s in turn. A case counts only if the program survives a Redis
that is down for as long.
"""

from __future__ import annotations

import re
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from kvcluster import LocalCluster
from kvcluster.errors import Timeout
from kvcluster.testing.waiting import WAIT_SECONDS, wait_until
from tests.campaigns.compatibility.outcomes import Outcome, PartResult, compare
from tests.campaigns.compatibility.page import Section
from tests.campaigns.compatibility.runner import Log
from tests.harness import HarnessError
from tests.harness.clients import PROGRAMS
from tests.harness.packages import command_for
from tests.harness.processes import Process
from tests.harness.servers import (
    RedisServer,
    local_cluster,
    redis_server,
    redis_version,
    send_command,
)

# A node closes its subscribers after 5 s without a leader, and stops serving after 10 s.
_OUTAGE_SECONDS = (8, 18, 60)
_POLL_SECONDS = 0.25
# Redisson reopens a pool of 25 connections. A client that reconnects at once opens thousands.
_CONNECTIONS_PER_SECOND_MAX = 100
_NODE, _OTHER_NODES = 1, (2, 3)
_NOTE = """\
Subscribers with default settings must receive messages again after their node has been without a
majority for 8, 18 and 60 s. `redis-py-retrying` subscribes again after an error.
"""

SUBSCRIBERS_TITLE = "Subscribers after an outage"
SUBSCRIBERS = {
    "ioredis-5": "ioredis.mjs",
    "ioredis-6": "ioredis.mjs",
    "node-redis": "node_redis.mjs",
    "redis-py": "redis_py.py",
    "redis-py-retrying": "redis_py.py",
    "go-redis": "go_redis/main.go",
    "lettuce": "LettuceClient.java",
    "redisson": "RedissonSubscriber.java",
}

# The outage lasts for the duration of the block.
_Outage = Callable[[], AbstractContextManager[None]]


@contextmanager
def _followers_killed(cluster: LocalCluster) -> Iterator[None]:
    _elect(cluster, _NODE)
    for node in _OTHER_NODES:
        cluster.kill(node)
    yield
    for node in _OTHER_NODES:
        cluster.restart(node)


@contextmanager
def _others_paused(cluster: LocalCluster) -> Iterator[None]:
    _elect(cluster, _OTHER_NODES[0])
    for node in _OTHER_NODES:
        cluster.pause(node)
    yield
    for node in _OTHER_NODES:
        cluster.resume(node)


@contextmanager
def _leader_cut_off(cluster: LocalCluster) -> Iterator[None]:
    _elect(cluster, _NODE)
    cluster.partition(_OTHER_NODES)
    yield
    cluster.heal_links()


@contextmanager
def _redis_killed(server: RedisServer) -> Iterator[None]:
    server.process.kill()
    yield
    server.ensure_running()


FAULTS = {
    "followers-killed": _followers_killed,
    "others-paused": _others_paused,
    "leader-cut-off": _leader_cut_off,
}


@contextmanager
def _without_majority(cluster: LocalCluster, fault: str) -> Iterator[None]:
    with FAULTS[fault](cluster):
        yield
        if cluster.status(_NODE).leader:
            raise HarnessError(f"{fault}: node {_NODE} has a leader at the end of the outage")


def run_subscribers(faults: Sequence[str], work_dir: Path, log: Log) -> Section:
    commands = {
        name: [*command_for(PROGRAMS / source), "listen" if name == "redis-py" else "subscribe"]
        for name, source in SUBSCRIBERS.items()
    }
    commands["ioredis-5"][:0] = "env", "IOREDIS=ioredis-5"
    run = partial(_run_outages, commands, work_dir, log)
    with redis_server() as server:
        baseline = list(run("redis", server.port, partial(_redis_killed, server)))
    expected = [_case(each) for each in baseline if each.result == "passed"]
    units: list[PartResult] = []
    for fault in faults:
        with local_cluster(faults=True) as cluster:
            outcomes = run(fault, cluster.port(_NODE), partial(_without_majority, cluster, fault))
            units.append(compare(fault, [f"{fault}::{case}" for case in expected], outcomes))
    note = f"{_NOTE}\nTested: {', '.join(SUBSCRIBERS)}.\n\nFaults: {', '.join(faults)}."
    if excluded := [f"- {_case(each)}: {each.message}" for each in baseline if each.message]:
        heading = "These cases do not count, because they fail when Redis is down for as long:"
        note = "\n".join([note, "", heading, "", *excluded])
    return Section(SUBSCRIBERS_TITLE, "-", units, note, baseline=f"Redis {redis_version()}")


def _case(outcome: Outcome) -> str:
    return outcome.name.partition("::")[2]


def _run_outages(
    commands: Mapping[str, list[str]],
    work_dir: Path,
    log: Log,
    fault: str,
    port: int,
    outage: _Outage,
) -> Iterator[Outcome]:
    """Keeps each program for all outages, but restarts it after a failure."""
    with ExitStack() as stack:
        programs, env = {}, {"REDIS_URL": f"redis://127.0.0.1:{port}"}
        for name, command in commands.items():
            output = work_dir / f"subscribers-{fault}-{name}.log"
            output.unlink(missing_ok=True)
            programs[name] = stack.enter_context(Process(*command, env=env, log=output))
        for seconds in _OUTAGE_SECONDS:
            for program in programs.values():
                program.ensure_running()
            if missing := programs.keys() - _publish(port, programs):
                raise HarnessError(f"{sorted(missing)} did not subscribe. See {work_dir}")
            with outage():
                rate = _measure_connection_rate(port, seconds)
            log(f"{fault} for {seconds} s: {rate:.1f} connections per second")
            if rate > _CONNECTIONS_PER_SECOND_MAX:
                raise HarnessError(f"{fault}: a subscriber reconnects without a delay")
            delays = _publish(port, programs)
            for name, program in programs.items():
                case = f"{fault}::{name} after {seconds} s"
                if error := _error(program, has_received=name in delays):
                    log(f"          {case}: FAILED: {error}. See {program.log}")
                    program.kill()
                    yield Outcome(case, "failed", error)
                else:
                    log(f"{delays[name]:6.1f} s  {case}: ok")
                    yield Outcome(case, "passed")


def _error(program: Process, *, has_received: bool) -> str | None:
    if program.exit_code is not None:
        return f"the program exited with code {program.exit_code}"
    return None if has_received else f"no message arrived within {WAIT_SECONDS:g} s"


def _publish(port: int, programs: Mapping[str, Process]) -> dict[str, float]:
    """Repeats a new message. Returns the seconds until it arrived, for each program that got it."""
    message, start_time = uuid.uuid4().hex, time.monotonic()
    delays: dict[str, float] = {}

    def all_received_or_exited() -> bool:
        send_command(port, f"PUBLISH news {message}")
        for name, program in programs.items():
            assert program.log is not None
            if name not in delays and message in program.log.read_text():
                delays[name] = time.monotonic() - start_time
        return all(name in delays or each.pid is None for name, each in programs.items())

    with suppress(Timeout):
        wait_until(all_received_or_exited, "a message", interval=_POLL_SECONDS)
    return delays


def _measure_connection_rate(port: int, seconds: float) -> float:
    """Returns the connections that the server accepts per second, during the next `seconds`."""
    before, end_time = _accepted_connections(port), time.monotonic() + seconds
    wait_until(lambda: time.monotonic() >= end_time, "the end of the outage", timeout=2 * seconds)
    return (_accepted_connections(port) - before) / seconds


def _accepted_connections(port: int) -> int:
    """Returns 0 if the server is down."""
    if not (info := send_command(port, "INFO stats")):
        return 0
    (count,) = re.findall(rb"total_connections_received:(\d+)", info)
    return int(count)


def _elect(cluster: LocalCluster, leader: int) -> None:
    cluster.wait_for_convergence()
    with cluster.client() as client:
        client.execute_command("KV.TRANSFER", leader)
    cluster.wait_for_leader(among=[leader])
