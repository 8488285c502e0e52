"""An embedded node: the code of `kvstore`, running on its own threads in this process.

>>> with Node(1, data_dir=directory) as node, Client([node.address]) as client:  # doctest: +SKIP
...     client.set("greeting", "hello")

One process can run several nodes. A forked child cannot use its parent's nodes.
"""

from __future__ import annotations

import json
import os
import threading
import weakref
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Literal, Self

from kvcluster import _core
from kvcluster._core.node import (
    ClientLimits,
    FollowerMode,
    LogFormat,
    NodeOptions,
    PeerAddress,
    TlsAuthClients,
    TlsUse,
)
from kvcluster._core.state import Limits
from kvcluster.client import replies
from kvcluster.client.replies import Checksums, NodeStatus, StateHash
from kvcluster.errors import NodeFailed, Unavailable
from kvcluster.text.secret_text import parse_secrets

_US_PER_MS = 1000
_DEFAULTS = NodeOptions(1, "")
_WAIT_STEP_MS = 100  # Lets a waiting main thread handle Ctrl-C.


@dataclass(frozen=True, slots=True)
class StorageSizes:
    """Memory and disk sizes of a node, in bytes.

    Attributes:
        memory_bytes: Budget for all buffers and caches.
        wal_segment_bytes: Size of one write-ahead log file.
        memtable_bytes: Memtable size that triggers a checkpoint. 0 derives it from the budget.
        wal_checkpoint_bytes: Log growth that triggers a checkpoint. 0 derives it from the budget.
        snapshot_chunk_bytes: Snapshot data per message.
        retained_log_bytes: Checkpointed log kept on disk for lagging followers.
        max_data_bytes: Data quota. 0 means unlimited.
        min_free_disk_bytes: Space reserved for the log, beyond checkpoints and compaction.
    """

    memory_bytes: int = _DEFAULTS.memory_bytes
    wal_segment_bytes: int = _DEFAULTS.wal_segment_bytes
    memtable_bytes: int = _DEFAULTS.memtable_bytes
    wal_checkpoint_bytes: int = _DEFAULTS.wal_checkpoint_bytes
    snapshot_chunk_bytes: int = _DEFAULTS.snapshot_chunk_bytes
    retained_log_bytes: int = _DEFAULTS.retained_log_bytes
    max_data_bytes: int = _DEFAULTS.max_data_bytes
    min_free_disk_bytes: int = _DEFAULTS.min_free_disk_bytes


def _stop_if_owner(native: _core.node.Node, owner_pid: int) -> None:
    # A forked child does not inherit the node's threads.
    if os.getpid() == owner_pid:
        native.stop_now()


class Node:
    """A cluster node. As a context manager it starts and stops. It can be restarted.

    Methods and properties that need a running node raise `Unavailable` if it is stopped, and
    `NodeFailed` if it has failed.

    Args:
        id: Node ID, at least 1.
        data_dir: Data directory. It is created if missing and locked while the node runs.
        host: Listen address. A non-loopback address requires `password` and `peer_secret`.
        advertise: Host name or address announced to peers and clients. Defaults to `host`.
        port: Client port. 0 lets the kernel choose at each start. None leaves only `unixsocket`.
        unixsocket: Path of a Unix socket for clients. The umask decides its permissions.
        peer_port: Separate port for peers. Defaults to `port`.
        http_port: Port for /metrics, /healthz, /readyz and /status. None disables HTTP.
        peers: Peer addresses of the initial members, by ID. The entry for this node is ignored, so
            all nodes can use one mapping.
        bootstrap: Form the cluster with a majority if the others do not respond within 3 s.
        join: `host:port,...` of a cluster to join from an empty directory, or `later` to wait
            for `KV.MEMBER JOIN`.
        replaces: Member to remove once this node has caught up.
        follower_mode: How a follower handles commands that need the leader.
        cluster_enabled: Accept Redis Cluster clients too.
        password: Password of the default user.
        peer_secret: Random secret of at least 32 characters, shared by all nodes. During a
            rotation, the node also accepts the secret of a second line `also:SECRET`.
        plain_peers: Also connect to and accept peers without a secret.
        tls_cert_file: Certificate that enables TLS for clients. Reloaded when it changes.
        tls_key_file: Private key of the certificate.
        tls_ca_file: CA for verifying client certificates.
        tls_auth_clients: Whether a client certificate is required.
        tls: Whether clients must use TLS.
        priority: Leader preference. The highest value wins.
        primary: Lead first when the whole cluster starts, but never preempt a leader.
        lease_reads: Serve reads under a leader lease. This is safe only with bounded clock drift,
            and must match on all nodes.
        election_timeout_ms: Minimum and maximum election timeout.
        heartbeat_ms: Heartbeat interval.
        request_timeout_ms: Maximum wait for a write to commit.
        leader_wait_ms: How long a Redis client waits for a leader. kvcluster's own clients wait
            for at most twice the maximum election timeout.
        min_watchdog_time_ms: Minimum processor time after which the node logs a stuck request.
        seed: Seed for election timeouts. Random by default.
        limits: Per-command limits.
        client_limits: Per-client limits.
        storage: Memory and disk sizes.
        log_level: trace, debug, info, warn, error, critical or off.
        log_json: Log JSON instead of text.
        log_file: Log destination. Defaults to standard error.
    """

    def __init__(
        self,
        id: int,
        *,
        data_dir: Path | str,
        host: str = "127.0.0.1",
        advertise: str | None = None,
        port: int | None = 0,
        unixsocket: Path | str | None = None,
        peer_port: int | None = None,
        http_port: int | None = None,
        peers: Mapping[int, tuple[str, int]] = MappingProxyType({}),
        bootstrap: bool = False,
        join: str = "",
        replaces: int | None = None,
        follower_mode: Literal["proxy", "reject"] = "proxy",
        cluster_enabled: bool = False,
        password: str | None = None,
        peer_secret: str | None = None,
        plain_peers: bool = False,
        tls_cert_file: Path | str | None = None,
        tls_key_file: Path | str | None = None,
        tls_ca_file: Path | str | None = None,
        tls_auth_clients: Literal["yes", "optional", "no"] = "yes",
        tls: Literal["required", "optional"] = "required",
        priority: int = 0,
        primary: bool = False,
        lease_reads: bool = False,
        election_timeout_ms: tuple[int, int] = (150, 300),
        heartbeat_ms: int = 50,
        request_timeout_ms: int = 10_000,
        leader_wait_ms: int = 10_000,
        min_watchdog_time_ms: int = 30_000,
        seed: int | None = None,
        limits: Limits | None = None,
        client_limits: ClientLimits | None = None,
        storage: StorageSizes | None = None,
        log_level: str = "warn",
        log_json: bool = False,
        log_file: Path | str | None = None,
    ) -> None:
        min_ms, max_ms = election_timeout_ms
        others = sorted(peers.keys() - {id})
        self._options = NodeOptions(
            id,
            str(data_dir),
            host=host,
            advertise=advertise or "",
            port=port or 0,
            no_plain_port=port is None,
            unixsocket=str(unixsocket or ""),
            peer_port=peer_port,
            http_port=http_port,
            peers=tuple(PeerAddress(peer, *peers[peer]) for peer in others),
            bootstrap=bootstrap,
            join=join,
            replaces=replaces or 0,
            follower_mode=FollowerMode[follower_mode.upper()],
            cluster_enabled=cluster_enabled,
            password=_secrets("password", password or ""),
            peer_secret=_secrets("peer_secret", peer_secret or ""),
            plain_peers=plain_peers,
            tls_cert_file=str(tls_cert_file or ""),
            tls_key_file=str(tls_key_file or ""),
            tls_ca_file=str(tls_ca_file or ""),
            tls_auth_clients=TlsAuthClients[tls_auth_clients.upper()],
            tls=TlsUse[tls.upper()],
            client_limits=client_limits or ClientLimits(),
            limits=limits or Limits(),
            request_timeout_us=request_timeout_ms * _US_PER_MS,
            leader_wait_us=leader_wait_ms * _US_PER_MS,
            min_watchdog_time_us=min_watchdog_time_ms * _US_PER_MS,
            priority=priority,
            primary=primary,
            lease_reads=lease_reads,
            election_timeout_us=(min_ms * _US_PER_MS, max_ms * _US_PER_MS),
            heartbeat_us=heartbeat_ms * _US_PER_MS,
            seed=seed or 0,
            log_level=log_level,
            log_format=LogFormat.JSON if log_json else LogFormat.TEXT,
            log_file=str(log_file or ""),
            **asdict(storage or StorageSizes()),
        )
        self._lock = threading.Lock()  # Serializes start and stop.
        self._native: _core.node.Node | None = None
        self._last_failure: str | None = None  # The failure of the previous run.

    def start(self) -> Self:
        """Recovers the data directory and starts listening. Does not wait for a leader.

        Raises:
            RuntimeError: The node is already started.
            ValueError: The options are invalid.
            StorageError: The directory is inaccessible, too new or owned by another node.
            Corruption: The data is corrupt.
            Unavailable: The directory or a port is in use.
        """
        with self._lock:
            if self._native is not None:
                raise RuntimeError("the node is already started: stop it first")
            self._last_failure = None
            self._native = native = _core.node.Node(self._options)
            # Threads must not outlive the interpreter.
            self._finalizer = weakref.finalize(self, _stop_if_owner, native, os.getpid())
        return self

    def stop(self) -> None:
        """Shuts down gracefully, after up to 1 s for a leadership transfer. Idempotent.

        Raises:
            NodeFailed: The node had already failed.
        """
        self._shut_down(_core.node.Node.stop)

    def kill(self) -> None:
        """Stops immediately, without replying to clients. Acknowledged writes are durable."""
        self._shut_down(_core.node.Node.stop_now)

    def wait(self, *, timeout_ms: int | None = None) -> bool:
        """Waits until the node is not running. Returns False on timeout.

        Raises:
            NodeFailed: The node failed.
        """
        native = self._native
        if native is None:
            self._raise_if_failed()
            return True
        while True:
            step_ms = _WAIT_STEP_MS if timeout_ms is None else min(_WAIT_STEP_MS, timeout_ms)
            if native.wait_for(step_ms):
                self._raise_if_failed()
                return True
            if timeout_ms is not None and (timeout_ms := timeout_ms - step_ms) <= 0:
                return False

    def transfer_leadership(self, *, to: int | None = None) -> None:
        """Transfers leadership to `to` or the best follower. Does nothing on a follower."""
        self._require_running().transfer_leadership(to or 0)

    def status(self) -> NodeStatus:
        """Returns the node's role, term and other status, like `KV.STATUS`."""
        return replies.node_status(json.loads(self._require_running().status_json()))

    def hash(self) -> Checksums:
        """Returns the node's checksums, like `KV.HASH`. The call is cheap enough to poll."""
        return replies.checksums(self.status().fields["state"])

    def full_hash(self) -> StateHash:
        """Returns the state hash, like `KV.HASH FULL`. The node blocks while it reads all its data.

        Raises:
            Unavailable: The node has not formed or joined a cluster yet.
        """
        return replies.state_hash(self._require_running().full_hash())

    def why(self) -> str:
        """Explains why there is no leader or why writes are waiting."""
        return self._require_running().why()

    @property
    def id(self) -> int:
        """The node ID."""
        return self._options.id

    @property
    def data_dir(self) -> Path:
        """The data directory."""
        return Path(self._options.data_dir)

    @property
    def running(self) -> bool:
        """Whether the node is running."""
        native = self._native
        return native is not None and native.running

    @property
    def failed(self) -> NodeFailed | None:
        """The error that stopped the node, if any."""
        native = self._native
        reason = self._last_failure if native is None else native.failed
        return NodeFailed(f"node {self.id}: {reason}") if reason is not None else None

    @property
    def port(self) -> int:
        """The client port of the running node."""
        return self._require_running().client_port

    @property
    def peer_port(self) -> int:
        """The peer port of the running node."""
        return self._require_running().peer_port

    @property
    def http_port(self) -> int | None:
        """The HTTP port of the running node, or None if HTTP is disabled."""
        return self._require_running().http_port or None

    @property
    def address(self) -> str:
        """The client address of the running node, as `host:port` or its Unix socket."""
        if self._options.no_plain_port:
            return self._options.unixsocket
        return f"{self._options.advertise or self._options.host}:{self.port}"

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, kind: object, value: BaseException | None, traceback: object) -> None:
        try:
            self.stop()
        except NodeFailed:
            if value is None:
                raise

    def __repr__(self) -> str:
        state = "failed" if self.failed else "running" if self.running else "stopped"
        return f"<Node {self.id} {state} {self._options.data_dir}>"

    def _require_running(self) -> _core.node.Node:
        self._raise_if_failed()
        native = self._native
        if native is None:
            raise Unavailable(f"node {self.id} is not running")
        return native

    def _raise_if_failed(self) -> None:
        if (failure := self.failed) is not None:
            raise failure

    def _shut_down(self, stop: Callable[[_core.node.Node], None]) -> None:
        with self._lock:
            native = self._native
            if native is None:
                return
            stop(native)
            self._finalizer.detach()
            self._last_failure = native.failed
            self._native = None
        self._raise_if_failed()


__all__ = ["ClientLimits", "Limits", "Node", "StorageSizes"]


def _secrets(name: str, text: str) -> str:
    """The node accepts each line of the result, so several lines follow the rules of a file."""
    try:
        return "\n".join(parse_secrets(text)) if "\n" in text else text
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None
