"""A cluster of real `kvstore` processes on this machine."""

from __future__ import annotations

import atexit
import os
import secrets
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Literal

from kvcluster.client.directory import Address
from kvcluster.errors import NodeFailed
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import plan_node
from kvcluster.process.ports import ReservedPort
from kvcluster.process.timeline import timeline_text
from kvcluster.testing.disk_faults import LIBRARY, DiskFaults
from kvcluster.testing.guard import Guard
from kvcluster.testing.link_proxy import LinkProxy
from kvcluster.testing.local_nodes import LocalNodes
from kvcluster.testing.local_proxy import LocalProxy
from kvcluster.testing.namespaces import NamespaceNetwork
from kvcluster.testing.waiting import WAIT_SECONDS

# The pytest plugin checks these clusters after each test, and adds their timelines to a failure.
open_clusters: list[LocalCluster] = []


class LocalCluster(LocalNodes):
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
        self._use_password(options or {})
        self._program = Path(bin_dir) / "kvstore" if bin_dir is not None else find_binary("kvstore")
        self._flags: dict[str, str | int] = {
            "follower-mode": follower_mode,
            "election-timeout-ms": f"{election_timeout_ms[0]}-{election_timeout_ms[1]}",
            "heartbeat-ms": heartbeat_ms,
            "log-format": "json",
            **(options or {}),
        }
        self._node_flags = node_options or {}
        self._backup = backup
        self._keep_logs = Path(keep_logs) if keep_logs is not None else None
        self._requested_directory = Path(directory) if directory is not None else None
        self._faults = faults
        self._network = network
        self._seed = seed
        self.tls = tls
        self._ports: dict[int, ReservedPort] = {}
        self._peer_ports: dict[int, ReservedPort] = {}  # Behind the link proxy.
        self._http_ports: dict[int, ReservedPort] = {}
        self._peer_addresses: dict[int, Address] = {}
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
                {"primary", "priority"} & spec.flags.keys() for spec in self._specs.values()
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

    def _close(self, error: BaseException | None) -> None:
        atexit.unregister(self.close)
        if self not in open_clusters or os.getpid() != self._owner_pid:
            return
        open_clusters.remove(self)
        try:
            for process in self._processes.values():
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
        self._close_url()  # Its proxy uses the probes.
        self._latest_proxy = None
        while self._native_proxies:
            self._native_proxies.pop().close()
        for probe in self._probes.values():
            probe.close()
        if self._links is not None:
            self._links.close()
            self._links = None
        for disk in self._disks.values():
            disk.close()
        self._disks.clear()
        for port in (*self._ports.values(), *self._peer_ports.values(), *self._http_ports.values()):
            port.release()
        if self._guard is not None:
            try:
                if self._keep_logs is not None:
                    self._copy_logs(self._keep_logs)
            finally:
                self._guard.close()  # Removes the temporary directory
                self._guard = None

    def _plan_joining(self, node: int, replaces: int | None) -> None:
        if isinstance(self._links, NamespaceNetwork):
            raise ValueError("cannot add a node to a cluster with network='namespaces'")
        members = [
            f"{host}:{port}" for host, port in map(self._peer_addresses.__getitem__, self.running)
        ]
        self._reserve_ports([node])
        flags = {"join": ",".join(members)}
        self._plan(node, flags if replaces is None else {**flags, "replaces": replaces})

    def _launch_proxy(self) -> LocalProxy:
        if self._guard is None:
            raise ValueError("the cluster is not running: call proxy() between start() and close()")
        program = self._program.with_name("kv_proxy")  # An older release has none.
        tls_flags = {}
        if self._tls_files is not None:
            own = self.authority.issue(f"proxy-{len(self._native_proxies) + 1}")
            files = {"cert": own.file, "key": own.key, "ca": self.authority.file}
            tls_flags = {f"tls-{name}-file": str(file) for name, file in files.items()}
        proxy = LocalProxy(
            program if program.is_file() else find_binary("kv_proxy"),
            [self._specs[node] for node in self.ids],
            self.directory / f"proxy-{len(self._native_proxies) + 1}.log",
            self._url_of,
            self.client_options,
            tls_flags,
        )
        self._native_proxies.append(proxy)
        self._guard.watch(proxy.pid)
        return proxy

    def save_artifacts(self, destination: str | Path) -> None:
        """Saves the logs and the timeline to `destination`, unless `close` has removed the logs."""
        if not self.directory.exists():
            return
        self._copy_logs(Path(destination))
        events = self.timeline() if self._specs else []
        started_at = events[0].time if events else 0.0
        (Path(destination) / "timeline.txt").write_text(timeline_text(events, started_at))

    def _prepare(self) -> None:
        self._guard = Guard()
        if self._requested_directory is None:
            self.directory = Path(tempfile.mkdtemp(prefix="kvcluster-"))
            self._guard.remove(self.directory)
        else:
            self.directory = self._requested_directory.resolve()
            self.directory.mkdir(parents=True, exist_ok=True)
        if self._network == "namespaces":
            self._links = NamespaceNetwork(self.ids, self._guard)
            self._make_password()
        elif self._faults:
            self._links = LinkProxy(seed=self._seed)
            self._guard.watch(self._links.pid)
        given = set(self._flags).union(*self._node_flags.values())
        if given & {"requirepass-file", "tls-ca-file"} and "peer-secret-file" not in given:
            secret = self._write_secret("peer-secret", secrets.token_hex(32))
            self._flags["peer-secret-file"] = secret
        self._reserve_ports(self.ids)
        if self.tls:
            self._prepare_tls()
        for node in self.ids:
            peers = {other: self._peer_addresses[other] for other in self.ids if other != node}
            self._plan(node, self._node_flags.get(node, {}), peers)
        if self._backup is not None:
            from kvcluster.admin.migration.redis_files import NEEDS_PASSWORD
            from kvcluster.native.backup import restore  # Requires the native module.

            with Path(self._backup).open("rb") as file:
                restore(file.read, self.data_dir(1))
            (self.data_dir(1) / NEEDS_PASSWORD).unlink(missing_ok=True)  # As in `kvcluster up`.

    def _reserve_ports(self, ids: Iterable[int]) -> None:
        for node in ids:
            self._ports[node] = ReservedPort()
            self._http_ports[node] = ReservedPort()
            self._peer_addresses[node] = (self._host(node), self._ports[node].number)
            if isinstance(self._links, LinkProxy):
                self._peer_ports[node] = ReservedPort()
                port = self._links.add(node, self._peer_ports[node].number)
                self._peer_addresses[node] = (self._host(node), port)

    def _host(self, node: int) -> str:
        return self._links.host(node) if isinstance(self._links, NamespaceNetwork) else "127.0.0.1"

    def _plan(
        self,
        node: int,
        flags: Mapping[str, str | int],
        peers: Mapping[int, Address] = MappingProxyType({}),
    ) -> None:
        if node in self._peer_ports:
            ports = (self._peer_ports[node].number, self._peer_addresses[node][1])
            flags = {"peer-port": ports[0], "advertise-peer-port": ports[1], **flags}
        namespaces = self._links if isinstance(self._links, NamespaceNetwork) else None
        self._specs[node] = plan_node(
            node,
            program=self._program,
            directory=self.directory,
            port=self._ports[node].number,
            peers=peers,
            host=self._host(node),
            prefix=namespaces.prefix(node) if namespaces is not None else (),
            flags={"http-port": self._http_ports[node].number, **self._flags, **flags},
        )
        self._addresses[node] = self._specs[node].address
        self._prepare_disk(node)

    def _prepare_tls(self) -> None:
        from kvcluster.certificates import Authority  # cryptography is slow to import.

        self.authority = Authority(self.directory / "tls")
        hosts = {"localhost", "127.0.0.1", *map(self._host, self.ids)}
        certificate = self.authority.issue("node", hosts=sorted(hosts))
        self._flags["tls-cert-file"] = str(certificate.file)
        self._flags["tls-key-file"] = str(certificate.key)
        self.client_options |= self.authority.client_options()
        self._tls_files = (self.authority, certificate)

    def _make_password(self) -> None:
        """Sets the password that nodes require on non-loopback addresses."""
        if self.password is None:
            password = self.client_options["password"] = secrets.token_hex(16)
            self._flags["requirepass-file"] = self._write_secret("password", password)

    def _write_secret(self, name: str, secret: str) -> str:
        file = self.directory / name
        file.touch(mode=0o600)
        file.write_text(secret + "\n")
        return str(file)

    def _prepare_disk(self, node: int) -> None:
        if not self._faults:
            return
        library = self._program.with_name(LIBRARY)
        data = self._specs[node].data_dir
        data.mkdir(parents=True, exist_ok=True, mode=0o700)
        try:
            self._disks[node] = DiskFaults(
                data,
                self.directory / f"node-{node}.disk",
                library=library if library.is_file() else None,
            )
        except NodeFailed as error:
            self._disk_faults_error = str(error)

    def _copy_logs(self, destination: Path) -> None:
        destination.mkdir(parents=True, exist_ok=True)
        for log in (*self.directory.glob("node-*.log"), *self.directory.glob("proxy-*.log")):
            shutil.copy(log, destination / log.name)
