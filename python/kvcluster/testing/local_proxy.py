"""A `kv_proxy` process in front of a local cluster."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Mapping
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from kvcluster.client.directory import Address
from kvcluster.process.node import NodeSpec, flag_arguments
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.cluster_proxy import ClusterProxy
from kvcluster.testing.waiting import WAIT_SECONDS, wait_until

_NODE_IN_USE = re.compile(r'^kvcluster_proxy_node_in_use\{node="(.+)"\} 1$', re.MULTILINE)
_MOVES = re.compile(r"^kvcluster_proxy_moves_total (\d+)$", re.MULTILINE)
_REPORTED_LINES = 20


class LocalProxy(ClusterProxy):
    """Starts the process in its own session, and appends its output to `log`."""

    def __init__(
        self,
        program: Path,
        nodes: list[NodeSpec],
        log: Path,
        url_of: Callable[[Address], str],
        client_options: Mapping[str, Any],
        tls_flags: Mapping[str, str],
    ) -> None:
        self._ids = {f"{node.host}:{node.port}": node.id for node in nodes}
        self._port, self._status_port = ReservedPort(), ReservedPort()
        address = ("127.0.0.1", self._port.number)
        super().__init__(address, url_of(address), client_options)
        self._log = log
        flags: dict[str, str | int] = {
            "nodes": ",".join(self._ids),
            "listen": self._port.number,
            "status": self._status_port.number,
            **tls_flags,
        }
        # The programs of version 0.8.0 need the HTTP ports.
        if "0" not in (http_ports := [str(node.flags["http-port"]) for node in nodes]):
            flags["http-port"] = ",".join(http_ports)
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                [program, *flag_arguments(flags)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    @property
    def pid(self) -> int:
        return self._process.pid

    def node(self) -> int:
        in_use = wait_until(
            lambda: _NODE_IN_USE.search(self._metrics()),
            "waiting for the proxy to choose a node",
            retry_on=ConnectionError,
            process=self._process,
            logs=[self._log],
        )
        return self._ids[in_use[1]]

    def moves(self) -> int:
        """Returns how often the node in use has changed."""
        return int(_MOVES.findall(self._metrics())[0])

    def report(self) -> str:
        """Returns the end of the log, under a title."""
        lines = self._log.read_text(errors="replace").splitlines() if self._log.exists() else []
        code = self._process.poll()
        exited = "" if code is None else f", whose proxy has exited with code {code}"
        return "\n".join([f"The end of {self._log.name}{exited}:", *lines[-_REPORTED_LINES:]])

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._port.release()
        self._status_port.release()

    def _metrics(self) -> str:
        with closing(HTTPConnection("127.0.0.1", self._status_port.number, WAIT_SECONDS)) as http:
            http.request("GET", "/metrics")
            return http.getresponse().read().decode()
