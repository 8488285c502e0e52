"""Measures and waits in ways that do not depend on the load of the machine."""

from contextlib import suppress
from pathlib import Path

from kvcluster import LocalCluster
from tests.py.support.clusters import ELECTION_TIMEOUT_MS

# A leader that is silent for this long loses its term.
BEYOND_ELECTION_MS = ELECTION_TIMEOUT_MS[1] + 500
# The default of a node, for tests that wait out election timeouts or must notice a short stall.
SHORT_ELECTION_MS = (150, 300)


def cpu_seconds(cluster: LocalCluster, node: int = 1) -> float:
    """Returns the CPU time of a node, without its storage threads."""
    total_ns = 0
    for thread in Path(f"/proc/{cluster.pid(node)}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # The thread has exited.
            if (thread / "comm").read_text().strip() not in ("checkpointer", "wal-writer"):
                total_ns += int((thread / "schedstat").read_text().split()[0])
    assert total_ns > 0, "the kernel reports no CPU times"
    return total_ns / 1e9


def wait_for_log(cluster: LocalCluster, node: int, text: str) -> None:
    """A background thread writes the log, so a line may appear after its effects."""
    cluster.wait_for(lambda: text in cluster.log(node).read_text(), what=f"{text!r} in the log")
