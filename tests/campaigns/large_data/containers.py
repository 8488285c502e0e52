"""Nodes whose memory, including the page cache, is limited as in a container. Requires root."""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from kvcluster import LocalCluster
from kvcluster.errors import Timeout
from kvcluster.testing.waiting import wait_until
from tests.campaigns.large_data.report import Usage
from tests.harness import HarnessError
from tests.harness.processes import anonymous_bytes

_CGROUPS = Path("/sys/fs/cgroup")


class Containers:
    """Memory cgroups of one size, with cgroup v1 or v2."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self._groups: dict[str, Path] = {}
        lines = Path("/proc/self/cgroup").read_text().splitlines()
        if own := next((line.split(":", 2)[2] for line in lines if ":memory:" in line), None):
            self._parent = _CGROUPS / "memory" / own.lstrip("/")
            self._limit, self._swap = "memory.limit_in_bytes", "memory.swappiness"
            self._events = "memory.oom_control"
        else:
            # In v2, only the root can have both processes and children with limits.
            self._parent = _CGROUPS
            self._limit, self._swap, self._events = "memory.max", "memory.swap.max", "memory.events"

    def prefix(self, name: str) -> tuple[str, ...]:
        """Returns the command prefix that runs a program in this cgroup. Creates it if needed."""
        group = self._parent / f"kvcluster-{os.getpid()}-{name}"
        if name not in self._groups:
            try:
                group.mkdir()
                self._groups[name] = group
                (group / self._limit).write_text(str(self.limit_bytes))
                if (group / self._swap).exists():
                    (group / self._swap).write_text("0")
            except OSError as error:
                raise HarnessError(
                    f"cannot create a memory cgroup: {error}. Run as root, outside a container"
                ) from error
        return ("sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs"))

    def oom_kills(self) -> int:
        events = ((group / self._events).read_text().split() for group in self._groups.values())
        return sum(int(words[words.index("oom_kill") + 1]) for words in events)

    def close(self) -> None:
        """Requires: all programs have exited."""
        for group in self._groups.values():
            group.rmdir()


class ContainedCluster(LocalCluster):
    """A cluster with default settings and the timeouts of `kvcluster init`."""

    def __init__(self, nodes: int, containers: Containers, directory: Path, logs: Path) -> None:
        super().__init__(
            nodes,
            directory=directory,
            keep_logs=logs,
            faults=False,
            election_timeout_ms=(1000, 2000),
            heartbeat_ms=200,
        )
        self._containers = containers
        self._loops: dict[int, Path] = {}  # by process ID
        self._counted_faults: dict[int, int] = {}

    def sample(self, node: int, usage: Usage) -> None:
        """Updates the peaks, and adds the page faults since the previous call."""
        pid = self.pid(node)
        # The process may be exiting, or may have deleted a file.
        with suppress(FileNotFoundError, ProcessLookupError, IndexError):
            usage.anonymous_bytes = max(usage.anonymous_bytes, anonymous_bytes(pid))
            if loop := self._event_loop(pid):
                faults = int((loop / "stat").read_text().rpartition(")")[2].split()[9])
                usage.faults = (usage.faults or 0) + faults - self._counted_faults.get(pid, 0)
                self._counted_faults[pid] = faults
            for file in self.data_dir(node).rglob("data.mdb"):
                usage.file_bytes = max(usage.file_bytes, file.stat().st_size)

    def find_event_loops(self) -> None:
        """Polls more often than the sampling does, because a busy loop rarely waits."""
        with suppress(Timeout):  # The sampling continues the search.
            wait_until(
                lambda: all(self._event_loop(self.pid(node)) for node in self.running),
                "the event loops",
                timeout=2,
                interval=0.005,
                retry_on=(FileNotFoundError, ProcessLookupError),
            )

    def _event_loop(self, pid: int) -> Path | None:
        """The loop is the only thread that waits in epoll. It is unknown until it does."""
        if pid not in self._loops:
            for thread in Path(f"/proc/{pid}/task").iterdir():
                if (thread / "wchan").read_text().startswith(("ep_poll", "do_epoll_")):
                    self._loops[pid] = thread
        return self._loops.get(pid)

    def _launch(self, node: int, *, primary: bool = False) -> None:
        prefix = self._containers.prefix(f"node-{node}")
        self._local.specs[node] = replace(self._local.specs[node], prefix=prefix)
        super()._launch(node, primary=primary)
