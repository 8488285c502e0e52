"""The bytes that a nearly idle server writes to its disk in a day."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import redis

from bench import systems
from bench.options import Options
from bench.page import Section
from bench.systems import ELECTION_TIMEOUT_MS, KVCLUSTER, REDIS
from bench.tables import TableData
from bench.volumes import new_volume
from kvcluster import LocalCluster
from tests.harness import HarnessError
from tests.harness.commands import run as run_command
from tests.harness.resp import Command, Connection
from tests.harness.servers import redis_server

TITLE = "Disk writes of a quiet server"

_SECONDS, _QUICK_SECONDS = 300, 10
_DAY_SECONDS = 86_400
_CYCLE_SECONDS = 6 * 3600  # A quiet node writes a checkpoint this often.
_SETTLE_SECONDS = 10  # After a load, a node prepares spare segments and may write a checkpoint.
_SESSIONS, _SESSION_BYTES = 20_000, 1000
_TICKS_PER_SECOND = 4
_SECTOR_BYTES = 512


@dataclass(frozen=True, slots=True)
class _Load:
    """Sends `sets` writes, or else an empty poll, every `ticks`."""

    title: str
    ticks: int
    sets: int

    def commands(self, times: int = 1) -> list[Command]:
        writes = _sessions(random.choices(range(_SESSIONS), k=times * self.sets))
        return writes or [("LPOP", "queue")]


_LOADS = (
    _Load("4 empty polls a second", ticks=1, sets=0),
    _Load("1 `SET` a second", ticks=4, sets=1),
    _Load("20 `SET`s every 10 s", ticks=40, sets=20),
)


@dataclass(frozen=True, slots=True)
class _Server:
    """One system under one load. Each node has a port and a volume, and the first is the leader."""

    name: str
    load: _Load
    ports: list[int]
    volumes: list[Path]
    connection: Connection

    def send(self, commands: list[Command]) -> None:
        for reply in self.connection.pipeline(commands):
            if isinstance(reply, Exception):
                raise HarnessError(f"{self.name} replied: {reply}")

    def bytes_written(self) -> list[int]:
        return [_bytes_written(volume) for volume in self.volumes]


def _sessions(numbers: Iterable[int]) -> list[Command]:
    value = random.randbytes(_SESSION_BYTES)
    return [("SET", f"session:{number}", value, "EX", _DAY_SECONDS) for number in numbers]


def _bytes_written(volume: Path) -> int:
    run_command("sync", "--file-system", volume)
    device = volume.stat().st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(fields[6]) * _SECTOR_BYTES


def _start(stack: ExitStack, options: Options, load: _Load, nodes: int) -> _Server:
    """Starts a cluster, or Redis if `nodes` is 0."""
    data = stack.enter_context(options.directory())
    if nodes == 0:
        volumes = [stack.enter_context(new_volume(data / "redis"))]
        flags = ["--dir", str(volumes[0]), "--appendonly", "yes"]
        ports = [stack.enter_context(redis_server(options.redis, flags)).port]
        name = f"{REDIS} {options.redis_version}"
    else:
        cluster = LocalCluster(
            nodes,
            directory=data,
            faults=False,
            election_timeout_ms=ELECTION_TIMEOUT_MS,
            options=systems.peer_secret(options),
        )
        for node in cluster.ids:
            stack.enter_context(new_volume(data / f"node-{node}"))
        leader = stack.enter_context(cluster).wait_for_leader()
        ids = sorted(cluster.ids, key=lambda node: node != leader)
        ports, volumes = list(map(cluster.port, ids)), list(map(cluster.data_dir, ids))
        assert all(volume.is_mount() for volume in volumes)
        name = f"{KVCLUSTER}, " + ("one node" if nodes == 1 else "each of three nodes")
    return _Server(name, load, ports, volumes, stack.enter_context(Connection(ports[0])))


def _checkpoint(server: _Server) -> list[int]:
    """Writes a checkpoint on each node, and returns the number of its earlier ones."""
    counts = []
    for port in server.ports:
        with redis.Redis("127.0.0.1", port, socket_timeout=None) as client:
            counts.append(int(client.info("persistence")["checkpoints"]))
            client.save()
    return counts


def _paced_bytes_per_second(servers: list[_Server], seconds: int) -> list[list[float]]:
    before, start = [server.bytes_written() for server in servers], time.monotonic()
    for tick in range(seconds * _TICKS_PER_SECOND):
        for server in servers:
            if tick % server.load.ticks == 0:
                server.send(server.load.commands())
        time.sleep(max(0, start + (tick + 1) / _TICKS_PER_SECOND - time.monotonic()))
    return [
        [(end - begin) / seconds for begin, end in zip(first, server.bytes_written(), strict=True)]
        for first, server in zip(before, servers, strict=True)
    ]


def _checkpoint_bytes(server: _Server) -> list[int]:
    """Sends the writes of a whole cycle at once, and measures the checkpoint that ends it."""
    counts = _checkpoint(server)
    server.send(server.load.commands(_CYCLE_SECONDS * _TICKS_PER_SECOND // server.load.ticks))
    time.sleep(_SETTLE_SECONDS)
    before = server.bytes_written()
    if _checkpoint(server) != [count + 1 for count in counts]:
        raise HarnessError(f"{server.name} wrote a checkpoint before the end of the cycle")
    return [end - begin for begin, end in zip(before, server.bytes_written(), strict=True)]


def run(options: Options) -> Section:
    seconds = _QUICK_SECONDS if options.quick else _SECONDS
    rows: dict[str, list[str]] = {}
    with ExitStack() as stack:
        servers = [_start(stack, options, load, nodes) for load in _LOADS for nodes in (1, 3, 0)]
        for server in servers:
            server.send(_sessions(range(_SESSIONS)))
        time.sleep(_SETTLE_SECONDS)
        options.log(f"sending the quiet loads for {seconds} s")
        for server, rates in zip(servers, _paced_bytes_per_second(servers, seconds), strict=True):
            if server.name.startswith(KVCLUSTER):
                sizes = _checkpoint_bytes(server)
                rates[:] = (r + size / _CYCLE_SECONDS for r, size in zip(rates, sizes, strict=True))
            cell = " / ".join(f"{rate * _DAY_SECONDS / 1e9:.2f}" for rate in rates)
            rows.setdefault(server.name, []).append(cell)
    header = ("GB written per day", *(load.title for load in _LOADS))
    method = [
        "Each node has its own ext4 file system on a loop device, which counts the bytes. The "
        f"first of three figures is the leader's. A server holds {_SESSIONS:,} sessions of "
        f"{_SESSION_BYTES:,} bytes with a TTL, and a `SET` replaces one at random. A poll is an "
        "`LPOP` of an empty list. kvcluster logs it, and Redis does not.",
        f"The loads run for {seconds} s. Each kvcluster node then gets the writes of "
        f"{_CYCLE_SECONDS // 3600} hours at once. The figures include the checkpoint that ends "
        "such a period. Redis has `appendfsync everysec`, and its figures include no rewrite of "
        "the append-only file. Neither system writes dumps.",
    ]
    return Section([TableData(header, [(name, *cells) for name, cells in rows.items()])], method)
