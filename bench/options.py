"""The options that all benchmarks share."""

from __future__ import annotations

import os
import re
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol, TypeVar

from bench.volumes import new_cloud_volume
from tests.harness import HarnessError
from tests.harness.servers import redis_version

Log = Callable[[str], None]


class _Titled(Protocol):
    @property
    def title(self) -> str: ...


T = TypeVar("T", bound=_Titled)
Result = TypeVar("Result")


@dataclass(frozen=True, slots=True)
class Options:
    """The options of one run.

    Attributes:
        scratch: the directory for temporary data.
        redis: Redis's server, by default the system's.
        etcd: whether to compare the throughput with etcd's.
        rounds: runs per workload and system.
        quick: whether to shrink the benchmarks to a check that they work.
        pattern: a regular expression that selects workloads and pipeline shapes by title.
        loopback: whether to omit the cluster that has a delay between its nodes.
        cloud_disks: whether each node gets its own modelled disk.
    """

    scratch: Path
    log: Log
    redis: Path | None = None
    etcd: bool = True
    rounds: int = 3
    quick: bool = False
    pattern: str = ""
    loopback: bool = False
    cloud_disks: bool = False

    @property
    def redis_version(self) -> str:
        return redis_version(self.redis)

    def alternate(
        self, title: str, runs: Mapping[str, Callable[[], Result]]
    ) -> dict[str, list[Result]]:
        """Calls each function once per round, in rotating order. Returns the results by name."""
        results: dict[str, list[Result]] = {name: [] for name in runs}
        order, start = list(runs), time.monotonic()
        for _ in range(self.rounds):
            for name in order:
                results[name].append(runs[name]())
            order.append(order.pop(0))
        self.log(f"measured {title} in {time.monotonic() - start:.1f} s")
        return results

    @contextmanager
    def directory(self, *nodes: str) -> Iterator[Path]:
        """Provides a directory for the data of one system, with an empty one for each node."""
        os.sync()  # Dirty pages of the previous run would slow down this one.
        with tempfile.TemporaryDirectory(dir=self.scratch) as directory, ExitStack() as stack:
            for node in nodes:
                if self.cloud_disks:
                    stack.enter_context(new_cloud_volume(Path(directory, node)))
                else:
                    Path(directory, node).mkdir()
            yield Path(directory)

    def select(self, items: Iterable[T]) -> list[T]:
        """Returns the items whose title matches the pattern.

        Raises:
            HarnessError: no title matches.
        """
        titles = {item.title: item for item in items}
        selected = [item for title, item in titles.items() if re.search(self.pattern, title, re.I)]
        if not selected:
            raise HarnessError(f"{self.pattern!r} matches none of: {'; '.join(titles)}")
        return selected
