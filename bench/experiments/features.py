"""The cost of a lock, of BITCOUNT and of a start, beside what a user would pick instead."""

from __future__ import annotations

import random
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from redis import Redis

from bench import systems
from bench.connection import Connection
from bench.cpu import measure
from bench.experiments.throughput import QUICK_DIVISOR
from bench.generators import Report, redis_benchmark
from bench.options import Options
from bench.page import Section
from bench.systems import REDIS, Node
from bench.tables import TableData, spread
from kvcluster import Client, LocalCluster
from kvcluster.recipes import Lock
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import KVCLUSTER
from tests.harness.processes import Process, free_port
from tests.harness.servers import redis_command, redis_server, send_command

TITLE = "Locks, BITCOUNT and starts"

_ACQUISITIONS = 128
_HOLD_SECONDS = 0.002
_BITMAP_BYTES = 1_000_000
_BITCOUNTS = 200
_DUMP_KEYS = 200_000

# Functions that return the milliseconds of one run: ours, and then the peer's if there is one.
Runs = Sequence[Callable[[], float]]


@dataclass(frozen=True, slots=True)
class _Feature:
    title: str
    measure: str
    peer: str
    prepare: Callable[[Options], AbstractContextManager[Runs]]


@contextmanager
def _locks(threads: int, options: Options) -> Iterator[Runs]:
    def contend(new_lock: Callable[[], AbstractContextManager[object]]) -> float:
        def hold(_: int) -> None:
            with new_lock():
                time.sleep(_HOLD_SECONDS)

        def load() -> Report:
            with ThreadPoolExecutor(threads) as pool:
                return Report(len(list(pool.map(hold, range(_ACQUISITIONS)))), 0)

        start = time.process_time()
        nodes_ms = sum(measure(nodes, load).processes_us) / 1000
        return nodes_ms + (time.process_time() - start) * 1000 / _ACQUISITIONS

    with systems.kvcluster(options) as servers, servers.stable_nodes() as nodes:
        address = "127.0.0.1", nodes[0].port
        with Client([address], timeout=60) as ours, Redis(*address, socket_timeout=60) as plain:
            runs = [
                partial(contend, lambda: Lock(ours, "ours", ttl=60)),
                partial(contend, lambda: plain.lock("peer", timeout=60)),
            ]
            for warm_up in runs:  # Fills the pools.
                warm_up()
            yield runs


@contextmanager
def _bitcount(options: Options) -> Iterator[Runs]:
    def count(node: Node) -> float:
        load = partial(redis_benchmark, node.port, _BITCOUNTS, "-c", 1, "-P", 20, "BITCOUNT", "b")
        return measure([node], load).processes_us[0] / 1000

    with (
        systems.kvcluster(options) as ours,
        ours.stable_nodes() as nodes,
        systems.redis(options) as redis,
    ):
        targets = nodes[0], redis.nodes()[0]
        for node in targets:
            with Redis("127.0.0.1", node.port, socket_timeout=60) as client:
                client.set("b", random.randbytes(_BITMAP_BYTES))
        yield [partial(count, node) for node in targets]


def _first_write_ms(command: Sequence[str], dump: Path | None, options: Options) -> float:
    with options.directory("data") as directory, free_port() as port:
        data, log = directory / "data", directory / "log"
        if dump is not None:
            shutil.copy(dump, data)
        flags = "--port", port, "--bind", "127.0.0.1", "--dir", data, "--save", ""
        server = Process(*command, *flags, log=log)
        start = time.perf_counter()
        with server:
            wait_until(
                lambda: send_command(port, "SET first write") == b"+OK\r\n",
                "the first write",
                interval=0.002,
                process=server.child,
                logs=[log],
            )
            return (time.perf_counter() - start) * 1000


@contextmanager
def _server_start(keys: int, options: Options) -> Iterator[Runs]:
    with options.directory() as directory:
        dump = directory / "dump.rdb" if keys else None
        if keys:
            with redis_server(options.redis, ["--dir", str(directory)]) as source:
                systems.fill(source.port, keys // (QUICK_DIVISOR if options.quick else 1))
                with closing(Connection(source.port)) as connection:
                    connection.run([("SAVE",)])
        commands = (*KVCLUSTER, "redis-server"), redis_command(options.redis)
        yield [partial(_first_write_ms, command, dump, options) for command in commands]


@contextmanager
def _cluster_start(options: Options) -> Iterator[Runs]:
    def start_ms() -> float:
        with options.directory() as directory:
            start = time.perf_counter()
            with LocalCluster(directory=directory):
                return (time.perf_counter() - start) * 1000

    yield [start_ms]


_FEATURES = (
    _Feature("recipes.Lock, 1 thread", "CPU", "redis-py's Lock", partial(_locks, 1)),
    _Feature("recipes.Lock, 64 threads", "CPU", "redis-py's Lock", partial(_locks, 64)),
    _Feature("BITCOUNT of 1 MB", "CPU", REDIS, _bitcount),
    _Feature("kvcluster redis-server, empty", "elapsed", REDIS, partial(_server_start, 0)),
    _Feature(
        f"kvcluster redis-server, dump of {_DUMP_KEYS:,} keys",
        "elapsed",
        REDIS,
        partial(_server_start, _DUMP_KEYS),
    ),
    _Feature("new LocalCluster", "elapsed", "", _cluster_start),
)


def _row(feature: _Feature, options: Options) -> tuple[str, ...]:
    with feature.prepare(options) as runs:
        times = options.alternate(feature.title, dict(zip(("ours", "peer"), runs, strict=False)))
    medians = [f"{float(f'{median(ms):.3g}'):,g}" for ms in times.values()]
    if not feature.peer:
        return feature.title, feature.measure, "", *medians, "", ""
    ratios = [ours / peer for ours, peer in zip(*times.values(), strict=True)]
    return feature.title, feature.measure, feature.peer, *medians, spread(ratios)


def run(options: Options) -> Section:
    rows = [_row(feature, options) for feature in options.select(_FEATURES)]
    header = "feature", "time", "peer", "kvcluster, ms", "peer, ms", "ratio"
    method = [
        f"Lower is better. Redis has version {options.redis_version}.",
        f"- **Locks.** The threads acquire one lock {_ACQUISITIONS} times in all, and hold it for "
        f"{_HOLD_SECONDS * 1000:g} ms. Both locks use the cluster. The time is that of the client "
        "and all nodes for one acquisition and its release.",
        "- **`BITCOUNT`** counts random bits. The time is that of the leader or of Redis.",
        "- **`kvcluster redis-server`** starts on a new directory, and the time ends with its "
        "first write. The dump has strings of 100 bytes. Redis starts without persistence.",
        "- **`LocalCluster`** has its default settings. The time ends when it has a leader.",
    ]
    return Section([TableData(header, rows, labels=3)], method)
