"""One installation of the chart, operated with helm and kubectl."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.cluster import Kubernetes
from tests.campaigns.harness import ROOT, CommandError

CHART = ROOT / "deploy" / "helm" / "kvcluster"
VALUES = Path(__file__).with_name("values.yaml")
SMALL_NODE = (
    "spread.hosts=preferred,resources.requests.cpu=50m,"
    "resources.requests.memory=256Mi,resources.limits.memory=1Gi"
)
MAX_WRITE_GAP_SECONDS = 15


def eventually(condition: Callable[[], object], what: str) -> None:
    """Waits until `condition` succeeds with a true value."""
    wait_until(condition, what, timeout=300, interval=2, retry_on=CommandError)


class Release:
    def __init__(self, node: Kubernetes, name: str, chart: Path = CHART) -> None:
        self.node = node
        self.chart = chart
        self.name = name

    def render(self, values: str, *options: str) -> str:
        settings = f"--set={SMALL_NODE},{values}"
        return self.node.run("helm", "template", self.name, self.chart, settings, *options)

    def install(self, values: str, *options: str) -> None:
        self._helm("install", f"--set={SMALL_NODE},{values}", *options)

    def upgrade(self, values: str) -> None:
        self._helm("upgrade", "--reuse-values", f"--set={values}")

    def uninstall(self) -> None:
        self.node.shell(f"helm uninstall {self.name}")
        self.node.shell(f"kubectl delete pods -l app.kubernetes.io/instance={self.name}")

    def _helm(self, verb: str, *options: str) -> None:
        wait = ("--wait", "--wait-for-jobs", "--timeout=10m")
        self.node.run("helm", verb, self.name, self.chart, *wait, *options)

    def exec(self, command: str) -> str:
        return self.node.shell(f"kubectl exec {self.name}-0 -- {command}")

    def list_archive(self, target: str) -> list[str]:
        pod = f"{self.name}-archive-0"
        return self.node.shell(f"kubectl exec {pod} -- kvcluster backup list {target}").splitlines()

    def wait_until_healthy(self, members: int) -> None:
        eventually(lambda: self.exec("kvcluster status --wait 30s"), "all members")
        listing = "kv_client raw KV.MEMBER LIST"
        eventually(lambda: self.exec(listing).count("voter") == members, f"{members} voters")

    @contextmanager
    def under_load(self, port: int = 6379) -> Iterator[None]:
        """Checks that the Service stays available during the block and loses no write."""
        program = Path(__file__).with_name("writer.py").read_text()
        python = '"$(dirname "$(readlink -f "$(command -v kvcluster)")")/python" -uc "$0" "$@"'
        container = {
            "name": "writer",
            "image": IMAGE,
            "command": ["sh", "-c", python, program, self.name, str(port)],
            # Without a request, busy pods starve the writer, and its pauses count as outages.
            "resources": {"requests": {"cpu": "100m"}},
            "volumeMounts": [{"name": "secrets", "mountPath": "/secrets"}],
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": 999,
                "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }
        secrets = [{"secret": {"name": f"{self.name}-{kind}"}} for kind in ("auth", "client-tls")]
        volume = {"name": "secrets", "projected": {"sources": secrets}}
        spec = {"restartPolicy": "Never", "containers": [container], "volumes": [volume]}
        self.node.create("Pod", "writer", spec)
        eventually(lambda: self.exec("kv_client get write:9"), "the writer")
        yield
        self.exec("kv_client put stop yes")
        log = self.node.shell("kubectl logs --follow writer; kubectl delete pod writer >&2")
        acknowledged, present, gap = log.splitlines()[-1].split()
        print(f"    {present} of {acknowledged} writes are present, longest gap {gap} s")
        assert present == acknowledged, log
        assert float(gap) < MAX_WRITE_GAP_SECONDS, log
