"""Starts the systems under test, each on an empty directory."""

from __future__ import annotations

import json
import re
import secrets
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from bench.connection import Connection
from bench.options import Options
from kvcluster import LocalCluster
from kvcluster.testing.waiting import wait_until
from tests.harness import BUILD, ROOT, HarnessError, packages
from tests.harness.commands import KVCLUSTER as KVCLUSTER_COMMAND
from tests.harness.commands import run
from tests.harness.packages import fetch_conda_program, tool
from tests.harness.processes import Process, free_port
from tests.harness.servers import RedisServer, redis_server, send_command

KVCLUSTER, REDIS, ETCD = "kvcluster", "Redis", "etcd"
REPLICATED_REDIS = "replicated Redis"
IO_THREADS = 4
# The value of `io-threads` in each setup of a single Redis.
PEERS = {REDIS: 1, "Redis with io-threads": IO_THREADS}
VALUE_BYTES = 100
# The timeout that `kvcluster init` sets. An election would spoil a measurement.
ELECTION_TIMEOUT_MS = (1000, 2000)

_SPARE_SEGMENTS = 2  # A node keeps this many when it is idle after a load.
_FILL_BATCH = 5000
_HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
_PORT_IN_USE = re.compile(r'^kvcluster_proxy_node_in_use\{node="[^"]*:(\d+)"\} 1$', re.MULTILINE)

# Provides the port at which other hosts reach a server's port.
Route = Callable[[int], AbstractContextManager[int]]


@dataclass(frozen=True, slots=True)
class Node:
    port: int
    pid: int
    http_port: int = 0  # Only a proxy has one.


@dataclass(frozen=True, slots=True)
class Servers:
    """The nodes of a running system.

    Attributes:
        nodes: waits for a leader, and returns all nodes with the leader first.
        crash: kills all nodes and starts them again.
    """

    nodes: Callable[[], list[Node]]
    crash: Callable[[], None]

    @contextmanager
    def stable_nodes(self) -> Iterator[list[Node]]:
        """Provides the nodes for a measurement. Raises `HarnessError` if the leader changes."""
        nodes = self.nodes()
        yield nodes
        if self.nodes() != nodes:
            raise HarnessError("the leader changed during a measurement")


def _crash(processes: Sequence[Process]) -> None:
    for process in processes:
        process.kill()
    for process in processes:
        process.ensure_running()


def fill(port: int, keys: int, value_bytes: int = VALUE_BYTES) -> None:
    """Writes every key that redis-benchmark can derive from `key:__rand_int__`."""
    with closing(Connection(port)) as connection:
        for first in range(0, keys, _FILL_BATCH):
            numbers = range(first, min(first + _FILL_BATCH, keys))
            connection.run([("SET", f"key:{n:012}", "v" * value_bytes) for n in numbers])


def checkpoint(nodes: Sequence[Node]) -> None:
    """Completes the work that the nodes of a cluster have postponed."""
    for node in nodes:
        with closing(Connection(node.port)) as connection:
            connection.run([("EXISTS", "key")])  # Waits until all writes are applied.
            connection.run([("SAVE",)])


def peer_secret(options: Options) -> dict[str, str]:
    """Returns the flag with which nodes use TLS between them, as those of a deployment do."""
    file = options.scratch / "peer-secret"
    if not file.exists():
        file.touch(mode=0o600)
        file.write_text(secrets.token_hex(32))
    return {"peer-secret-file": str(file)}


@contextmanager
def _routed_peers(size: int, route: Route) -> Iterator[dict[int, dict[str, str | int]]]:
    """Provides the flags with which the nodes reach each other through `route`."""
    with ExitStack() as stack:
        own = {node + 1: stack.enter_context(free_port()) for node in range(size)}
        routed = {node: stack.enter_context(route(port)) for node, port in own.items()}
        yield {
            node: {
                "peer-port": own[node],
                "advertise-peer-port": routed[node],
                "peers": ",".join(
                    f"{peer}@127.0.0.1:{routed[peer]}" for peer in own if peer != node
                ),
            }
            for node in own
        }


@contextmanager
def warm_cluster(
    options: Options,
    flags: Mapping[str, int] | None = None,
    *,
    election_timeout_ms: tuple[int, int] = ELECTION_TIMEOUT_MS,
    faults: bool = False,
    size: int = 3,
    route: Route | None = None,
) -> Iterator[LocalCluster]:
    """Runs nodes that have spare WAL segments, like a cluster that is in use."""
    with (
        options.directory(*(f"node-{node + 1}" for node in range(size))) as data,
        _routed_peers(size, route) if route else nullcontext(None) as node_flags,
        LocalCluster(
            size,
            directory=data,
            options={**peer_secret(options), **(flags or {})},
            node_options=node_flags,
            election_timeout_ms=election_timeout_ms,
            faults=faults,
        ) as cluster,
    ):
        port = cluster.port(cluster.wait_for_leader())

        def spares(node: int) -> int:
            return len(list(cluster.data_dir(node).glob("wal/spare-made-*")))

        # Only sustained writes make a node allocate the segments.
        run("redis-benchmark", "-p", port, "-P", 16, "-n", 15_000, "SET", "warmup", "v" * 1000)
        cluster.wait_for(
            lambda: min(map(spares, cluster.ids)) >= _SPARE_SEGMENTS, what="spare WAL segments"
        )
        yield cluster


@contextmanager
def kvcluster(
    options: Options,
    flags: Mapping[str, int] | None = None,
    election_timeout_ms: tuple[int, int] = ELECTION_TIMEOUT_MS,
    size: int = 3,
    route: Route | None = None,
) -> Iterator[Servers]:
    with warm_cluster(
        options, flags, election_timeout_ms=election_timeout_ms, size=size, route=route
    ) as cluster:

        def nodes() -> list[Node]:
            leader = cluster.wait_for_leader(timeout=60)
            ids = sorted(cluster.ids, key=lambda node: node != leader)
            return [Node(cluster.port(node), cluster.pid(node)) for node in ids]

        def crash() -> None:
            cluster.kill_all()
            for node in cluster.ids:
                cluster.restart(node)

        yield Servers(nodes, crash)


@contextmanager
def proxy(options: Options, *nodes: Node) -> Iterator[Node]:
    """Runs a `kvcluster proxy` that knows only these nodes."""
    with options.directory() as directory, free_port() as port, free_port() as status:
        log = directory / "log"
        flags = "--nodes", ",".join(f"127.0.0.1:{node.port}" for node in nodes)

        def is_ready() -> bool:
            with _HTTP.open(f"http://127.0.0.1:{status}/readyz", timeout=30):
                return True

        with Process(
            *KVCLUSTER_COMMAND, "proxy", *flags, "--listen", port, "--status", status, log=log
        ) as process:
            wait_until(is_ready, "the proxy", retry_on=OSError, process=process.child, logs=[log])
            yield Node(port, process.child.pid, status)


def port_in_use(running_proxy: Node) -> int:
    """Returns the port of the node that a proxy uses."""
    with _HTTP.open(f"http://127.0.0.1:{running_proxy.http_port}/metrics", timeout=30) as response:
        [port] = _PORT_IN_USE.findall(response.read().decode())
    return int(port)


def current_redis() -> Path:
    """Installs the Redis that `./dev compat` also uses, and returns its server."""
    return fetch_conda_program(BUILD / "compatibility", packages.REDIS)


@contextmanager
def redis(
    options: Options,
    *,
    replicas: int = 0,
    io_threads: int = 1,
    rewrite_aof: bool = False,
    route: Route = nullcontext,
) -> Iterator[Servers]:
    """Runs a primary and its replicas."""
    flags = ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]
    flags += ["--io-threads", str(io_threads)]
    if not rewrite_aof:  # A rewrite would distort a run of a few seconds.
        flags += ["--auto-aof-rewrite-percentage", "0"]
    names = [f"redis-{number}" for number in range(1 + replicas)]
    with options.directory(*names) as data, ExitStack() as stack:

        def start(*role: str) -> RedisServer:
            directory = str(data / names.pop())
            return stack.enter_context(
                redis_server(options.redis, ["--dir", directory, *flags, *role])
            )

        primary = start()
        source = str(stack.enter_context(route(primary.port)))
        servers = [primary, *(start("--replicaof", "127.0.0.1", source) for _ in range(replicas))]
        if replicas:
            _wait_for_replicas(primary.port, replicas)
        yield Servers(
            lambda: [Node(server.port, server.process.child.pid) for server in servers],
            lambda: _crash([server.process for server in servers]),
        )


@contextmanager
def single_redis_peers(options: Options) -> Iterator[dict[str, Node]]:
    """Runs each of `PEERS`."""
    with ExitStack() as stack:
        yield {
            name: stack.enter_context(redis(options, io_threads=io_threads)).nodes()[0]
            for name, io_threads in PEERS.items()
        }


def _wait_for_replicas(port: int, count: int) -> None:
    def are_online() -> bool:
        return send_command(port, "INFO replication").count(b"state=online") == count

    wait_until(are_online, "Redis's replicas")
    # The primary may hold back its writes for another second, until a replica first reports.
    with closing(Connection(port)) as connection:
        connection.run([("SET", "warmup", "v"), ("WAIT", str(count), "0")])


@cache
def etcd_programs() -> Path:
    """Builds etcd's `server` and its load generator `benchmark`. Returns their directory."""
    directory = BUILD / "bench-etcd"
    build = "go", "build", "-trimpath", "-o", f"{directory}/", "tool"
    tool("env", "CGO_ENABLED=0", *build, cwd=ROOT / "bench" / "etcd")
    return directory


def etcd_version() -> str:
    return run(etcd_programs() / "server", "--version").split()[2]


def etcd_call(port: int, path: str, **request: str) -> Any:
    """Sends a request to etcd's JSON gateway."""
    url = f"http://127.0.0.1:{port}/v3/{path}"
    with _HTTP.open(url, json.dumps(request).encode(), timeout=30) as response:
        return json.load(response)


@contextmanager
def etcd(options: Options) -> Iterator[Servers]:
    with options.directory() as data, ExitStack() as stack:
        # A member's name is its client port.
        ports = [stack.enter_context(free_port()) for _ in range(3)]
        peers = {port: f"http://127.0.0.1:{stack.enter_context(free_port())}" for port in ports}
        members: dict[int, Process] = {}
        for port, peer in peers.items():
            client = f"http://127.0.0.1:{port}"
            member = Process(
                *(etcd_programs() / "server", "--name", port, "--log-level", "error"),
                *("--listen-client-urls", client, "--advertise-client-urls", client),
                *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
                *("--initial-cluster", ",".join(f"{name}={url}" for name, url in peers.items())),
                cwd=data,
                log=data / f"{port}.log",
            )
            members[port] = stack.enter_context(member)

        def leads(port: int) -> bool:
            status = etcd_call(port, "maintenance/status")
            return bool(status.get("leader") == status["header"]["member_id"])

        def nodes() -> list[Node]:
            leader = wait_until(
                lambda: next(filter(leads, ports), 0), "etcd's leader", retry_on=OSError
            )
            ordered = sorted(ports, key=lambda port: port != leader)
            return [Node(port, members[port].child.pid) for port in ordered]

        yield Servers(nodes, lambda: _crash(list(members.values())))
