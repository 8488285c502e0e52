"""The HAProxy that gives Redis with Sentinel one address.

The checks and timeouts are the defaults of the Helm chart redis-ha 4.39.0 (DandyDeveloper/charts).
That chart leaves the connections of a failed master open. This proxy closes them, as the chart
haproxy 2.7.2 (appuio/charts) does.
"""

from __future__ import annotations

from pathlib import Path

from tests.harness.jobs.balancer import Balancer
from tests.harness.jobs.stores import PASSWORD, REDIS_PORT, SENTINEL_PORT, SERVICE
from tests.harness.servers import HAPROXY

# The default of redis-ha for min-replicas-max-lag.
MAX_LAG_SECONDS = 5

_FILE = Path("haproxy.cfg")
_DEFAULTS = """\
global
  maxconn 256
defaults
  mode tcp
  timeout connect 4s
  timeout check 2s
  timeout client 330s
  timeout server 330s
  timeout tunnel 1h
"""


class RedisProxy(Balancer):
    """Sends new connections to a master, and prefers the one that two sentinels name."""

    def _command(self) -> list[str]:
        lines = [
            "listen master",
            f"bind {self.HOST}:{SENTINEL_PORT}",
            *_check("INFO replication", "role:master"),
            "default-server check inter 1s fall 1 rise 1 on-marked-down shutdown-sessions",
            *self._servers(REDIS_PORT),
        ]
        for node in self._nodes.values():
            is_elected = f"{{ srv_is_up(node{node}) }} {{ nbsrv(votes{node}) ge 2 }}"
            lines.append(f"use-server node{node} if {is_elected}")
        for host, node in self._nodes.items():
            lines += [
                f"backend votes{node}",
                *_check(f"SENTINEL GET-MASTER-ADDR-BY-NAME {SERVICE}", host),
                "default-server check inter 1s",
                *self._servers(SENTINEL_PORT),
            ]
        _FILE.write_text(_DEFAULTS + "\n".join([*lines, ""]))
        return [HAPROXY, "-db", "-f", str(_FILE)]

    def _servers(self, port: int) -> list[str]:
        return [f"server node{node} {host}:{port}" for host, node in self._nodes.items()]


def _check(command: str, reply: str) -> list[str]:
    return [
        "option tcp-check",
        f'tcp-check send "AUTH {PASSWORD}\\r\\n"',
        "tcp-check expect string +OK",
        f'tcp-check send "{command}\\r\\n"',
        f"tcp-check expect string {reply}",
    ]
