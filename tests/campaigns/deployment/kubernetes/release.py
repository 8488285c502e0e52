"""One installation of the chart, operated with helm and kubectl."""

from collections.abc import Callable
from pathlib import Path

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.kubernetes.cluster import Kubernetes
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import ROOT, CommandError

CHART = ROOT / "deploy" / "helm" / "kvcluster"
VALUES = Path(__file__).with_name("values.yaml")
SMALL_HOSTS = (
    "spread.hosts=preferred,resources.requests.cpu=50m,"
    "resources.requests.memory=256Mi,resources.limits.memory=1Gi"
)


def old_chart() -> Path:
    return LAST_RELEASE.source() / CHART.relative_to(ROOT)


def eventually(condition: Callable[[], object], what: str) -> None:
    """Waits until `condition` succeeds with a true value."""
    wait_until(condition, what, timeout=300, interval=2, retry_on=CommandError)


class Release:
    def __init__(self, kube: Kubernetes, name: str, chart: Path = CHART) -> None:
        self.kube = kube
        self.chart = chart
        self.name = name

    def render(self, values: str, *options: str) -> str:
        settings = f"--set={SMALL_HOSTS},{values}"
        return self.kube.run("helm", "template", self.name, self.chart, settings, *options)

    def install(self, values: str, *options: str) -> None:
        self._helm("install", f"--set={SMALL_HOSTS},{values}", *options)

    def upgrade(self, values: str) -> None:
        self._helm("upgrade", "--reuse-values", f"--set={values}")

    def roll_back(self) -> None:
        self.kube.shell(f"helm rollback {self.name} --wait --timeout=10m")

    def uninstall(self) -> None:
        self.kube.shell(f"helm uninstall {self.name}")
        self.kube.shell(f"kubectl delete pods -l app.kubernetes.io/instance={self.name}")

    def _helm(self, verb: str, *options: str) -> None:
        wait = ("--wait", "--wait-for-jobs", "--timeout=10m")
        self.kube.run("helm", verb, self.name, self.chart, *wait, *options)

    def exec(self, command: str) -> str:
        return self.kube.shell(f"kubectl exec {self.name}-0 -- {command}")

    def list_archive(self, target: str) -> list[str]:
        pod = f"{self.name}-archive-0"
        return self.kube.shell(f"kubectl exec {pod} -- kvcluster backup list {target}").splitlines()

    def wait_until_healthy(self, members: int) -> None:
        eventually(lambda: self.exec("kvcluster status --wait 30s"), "all members")
        listing = "kv_client raw KV.MEMBER LIST"
        eventually(lambda: self.exec(listing).count("voter") == members, f"{members} voters")

    def pods(self, component: str, fields: str) -> list[str]:
        """Returns the values of JSONPath `fields` in a component's pods."""
        labels = f"app.kubernetes.io/instance={self.name},app.kubernetes.io/component={component}"
        return self.kube.shell(f"kubectl get pods -l {labels} -o jsonpath='{fields}'").split()

    def host_of(self, member: int) -> str:
        pod = f"{self.name}-{member - 1}"
        return self.kube.shell(f"kubectl get pod {pod} -o jsonpath={{.spec.nodeName}}")

    def spare_host(self) -> str:
        """Returns a running host with the fewest members."""
        return min(self.kube.hosts, key=self.pods("member", "{..nodeName}").count)

    def leader(self) -> int:
        return int(self.exec("kvcluster leader").split()[0])
