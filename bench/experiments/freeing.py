"""What others wait while a large collection is renamed, and then deleted or expires."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from bench.experiments.many_keys import disk_bytes
from bench.experiments.syncs import slowest_sync_ms
from bench.load import Load, Sample
from bench.systems.ours import Ours, OursRunning

RATE = 1000
# Long enough for the purge, the checkpoint after it, and to write the file anew.
_WATCHED_S = 25
# Small, so that the purge alone makes that checkpoint due.
_MEMTABLE_BYTES = 8 << 20
_ELEMENTS_AT_A_TIME = 5000
_BEFORE_THE_END_S = 1  # of the load
_BETWEEN_SYNCS_S = 0.005
# Command that adds, words for each element, and what ends the collection.
_KINDS: Mapping[str, tuple[str, int, tuple[str, ...]]] = {
    "list, DEL": ("RPUSH", 1, ("DEL", "renamed")),
    "set, PEXPIRE": ("SADD", 1, ("PEXPIRE", "renamed", "1")),
    "hash, DEL": ("HSET", 2, ("DEL", "renamed")),
}
CALM = "nothing is freed"
HOW = (
    f"kvstore --memtable-bytes {_MEMTABLE_BYTES} ; RPUSH, SADD or HSET of numbers ; kv_bench "
    f"--command get -c 10 --rate {RATE} --duration {_WATCHED_S}, and the same with set ; "
    "after a second RENAME, and DEL or PEXPIRE ; beside them a little is written to a file and "
    f"synced every {_BETWEEN_SYNCS_S * 1000:.0f} ms"
)


@dataclass(frozen=True, slots=True)
class Freeing:
    """Of clients that use other keys.

    Attributes:
        elements: of the collection.
        before_bytes: of the checkpoints of all nodes.
        after_bytes: the same, when the clients were done.
        bare_sync_ms: the longest that a write and a sync of a file beside the nodes took.
    """

    elements: int
    reads: Sample
    writes: Sample
    before_bytes: int
    after_bytes: int
    bare_sync_ms: float


def _checkpoint_bytes(running: OursRunning) -> int:
    cluster = running.cluster
    found = (cluster.data_dir(node).glob("checkpoint-*") for node in cluster.ids)
    return sum(disk_bytes(directory) for of_node in found for directory in of_node)


def _watch(running: OursRunning, elements: int, act: Callable[[], object]) -> Freeing:
    load = Load(connections=10, keys=100, rate=RATE, warmup_s=0, duration_s=_WATCHED_S)
    before = _checkpoint_bytes(running)
    beside = running.cluster.data_dir(1).parent
    with slowest_sync_ms(beside, _BETWEEN_SYNCS_S) as bare, ThreadPoolExecutor(2) as pool:
        reads = pool.submit(running.drive, replace(load, command="get"))
        writes = pool.submit(running.drive, load)
        time.sleep(_BEFORE_THE_END_S)
        act()
    after = _checkpoint_bytes(running)
    return Freeing(elements, reads.result(), writes.result(), before, after, bare[0])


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


def measure_freeing(elements: int, directory: Callable[[], Path]) -> dict[str, Freeing]:
    """Each kind on a new cluster, and first one in which nothing happens.

    Raises:
        BenchError: a request failed.
    """
    found = {}
    for kind in (CALM, *_KINDS):
        with Ours({"memtable-bytes": _MEMTABLE_BYTES}).running(directory()) as running:
            calm = kind == CALM
            found[kind] = _watch(running, 0, int) if calm else _free(running, kind, elements)
    return found
