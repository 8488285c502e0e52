"""A load balancer that keeps all connections of the workers on one node of a store."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from pathlib import Path

import redis

from tests.campaigns.harness.commands import run
from tests.campaigns.harness.jobs.stores import PASSWORD, SENTINEL_PORT, Store, wait_for
from tests.campaigns.harness.processes import Process

_CONFIG = Path(__file__).with_name("haproxy.cfg")


class Balancer:
    """HAProxy on the loopback address of a private network. `stack` owns the process."""

    HOST = "127.0.0.1"

    def __init__(self, stack: ExitStack, store: Store) -> None:
        self._nodes = {f"{host}:{SENTINEL_PORT}": node for node, host in store.hosts.items()}
        # The configuration has three servers. A single Redis stands in for all of them.
        env = {f"NODE{node}": store.hosts.get(node, store.hosts[1]) for node in (1, 2, 3)}
        env |= {"PORT": str(SENTINEL_PORT), "PASSWORD": PASSWORD}
        run("ip", "link", "set", "lo", "up")
        stack.enter_context(Process("/usr/sbin/haproxy", "-f", _CONFIG, env=env))
        self.current_node()  # The first connection selects the node for all later ones.

    def current_node(self) -> int:
        """Returns the node that receives new connections."""

        def ask() -> int | None:
            client = redis.Redis(self.HOST, SENTINEL_PORT, password=PASSWORD)
            with suppress(redis.RedisError), client:
                return self._nodes[str(client.client_info()["laddr"])]
            return None

        return wait_for(ask, "the balancer")
