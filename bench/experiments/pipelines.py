"""The time of each pipeline shape on one connection, relative to Redis."""

from __future__ import annotations

import hashlib
import itertools
import shlex
import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial

from bench.connection import Command, Connection
from bench.options import Options
from bench.page import Section
from bench.shapes import LIBRARY, SCRIPTS, SHAPES, Data, Shape
from bench.systems import ELECTION_TIMEOUT_MS, REDIS, redis, warm_cluster
from bench.tables import TableData
from kvcluster import LocalCluster
from tests.harness import HarnessError

TITLE = "Pipelines on one connection"

_SHAPES_FILE = "benchmarks-pipelines.csv"
_ROUND_TRIP_MS = 2
# A pipeline takes milliseconds, so it needs more rounds than the other benchmarks.
_PIPELINES_PER_ROUND = 2
# Bounds the duration of the benchmark when many shapes are slow.
_SECONDS_PER_RESULT = 0.5
_LOAD_BATCH = 5000
_FIELDS = {
    "value": "v" * 100,
    **{name: hashlib.sha1(script.encode()).hexdigest() for name, script in SCRIPTS.items()},
}
_SINGLE_WRITE = Shape("single write", "SET single {run}", length=1)

# Maps each target to the median seconds of a pipeline.
Times = Mapping[str, float]


def expand(template: str, repetitions: int, run: int = 0) -> list[Command]:
    """Returns the commands of a template in the syntax of `bench.shapes`."""
    template = template.format(i="{i}", run=run, **_FIELDS)
    commands = [shlex.split(command) for command in template.split(";") if command]
    return [
        [word.replace("{i}", number) for word in command]
        for number in map(str, range(repetitions))
        for command in commands
    ]


class Store:
    """A Redis or a cluster. Loads data when a shape first needs it."""

    def __init__(self, leader_port: Callable[[], int]) -> None:
        self._leader_port = leader_port
        self._loaded: set[Data] = set()
        self._runs = itertools.count()
        scripts = [("SCRIPT", "LOAD", script) for script in SCRIPTS.values()]
        self._write([*scripts, ("FUNCTION", "LOAD", "REPLACE", LIBRARY)])

    def _write(self, commands: Sequence[Command]) -> None:
        with closing(Connection(self._leader_port())) as connection:
            for first in range(0, len(commands), _LOAD_BATCH):
                connection.run(commands[first : first + _LOAD_BATCH])

    def time(self, shape: Shape, port: Callable[[], int]) -> float:
        """Returns the seconds of one pipeline at the given node.

        Raises:
            HarnessError: a command failed or found no data.
        """
        for data in shape.data:
            if data not in self._loaded:
                self._write(expand(data.commands, data.repetitions))
                self._loaded.add(data)
        run = next(self._runs)
        self._write(expand(shape.prepare, shape.repetitions, run))
        commands = expand(shape.commands, shape.repetitions, run)
        with ExitStack() as stack:
            if shape.subscriber:
                subscriber = stack.enter_context(closing(Connection(port())))
                subscriber.subscribe(shape.subscriber.split())
            connection = stack.enter_context(closing(Connection(port())))
            # A read waits until the node has accepted the connection and applied the writes above.
            connection.run([("EXISTS", "key")])
            return connection.run(commands)


def _leader_port(cluster: LocalCluster) -> int:
    return cluster.port(cluster.wait_for_leader())


def _follower_port(cluster: LocalCluster) -> int:
    return cluster.port(cluster.followers()[0])


@contextmanager
def _targets(options: Options) -> Iterator[dict[str, Callable[[Shape], float]]]:
    """Starts the servers. Yields a function for each target that times one pipeline."""
    with ExitStack() as stack:
        [server] = stack.enter_context(redis(options)).nodes()
        targets: dict[str, Callable[[Shape], float]] = {
            REDIS: partial(Store(lambda: server.port).time, port=lambda: server.port)
        }
        for trip_ms in (0,) if options.loopback else (0, _ROUND_TRIP_MS):
            cluster = stack.enter_context(warm_cluster(options, faults=trip_ms > 0))
            if trip_ms:
                cluster.delay(trip_ms / 2)
            store = Store(partial(_leader_port, cluster))
            suffix = f", {trip_ms} ms" if trip_ms else ""
            for role, port in (("leader", _leader_port), ("follower", _follower_port)):
                targets[role + suffix] = partial(store.time, port=partial(port, cluster))
        yield targets


def measure(shape: Shape, targets: Mapping[str, Callable[[Shape], float]], count: int) -> Times:
    """Times up to `count` pipelines at each target, and rotates the order of the targets."""
    seconds: dict[str, list[float]] = {name: [] for name in targets}
    names = list(targets)
    for _ in range(count):
        for name in names:
            if sum(seconds[name]) < _SECONDS_PER_RESULT:
                try:
                    seconds[name].append(targets[name](shape))
                except HarnessError as error:
                    raise HarnessError(f"{shape.title} ({name}): {error}") from error
        names.append(names.pop(0))
    return {name: statistics.median(values) for name, values in seconds.items()}


def _ratios(times: Times) -> dict[str, float]:
    """Rounds as the table does, so that the counts agree with it."""
    return {name: round(times[name] / times[REDIS], 1) for name in times if name != REDIS}


def tables(results: Mapping[Shape, Times], single_write: Times) -> list[TableData]:
    """Returns a summary and the table of all shapes."""
    names = list(_ratios(single_write))
    counted = [_ratios(times) for shape, times in results.items() if not shape.waits]
    summary: list[tuple[str, ...]] = [
        (
            f"shapes above {limit} times Redis, without blocking commands and WATCH",
            *(f"{sum(item[name] > limit for item in counted)} of {len(counted)}" for name in names),
        )
        for limit in (5, 10)
    ]
    summary.append(("one SET alone, ms", *(f"{single_write[name] * 1000:.2f}" for name in names)))
    rows: list[tuple[str, ...]] = [
        (
            shape.title,
            str(len(expand(shape.commands, shape.repetitions))),
            f"{times[REDIS] * 1000:.2f}",
            *(f"{ratio:.1f}" for ratio in _ratios(times).values()),
        )
        for shape, times in results.items()
    ]
    return [
        TableData(("", *names), summary),
        TableData(("shape", "commands", "Redis, ms", *names), rows),
    ]


def run(options: Options) -> Section:
    shapes = options.select(SHAPES)
    count = options.rounds * (1 if options.quick else _PIPELINES_PER_ROUND)
    results = {}
    with _targets(options) as targets:
        single_write = measure(_SINGLE_WRITE, targets, count)
        for shape in shapes:
            results[shape] = measure(shape, targets, count)
            ratios = " / ".join(map(str, _ratios(results[shape]).values()))
            options.log(f"{shape.title}: {ratios} times Redis")
    method = [
        "Each shape repeats a few commands in one pipeline (`bench/shapes.py`). "
        f"[The table of all shapes]({_SHAPES_FILE}) has each time divided by the time on Redis "
        f"{options.redis_version}. Large collections have 10,000 elements, and range reads "
        "return 10 of them. The time excludes encoding the commands and checking the replies.",
        f"Each time is the median of {count} pipelines, which alternate between the servers. A "
        f"slow shape gets fewer pipelines, because it stops after {_SECONDS_PER_RESULT:g} s. "
        "Redis syncs after each read from the socket that contains a write, and thus several "
        "times in a long pipeline.",
        f"In the columns with {_ROUND_TRIP_MS} ms, a proxy adds at least that much to each round "
        "trip between two nodes. The proxy also uses CPU time. Clients and Redis have no added "
        "delay. The election timeout is {}-{} ms.".format(*ELECTION_TIMEOUT_MS),
    ]
    summary, details = tables(results, single_write)
    return Section([summary], method, files={_SHAPES_FILE: details})
