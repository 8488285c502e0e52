"""The processes, files, ports and links of a local cluster."""

from __future__ import annotations

import secrets
import shutil
import tempfile
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from kvcluster.client.directory import Address
from kvcluster.errors import NodeFailed
from kvcluster.native.binaries import find_binary
from kvcluster.process.node import NodeProcess, NodeSpec, plan_node
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.disk_faults import LIBRARY, DiskFaults
from kvcluster.testing.guard import Guard
from kvcluster.testing.link_proxy import LinkProxy
from kvcluster.testing.local_proxy import LocalProxy
from kvcluster.testing.namespaces import NamespaceNetwork
from kvcluster.testing.node_table import NodeTable

if TYPE_CHECKING:
    from kvcluster.certificates import Authority, Certificate


class LocalNodes:
    """Owns what a cluster takes from the machine, between `prepare` and `release`.

    It enters addresses and processes in `nodes`, and a password or CA in `client_options`.
    `LocalCluster` documents the other arguments.
    """

    def __init__(
        self,
        nodes: NodeTable[NodeProcess],
        client_options: dict[str, Any],
        *,
        program: Path,
        flags: Mapping[str, str | int],
        node_flags: Mapping[int, Mapping[str, str | int]],
        directory: Path | None,
        faults: bool,
        network: str,
        tls: bool,
        seed: int,
    ) -> None:
        self.directory = Path()
        self.specs: dict[int, NodeSpec] = {}
        self.links: LinkProxy | NamespaceNetwork | None = None
        self.disks: dict[int, DiskFaults] = {}
        self.disk_faults_error = "start the cluster with faults=True"
        self.proxies: list[LocalProxy] = []
        self.tls_files: tuple[Authority, Certificate] | None = None
        self.http_ports: dict[int, ReservedPort] = {}
        self._nodes, self._client_options = nodes, client_options
        self._program, self._flags, self._node_flags = program, dict(flags), node_flags
        if str(directory).startswith("~"):
            raise ValueError(f"the directory '{directory}' starts with ~. Write the absolute path")
        self._requested_directory = directory
        self._faults, self._network, self._tls, self._seed = faults, network, tls, seed
        self._guard: Guard | None = None
        self._ports: dict[int, ReservedPort] = {}
        self._peer_ports: dict[int, ReservedPort] = {}  # Behind the link proxy.
        self._peer_addresses: dict[int, Address] = {}

    def prepare(self) -> None:
        """Creates the directory, links, secrets and disks, and plans the first nodes."""
        self._guard = Guard()
        if self._requested_directory is None:
            self.directory = Path(tempfile.mkdtemp(prefix="kvcluster-"))
            self._guard.remove(self.directory)
        else:
            self.directory = self._requested_directory.resolve()
            self.directory.mkdir(parents=True, exist_ok=True)
        if self._network == "namespaces":
            self.links = NamespaceNetwork(self._nodes.ids, self._guard)
            self._make_password()
        elif self._faults:
            self.links = LinkProxy(seed=self._seed)
            self._guard.watch(self.links.pid)
        given = set(self._flags).union(*self._node_flags.values())
        if given & {"requirepass-file", "tls-ca-file"} and "peer-secret-file" not in given:
            secret = self._write_secret("peer-secret", secrets.token_hex(32))
            self._flags["peer-secret-file"] = secret
        self._reserve_ports(self._nodes.ids)
        if self._tls:
            self._prepare_tls()
        for node in self._nodes.ids:
            peers = {
                other: self._peer_addresses[other] for other in self._nodes.ids if other != node
            }
            self._plan(node, self._node_flags.get(node, {}), peers)

    def plan_joining(self, node: int, replaces: int | None, running: list[int]) -> None:
        if isinstance(self.links, NamespaceNetwork):
            raise ValueError("cannot add a node to a cluster with network='namespaces'")
        members = [
            f"{host}:{port}" for host, port in map(self._peer_addresses.__getitem__, running)
        ]
        self._reserve_ports([node])
        flags = {"join": ",".join(members)}
        self._plan(node, flags if replaces is None else {**flags, "replaces": replaces})

    def launch(self, node: int, *, primary: bool) -> None:
        spec = self.specs[node]
        if primary:
            spec = replace(spec, flags={**spec.flags, "primary": True})
        disk = self.disks.get(node)
        pending = disk.pending_exit_codes if disk is not None else set()
        pid = 0
        self._announce_pid(node, None)
        try:
            process = NodeProcess(spec, environment=disk.environment if disk else None)
            process.expected_codes |= pending
            self._nodes.processes[node] = process
            pid = process.pid
        finally:
            self._announce_pid(node, pid)
        if disk is not None:
            disk.on_fatal_fault = process.expect_exit
        if self._guard is not None:
            self._guard.watch(process.pid)

    def launch_proxy(self, url_of: Callable[[Address], str]) -> LocalProxy:
        if self._guard is None:
            raise ValueError("the cluster is not running: call proxy() between start() and close()")
        program = self._program.with_name("kv_proxy")  # An older release has none.
        tls_flags = {}
        if self.tls_files is not None:
            authority = self.tls_files[0]
            own = authority.issue(f"proxy-{len(self.proxies) + 1}")
            files = {"cert": own.file, "key": own.key, "ca": authority.file}
            tls_flags = {f"tls-{name}-file": str(file) for name, file in files.items()}
        proxy = LocalProxy(
            program if program.is_file() else find_binary("kv_proxy"),
            [self.specs[node] for node in self._nodes.ids],
            self.directory / f"proxy-{len(self.proxies) + 1}.log",
            url_of,
            self._client_options,
            tls_flags,
        )
        self.proxies.append(proxy)
        self._guard.watch(proxy.pid)
        return proxy

    def after_exit(self, node: int) -> None:
        if self._guard is not None:
            self._guard.forget(self._nodes.processes[node].pid)

    def copy_logs(self, destination: Path) -> None:
        destination.mkdir(parents=True, exist_ok=True)
        for log in (*self.directory.glob("node-*.log"), *self.directory.glob("proxy-*.log")):
            shutil.copy(log, destination / log.name)

    def release(self, keep_logs: Path | None) -> None:
        """Requires: the nodes have exited."""
        while self.proxies:
            self.proxies.pop().close()
        if self.links is not None:
            self.links.close()
            self.links = None
        for disk in self.disks.values():
            disk.close()
        self.disks.clear()
        for port in (*self._ports.values(), *self._peer_ports.values(), *self.http_ports.values()):
            port.release()
        if self._guard is not None:
            try:
                if keep_logs is not None:
                    self.copy_logs(keep_logs)
            finally:
                self._guard.close()  # Removes the temporary directory
                self._guard = None

    def _reserve_ports(self, ids: Iterable[int]) -> None:
        for node in ids:
            self._ports[node] = ReservedPort()
            self.http_ports[node] = ReservedPort()
            self._peer_addresses[node] = (self._host(node), self._ports[node].number)
            if isinstance(self.links, LinkProxy):
                self._peer_ports[node] = ReservedPort()
                port = self.links.add(node, self._peer_ports[node].number)
                self._peer_addresses[node] = (self._host(node), port)

    def _host(self, node: int) -> str:
        return self.links.host(node) if isinstance(self.links, NamespaceNetwork) else "127.0.0.1"

    def _plan(
        self,
        node: int,
        flags: Mapping[str, str | int],
        peers: Mapping[int, Address] = MappingProxyType({}),
    ) -> None:
        if node in self._peer_ports:
            ports = (self._peer_ports[node].number, self._peer_addresses[node][1])
            flags = {"peer-port": ports[0], "advertise-peer-port": ports[1], **flags}
        namespaces = self.links if isinstance(self.links, NamespaceNetwork) else None
        self.specs[node] = plan_node(
            node,
            program=self._program,
            directory=self.directory,
            port=self._ports[node].number,
            peers=peers,
            host=self._host(node),
            prefix=namespaces.prefix(node) if namespaces is not None else (),
            flags={"http-port": self.http_ports[node].number, **self._flags, **flags},
        )
        self._nodes.addresses[node] = self.specs[node].address
        self._prepare_disk(node)

    def _prepare_tls(self) -> None:
        from kvcluster.certificates import Authority  # cryptography is slow to import.

        authority = Authority(self.directory / "tls")
        hosts = {"localhost", "127.0.0.1", *map(self._host, self._nodes.ids)}
        certificate = authority.issue("node", hosts=sorted(hosts))
        self._flags["tls-cert-file"] = str(certificate.file)
        self._flags["tls-key-file"] = str(certificate.key)
        self._client_options |= authority.client_options()
        self.tls_files = (authority, certificate)

    def _make_password(self) -> None:
        """Sets the password that nodes require on non-loopback addresses."""
        if self._client_options.get("password") is None:
            password = self._client_options["password"] = secrets.token_hex(16)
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
        data = self.specs[node].data_dir
        data.mkdir(parents=True, exist_ok=True, mode=0o700)
        try:
            self.disks[node] = DiskFaults(
                data,
                self.directory / f"node-{node}.disk",
                library=library if library.is_file() else None,
            )
        except NodeFailed as error:
            self.disk_faults_error = str(error)

    def _announce_pid(self, node: int, pid: int | None) -> None:
        if isinstance(self.links, LinkProxy):
            self.links.set_pid(node, pid)
