"""Runs the proxy in front of fake nodes."""

import re
import socket
import subprocess
import urllib.error
import urllib.request
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.fake_nodes import FakeNode
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.user_namespaces import require_user_namespaces

# The proxy probes eleven times a second, and leaves a node that is not ready after a second.
ENOUGH_CHECKS = 16


@dataclass(frozen=True)
class Proxy:
    """A running proxy."""

    stack: ExitStack
    process: subprocess.Popen[bytes]
    port: int
    status_port: int
    log_file: Path

    def log(self) -> str:
        return self.log_file.read_text()

    def wait_for_line(self, pattern: str) -> re.Match[str]:
        """Waits for a line of the log that starts with a time."""
        line = re.compile(rf"^\d{{4}}-\d\d-\d\dT\S+ .*{pattern}", re.MULTILINE)
        return wait_until(
            lambda: line.search(self.log()), pattern, process=self.process, logs=[self.log_file]
        )

    def connect(self, host: str = "127.0.0.1") -> socket.socket:
        return self.stack.enter_context(socket.create_connection((host, self.port), HANG_SECONDS))

    def get(self, path: str) -> tuple[int, str]:
        """Returns the status and the body of a page."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            page = opener.open(f"http://127.0.0.1:{self.status_port}{path}", timeout=HANG_SECONDS)
        except urllib.error.HTTPError as error:
            page = error
        with page:
            return page.status, page.read().decode()

    def metric(self, name: str) -> int:
        lines = self.get("/metrics")[1].splitlines()
        return int(dict(line.rsplit(" ", 1) for line in lines)[f"kvcluster_proxy_{name}"])

    def wait_for_metric(self, name: str, value: int) -> None:
        wait_until(lambda: self.metric(name) == value, f"{name} = {value}", logs=[self.log_file])


class Rig:
    """Owns the fake nodes, the proxies and the connections of a test."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack = stack
        self.directory = directory
        self.nodes = [FakeNode(stack, number) for number in range(3)]

    def reserve_port(self) -> int:
        port = ReservedPort()
        self.stack.callback(port.release)
        return port.number

    def options_without_http(self, *ports: int) -> tuple[str, str]:
        """Describes local nodes whose HTTP ports the proxy cannot reach."""
        return options_for(*((port, self.reserve_port()) for port in ports))

    def start(
        self, *options: str, command: Sequence[str | Path] = (), host: str = "127.0.0.1"
    ) -> Proxy:
        """Starts `command` or `kv_proxy`, by default for all fake nodes."""
        port, status_port = self.reserve_port(), self.reserve_port()
        arguments = [
            *(command or [find_binary("kv_proxy")]),
            *options_for(*((node.port, node.http_port) for node in self.nodes)),
            *(f"--listen={host}:{port}", f"--status={status_port}", *options),
        ]
        log = self.directory / f"{port}.log"
        output = self.stack.enter_context(log.open("w"))
        process = self.stack.enter_context(subprocess.Popen(arguments, stderr=output))
        self.stack.callback(process.kill)
        proxy = Proxy(self.stack, process, port, status_port, log)
        proxy.wait_for_line("listening on")
        return proxy

    def start_on(self, node: FakeNode, *options: str) -> Proxy:
        """Starts a proxy that uses `node`, and knows that the other nodes are ready too."""
        for other in self.nodes:
            other.is_ready = other is node
        proxy = self.start(*options)
        proxy.wait_for_line(f"using node 127.0.0.1:{node.port}")
        for other in self.nodes:
            other.is_ready = True
        self.wait_for_checks(count=2)
        return proxy

    def with_files(self, **texts: str) -> list[str | Path]:
        """Returns a command whose files in /etc are those of the same name in `directory`."""
        require_user_namespaces()
        script = ""
        for name, text in texts.items():
            file = self.directory / name.replace("_", ".")
            file.write_text(text)
            script += f'mount --bind "$0/{file.name}" /etc/{file.name} && '
        unshare = "unshare", "--user", "--map-root-user", "--mount"
        return [*unshare, "sh", "-c", script + 'exec "$@"', self.directory, find_binary("kv_proxy")]

    def wait_for_checks(self, nodes: Sequence[FakeNode] = (), count: int = ENOUGH_CHECKS) -> None:
        goals = {node: node.checks + count for node in nodes or self.nodes}
        wait_until(lambda: all(node.checks >= goals[node] for node in goals), "health checks")


def options_for(*ports: tuple[int, int]) -> tuple[str, str]:
    """Describes local nodes by their client port, and the HTTP port that only old nodes need."""
    return (
        "--nodes=" + ",".join(f"127.0.0.1:{port}" for port, _ in ports),
        "--http-port=" + ",".join(str(http_port) for _, http_port in ports),
    )


def node_of(client: socket.socket) -> int | None:
    """Returns None if the connection has been closed."""
    with suppress(ConnectionError):
        client.sendall(b"?")
        return next(iter(client.recv(1)), None)
    return None
