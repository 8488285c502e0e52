"""A local cluster that outlives the process that started it."""

import fcntl
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from kvcluster.admin.migration.redis_files import NEEDS_PASSWORD
from kvcluster.admin.safe_path import check_private, private_directory
from kvcluster.cli.background_process import reserve_port, signals_deferred, start_time, stop
from kvcluster.cli.background_proxy import BackgroundProxy, ensure_running, read_proxy
from kvcluster.cli.background_state import (
    STATE_FILE,
    BackgroundNode,
    Settings,
    read_state,
    write_state,
)
from kvcluster.cli.node_connection import NodeConnection
from kvcluster.cli.polling import poll
from kvcluster.cli.survey import NodeReport, Surveyor
from kvcluster.client.directory import DEFAULT_PORT, HTTP_PORT_OFFSET, parse_address
from kvcluster.client.replies import NodeStatus, node_status
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError, KvError, NodeFailed, Timeout, Unavailable
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import NodeProcess, plan_node
from kvcluster.process.ports import ReservedPort
from kvcluster.process.timeline import read_log
from kvcluster.text import wording

DEFAULT_DIRECTORY = Path("data/cluster")
_DEFAULT_SIZE = 3


class BackgroundCluster:
    """The cluster in a directory, running or not, as managed by `kvcluster up` and `down`.

    Its methods raise `PermissionError` if another user may control the directory, and `KvError` if
    the state file is corrupt.

    >>> cluster = BackgroundCluster("data/cluster")
    >>> cluster.up(first_port=0)  # doctest: +SKIP
    [1, 2, 3]
    """

    def __init__(self, directory: str | Path) -> None:
        self._path = Path(directory)  # Unresolved, so that the safety checks see its links.

    @property
    def directory(self) -> Path:
        """The absolute path of the directory."""
        return self._path.resolve()

    @property
    def nodes(self) -> list[BackgroundNode]:
        """All nodes except removed members. Empty if the directory has no cluster."""
        return [node for node in read_state(self._path)[0] if not node.was_removed]

    @property
    def proxy(self) -> BackgroundProxy | None:
        """The proxy, if it is running. Its `url` is the address for applications."""
        proxy = read_proxy(self._path)
        return proxy if proxy.running else None

    def up(
        self,
        *,
        nodes: int | None = None,
        first_port: int | None = None,
        follower_mode: str | None = None,
        cluster_enabled: bool | None = None,
        priority: Sequence[int] | None = None,
        primary: int | None = None,
        timeout: float = 20.0,
    ) -> list[int]:
        """Starts the stopped nodes and the proxy, and returns the IDs of the started nodes.

        It waits for a leader. The follower mode `reject` has no proxy, because the proxy does not
        look for the leader.

        An argument of None keeps the saved value. If a node of a new cluster fails to start, the
        others are stopped too. In an existing cluster they keep running.

        Args:
            nodes: The size of a new cluster, by default 3.
            first_port: The first port of a new cluster, by default 9001. 0 picks free ports.
            follower_mode: `proxy` (the default) or `reject`.
            cluster_enabled: Whether the nodes accept Redis Cluster clients too.
            priority: One number per node. The healthy node with the highest one becomes leader.
            primary: The node to transfer leadership to. This is not saved.
            timeout: Seconds to wait for the leader.

        Raises:
            NodeFailed: A port is in use, or a node or the proxy did not start.
            Timeout: There is no leader, or it is not `primary`. The nodes keep running.
            ValueError: An argument is invalid or conflicts with the existing cluster.
        """
        with self._lock():
            existing, saved = read_state(self._path)
            planned = existing or self._new_nodes(nodes or _DEFAULT_SIZE, first_port)
            self._check_size_and_ports(planned, nodes, first_port)
            settings = Settings(
                follower_mode or saved.follower_mode,
                tuple(priority or saved.priority or [0] * len(planned)),
                saved.cluster_enabled if cluster_enabled is None else cluster_enabled,
            )
            settings.check(len(planned), primary)
            changed = [option for option in settings.options() if option not in saved.options()]
            if changed and any(node.running for node in existing):
                raise ValueError(
                    "a running cluster cannot change its settings. Run kvcluster down, then "
                    f"kvcluster up {' '.join(changed)}"
                )
            proxy = read_proxy(self._path)
            check_private(proxy.log)
            for program in BackgroundNode.PROGRAM, proxy.PROGRAM:
                find_binary(program)  # Fails before anything is written.
            started = self._start({node.id: node for node in planned}, settings, timeout)
            if settings.follower_mode != "reject":
                ensure_running(proxy, read_state(self._path)[0], timeout)
        if primary is not None:
            self.surveyor().transfer(primary, timeout)
        return started

    def down(self) -> list[int]:
        """Stops the proxy and the nodes, and returns the nodes' IDs. Each gets 15 seconds."""
        if not self._path.exists():
            return []
        with self._lock():
            running = [node for node in read_state(self._path)[0] if node.running]
            stop([read_proxy(self._path)])  # It needs the nodes to answer the last commands.
            stop(running)
        return [node.id for node in running]

    def status(self, node: BackgroundNode) -> NodeStatus | None:
        """Returns the status of a node, or None if it does not respond.

        Raises:
            KvError: The node requires a password.
        """
        if not node.running:
            return None
        try:
            with NodeConnection(parse_address(node.address)) as connection:
                return node_status(connection.call("KV.STATUS"))
        except KvError as error:
            if not isinstance(error, CommandError) or error.code != "NOAUTH":
                return None
            raise KvError(
                f"the cluster in {self.directory} is running, but requires a password. Use "
                "kvcluster status with --user and --password-file"
            ) from error

    def surveyor(self, **options: Any) -> Surveyor:
        """Takes the options of `NodeConnection`. Raises KvError if there is no cluster."""
        if not (nodes := self.nodes):
            raise KvError(
                f"there is no cluster in {self.directory}. Start one with kvcluster up, or use "
                "--nodes or --port"
            )
        stopped = [NodeReport(node.address, node.id) for node in nodes if not node.running]
        return Surveyor([node.address for node in nodes if node.running], options, stopped)

    def client(self, *, timeout: float = 5.0) -> Client:
        """Returns a client of the running nodes. Raises Unavailable if there are none."""
        return Client(self.addresses(), timeout=timeout)

    def addresses(self, *, include_stopped: bool = False) -> list[str]:
        """Returns `host:port` of the running nodes. Raises Unavailable if there are none."""
        nodes = self.nodes
        if not any(node.running for node in nodes):
            raise Unavailable(
                f"no cluster is running in {self.directory}. Start one with kvcluster up, or use "
                "--nodes or --port"
            )
        return [node.address for node in nodes if include_stopped or node.running]

    def status_pages(self) -> list[str]:
        """Returns the URLs of the running nodes' status pages."""
        return [f"http://127.0.0.1:{node.http_port}/" for node in self.nodes if node.running]

    @contextmanager
    def _lock(self) -> Iterator[None]:
        """Creates and checks the directory, and excludes other calls of `up` and `down`."""
        descriptor = os.open(private_directory(self._path, create=True), os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)

    def _new_nodes(self, count: int, first_port: int | None) -> list[BackgroundNode]:
        if (self.directory / "identity").is_file():
            raise ValueError(
                f"{self.directory} is the data directory of one node, which a new cluster would "
                "ignore. Run kvstore --data-dir on it, or restore with --dir instead of --data-dir"
            )
        first = DEFAULT_PORT if first_port is None else first_port
        nodes = [
            BackgroundNode(self.directory, n + 1, first + n if first else 0) for n in range(count)
        ]
        unused = set(self.directory.glob("node-*[0-9]")) - {node.data_dir for node in nodes}
        if names := sorted(path.name for path in unused if path.is_dir()):
            raise ValueError(
                f"{self.directory} holds the data of {', '.join(names)}, which a cluster of "
                f"{count} would ignore. Increase --nodes, or use another --dir"
            )
        return nodes

    def _check_size_and_ports(
        self, nodes: Sequence[BackgroundNode], count: int | None, first_port: int | None
    ) -> None:
        if (count and count != len(nodes)) or (first_port and first_port != nodes[0].port):
            raise ValueError(
                f"{self.directory} holds a cluster of {len(nodes)}, with first port "
                f"{nodes[0].port}. Its size and ports are fixed. For a new cluster, use another "
                "--dir and --port"
            )

    def _start(
        self, nodes: dict[int, BackgroundNode], settings: Settings, timeout: float
    ) -> list[int]:
        stopped = [node for node in nodes.values() if not (node.running or node.was_removed)]
        state_file = self.directory / STATE_FILE
        files = [state_file, *(path for node in stopped for path in (node.data_dir, node.log))]
        for path in files:
            check_private(path)
        new_files = [path for path in files if not path.exists()]
        started: list[NodeProcess] = []
        with ExitStack() as reservations:
            for node in stopped:
                port = _reserve(node.port, reservations)
                usual = port + HTTP_PORT_OFFSET
                http_port = reserve_port(reservations, usual=usual, previous=node.http_port)
                nodes[node.id] = replace(node, port=port, http_port=http_port)
            try:
                # With the size and ports saved first, an interrupted start can be repeated.
                write_state(self.directory, nodes.values(), settings)
                for node in stopped:
                    with signals_deferred():
                        started.append(self._launch(nodes[node.id], nodes, settings))
                self._wait_for_leader(started, timeout)
            except (NodeFailed, OSError) as error:
                is_new = state_file in new_files
                result = _roll_back(started, new_files) if is_new else self._describe_running()
                raise NodeFailed(f"{error}\n{result}") from error
            except KeyboardInterrupt as interrupt:
                interrupt.add_note(self._describe_running())
                raise
        return [node.id for node in stopped]

    def _launch(
        self, node: BackgroundNode, nodes: dict[int, BackgroundNode], settings: Settings
    ) -> NodeProcess:
        """Starts a node, and records its process in `nodes` and in the state file."""
        spec = plan_node(
            node.id,
            program=find_binary(node.PROGRAM),
            directory=self.directory,
            port=node.port,
            peers={peer.id: parse_address(peer.address) for peer in nodes.values() if peer != node},
            flags={
                "follower-mode": settings.follower_mode,
                **({"cluster-enabled": True} if settings.cluster_enabled else {}),
                "priority": settings.priority[node.id - 1],
                "log-format": "json",
                "http-port": node.http_port,
            },
        )
        with suppress(OSError):  # The node reports a directory that it cannot use.
            (spec.data_dir / NEEDS_PASSWORD).unlink()  # `up` never has a password.
        node.log.touch(mode=0o600)
        process = NodeProcess(spec)
        try:
            nodes[node.id] = replace(node, pid=process.pid, started=start_time(process.pid) or 0)
            write_state(self.directory, nodes.values(), settings)
        except BaseException:
            process.kill()  # `down` could not find it.
            raise
        return process

    def _statuses(self) -> dict[int, NodeStatus]:
        return {node.id: status for node in self.nodes if (status := self.status(node))}

    def _wait_for_leader(self, started: Sequence[NodeProcess], timeout: float) -> None:
        for _ in poll(timeout):
            for process in started:
                if not process.running:
                    reason = process.last_message().replace("--data-dir", "--dir")
                    reason = reason or f"exit code {process.exit_code}"
                    raise NodeFailed(f"node {process.spec.id} did not start: {reason}")
            statuses = self._statuses()
            has_leader = any(status.is_leader for status in statuses.values())
            # A node that does not respond yet may still fail, even if the others have a leader.
            if has_leader and all(process.spec.id in statuses for process in started):
                return
        if not has_leader:
            reasons = sorted({status.message for status in statuses.values() if status.message})
            lines = [f"no leader within {timeout:g} s", *reasons, self._describe_running()]
            raise Timeout("\n".join(lines))

    def _describe_running(self) -> str:
        if running := [node.id for node in self.nodes if node.running]:
            return f"Still running: {wording.nodes(running)}. Stop the cluster with kvcluster down"
        return "No node is running"


def _reserve(port: int, reservations: ExitStack) -> int:
    """Keeps other programs from taking a port (0 for any) before its node listens."""
    try:
        reserved = ReservedPort(port)
    except OSError as error:
        raise NodeFailed(
            f"port {port} cannot be used ({error.strerror}). Stop the program that listens on it, "
            "or use another --dir and --port"
        ) from error
    reservations.callback(reserved.release)
    return reserved.number


def _roll_back(started: Sequence[NodeProcess], new_files: Sequence[Path]) -> str:
    """Undoes the failed first start of a cluster, and describes the result."""
    for process in started:
        process.kill()
    if any(event.name == "formed" for process in started for event in read_log(process.spec.log)):
        return "No node is running. The data was kept"  # It may include acknowledged writes.
    for path in new_files:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    return "No node is running. Use another --dir, or the --nodes that the data was created with"
