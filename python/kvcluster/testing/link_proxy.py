"""Starting and controlling the process that proxies the links between nodes."""

from __future__ import annotations

import contextlib
import itertools
import pickle
import socket
import subprocess
import sys
import threading
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from kvcluster.testing.cluster_parts import Link
from kvcluster.testing.link_faults import LinkQuality
from kvcluster.testing.waiting import WAIT_SECONDS

_MAX_REPLY_BYTES = 65536  # The longest reply, a list of arrivals, has 9 KB.
# Without the module `ssl`, asyncio does not load OpenSSL.
_PROGRAM = """import sys
sys.path.append(sys.argv[1])
sys.modules["ssl"] = None
from kvcluster.testing.link_server import main
main(int(sys.argv[2]))
"""


class LinkProxy:
    """Proxies all links between the nodes. Methods raise `ValueError` for an unknown link.

    The proxy has its own process, so that a test that holds the GIL does not stop the heartbeats.
    That process ends with this one. It starts in parallel with the nodes, because `add` and
    `set_pid` do not wait for it.

    Args:
        seed: Random seed for link faults.
    """

    def __init__(self, *, seed: int = 0) -> None:
        self._nodes: set[int] = set()
        self._lock = threading.Lock()
        self._numbers = itertools.count(1)
        self._control, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._control.settimeout(WAIT_SECONDS)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _PROGRAM, Path(__file__).parents[2], str(seed)],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                start_new_session=True,  # Like the nodes, the proxy survives Ctrl-C.
            )
        self.pid = self._process.pid

    def add(self, node: int, peer_port: int) -> int:
        """Adds a node that listens on the loopback `peer_port`. Returns the port to advertise."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            request = pickle.dumps((0, "add", (node, peer_port)))
            socket.send_fds(self._control, [request], [listener.fileno()])
            self._nodes.add(node)
            port: int = listener.getsockname()[1]
        return port

    def set_pid(self, node: int, pid: int | None) -> None:
        """Names the node's process, or 0 for none. None holds new connections during a launch."""
        self._control.send(pickle.dumps((0, "set_pid", (node, pid))))

    def cut(self, links: Iterable[Link]) -> None:
        """Stops forwarding on these `(source, target)` links."""
        self._call("cut", self._checked(links))

    def degrade(self, quality: LinkQuality, links: Iterable[Link] | None = None) -> None:
        """Sets the quality of these links, or of all links."""
        self._call("degrade", quality, None if links is None else self._checked(links))

    def heal(self) -> None:
        """Clears all faults."""
        self._call("heal")

    def arrivals(self, source: int, target: int) -> list[float]:
        """Returns the `time.monotonic()` of the link's last 1000 deliveries."""
        return list(self._call("arrivals", *self._checked([(source, target)])))

    def close(self) -> None:
        """Kills the process, which closes all connections."""
        self._process.kill()
        self._process.wait()
        self._control.close()

    def _checked(self, links: Iterable[Link]) -> list[Link]:
        checked = [(source, target) for source, target in links]
        for source, target in checked:
            if source == target or not {source, target} <= self._nodes:
                raise ValueError(f"there is no link from node {source} to node {target}")
        return checked

    def _call(self, name: str, *arguments: object) -> Any:
        with self._lock, contextlib.suppress(ConnectionError):
            number = next(self._numbers)
            self._control.send(pickle.dumps((number, name, arguments)))
            while reply := self._control.recv(_MAX_REPLY_BYTES):
                answered, result = pickle.loads(reply)
                if answered == number:  # An interrupted call leaves its reply behind.
                    return result
        raise RuntimeError(f"the link proxy exited with code {self._process.wait()}")
