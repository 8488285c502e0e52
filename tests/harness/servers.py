"""The servers under test: Redis, a three-node cluster, and a load balancer for it."""

from __future__ import annotations

import os
import shutil
import socket
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from kvcluster import LocalCluster
from kvcluster.testing.waiting import WAIT_SECONDS, wait_until
from kvcluster.text.wording import nodes
from tests.harness import HarnessError
from tests.harness.commands import run
from tests.harness.processes import Process, free_port


@dataclass(frozen=True)
class Server:
    """A server under test. Some tests shut it down."""

    port: int
    ensure_running: Callable[[], None]  # Restarts the server if it has exited.


@dataclass(frozen=True)
class RedisServer(Server):
    process: Process


# Starts an empty server.
ServerFactory = Callable[[], AbstractContextManager[Server]]

HAPROXY = "/usr/sbin/haproxy"  # The PATH of an ordinary user lacks this directory.
# Disk speed is irrelevant to these tests.
_TMPFS = Path("/dev/shm")


@contextmanager
def _scratch() -> Iterator[Path]:
    parent = _TMPFS if os.access(_TMPFS, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="kvcluster-", dir=parent) as directory:
        yield Path(directory)


def redis_command(program: Path | None = None) -> list[str]:
    """Returns the command that runs `program`, by default the system's Redis, as a server."""
    path = program or shutil.which("redis-server") or shutil.which("redis-check-rdb")
    if path is None:
        raise HarnessError("redis-server was not found. Run: apt-get install redis-tools")
    # Debian's redis-tools ships the server as redis-check-rdb. Its name selects its mode.
    return ["bash", "-c", 'exec -a redis-server "$0" "$@"', str(path)]


def redis_version(program: Path | None = None) -> str:
    return run(*redis_command(program), "--version").partition("v=")[2].split()[0]


@contextmanager
def redis_server(program: Path | None = None, options: Sequence[str] = ()) -> Iterator[RedisServer]:
    """Runs Redis, without persistence unless `options` enable it."""
    with _scratch() as directory, free_port() as port:
        argv = [*redis_command(program), "--port", port, "--save", "", "--bind", "127.0.0.1"]
        with Process(*argv, *options, cwd=directory, log=directory / "log") as process:

            def ensure_running() -> None:
                if process.pid is None:
                    process.ensure_running()
                    wait_until_ready(process, port)

            wait_until_ready(process, port)
            yield RedisServer(port, ensure_running, process)


def wait_until_ready(server: Process, port: int) -> None:
    wait_until(
        lambda: send_command(port, "PING").startswith(b"+PONG"),
        f"the server on port {port}",
        process=server.child,
        logs=[server.log] if server.log else [],
    )


@contextmanager
def local_cluster(
    options: dict[str, str | int] | None = None, *, faults: bool = False
) -> Iterator[LocalCluster]:
    """Runs three nodes with default settings, apart from `options`."""
    with (
        _scratch() as directory,
        LocalCluster(directory=directory, faults=faults, options=options) as cluster,
    ):
        yield cluster


@contextmanager
def three_node_cluster() -> Iterator[Server]:
    """Runs three nodes. The tests connect to the initial leader."""
    with local_cluster() as cluster:

        def ensure_running() -> None:
            exited = sorted(set(cluster.ids) - set(cluster.running))
            if not exited:
                return
            print(f"  {nodes(exited)} exited. Continuing with an empty cluster", flush=True)
            cluster.kill_all()
            # Replaying the log could crash the node again.
            for data in cluster.directory.glob("node-*/"):
                shutil.rmtree(data)
            for node in cluster.ids:
                cluster.restart(node)
            cluster.wait_for_leader()

        port = cluster.port(cluster.wait_for_leader())
        close_connections(port)  # Tests that count clients must not see those of LocalCluster.
        yield Server(port, ensure_running)


@contextmanager
def haproxy(backends: Sequence[int]) -> Iterator[int]:
    """Runs a round-robin HAProxy for three local ports, and yields its port."""
    environment = {f"NODE{node}_PORT": str(each) for node, each in enumerate(backends, start=1)}
    config = Path(__file__).with_name("haproxy.cfg")
    with (
        free_port() as port,
        Process(HAPROXY, "-f", config, env=environment | {"PORT": str(port)}) as proxy,
    ):
        wait_until_ready(proxy, port)
        yield port


def close_connections(port: int) -> None:
    send_command(port, "CLIENT KILL TYPE normal")
    send_command(port, "CLIENT KILL TYPE pubsub")


def send_command(port: int, command: str) -> bytes:
    """Returns the first bytes of the reply, or nothing if the connection fails."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=WAIT_SECONDS) as connection:
            connection.sendall(f"{command}\r\n".encode())
            return connection.recv(1 << 16)
    except OSError:
        return b""
