"""Decides where the shell sends a command.

Most commands go through a `Client`, which follows the leader and applies writes exactly once.
Blocking commands and those with connection state (MULTI, WATCH, READONLY) use one pinned connection
and are never retried. So do all commands while the shell is bound to one node, which the user
selects with `--port` or `use`.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

from kvcluster.cli.node_connection import NodeConnection
from kvcluster.cli.shell.catalog import SCRIPTS, Catalog, read_catalog
from kvcluster.client.blocking import MAX_WAIT_SECONDS, wait_seconds
from kvcluster.client.directory import Address, parse_address
from kvcluster.client.reading_commands import READING_COMMANDS
from kvcluster.client.replies import (
    Change,
    Checksums,
    NodeStatus,
    Reply,
    StateHash,
    checksums,
    node_addresses,
    node_status,
    state_hash,
)
from kvcluster.client.sync import Client
from kvcluster.errors import CommandError, ConnectionLost, KvError, Timeout, Unavailable

T = TypeVar("T")
_COMPLETION_TIMEOUT_SECONDS = 0.5
_HASH_TIMEOUT_SECONDS = 60.0  # A node hashes about a million small keys a second.
_ENTERS = {"MULTI": "tx", "WATCH": "watching", "READONLY": "readonly", "KV.MININDEX": "minindex"}
_LEAVES = {
    "EXEC": {"tx", "watching"},
    "DISCARD": {"tx", "watching"},
    "UNWATCH": {"watching"},
    "READWRITE": {"readonly"},
}
_STATEFUL = {*_ENTERS, *_LEAVES, "CLIENT", "HELLO", "RESET", "SELECT"}


class Router:
    """Sends commands to a cluster.

    Args:
        nodes: `host:port` of some nodes. The others are discovered.
        bound: The node that receives all commands. None follows the leader.
        timeout: Seconds per command.
        options: redis-py options for credentials and TLS.
    """

    def __init__(
        self,
        nodes: Sequence[str],
        *,
        bound: str | None = None,
        timeout: float = 5.0,
        **options: Any,
    ) -> None:
        self.bound = parse_address(bound) if bound else None
        self.catalog = Catalog()
        self.state: set[str] = set()  # The state of the pinned connection, as the prompt shows it.
        self._known = [parse_address(node) for node in nodes]
        self._timeout = timeout
        self._options = {"db": 0, **options}
        self._client = self._new_client()
        self._pinned: NodeConnection | None = None

    @property
    def db(self) -> int:
        return int(self._options["db"])

    def connect(self, address: Address, **overrides: Any) -> NodeConnection:
        return NodeConnection(address, **self._options | overrides)

    def load_catalog(self) -> None:
        """Fetches the catalog once. It stays empty while no node is reachable."""
        for address in () if self.catalog else self.discover():
            with suppress(KvError), self.connect(address) as node:
                self.catalog = read_catalog(node.call)
                return

    def discover(self) -> list[Address]:
        """Returns all nodes that were given, or that any node has ever reported."""
        for reply in self._on_each(self._known, lambda node: node.call("KV.NODES")).values():
            self._known += [node for node in node_addresses(reply) if node not in self._known]
        return self._known

    def statuses(self) -> dict[Address, NodeStatus | KvError]:
        return self._on_each(self.discover(), lambda node: node_status(node.call("KV.STATUS")))

    def checksums(self) -> dict[Address, Checksums | KvError]:
        return self._on_each(self.discover(), lambda node: checksums(node.call("KV.HASH")))

    def state_hashes(self, addresses: Sequence[Address]) -> dict[Address, StateHash | KvError]:
        """Blocks these nodes while they read all their data."""
        timeout = max(self._timeout, _HASH_TIMEOUT_SECONDS)
        return self._on_each(
            addresses, lambda node: state_hash(node.call("KV.HASH", "FULL", timeout=timeout))
        )

    def best_node(self) -> Address:
        """Returns the leader, or else any reachable node."""
        statuses = self.statuses()

        def rank(address: Address) -> tuple[int, ...]:
            if isinstance(status := statuses[address], NodeStatus):
                return 2, status.is_leader, status.term
            return (isinstance(status, CommandError),)  # The user may lack access to KV.STATUS.

        return max(statuses, key=rank)

    def keys_with(self, prefix: str, limit: int) -> list[bytes]:
        """Returns some keys for completion. Uses stale reads, so that one node is enough."""

        def scan(node: NodeConnection) -> Reply:
            pattern = re.sub(r"([\\*?\[])", r"\\\1", prefix) + "*"
            node.call("READONLY")
            return node.call("SCAN", "0", "MATCH", pattern, "COUNT", str(limit))[1]

        nodes = [self.bound] if self.bound else [*self._known]
        replies = self._on_each(nodes, scan, timeout=_COMPLETION_TIMEOUT_SECONDS).values()
        return next((keys[:limit] for keys in replies if isinstance(keys, list)), [])

    @contextmanager
    def watch(self, prefix: str, from_revision: int | None) -> Iterator[Iterator[Change]]:
        nodes = [self.bound] if self.bound else self._known
        with (
            Client(nodes, timeout=self._timeout, **self._options) as client,
            client.watch_prefix(prefix, from_revision=from_revision) as changes,
        ):
            yield changes

    def bind(self, address: Address | None) -> None:
        self.unpin()
        self.bound = address

    def authenticate(self, password: str, username: str = "default") -> None:
        """Switches the user. Raises KvError and keeps the old user if no node accepts the login."""
        login = {"username": username, "password": password}
        results = self._on_each(self._known, lambda node: None, **login)
        errors = [error for error in results.values() if error is not None]
        if len(errors) == len(results):
            raise max(errors, key=lambda error: isinstance(error, CommandError))
        self.unpin()
        self.configure(**login)

    def configure(self, **options: Any) -> None:
        """Changes the redis-py options of every connection but the pinned one."""
        self._options |= options
        self._client.close()
        self._client = self._new_client()

    def send(self, name: str, *arguments: bytes) -> Reply:
        """Runs a command, given its uppercase name. Raises KvError on failure."""
        self.load_catalog()
        if self.bound or self.state or name in _STATEFUL or wait_seconds([name, *arguments]):
            return self._send_pinned(name, arguments)
        if (command := self.catalog.get(name)) and command.is_local:
            with self.connect(self.best_node()) as node:
                return node.call(name, *arguments, timeout=self._timeout)
        return self._client.execute_command(name, *arguments)

    def unpin(self) -> None:
        """Closes the pinned connection, which discards its state and any pending reply."""
        if self._pinned is not None:
            self._pinned.close()
        self._pinned = None
        self.state.clear()

    def close(self) -> None:
        self.unpin()
        self._client.close()

    def _new_client(self) -> Client:
        client = Client(self._known, timeout=self._timeout, protocol=3, **self._options)
        client.response_callbacks.clear()  # The shell shows replies as the server sent them.
        return client

    def _on_each(
        self, addresses: Sequence[Address], query: Callable[[NodeConnection], T], **options: Any
    ) -> dict[Address, T | KvError]:
        """Queries nodes concurrently, and returns the result or error of each."""

        def run(address: Address) -> T | KvError:
            try:
                with self.connect(address, **options) as node:
                    return query(node)
            except KvError as error:
                return error

        with ThreadPoolExecutor(len(addresses)) as pool:
            return dict(zip(addresses, pool.map(run, addresses), strict=True))

    def _send_pinned(self, name: str, arguments: Sequence[bytes]) -> Reply:
        node = self._pin()
        queued = "tx" in self.state and name != "EXEC"
        wait = 0.0 if queued else wait_seconds([name, *arguments])
        if name == "EXEC" and "tx" in self.state:  # Even a failed EXEC ends the transaction.
            self.state -= _LEAVES[name]
        try:
            timeout = min(self._timeout + wait, MAX_WAIT_SECONDS)
            reply = node.call(name, *arguments, timeout=timeout)
        except ConnectionLost as error:
            self.unpin()
            if queued:
                raise Unavailable(f"the transaction was discarded: {error}") from error
            if name in READING_COMMANDS or name in _STATEFUL - {"EXEC"}:
                raise Unavailable(str(error)) from error
            raise Timeout(str(error)) from error
        except KvError as error:
            if name in SCRIPTS and not queued:
                error.outcome = "unknown"
            if name == "WATCH" and arguments and not queued:  # The next EXEC will abort.
                self.state.add(_ENTERS[name])
            raise
        self.state -= _LEAVES.get(name, set())
        if name in _ENTERS:
            self.state.add(_ENTERS[name])
        if name == "RESET":
            self.unpin()  # The connection has returned to RESP2 and lost its login.
            self.configure(db=0)
        return reply

    def _pin(self) -> NodeConnection:
        if self._pinned and self._pinned.is_closed():
            had_state = bool(self.state)
            self.unpin()
            if had_state:
                raise Unavailable(
                    "the connection was lost with its state (MULTI, WATCH, READONLY). Start over"
                )
        if self._pinned and self.state:
            return self._pinned
        address = self.bound or self.best_node()
        if self._pinned is None or self._pinned.address != address:
            self.unpin()
            self._pinned = self.connect(address, timeout=self._timeout)
        return self._pinned
