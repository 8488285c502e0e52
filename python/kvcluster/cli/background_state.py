"""The state file of `kvcluster up`.

The file may be stale, copied or forged, so it holds no paths.
"""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from itertools import pairwise
from pathlib import Path

from kvcluster.admin.safe_path import check_private, private_directory
from kvcluster.admin.storage import replacing
from kvcluster.cli.background_process import BackgroundProcess
from kvcluster.client.directory import HTTP_PORT_OFFSET
from kvcluster.errors import KvError

STATE_FILE = "cluster.json"
_SAVED_FIELDS = ("id", "port", "http_port", "pid", "started")
_LOG_TAIL_BYTES = 4096


@dataclass(frozen=True)
class BackgroundNode(BackgroundProcess):
    """A node of a background cluster. Its HTTP port is 0 until its first start."""

    PROGRAM = "kvstore"
    directory: Path
    id: int
    port: int
    http_port: int = 0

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
    def was_removed(self) -> bool:
        """Whether the node exited because it was removed from the cluster."""
        if self.running or not self.log.is_file():
            return False
        check_private(self.log)
        with self.log.open("rb") as log:
            log.seek(max(0, self.log.stat().st_size - _LOG_TAIL_BYTES))
            return b'"event":"removed"' in log.read()

    def _uses_own_files(self) -> bool:
        has_data_dir = ("--data-dir", str(self.data_dir)) in pairwise(self.arguments())
        return has_data_dir or super()._uses_own_files()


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
        # Version 0.8.0 did not save the HTTP port.
        saved = ({"http_port": node["port"] + HTTP_PORT_OFFSET} | node for node in state["nodes"])
        nodes = [
            BackgroundNode(directory, **{name: int(node[name]) for name in _SAVED_FIELDS})
            for node in saved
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
