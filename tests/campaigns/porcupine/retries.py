"""Clients that resend each call as a Redis library would, and the proxies in front of them."""

from __future__ import annotations

import re
import threading
import time
from collections import Counter
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

import hiredis

from kvcluster import LocalCluster
from kvcluster.cli.polling import poll
from kvcluster.testing.chaos.verdict import Check
from tests.campaigns.porcupine.workload import Call, Client, History
from tests.harness.resp import Connection

# Longer than any pause, because a client that times out can repeat a write through any proxy.
_TIMEOUT_SECONDS = 60.0
_RETRY_PAUSE_SECONDS = 0.05
_RETRIED = {"CLUSTERDOWN", "EXECABORT", "LOADING", "TRYAGAIN"}
# After leader-wait-ms without a majority, a node closes its connections. That time can start
# shortly before a client's last result.
_LONG_OUTAGE_SECONDS = 9.0
# The reasons in docs/reference/proxy.md#connections-that-close that these faults can cause.
_ALLOWED_REASONS = {
    "no node has its last write's reply or its missed messages",
    "no node could serve it",
    "no node is reachable",
    "no node is usable",
    "its node does not answer",
}
_UNEXPLAINED = "unexplained"


class Proxy:
    """A further proxy in front of the cluster. It stops with the cluster."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._proxy = cluster._launch_proxy()  # `proxy()` would give all callers the same one.
        self._proxy.node()
        self.port = int(urlsplit(self._proxy.url).port or 0)
        self._lock = threading.Lock()
        self._claimed = 0

    def counter(self, name: str) -> int:
        (value,) = re.findall(rf"(?m)^kvcluster_proxy_{name}_total (\d+)$", self._proxy._metrics())
        return int(value)

    def claim_close(self) -> bool:
        """Returns whether the proxy has counted a close that no other client has claimed."""
        with self._lock:
            is_counted = self._claimed < self.counter("closed_connections")
            self._claimed += is_counted
            return is_counted


class RetryingClient(Client):
    """Resends a call after a lost connection or a retryable error, and records it as one call.

    Where the proxy's documentation allows a close, the interrupted attempt is a further call with
    an unknown outcome. Any other repeated write violates linearizability.
    """

    _MAX_PAUSE_SECONDS = 0.0  # A fault should find a call in flight.

    def __init__(
        self, number: int, node: int, port: int, history: History, proxy: Proxy | None
    ) -> None:
        super().__init__(number, node, port, history, readonly=False)
        self._proxy = proxy
        self._is_greeted = False
        self._served_at = time.monotonic()
        self.closes: Counter[str] = Counter()  # By cause.
        self.resent_writes: Counter[str] = Counter()  # By the cause of the close.
        self.move_errors = 0

    def close(self) -> None:
        super().close()
        self._is_greeted = False

    def _send(self, call: Call) -> Any:
        for _ in poll(_TIMEOUT_SECONDS, _RETRY_PAUSE_SECONDS):
            is_sent = False
            try:
                # A library's handshake also keeps its commands from a proxy that has no node.
                if self._is_greeted or self._greet():
                    is_sent = True
                    reply = super()._send(call)
                    if not isinstance(reply, hiredis.ReplyError):
                        self._served_at = time.monotonic()
                        return reply
                    if str(reply).split()[0] not in _RETRIED:
                        return reply
            except ConnectionRefusedError:
                pass
            except ConnectionError:
                self._record_close(call if is_sent and call.writes else None)
            self.close()
        raise TimeoutError

    def _greet(self) -> bool:
        self._is_greeted = (self._connection or self._connect()).call(["PING"]) == "PONG"
        return self._is_greeted

    def _record_close(self, write: Call | None) -> None:
        cause = _UNEXPLAINED
        if self._proxy and self._proxy.claim_close():
            cause = "counted by the proxy"
        elif time.monotonic() - self._served_at >= _LONG_OUTAGE_SECONDS:
            cause = "after a long outage"
        self.closes[cause] += 1
        if write:
            self.resent_writes[cause] += 1
            if cause != _UNEXPLAINED:
                self._history.calls.append(replace(write))
                self._history.end_groups()  # Many unknown outcomes at once slow the search.

    def _is_not_applied(self, error: str) -> bool:
        is_of_move = error.startswith(("ERR the command was not applied", "ERR the reply to this"))
        self.move_errors += is_of_move
        return is_of_move or super()._is_not_applied(error)

    def _connect(self) -> Connection:
        self._connection = Connection(self._port, timeout=_TIMEOUT_SECONDS, encoding="utf-8")
        return self._connection


def check_closes(cluster: LocalCluster, clients: list[RetryingClient]) -> list[Check]:
    """Reports all closed connections. Each must have a cause that the documentation lists."""
    closes = sum((each.closes for each in clients), Counter[str]())
    resent = sum((each.resent_writes for each in clients), Counter[str]())
    causes = [f"{n} {cause} ({resent[cause]} with a resent write)" for cause, n in closes.items()]
    logs = "".join(log.read_text() for log in cluster.directory.glob("proxy-*.log"))
    reasons = set(re.findall(r"closed a connection, because (.*)", logs))
    return [
        Check("closes are explained", not closes[_UNEXPLAINED], ", ".join(causes) or "none"),
        Check(
            "the proxies closed only for documented reasons",
            reasons <= _ALLOWED_REASONS,
            "; ".join(sorted(reasons)) or "none",
        ),
    ]
