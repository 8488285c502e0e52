"""The guide's application, which is writer.py in a Compose project."""

import sysconfig
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.project import EXAMPLE, ONE_NODE, PASSWORD
from tests.campaigns.deployment.terminal import Terminal
from tests.campaigns.deployment.three_hosts.writer import CLIENTS

# Compose merges compose.yaml into this file, so the guide's settings take precedence.
SERVICE = f"""
name: app
services:
  app:
    image: {IMAGE}
    command: python -u /test/writer.py
    healthcheck: {{disable: true}}
    environment:
      PYTHONPATH: /packages
      REDIS_URL: redis://:{PASSWORD}@redis
    volumes: ["{sysconfig.get_path("purelib")}:/packages:ro", "{Path(__file__).parent}:/test:ro"]
"""


class Write(NamedTuple):
    client: str
    number: int
    called: float
    acknowledged: float


class Application:
    def __init__(self, shell: Terminal) -> None:
        self._shell = shell
        self._writes: set[Write] = set()  # Includes those of earlier containers.
        (shell.directory / "app.yaml").write_text(SERVICE)
        shell(f"printf 'COMPOSE_FILE=app.yaml:compose.yaml\\nREDIS_PASSWORD={PASSWORD}\\n' >.env")
        shell(f"cp '{EXAMPLE / ONE_NODE}' compose.yaml")

    def writes(self) -> set[Write]:
        for line in self._shell.docker("logs", "app-app-1").splitlines():
            client, number, called, acknowledged = line.split()
            self._writes.add(Write(client, int(number), float(called), float(acknowledged)))
        return self._writes

    def wait_for_writes(self, since: float | None = None) -> dict[str, float]:
        """Returns when each client first completed a write that began after `since`, or now."""
        start = since or time.monotonic()

        def first_replies() -> dict[str, float] | None:
            later = sorted((write for write in self.writes() if write.called > start), reverse=True)
            replies = {write.client: write.acknowledged for write in later}
            return replies if replies.keys() == CLIENTS.keys() else None

        return wait_until(first_replies, what="a write of each client", interval=0.5)

    def redis_cli(self, command: str) -> str:
        """Runs a command through the proxy. It comes from the same address as the writes."""
        options = "-e -h redis --tls --cacert /etc/redis-ca.pem"
        password = "--env REDISCLI_AUTH=$(cat kvcluster-config/client/password)"
        return self._shell(f"docker compose exec {password} app redis-cli {options} {command}")

    def node(self) -> int:
        """Returns the node to which the proxy sends the application."""
        status = self.redis_cli("kv.status").splitlines()
        return int(status[status.index("id") + 1])

    def check_writes(self) -> int:
        """Checks that every acknowledged write is stored. Returns the number of repetitions."""
        writes, repetitions = self.writes(), 0
        for client in CLIENTS:
            stored = Counter(map(int, self.redis_cli(f"lrange {client} 0 -1").split()))
            lost = {write.number for write in writes if write.client == client} - stored.keys()
            assert not lost, f"The client {client} has lost the writes {sorted(lost)}"
            repetitions += stored.total() - len(stored)
        print(f"All {len(writes)} acknowledged writes are stored, with {repetitions} repetitions")
        return repetitions
