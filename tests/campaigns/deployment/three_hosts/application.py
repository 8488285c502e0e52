"""The guide's application: writer.py and a BullMQ worker in a Compose project with one node."""

import sysconfig
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import yaml

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.redis_image.project import EXAMPLE, ONE_NODE, PASSWORD
from tests.campaigns.deployment.terminal import Terminal
from tests.campaigns.deployment.three_hosts.writer import CLIENTS, LISTS

URL = f"redis://:{PASSWORD}@redis"
CLIENT = {
    "image": IMAGE,
    "healthcheck": {"disable": True},
    "environment": {"PYTHONPATH": "/packages", "REDIS_URL": URL, "REDISCLI_AUTH": PASSWORD},
    "volumes": [
        f"{sysconfig.get_path('purelib')}:/packages:ro",
        f"{Path(__file__).parents[1]}:/test:ro",
    ],
}


class Write(NamedTuple):
    client: str
    number: int
    called: float
    acknowledged: float


class Application:
    """Its two containers are never restarted, and their settings never change."""

    def __init__(self, shell: Terminal) -> None:
        self.shell = shell
        self._checked_since = 0.0
        self._project = yaml.safe_load((EXAMPLE / ONE_NODE).read_text()) | {"name": "app"}
        self._project["services"] |= {
            "app": CLIENT | {"command": "python -u /test/three_hosts/writer.py"},
            "jobs": CLIENT | {"command": f"python -u /test/redis_image/jobs.py {URL}"},
        }
        self._node = self._project["services"]["redis"]
        self._node["command"] += ["--notify-keyspace-events", "Ex"]
        self._node["ports"] = ["6379:6379"]
        self._save()
        shell(f"echo REDIS_PASSWORD={PASSWORD} >.env")

    def turn_node_into_proxy(self, settings: str) -> None:
        del self._node["volumes"]
        self.change_proxy(settings)

    def change_proxy(self, settings: str) -> None:
        self._node |= yaml.safe_load(settings)
        self._save()

    def _save(self) -> None:
        (self.shell.directory / "compose.yaml").write_text(yaml.safe_dump(self._project))

    def writes(self) -> list[Write]:
        lines = map(str.split, self.shell.docker("logs", "app-app-1").splitlines())
        return [Write(name, int(n), float(called), float(done)) for name, n, called, done in lines]

    def wait_for_writes(self, since: float | None = None) -> dict[str, float]:
        """Returns when each client first completed a write that began after `since`, or now."""
        start = since or time.monotonic()

        def first_replies() -> dict[str, float] | None:
            later = sorted((write for write in self.writes() if write.called > start), reverse=True)
            replies = {write.client: write.acknowledged for write in later}
            return replies if replies.keys() == CLIENTS.keys() else None

        return wait_until(first_replies, what="a write of each client", interval=0.5)

    def redis_cli(self, command: str) -> str:
        """Runs a command through the proxy. It reaches the same node as the writes."""
        return self.shell(f"docker compose exec app redis-cli -e -h redis {command}")

    def node(self) -> int:
        """Returns the node to which the proxy sends the application."""
        status = self.redis_cli("kv.status").splitlines()
        return int(status[status.index("id") + 1])

    def forget_writes(self) -> None:
        """Excludes the writes so far from later checks, because a restore has discarded some."""
        self._checked_since = time.monotonic()

    def check_writes(self, before: float = float("inf")) -> int:
        """Checks that every acknowledged write is stored. Returns the number of repetitions."""
        since = self._checked_since
        writes = [w for w in self.writes() if since < w.called and w.acknowledged < before]
        values = {name: self.redis_cli(f"lrange {name} 0 -1") for name in LISTS}
        values["sessions"] = self.redis_cli("keys 'session:*'").replace("session:", "")
        repetitions = 0
        for client, numbers in values.items():
            stored = Counter(map(int, numbers.split()))
            lost = {write.number for write in writes if write.client == client} - stored.keys()
            assert not lost, f"The client {client} has lost the writes {sorted(lost)}"
            repetitions += stored.total() - len(stored)
        print(f"All {len(writes)} acknowledged writes are stored, with {repetitions} repetitions")
        return repetitions

    def finish_jobs(self) -> None:
        """Stops the worker, which checks that every acknowledged job has run."""
        self.shell("docker compose stop --timeout 90 jobs")
        print(self.shell("docker logs --tail 1 app-jobs-1"))
        assert self.shell("docker wait app-jobs-1") == "0"
