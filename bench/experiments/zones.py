"""The latency of a lone client, with a node and an application in each of three zones."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from statistics import mean, median

from bench import systems
from bench.models import delayed, fixed_syncs
from bench.options import Options
from bench.page import Section
from bench.systems import KVCLUSTER, REPLICATED_REDIS, VALUE_BYTES, Node, Route
from bench.tables import TableData, spread
from tests.harness import HarnessError
from tests.harness.resp import Command, Connection

TITLE = "Latency in three zones"

_ROUND_TRIP_MS, _SYNC_MS = 1, 1
_REQUESTS, _QUICK_REQUESTS = 100, 5
_PAUSE_SECONDS = 0.003  # Lets the slower replica finish the previous write.
_COMMANDS = ("SET", "GET")


@dataclass(frozen=True, slots=True)
class _Sample:
    """One round.

    Attributes:
        ms: each command's median latency in each zone, starting with the leader's zone.
        near_proxies: the number of proxies that used the node in their own zone.
    """

    ms: dict[str, list[float]]
    near_proxies: int = 0


def _median_ms(port: int, name: str, requests: int, *, wait: bool) -> float:
    seconds = []
    with Connection(port) as connection:
        for number in range(requests):
            commands: list[Command] = [("GET", "key")]
            if name == "SET":
                commands = [("SET", "key", f"{number:0{VALUE_BYTES}}"), *[("WAIT", 1, 0)] * wait]
            time.sleep(_PAUSE_SECONDS)
            start = time.perf_counter()
            replies = connection.pipeline(commands)
            seconds.append(time.perf_counter() - start)
            if any(not reply or isinstance(reply, Exception) for reply in replies):
                raise HarnessError(f"{name} returned {replies!r}")
    return median(seconds) * 1000


def _latencies(ports: Sequence[int], options: Options, *, wait: bool) -> dict[str, list[float]]:
    requests = _QUICK_REQUESTS if options.quick else _REQUESTS
    return {
        name: [_median_ms(port, name, requests, wait=wait) for port in ports] for name in _COMMANDS
    }


@contextmanager
def _kvcluster(options: Options, far: Route) -> Iterator[Callable[[], _Sample]]:
    with ExitStack() as stack:
        servers = stack.enter_context(systems.kvcluster(options, route=far))
        nodes = stack.enter_context(servers.stable_nodes())
        remote = {node: Node(stack.enter_context(far(node.port)), node.pid) for node in nodes}

        def measure() -> _Sample:
            # Each round has new proxies, which choose their nodes again.
            with ExitStack() as running:
                views = ([node if node == own else remote[node] for node in nodes] for own in nodes)
                proxies = [running.enter_context(systems.proxy(options, *view)) for view in views]
                ms = _latencies([proxy.port for proxy in proxies], options, wait=False)
                used = zip(map(systems.port_in_use, proxies), nodes, strict=True)
                return _Sample(ms, sum(port == own.port for port, own in used))

        yield measure


@contextmanager
def _redis(options: Options, far: Route) -> Iterator[Callable[[], _Sample]]:
    with systems.redis(options, replicas=2, route=far) as servers:
        near = servers.nodes()[0].port
        with far(near) as remote:
            yield lambda: _Sample(_latencies([near, remote, remote], options, wait=True))


def _row(name: str, ours: Sequence[_Sample], theirs: Sequence[_Sample]) -> tuple[str, ...]:
    def by_zone(samples: Sequence[_Sample]) -> str:
        zones = [sample.ms[name] for sample in samples]
        return f"{median(ms[0] for ms in zones):.2f} / {median(mean(ms[1:]) for ms in zones):.2f}"

    latency = f"{median(mean(sample.ms[name]) for sample in ours):.2f}"
    ratios = [mean(a.ms[name]) / mean(b.ms[name]) for a, b in zip(ours, theirs, strict=True)]
    return name, latency, spread(ratios), by_zone(ours), by_zone(theirs)


def run(options: Options) -> Section:
    far = partial(delayed, options.scratch, round_trip_ms=_ROUND_TRIP_MS)
    with (
        fixed_syncs(options.scratch, _SYNC_MS),
        _kvcluster(options, far) as cluster,
        _redis(options, far) as redis,
    ):
        samples = options.alternate(TITLE, {KVCLUSTER: cluster, REPLICATED_REDIS: redis})
    rows = [_row(name, samples[KVCLUSTER], samples[REPLICATED_REDIS]) for name in _COMMANDS]
    near = sum(sample.near_proxies for sample in samples[KVCLUSTER])
    header = "command", "ms", f"time/{REPLICATED_REDIS}", "by zone, ms", "Redis by zone, ms"
    method = [
        "Each zone has a node, a proxy that lists all nodes, and a client. Redis "
        f"{options.redis_version} has its primary in one zone and a replica in each of the others, "
        "and all its clients use the primary. Only kvcluster confirms a read with a majority, "
        "which costs a round trip.",
        f"A round trip between zones takes {_ROUND_TRIP_MS} ms more (`bench/delay_line.cpp`), and "
        f"a wait of {_SYNC_MS} ms replaces each sync (`bench/fixed_sync.cpp`). One client at a "
        f"time sends {_QUICK_REQUESTS if options.quick else _REQUESTS} requests with pauses. The "
        "latency is the mean of the three zones' medians. *By zone* gives it for the zone of the "
        f"leader or primary, and for the other two. {near} of {3 * options.rounds} proxies used "
        "the node in their own zone.",
    ]
    return Section([TableData(header, rows)], method)
