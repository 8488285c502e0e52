"""An application that uses a release's Service while a step disturbs the release."""

import itertools
import json
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.release import Release, eventually

WRITERS = ("default", "patient", "reconnecting")  # See writer.py.
MAX_GAP_SECONDS = 10
_PYTHON = ("/opt/kvcluster/bin/python", "-uc")
_POD = "daemonset/load"
_BROKER = (
    "rediss://:$(PASSWORD)@{}?ssl_cert_reqs=required&ssl_ca_certs=/secrets/ca.crt"
    "&ssl_certfile=/secrets/tls.crt&ssl_keyfile=/secrets/tls.key"
)


class Load:
    """One pod with redis-py clients, and optionally with a Celery producer and worker.

    They share a host, so its proxy sends all of them to one member. The pod belongs to a
    DaemonSet, so it stays on its host during a drain.
    """

    def __init__(self, release: Release, writers: Sequence[str], celery: bool) -> None:
        self._release, self._writers, self._celery = release, writers, celery
        self._successes = [*writers, *(("acknowledged", "done") if celery else ())]
        # The log lines by their first word. Each has its time, a number and any other text.
        self._events: dict[str, list[tuple[float, int, str]]] = {}
        self.repeated = 0

    def start(self, port: int, grace_seconds: int = 1) -> None:
        """The writers ignore SIGTERM, so they continue for `grace_seconds` after it."""
        name = self._release.name
        password = {"secretKeyRef": {"name": f"{name}-auth", "key": "password"}}
        variables = [
            {"name": "PYTHONPATH", "value": "/celery"},
            # Loading the system's authorities for each connection would take most of the CPU time.
            {"name": "SSL_CERT_FILE", "value": "/secrets/ca.crt"},
            {"name": "PASSWORD", "valueFrom": password},
            {"name": "BROKER", "value": _BROKER.format(name)},
        ]
        containers = [_container("writer", "writer.py", name, str(port), *self._writers)]
        if self._celery:
            containers += [
                _container(role, "shop/jobs.py", role) for role in ("producer", "worker")
            ]
        secrets = [{"secret": {"name": f"{name}-{kind}"}} for kind in ("auth", "client-tls")]
        pod = {
            "nodeSelector": {"kubernetes.io/hostname": self._release.spare_host()},
            "terminationGracePeriodSeconds": grace_seconds,
            "containers": [container | {"env": variables} for container in containers],
            "volumes": [
                {"name": "secrets", "projected": {"sources": secrets}},
                {"name": "celery", "persistentVolumeClaim": {"claimName": "celery"}},
            ],
        }
        labels = {"app.kubernetes.io/name": "load"}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"selector": {"matchLabels": labels}, "template": template}
        # A real host has its own CPUs. Waiting for shared ones would count as an outage.
        for host in self._release.kube.hosts.values():
            host.set_cpu_weight(8)
        self._release.kube.create("DaemonSet", "load", spec)
        self._release.kube.shell(f"kubectl rollout status {_POD} --timeout 5m")
        self.wait_for_progress()

    def stop(self) -> None:
        self._release.kube.shell(f"kubectl delete {_POD} --cascade=foreground")
        for host in self._release.kube.hosts.values():
            host.set_cpu_weight(1)
        lists = " ".join(f"writes:{writer}" for writer in self._writers)
        self._release.exec(f"kv_client del {lists} celery unacked unacked_index")

    def member(self) -> int:
        """Returns the ID of the member to which the proxy sends the application."""
        options = "--cacert ca.crt --cert tls.crt --key tls.key --password-file password --json"
        script = f"cd /secrets; kv_client {options} --nodes {self._release.name}:6379 status"
        status = self._release.kube.shell(f"kubectl exec {_POD} -c writer -- sh -c '{script}'")
        return int(json.loads(status)["result"]["id"])

    def wait_for_progress(self) -> None:
        """Waits until every client has succeeded twice more. The first reply may be an old one."""
        now = time.time()

        def all_succeeded() -> bool:
            self._read_logs()
            return all(sum(t > now for t, _, _ in self._events[n]) >= 2 for n in self._successes)

        eventually(all_succeeded, "the application")

    def errors(self, writer: str) -> list[str]:
        return [text for _, _, text in self._events[f"{writer}-error"]]

    def check(self, begin: float) -> None:
        """Checks that no client has paused for long since `begin`, restarted or lost anything."""
        self.wait_for_progress()
        gaps = {}
        for name in self._successes:
            pairs = itertools.pairwise(when for when, _, _ in self._events[name])
            gaps[name] = round(max(end - start for start, end in pairs if end > begin), 1)
        print(f"    longest gaps in seconds: {gaps}")
        for writer in self._writers:
            self._check_writes(writer)
        if self._celery:
            self._check_jobs()
        assert max(gaps.values()) < MAX_GAP_SECONDS
        pods = self._release.kube.shell("kubectl get pods -l app.kubernetes.io/name=load -o json")
        (pod,) = json.loads(pods)["items"]
        assert not any(status["restartCount"] for status in pod["status"]["containerStatuses"])

    def check_orderly(self, restarts: int) -> None:
        """Checks that each orderly restart of a member cost a client at most one error."""
        assert self.repeated == 0
        for writer in self._writers:
            assert len(self.errors(writer)) <= restarts, writer

    def _check_writes(self, writer: str) -> None:
        acknowledged = self._numbers(writer)
        listing = self._release.exec(f"kv_client raw LRANGE writes:{writer} 0 -1")
        stored = Counter(map(int, listing.split()))
        lost, repeated = acknowledged - set(stored), stored.total() - len(stored)
        self.repeated += repeated
        print(
            f"    {writer}: {len(acknowledged)} writes, {len(lost)} lost, {repeated} repeated, "
            f"errors {dict(Counter(self.errors(writer)))}"
        )
        assert not lost

    def _check_jobs(self) -> None:
        acknowledged = self._numbers("acknowledged")
        last = max(acknowledged)

        def all_ended() -> bool:
            self._read_logs()
            missing = acknowledged - self._numbers("done") - self._numbers("dropped")
            return max(self._numbers("done")) >= last and not missing

        try:
            eventually(all_ended, "all jobs")  # A job is not lost while Celery may restore it.
        finally:
            done = self._numbers("done")
            print(
                f"    Celery: {len(acknowledged)} jobs, {len(acknowledged - done)} lost, "
                f"{len(self._events['done']) - len(done)} repeated"
            )

    def _numbers(self, event: str) -> set[int]:
        return {number for _, number, _ in self._events[event]}

    def _read_logs(self) -> None:
        self._events = defaultdict(list)
        logs = self._release.kube.shell(f"kubectl logs {_POD} --all-containers --timestamps")
        for line in logs.splitlines():
            match line.split(maxsplit=3):
                case [when, event, number, *text] if number.isdigit():
                    seconds = datetime.fromisoformat(when).timestamp()
                    self._events[event].append((seconds, int(number), "".join(text)))


@contextmanager
def under_load(
    release: Release, *, port: int = 6379, writers: Sequence[str] = WRITERS, celery: bool = False
) -> Iterator[Load]:
    """Checks that the Service stays available during the block, and loses no write or job."""
    load = Load(release, writers, celery)
    load.start(port)
    begin = time.time()
    yield load
    load.check(begin)
    load.stop()


def _source(program: str) -> str:
    return (Path(__file__).parent / program).read_text()


def _container(name: str, program: str, *arguments: str) -> dict[str, Any]:
    return {
        "name": name,
        "image": IMAGE,
        "command": [*_PYTHON, _source(program), *arguments],
        # Without a request, busy pods starve the application, and its pauses count as outages.
        "resources": {"requests": {"cpu": "100m"}},
        "volumeMounts": [{"name": path, "mountPath": f"/{path}"} for path in ("secrets", "celery")],
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 999,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
