"""The stores under test. Each node has its own network namespace."""

from __future__ import annotations

import secrets
import signal
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, TypeVar

import redis
import yaml
from redis.backoff import NoBackoff
from redis.retry import Retry

from kvcluster.client.directory import HTTP_PORT_OFFSET
from kvcluster.native.binaries import find_binary
from kvcluster.testing.guard import Guard
from kvcluster.testing.namespaces import NamespaceNetwork
from kvcluster.testing.waiting import wait_until
from tests.harness import ROOT, HarnessError
from tests.harness.commands import run
from tests.harness.processes import Process
from tests.harness.servers import redis_command

SERVICE = "mymaster"
SENTINEL_PORT = 26379
REDIS_PORT = 6379
HTTP_PORT = SENTINEL_PORT + HTTP_PORT_OFFSET
# Both stores require a password on non-loopback addresses. The network is private to the trial.
PASSWORD = "benchmark"
NFT = "/usr/sbin/nft"  # The PATH of an ordinary user lacks this directory.

_NODES = (1, 2, 3)
POLL_SECONDS = 0.25
# The namespace still answers ARP. As behind a router, nothing reveals that the host has died.
_DROP_ALL_PACKETS = """table ip dead {
    chain in { type filter hook input priority 0; policy drop; }
    chain out { type filter hook output priority 0; policy drop; }
}"""
# The bridge forwards only the packets between nodes. Unlike a blackhole route, it gives the sender
# no error. The kernel ends the loss, so that a busy machine does not prolong it.
_LOSE_PACKETS = """table bridge loss
delete table bridge loss
table bridge loss {{
    set away {{ type ipv4_addr; flags timeout; elements = {{ {host} timeout {ms}ms }}; }}
    chain between_nodes {{
        type filter hook forward priority 0;
        numgen random mod 100 offset 1 > {percent} accept; ip saddr @away drop; ip daddr @away drop;
    }}
}}"""

T = TypeVar("T")


def wait_for(condition: Callable[[], T | None], what: str) -> T:
    # After a split vote, Sentinel waits 6 minutes before it retries a failover.
    return wait_until(condition, what, timeout=900, interval=POLL_SECONDS)


def process_in(folder: Path, *command: object) -> Process:
    """Returns a process that runs and logs in the new directory `folder`, once it is started."""
    folder.mkdir(parents=True)
    return Process(*command, cwd=folder, log=folder / "log.txt")


def chart_flags() -> list[str]:
    """Returns the flags that the Helm chart gives to a node, such as its timeouts."""
    settings = yaml.safe_load((ROOT / "deploy/helm/kvcluster/values.yaml").read_text())["settings"]
    return [f"--{flag}={each}" for flag, each in settings.items()]


class Store(ABC):
    """Fault injection and primary discovery, shared by all stores. `stack` owns the nodes."""

    _DATA_PORT = SENTINEL_PORT

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self._stack = stack
        self._folder = folder
        self._network = NamespaceNetwork(_NODES, stack.enter_context(closing(Guard())))
        self._processes: dict[int, list[Process]] = {node: [] for node in _NODES}
        self.hosts = {node: self._network.host(node) for node in _NODES}
        self.dead_hosts: set[int] = set()

    def process(self, node: int) -> Process:
        return self._processes[node][0]

    def query(self, node: int, *command: str) -> Any:
        """Returns the node's unparsed reply, or None if the command fails."""
        return self._query(node, self._DATA_PORT, *command)

    def kill(self, node: int) -> None:
        """Kills all processes of the node with SIGKILL."""
        for process in self._processes[node]:
            process.kill()

    def kill_host(self, node: int) -> None:
        """Drops all packets of the node and kills it, so that nothing resets its connections."""
        self.dead_hosts.add(node)
        run(*self._network.prefix(node), NFT, "-f", "-", stdin=_DROP_ALL_PACKETS)
        self.kill(node)

    def pause(self, node: int) -> None:
        """Stops all processes of the node with SIGSTOP."""
        for process in self._processes[node]:
            process.send_signal(signal.SIGSTOP)

    def throttle(self, node: int, stop: threading.Event) -> None:
        """Lets the node run for a twentieth of the time, until `stop` is set."""
        while not stop.wait(0.005):
            self.pause(node)
            stop.wait(0.095)
            for process in self._processes[node]:
                process.send_signal(signal.SIGCONT)

    def partition(self, node: int) -> None:
        """Drops all packets between the node and its peers. Clients still reach every node."""
        for peer in _peers(node):
            self._network.cut([(node, peer), (peer, node)])

    def lose_packets(self, node: int, seconds: float, percent: int = 100) -> None:
        """Starts to drop the packets between the node and its peers, for `seconds`.

        Requires: this process has a private network.
        """
        rules = _LOSE_PACKETS.format(
            host=self.hosts[node], ms=round(seconds * 1000), percent=percent
        )
        run(NFT, "-f", "-", stdin=rules)

    def recover(self) -> None:
        """Heals the network and resumes or restarts every process that a fault has stopped."""
        self._network.heal()
        while self.dead_hosts:
            run(*self._network.prefix(self.dead_hosts.pop()), NFT, "delete table ip dead")
        for processes in self._processes.values():
            for process in processes:
                process.send_signal(signal.SIGCONT)
                if process.exit_code is None:
                    process.ensure_running()

    def has_replaced(self, primary: int) -> bool:
        """Returns whether the other two nodes agree on a new primary."""
        return self._primary_according_to(_peers(primary)) not in (None, primary)

    def healthy_primary(self) -> int | None:
        """Returns the primary if all nodes agree on it and are ready for a failover."""
        return self._primary_according_to(_NODES) if all(map(self._is_ready, _NODES)) else None

    @abstractmethod
    def _is_ready(self, node: int) -> bool: ...

    def _start(self, node: int, name: str, argv: Sequence[object], files: dict[str, str]) -> None:
        folder = self._folder / f"{name}-{node}"
        process = process_in(folder, *self._network.prefix(node), *argv)
        self._processes[node].append(self._stack.enter_context(closing(process)))
        for file, text in files.items():
            (folder / file).touch(mode=0o600)
            (folder / file).write_text(text)
        process.ensure_running()

    def _primary_according_to(self, nodes: Iterable[int]) -> int | None:
        hosts = {self._sentinel_view(node).get("ip") for node in nodes}
        return next((node for node, host in self.hosts.items() if hosts == {host}), None)

    def _sentinel_view(self, node: int) -> dict[str, str]:
        return self._query(node, SENTINEL_PORT, "SENTINEL", "MASTER", SERVICE) or {}

    def _query(self, node: int, port: int, *command: str) -> Any:
        """Returns the unparsed reply, or None if the command fails.

        Raises:
            HarnessError: The node has crashed.
        """
        for process in self._processes[node]:
            if code := process.exit_code:  # A node that was asked to stop exits with 0.
                raise HarnessError(f"node {node} exited with code {code}. See {process.log}")
        try:
            with redis.Redis(
                self.hosts[node],
                port,
                password=PASSWORD,
                socket_timeout=1,
                retry=Retry(NoBackoff(), 0),
                protocol=3,
                decode_responses=True,
            ) as client:
                client.response_callbacks.clear()
                return client.execute_command(*command)
        except redis.RedisError:
            return None


class ClusterStore(Store):
    """Three kvstore nodes. One port serves both data and Sentinel commands."""

    def __init__(self, stack: ExitStack, folder: Path, flags: Sequence[str]) -> None:
        super().__init__(stack, folder)
        files = {"password": PASSWORD, "peer-secret": secrets.token_hex(32)}
        for node, host in self.hosts.items():
            peers = ",".join(f"{peer}@{self.hosts[peer]}:{SENTINEL_PORT}" for peer in _peers(node))
            argv = [
                find_binary("kvstore").resolve(),
                *("--id", node, "--host", host, "--port", SENTINEL_PORT, "--peers", peers),
                *("--requirepass-file", "password", "--peer-secret-file", "peer-secret"),
                *("--http-port", HTTP_PORT, *flags),
            ]
            self._start(node, "node", argv, files)

    def make_primary(self, node: int) -> None:
        """Transfers the leadership, and waits until all nodes know the new leader."""

        def transfer() -> bool:
            primary = self.healthy_primary()
            if primary is not None and primary != node:
                self.query(primary, "KV.TRANSFER", str(node))
            return primary == node

        wait_for(transfer, f"node {node} to lead")

    def _is_ready(self, node: int) -> bool:
        return self.query(node, "EXISTS", "probe") is not None


class RedisStore(Store):
    """Example 2 of the Sentinel documentation: a Redis server and a sentinel on each node."""

    _DATA_PORT = REDIS_PORT

    def __init__(
        self, stack: ExitStack, folder: Path, *, down_after_s: int, max_lag_s: int = 10
    ) -> None:
        super().__init__(stack, folder)
        primary = f"{self.hosts[1]} {REDIS_PORT}"
        for node in _NODES:
            config = (
                f"requirepass {PASSWORD}\n"
                f"masterauth {PASSWORD}\n"
                "appendonly yes\n"
                "appendfsync everysec\n"
                "min-replicas-to-write 1\n"
                f"min-replicas-max-lag {max_lag_s}\n"
            ) + ("" if node == 1 else f"replicaof {primary}\n")
            self._start(node, "node", [*redis_command(), "redis.conf"], {"redis.conf": config})
        wait_for(lambda: all(map(self._is_replicating, _NODES)), "the Redis replicas")
        # The two timeouts keep the ratio of their defaults, 30 s and 180 s.
        config = (
            f"requirepass {PASSWORD}\n"
            f"sentinel monitor {SERVICE} {primary} 2\n"
            f"sentinel auth-pass {SERVICE} {PASSWORD}\n"
            f"sentinel down-after-milliseconds {SERVICE} {down_after_s * 1000}\n"
            f"sentinel failover-timeout {SERVICE} {down_after_s * 6000}\n"
        )
        argv = [*redis_command(), "sentinel.conf", "--sentinel"]
        for node in _NODES:
            self._start(node, "sentinel", argv, {"sentinel.conf": config})

    def _is_ready(self, node: int) -> bool:
        view = self._sentinel_view(node)
        knows_peers = view.get("num-other-sentinels") == view.get("num-slaves") == "2"
        return knows_peers and view["flags"] == "master" and self._is_replicating(node)

    def _is_replicating(self, node: int) -> bool:
        match self._query(node, REDIS_PORT, "ROLE"):
            case ["master", _, [_, _]] | ["slave", _, _, "connected", _]:
                return True
        return False


class SingleRedisStore(Store):
    """One Redis server that syncs every write. It shows what a restart does to a library."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        super().__init__(stack, folder)
        self.hosts = {1: self.hosts[1]}
        config = (
            f"port {SENTINEL_PORT}\nrequirepass {PASSWORD}\nappendonly yes\nappendfsync always\n"
        )
        self._start(1, "node", [*redis_command(), "redis.conf"], {"redis.conf": config})

    def healthy_primary(self) -> int | None:
        return 1 if self._is_ready(1) else None

    def _is_ready(self, node: int) -> bool:
        return self._query(node, SENTINEL_PORT, "PING") is not None


def _peers(node: int) -> list[int]:
    return [peer for peer in _NODES if peer != node]
