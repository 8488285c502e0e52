"""A single node with a certificate, and the clients that the tests of TLS share."""

import json
import signal
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from kvcluster import Client
from kvcluster.certificates import Authority, Certificate
from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import capture


class SingleNode:
    """A single node with a certificate and extra flags."""

    def __init__(self, directory: Path, certificate: Certificate, *flags: str | Path) -> None:
        self.ports_file = directory / "ports.json"
        self.log = directory / "log"
        self._process = subprocess.Popen(
            [
                *(find_binary("kvstore"), "--port", "0", "--http-port", "0"),
                *("--data-dir", directory / "data", "--log-file", self.log),
                *("--ports-file", self.ports_file),
                *("--tls-cert-file", certificate.file, "--tls-key-file", certificate.key, *flags),
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._process.stdout is not None
        assert "ready" in self._process.stdout.readline()
        self.ports = json.loads(self.ports_file.read_text())

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.ports['port']}"

    def send_sighup(self) -> None:
        self._process.send_signal(signal.SIGHUP)

    def stop(self) -> None:
        with self._process:
            self._process.terminate()
            try:
                assert self._process.wait(30) == 0
            finally:
                self._process.kill()

    def wait_for(self, condition: Callable[[], bool], what: str) -> None:
        wait_until(condition, what, process=self._process, logs=[self.log])

    def logged(self, text: str) -> bool:
        return text in self.log.read_text()

    def serial(self, authority: Authority) -> int:
        """Returns the serial number of the current certificate."""
        with dial(self.ports["port"], authority.context()) as connection:
            peer_cert = connection.getpeercert()
        assert peer_cert is not None
        return int(str(peer_cert["serialNumber"]), 16)


@contextmanager
def single_node(
    directory: Path, certificate: Certificate, *flags: str | Path
) -> Iterator[SingleNode]:
    node = SingleNode(directory, certificate, *flags)
    try:
        yield node
    finally:
        node.stop()


@contextmanager
def dial(port: int, context: ssl.SSLContext) -> Iterator[ssl.SSLSocket]:
    with (
        socket.create_connection(("127.0.0.1", port), timeout=30) as plaintext,
        context.wrap_socket(plaintext, server_hostname="127.0.0.1") as connection,
    ):
        yield connection


def connect(address: str, **options: Any) -> None:
    with Client(address, timeout=2, **options) as client:
        client.ping()


def kv_client(*args: str | Path) -> subprocess.CompletedProcess[str]:
    return capture(find_binary("kv_client"), *args, timeout=60)
