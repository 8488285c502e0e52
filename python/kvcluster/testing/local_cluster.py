"""A cluster of real `kvstore` processes on this machine."""

from __future__ import annotations

import atexit
import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal
from urllib.parse import quote

from kvcluster.asyncio import Client as AsyncClient
from kvcluster.client.directory import Address
from kvcluster.client.sync import Client
from kvcluster.errors import NodeFailed
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import NodeProcess, NodeSpec, require_owner
from kvcluster.process.timeline import Event, read_log, summary_text, timeline_text
from kvcluster.testing import clock
from kvcluster.testing.client_proxy import ClientProxy
from kvcluster.testing.cluster import Cluster
from kvcluster.testing.disk_faults import DiskFaults
from kvcluster.testing.link_proxy import LinkProxy
from kvcluster.testing.local_nodes import LocalNodes
from kvcluster.testing.local_proxy import LocalProxy
from kvcluster.testing.local_url import NOT_RUNNING, ClientProxies
from kvcluster.testing.node_table import NodeTable
from kvcluster.testing.routed_connections import route_connections
from kvcluster.testing.waiting import WAIT_SECONDS

if TYPE_CHECKING:
    from kvcluster.certificates import Authority

# The pytest plugin checks these clusters after each test, and adds their timelines to a failure.
open_clusters: list[LocalCluster] = []


class LocalCluster(Cluster):
    """Runs a cluster and injects process, network and disk faults.

    >>> with LocalCluster(nodes=3) as cluster, cluster.client() as client:  # doctest: +SKIP
    ...     client.set("k", "v")
    ...     cluster.kill(cluster.wait_for_leader())
    ...     client.get("k")
    True
    b'v'

    A node that crashes or fails by itself makes the waits, `assert_hashes_equal` and the end of the
    cluster raise `NodeFailed`. A test that expects such an exit calls `wait_for_exit`.

    The nodes survive Ctrl-C. They and their temporary files are cleaned up even if this process is
    killed. Only the methods that create clients are thread-safe. Timeouts are in seconds.

    Args:
        nodes: Number of nodes. Their IDs start at 1.
        directory: Directory for data and logs, kept after `close`. Defaults to a temporary one.
        keep_logs: Directory that receives a copy of the logs on `close`.
        faults: Enable network and disk fault injection. Disable it for benchmarks.
        network: `proxy` routes peer traffic through a proxy process. `namespaces` cuts links in
            the kernel. It requires root and `ip`, sets a password, and cannot degrade links.
        tls: Require TLS from clients. The attribute `authority` is the CA.
        seed: Random seed for link faults.
        follower_mode: `proxy` or `reject`.
        election_timeout_ms: Minimum and maximum election timeout.
        heartbeat_ms: Heartbeat interval.
        options: Extra flags for all nodes, such as `{"log-level": "debug", "lease-reads": True}`.
        node_options: Extra flags by node ID.
        backup: Local backup file to restore before the first start.
        bin_dir: Directory that contains `kvstore`. By default, `find_binary` locates it.
    """

    def __init__(
        self,
        nodes: int = 3,
        *,
        directory: str | Path | None = None,
        keep_logs: str | Path | None = None,
        faults: bool = True,
        network: Literal["proxy", "namespaces"] = "proxy",
        tls: bool = False,
        seed: int = 0,
        follower_mode: str = "proxy",
        election_timeout_ms: tuple[int, int] = (150, 300),
        heartbeat_ms: int = 50,
        options: Mapping[str, str | int] | None = None,
        node_options: Mapping[int, Mapping[str, str | int]] | None = None,
        backup: str | Path | None = None,
        bin_dir: str | Path | None = None,
    ) -> None:
        if nodes < 1:
            raise ValueError("a cluster needs at least one node")
        super().__init__(range(1, nodes + 1))
        self._nodes: NodeTable[NodeProcess]
        self._use_password(options or {})
        flags: dict[str, str | int] = {
            "follower-mode": follower_mode,
            "election-timeout-ms": f"{election_timeout_ms[0]}-{election_timeout_ms[1]}",
            "heartbeat-ms": heartbeat_ms,
            "log-format": "json",
            **(options or {}),
        }
        self._local = LocalNodes(
            self._nodes,
            self.client_options,
            program=Path(bin_dir) / "kvstore" if bin_dir is not None else find_binary("kvstore"),
            flags=flags,
            node_flags=node_options or {},
            directory=Path(directory) if directory is not None else None,
            faults=faults,
            network=network,
            tls=tls,
            seed=seed,
        )
        self.tls = tls
        self.authority: Authority
        self._disks = self._local.disks
        self._url: ClientProxy | None = None
        self._client_proxies = ClientProxies(self._command_faults)
        self._backup = backup
        self._keep_logs = Path(keep_logs) if keep_logs is not None else None
        self._owner_pid = os.getpid()
        self._started = False

    def start(
        self, *, timeout: float = WAIT_SECONDS, on_failure: Callable[[], object] = lambda: None
    ) -> LocalCluster:
        """Starts all nodes and waits for a leader. That is usually node 1.

        Args:
            on_failure: Called if startup fails, before the logs are removed.

        Raises:
            NodeFailed: A node exited. The message includes the end of its log.
            Timeout: No leader was elected in time.
        """
        if self._started:
            raise ValueError("the cluster is already started: use restart() to restart a node")
        self._owner_pid = os.getpid()
        self._check_caller()
        self._started = True
        atexit.register(self.close)
        open_clusters.append(self)
        try:
            self._prepare()
            # A primary does not wait for an election timeout.
            has_preference = any(
                {"primary", "priority"} & spec.flags.keys() for spec in self._local.specs.values()
            )
            for node in self.ids:
                self._launch(node, primary=node == 1 and not has_preference)
            self.wait_for_leader(timeout=timeout)
        except BaseException:
            try:
                on_failure()
            finally:
                self.close()
            raise
        return self

    def close(self) -> None:
        """Kills all nodes and removes temporary files. Idempotent. A no-op in a forked child.

        Raises:
            NodeFailed: A node had exited unexpectedly. If another exception is being handled, that
                exception gets a note instead.
        """
        self._close(sys.exception())

    def __enter__(self) -> LocalCluster:
        return self.start()

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._close(error)

    @property
    def directory(self) -> Path:
        """The location of the data directories and logs."""
        return self._local.directory

    @property
    def url(self) -> str:
        """A Redis URL that survives the loss of any node. It includes the password and the CA.

        A new connection goes to the leader, or to any node if there is no majority. It closes when
        its node exits, is paused or is partitioned from the majority.
        """
        return self._url_of(("127.0.0.1", self._client_proxy().port))

    def client(self, **options: Any) -> Client:
        """Returns a new `kvcluster.Client` with the given options. The caller closes it."""
        client = super().client(**options)
        route_connections(client.connection_pool, self._client_proxies.route)
        return client

    def async_client(self, **options: Any) -> AsyncClient:
        """Returns a new `kvcluster.asyncio.Client` with the given options. The caller closes it."""
        client = super().async_client(**options)
        route_connections(client.connection_pool, self._client_proxies.route)
        return client

    def pid(self, node: int) -> int:
        """Returns the ID of the node's most recent process."""
        return self._nodes.processes[self._spec(node).id].pid

    def log(self, node: int) -> Path:
        """Returns the node's log file. Restarts append to it."""
        return self._spec(node).log

    def data_dir(self, node: int) -> Path:
        """Returns the node's data directory."""
        return self._spec(node).data_dir

    def arrivals(self, source: int, target: int) -> list[float]:
        """Returns the `time.monotonic()` of the last 1000 deliveries. Requires the proxy."""
        links = self._peer_links()
        if not isinstance(links, LinkProxy):
            raise ValueError("arrival times require network='proxy'")
        return links.arrivals(source, target)

    def shorten_writes(self, node: int, *, every: int = 1, file: str = "*") -> None:
        """Turns one in `every` writes into a short write of half its length."""
        self.disk(node).shorten(file=file, every=every, times=None)
        self._record(node, "short_writes", f"1 in {every} writes of node {node} is short")

    def disk(self, node: int) -> DiskFaults:
        """Returns the node's disk fault injector, for finer control than the other methods give."""
        return self._disk(node)

    def restart(
        self,
        node: int,
        *,
        bin_dir: str | Path | None = None,
        options: Mapping[str, str | int] | None = None,
    ) -> None:
        """Restarts the node on its data directory, killing it first if it is running.

        Args:
            bin_dir: Directory of the `kvstore` to use from now on, for example another release.
            options: Flags to add or override.
        """
        spec = self._spec(node)
        program = spec.program if bin_dir is None else Path(bin_dir) / "kvstore"
        self._local.specs[node] = replace(
            spec, program=program, flags={**spec.flags, **(options or {})}
        )
        super().restart(node)

    def save_artifacts(self, destination: str | Path) -> None:
        """Saves the logs and the timeline to `destination`, unless `close` has removed the logs."""
        if not self.directory.exists():
            return
        self._local.copy_logs(Path(destination))
        events = self.timeline() if self._local.specs else []
        started_at = events[0].time if events else 0.0
        (Path(destination) / "timeline.txt").write_text(timeline_text(events, started_at))

    def _prepare(self) -> None:
        self._local.prepare()
        self._links = self._local.links
        if (tls_files := self._local.tls_files) is not None:
            self.authority, self._client_proxies.tls_files = tls_files[0], tls_files
        if self._backup is not None:
            from kvcluster.admin.migration.redis_files import NEEDS_PASSWORD
            from kvcluster.native.backup import restore  # Requires the native module.

            with Path(self._backup).open("rb") as file:
                restore(file.read, self.data_dir(1))
            (self.data_dir(1) / NEEDS_PASSWORD).unlink(missing_ok=True)  # As in `kvcluster up`.

    def _close(self, error: BaseException | None) -> None:
        atexit.unregister(self.close)
        if self not in open_clusters or os.getpid() != self._owner_pid:
            return
        open_clusters.remove(self)
        try:
            for process in self._nodes.processes.values():
                process.kill()
            if error is None:
                self._end_test()
            elif not isinstance(error, KeyboardInterrupt):
                self.attach_timeline(error)
        except NodeFailed as failure:
            self.attach_timeline(failure)
            raise
        finally:
            self._release()

    def _release(self) -> None:
        self._command_faults.clear()
        self._client_proxies.close()  # The proxy of `url` uses the queries.
        self._url = self._latest_proxy = self._links = None
        self._queries.close()
        self._local.release(self._keep_logs)

    def _spec(self, node: int) -> NodeSpec:
        self._nodes.address(node)
        return self._local.specs[node]

    def _disk(self, node: int) -> DiskFaults:
        self._check_caller()
        if node in self.ids and node not in self._local.disks:
            raise ValueError(f"disk faults are disabled: {self._local.disk_faults_error}")
        super()._disk(node)
        return self._local.disks[node]

    def _plan_joining(self, node: int, replaces: int | None) -> None:
        self._local.plan_joining(node, replaces, self.running)

    def _launch(self, node: int, *, primary: bool = False) -> None:
        self._local.launch(node, primary=primary)

    def _launch_proxy(self) -> LocalProxy:
        return self._local.launch_proxy(self._url_of)

    def _after_exit(self, node: int) -> None:
        self._local.after_exit(node)
        self._client_proxies.cut(self._nodes.addresses[node])  # A held reply is lost with its node.
        super()._after_exit(node)

    def _client_proxy(self) -> ClientProxy:
        if not self._nodes.processes:
            raise ValueError(NOT_RUNNING)
        if self._url is None:
            self._check_caller()
        self._url = self._client_proxies.for_url(self._choose_node)
        return self._url

    def _url_of(self, address: Address) -> str:
        location = "{}{}:{}".format(self._url_login(), *address)
        if self._local.tls_files is None:
            return f"redis://{location}"
        return f"rediss://{location}?ssl_ca_certs={quote(self.client_options['ssl_ca_certs'])}"

    def _check_caller(self) -> None:
        require_owner(self._owner_pid)
        if clock.is_virtual():
            raise RuntimeError(
                "a LocalCluster needs real time, but a simulated cluster is open. "
                "Use kv_cluster and kv_sim in separate tests"
            )

    def _logged_events(self) -> list[Event]:
        return [event for spec in self._local.specs.values() for event in read_log(spec.log)]

    def _report(self) -> tuple[str, str]:
        title = f"The timeline of the cluster in {self.directory}:\n"
        timeline = summary_text(self._actions.of_test(self.timeline())).rstrip()
        return title, "\n".join([timeline, *(proxy.report() for proxy in self._local.proxies)])
