"""The state file of `kvcluster up`.

The file may be stale, copied or forged. It therefore holds no paths, and its process IDs count only
if the kernel confirms that the process is the node in question.
"""

import json
import os
import signal
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import asdict, dataclass
from itertools import pairwise
from pathlib import Path

from kvcluster.admin.safe_path import check_private, private_directory
from kvcluster.admin.storage import replacing
from kvcluster.errors import KvError

STATE_FILE = "cluster.json"
_SAVED_FIELDS = ("id", "port", "pid", "started")
_LOG_TAIL_BYTES = 4096


@dataclass(frozen=True, slots=True)
class BackgroundNode:
    """A node of a background cluster. `started` is the `start_time` of its process."""

    directory: Path
    id: int
    port: int
    pid: int = 0
    started: int = 0

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def data_dir(self) -> Path:
        return self.directory / f"node-{self.id}"

    @property
    def log(self) -> Path:
        return self.data_dir.with_suffix(".log")

    @property
    def exited(self) -> bool:
        """Whether the recorded process is gone, even if its ID has been reused."""
        return start_time(self.pid) != self.started

    @property
    def running(self) -> bool:
        """Whether the recorded process is this user's kvstore, running on this node's files."""
        process = Path(f"/proc/{self.pid}")
        try:
            arguments = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
            return (
                not self.exited
                and process.stat().st_uid == os.geteuid()
                and (process / "exe").readlink().name.startswith("kvstore")
                and (
                    ("--data-dir", str(self.data_dir)) in pairwise(arguments)
                    or (process / "fd/1").readlink() == self.log  # The directory was renamed.
                )
            )
        except OSError:
            return False

    @property
    def was_removed(self) -> bool:
        """Whether the node exited because it was removed from the cluster."""
        if self.running or not self.log.is_file():
            return False
        check_private(self.log)
        with self.log.open("rb") as log:
            log.seek(max(0, self.log.stat().st_size - _LOG_TAIL_BYTES))
            return b'"event":"removed"' in log.read()

    def send_signal(self, number: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            if self.running:
                os.kill(self.pid, number)


def start_time(pid: int) -> int | None:
    """Returns the start time of a live process, in clock ticks since boot."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return None
    # The process name may contain spaces and parentheses.
    state, *fields = stat.rpartition(b")")[2].split()
    return None if state == b"Z" else int(fields[18])


@dataclass(frozen=True, slots=True)
class Settings:
    """The saved node settings. `priority` has one number per node."""

    follower_mode: str = "proxy"
    priority: tuple[int, ...] = ()
    cluster_enabled: bool = False

    def check(self, nodes: int, primary: int | None) -> None:
        """Raises ValueError if the settings do not fit the cluster size or the requested leader."""
        if self.follower_mode not in ("proxy", "reject"):
            raise ValueError(f"invalid follower mode {self.follower_mode!r}. Use proxy or reject")
        if self.cluster_enabled and self.follower_mode == "reject":
            raise ValueError("--cluster-enabled requires --follower-mode proxy")
        if len(self.priority) != nodes:
            raise ValueError(f"--priority has {len(self.priority)} numbers for {nodes} nodes")
        if primary is None:
            return
        if not 1 <= primary <= nodes:
            raise ValueError(f"--primary {primary}: the nodes are 1 to {nodes}")
        if self.priority[primary - 1] < (highest := max(self.priority)):
            raise ValueError(
                f"--primary {primary}: node {self.priority.index(highest) + 1} has a higher "
                "priority and would take over again. Stop the cluster and change --priority"
            )

    def options(self) -> list[str]:
        """Returns the equivalent options of `kvcluster up`."""
        priority = ",".join(map(str, self.priority))
        cluster = "--cluster-enabled" if self.cluster_enabled else "--no-cluster-enabled"
        return [f"--follower-mode {self.follower_mode}", f"--priority {priority}", cluster]


def read_state(directory: Path) -> tuple[list[BackgroundNode], Settings]:
    """Returns the nodes and settings. There are no nodes if the directory has no cluster.

    Raises:
        PermissionError: Another user may control the directory or the file.
        KvError: The file is corrupt.
    """
    try:
        directory = private_directory(directory)
        check_private(directory / STATE_FILE)
        state = json.loads((directory / STATE_FILE).read_text())
        nodes = [
            BackgroundNode(directory, **{name: int(node[name]) for name in _SAVED_FIELDS})
            for node in state["nodes"]
        ]
        for expected_id, node in enumerate(nodes, start=1):
            if node.id != expected_id or not 0 < node.port < 65536:
                raise ValueError(f"invalid ID or port of node {expected_id}")
        priority = tuple(map(int, state["priority"]))
        return nodes, Settings(state["follower_mode"], priority, bool(state.get("cluster_enabled")))
    except FileNotFoundError:
        return [], Settings()
    except (ValueError, TypeError, KeyError, OverflowError) as error:
        raise KvError(
            f"{directory / STATE_FILE} is corrupt ({error}). Stop its nodes manually"
        ) from error


def write_state(directory: Path, nodes: Iterable[BackgroundNode], settings: Settings) -> None:
    saved = [{name: getattr(node, name) for name in _SAVED_FIELDS} for node in nodes]
    with replacing(directory / STATE_FILE) as file:
        file.write(json.dumps({**asdict(settings), "nodes": saved}, indent=2).encode() + b"\n")
