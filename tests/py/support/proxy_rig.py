"""Runs `kvcluster proxy` or its configuration in front of fake nodes."""

import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from kvcluster.admin import proxy
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.fake_nodes import FakeDns, FakeNode
from tests.py.support.processes import HANG_SECONDS

# The proxy closes the connections of a node after five failed checks.
ENOUGH_CHECKS = 8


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

    def start(self, port: int, *command: str | Path) -> subprocess.Popen[bytes]:
        log = self.directory / f"{port}.log"
        output = self.stack.enter_context(log.open("w"))
        process = self.stack.enter_context(subprocess.Popen(command, stdout=output, stderr=output))
        self.stack.callback(process.terminate)

        def accepts() -> bool:
            with socket.create_connection(("127.0.0.1", port), source_address=("127.9.9.9", 0)):
                return True

        wait_until(accepts, "the proxy", retry_on=OSError, process=process, logs=[log])
        return process

    def start_command(self, *options: str) -> int:
        port = self.reserve_port()
        self.start(port, sys.executable, "-m", "kvcluster", "proxy", f"--listen={port}", *options)
        return port

    def start_configuration(self, text: str, port: int) -> None:
        file = self.directory / f"{port}.cfg"
        file.write_text(text)
        self.start(port, shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", file)

    def start_proxy(
        self, backends: Sequence[proxy.Backend] = (), max_connections: int = 400, status: int = 0
    ) -> int:
        port = self.reserve_port()
        backends = backends or [backend(node) for node in self.nodes]
        status_address = ("127.0.0.1", status) if status else None
        text = proxy.configuration(backends, ("127.0.0.1", port), max_connections, status_address)
        self.start_configuration(text, port)
        return port

    def log(self, port: int) -> str:
        return (self.directory / f"{port}.log").read_text()

    def wait_for_line(self, port: int, pattern: str) -> None:
        """Waits for a line of the log that starts with a time."""
        line = re.compile(rf"^\d{{4}}-\d\d-\d\dT\S+ .*{pattern}", re.MULTILINE)
        logs = [self.directory / f"{port}.log"]
        wait_until(lambda: line.search(self.log(port)), pattern, logs=logs)

    def connect(self, port: int, source: int = 1) -> socket.socket:
        address = ("127.0.0.1", port)
        client = socket.create_connection(address, HANG_SECONDS, (f"127.1.0.{source}", 0))
        return self.stack.enter_context(client)

    def client_of_each_node(self, port: int) -> list[socket.socket]:
        clients: dict[int | None, socket.socket] = {}
        for source in range(1, 91):
            client = self.connect(port, source)
            clients.setdefault(node_of(client), client)
            if len(clients) == len(self.nodes):
                break
        return [clients[node.number] for node in self.nodes]

    def wait_for_checks(self, nodes: Sequence[FakeNode] = ()) -> None:
        goals = {node: node.checks + ENOUGH_CHECKS for node in nodes or self.nodes}
        wait_until(lambda: all(node.checks >= goals[node] for node in goals), "health checks")


def backend(node: FakeNode, port: int = 0, http_port: int = 0) -> proxy.Backend:
    """Describes a node to the proxy, with the given ports in place of the right ones."""
    return proxy.Backend("127.0.0.1", port or node.port, http_port or node.http_port)


def node_of(client: socket.socket) -> int | None:
    """Returns None if the connection has been closed."""
    with suppress(ConnectionError):
        client.sendall(b"?")
        return next(iter(client.recv(1)), None)
    return None


def with_dns(text: str, dns: FakeDns) -> str:
    """Makes a configuration ask only `dns`."""
    text = text.replace("parse-resolv-conf", f"nameserver test 127.0.0.1:{dns.port}")
    return text.replace("libc,none", "none")
