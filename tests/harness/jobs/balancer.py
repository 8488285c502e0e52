"""`kvcluster proxy`, which keeps all connections of the clients on one node of a store."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from pathlib import Path

import redis

from kvcluster.native.binaries import find_binary
from tests.harness.commands import run
from tests.harness.jobs.stores import PASSWORD, SENTINEL_PORT, Store, wait_for
from tests.harness.processes import Process
from tests.harness.servers import HAPROXY


class Balancer:
    """The proxy on the loopback address of a private network. `stack` owns the process."""

    HOST = "127.0.0.1"

    def __init__(self, stack: ExitStack, store: Store) -> None:
        self._nodes = {host: node for node, host in store.hosts.items()}
        run("ip", "link", "set", "lo", "up")
        self.process = stack.enter_context(Process(*self._command(), group=True))
        self.current_node()  # Waits until the proxy serves.

    def current_node(self) -> int:
        """Returns the node that receives new connections."""

        def ask() -> int | None:
            client = redis.Redis(self.HOST, SENTINEL_PORT, password=PASSWORD)
            with suppress(redis.RedisError), client:
                return self._nodes[str(client.client_info()["laddr"]).partition(":")[0]]
            return None

        return wait_for(ask, "the balancer")

    def _command(self) -> list[str]:
        nodes = ",".join(f"{host}:{SENTINEL_PORT}" for host in self._nodes)
        options = "--nodes", nodes, "--listen", f"{self.HOST}:{SENTINEL_PORT}"
        return [str(find_binary("kv_proxy")), *options, "--max-connections=256"]


class SingleRedisBalancer(Balancer):
    """HAProxy in front of one Redis server, which would not answer the probes of our proxy."""

    def _command(self) -> list[str]:
        [host] = self._nodes
        config = Path("haproxy.cfg")
        config.write_text(
            "global\n maxconn 256\n"
            f"listen redis\n mode tcp\n bind {self.HOST}:{SENTINEL_PORT}\n"
            " retries 0\n timeout connect 1s\n timeout client 1h\n timeout server 1h\n"
            f" server redis {host}:{SENTINEL_PORT}\n"
        )
        return [HAPROXY, "-db", "-f", str(config)]
