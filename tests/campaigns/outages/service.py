"""Imitates a plain Kubernetes Service with NAT rules."""

from __future__ import annotations

import threading
from contextlib import ExitStack
from functools import partial
from http.client import HTTPConnection, HTTPException

from tests.harness.commands import run
from tests.harness.jobs.stores import HTTP_PORT, NFT, Store
from tests.harness.processes import in_background

# The chart's readiness probe has this period and timeout, and this threshold.
_PROBE_SECONDS = 2
_PROBE_FAILURES = 3
# Kubernetes notices a dead host after its node-monitor-grace-period.
_DEAD_HOST_SECONDS = 40
_RULES = """
flush ruleset
table ip service {{
    chain choose {{ type nat hook output priority -100; ip daddr {host} {action}; }}
    # NAT applies only while some rule needs connection tracking.
    chain track {{ type filter hook output priority 0; ct state new accept; }}
}}
"""


class Service:
    """Sends each new connection to a random ready node. Open connections are never closed.

    Only the nodes in `selected` can be endpoints. `stack` owns the threads that probe the nodes.
    """

    HOST = "192.0.2.1"

    def __init__(self, stack: ExitStack, store: Store, selected: set[int]) -> None:
        self._store = store
        self._lock = threading.Lock()
        self._is_ready = dict.fromkeys(store.hosts, True)
        run("ip", "route", "add", self.HOST, "via", store.hosts[1])
        self.select(selected)
        stack.enter_context(in_background(*(partial(self._probe, node) for node in store.hosts)))

    def select(self, nodes: set[int]) -> None:
        self._selected = nodes
        self._write_rules()

    def _probe(self, node: int, stop: threading.Event) -> None:
        failures, dead_s, pause_s = 0, 0, _PROBE_SECONDS
        while not stop.wait(pause_s):
            pause_s = _PROBE_SECONDS
            if node in self._store.dead_hosts:  # Its kubelet has died too.
                dead_s += _PROBE_SECONDS
                failures = _PROBE_FAILURES if dead_s >= _DEAD_HOST_SECONDS else 0
            elif self._store.process(node).pid is None:
                failures = _PROBE_FAILURES
            else:
                try:
                    failures = 0 if self._readyz(node) == 200 else failures + 1
                except (OSError, HTTPException) as error:
                    failures += 1
                    pause_s = 0 if isinstance(error, TimeoutError) else pause_s
            if (is_ready := failures < _PROBE_FAILURES) != self._is_ready[node]:
                self._is_ready[node] = is_ready
                self._write_rules()

    def _readyz(self, node: int) -> int:
        connection = HTTPConnection(self._store.hosts[node], HTTP_PORT, timeout=_PROBE_SECONDS)
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().status
        finally:
            connection.close()

    def _write_rules(self) -> None:
        with self._lock:
            hosts = [self._store.hosts[node] for node in self._selected if self._is_ready[node]]
            choices = ", ".join(f"{index}: {host}" for index, host in enumerate(hosts))
            action = f"dnat to numgen random mod {len(hosts)} map {{ {choices} }}"
            rules = _RULES.format(
                host=self.HOST, action=action if hosts else "reject with tcp reset"
            )
            run(NFT, "-f", "-", stdin=rules)
            print(f"endpoints: {hosts}")
