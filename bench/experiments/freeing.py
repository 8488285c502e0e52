"""What others wait while a large collection is renamed, and then deleted or expires."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from pathlib import Path

from bench.experiments.many_keys import disk_bytes
from bench.experiments.syncs import slowest_sync_ms
from bench.load import Load, Sample
from bench.process import BenchError
from bench.systems.ours import Ours, OursRunning

RATE = 1000
# Clients run in rounds of this length, until the last page has gone well before the end of one:
# in time for the checkpoint after it, and to write the file anew.
_ROUND_S = 25
_AFTERMATH_S = 8
_MOST_ROUNDS = 12
# Small, so that the purge alone makes that checkpoint due.
_MEMTABLE_BYTES = 8 << 20
_ELEMENTS_AT_A_TIME = 5000
_BEFORE_THE_END_S = 1  # of the load
_BETWEEN_SYNCS_S = 0.005
_BETWEEN_LOOKS_S = 0.25
# Command that adds, words for each element, and what ends the collection.
_KINDS: Mapping[str, tuple[str, int, tuple[str, ...]]] = {
    "list, DEL": ("RPUSH", 1, ("DEL", "renamed")),
    "set, PEXPIRE": ("SADD", 1, ("PEXPIRE", "renamed", "1")),
    "hash, DEL": ("HSET", 2, ("DEL", "renamed")),
    "sorted set, DEL": ("ZADD", 2, ("DEL", "renamed")),
}
CALM = "nothing is freed"
HOW = (
    f"kvstore --memtable-bytes {_MEMTABLE_BYTES} ; RPUSH, SADD, HSET or ZADD of numbers ; kv_bench "
    f"--command get -c 10 --rate {RATE} --duration {_ROUND_S}, and the same with set, again until "
    "all is freed ; after a second RENAME, and DEL or PEXPIRE ; beside them a little is written to "
    f"a file and synced every {_BETWEEN_SYNCS_S * 1000:.0f} ms ; LATENCY LATEST"
)


@dataclass(frozen=True, slots=True)
class Freeing:
    """Of clients that use other keys.

    Attributes:
        elements: of the collection.
        freed_s: until no node had any of its pages.
        reads: the round with the longest wait.
        writes: likewise.
        turn_ms: the longest turn of the leader's loop, in which it serves nobody; rounded down.
        before_bytes: of the checkpoints of all nodes.
        after_bytes: the same, when the clients were done.
        bare_sync_ms: the longest that a write and a sync of a file beside the nodes took.
    """

    elements: int
    freed_s: float
    reads: Sample
    writes: Sample
    turn_ms: int
    before_bytes: int
    after_bytes: int
    bare_sync_ms: float


def _checkpoint_bytes(running: OursRunning) -> int:
    cluster = running.cluster
    found = (cluster.data_dir(node).glob("checkpoint-*") for node in cluster.ids)
    return sum(disk_bytes(directory) for of_node in found for directory in of_node)


def _is_freeing(running: OursRunning) -> bool:
    cluster = running.cluster
    return any(cluster.info(node)["lazyfree_pending_objects"] != "0" for node in cluster.ids)


def _worst(samples: list[Sample]) -> Sample:
    return max(samples, key=lambda sample: sample.latency_us["max"])


def _watch(running: OursRunning, elements: int, act: Callable[[], object]) -> Freeing:
    load = Load(connections=10, keys=100, rate=RATE, warmup_s=0, duration_s=_ROUND_S)
    before = _checkpoint_bytes(running)
    beside = running.cluster.data_dir(1).parent
    reads: list[Sample] = []
    writes: list[Sample] = []
    with (
        running.cluster.client() as client,
        slowest_sync_ms(beside, _BETWEEN_SYNCS_S) as bare,
        ThreadPoolExecutor(2) as pool,
    ):
        client.execute("LATENCY", "RESET")
        began = freed = time.monotonic() + _BEFORE_THE_END_S
        while not reads or time.monotonic() < freed + _AFTERMATH_S:
            if len(reads) == _MOST_ROUNDS:
                raise BenchError(f"not freed within {_MOST_ROUNDS * _ROUND_S} s")
            reading = pool.submit(running.drive, replace(load, command="get"))
            writing = pool.submit(running.drive, load)
            if not reads:
                time.sleep(_BEFORE_THE_END_S)
                act()
            while wait((reading, writing), _BETWEEN_LOOKS_S).not_done:
                if _is_freeing(running):
                    freed = time.monotonic()
            reads.append(reading.result())
            writes.append(writing.result())
        longest_ms = {name: ms for name, _, _, ms in client.execute("LATENCY", "LATEST")}
    return Freeing(
        elements=elements,
        freed_s=freed - began,
        reads=_worst(reads),
        writes=_worst(writes),
        turn_ms=longest_ms.get(b"turn", 0),
        before_bytes=before,
        after_bytes=_checkpoint_bytes(running),
        bare_sync_ms=bare[0],
    )


def _free(running: OursRunning, kind: str, elements: int) -> Freeing:
    add, words, end = _KINDS[kind]
    with running.cluster.client() as client:
        for first in range(0, elements, _ELEMENTS_AT_A_TIME):
            numbers = range(first, min(first + _ELEMENTS_AT_A_TIME, elements))
            client.execute(add, "large", *(str(n) for n in numbers for _ in range(words)))
        running.let_rest()

        def act() -> None:
            client.execute("RENAME", "large", "renamed")
            client.execute(*end)

        return _watch(running, elements, act)


def measure_freeing(elements: int, nodes: int, directory: Callable[[], Path]) -> dict[str, Freeing]:
    """Each kind on a new cluster, and first one in which nothing happens.

    Raises:
        BenchError: a request failed, or the pages did not go.
    """
    system = Ours({"memtable-bytes": _MEMTABLE_BYTES, "latency-monitor-threshold": 1}, nodes=nodes)
    found = {}
    for kind in (CALM, *_KINDS):
        with system.running(directory()) as running:
            calm = kind == CALM
            found[kind] = _watch(running, 0, int) if calm else _free(running, kind, elements)
    return found
