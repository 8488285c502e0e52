"""Runs the Helm chart's scripts with a process per pod. ./dev deploy-test installs the chart."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tomllib
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import redis
import yaml

from kvcluster import Client, admin
from kvcluster.native.binaries import find_binary
from kvcluster.process.ports import ReservedPort
from kvcluster.testing.waiting import wait_until
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.repository import ROOT

CHART = ROOT / "deploy" / "helm" / "kvcluster"
PASSWORD = "correct horse battery staple"


class Pods:
    """Maps the host names, ports and volumes of five pods to this machine."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ports = [ReservedPort() for _ in range(10)]  # The last five are for HTTP.
        self.addresses = [f"127.0.0.1:{port.number}" for port in self.ports]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        for name, content in {
            "password": PASSWORD,
            "peer-secret": "an oak, a harbor and eleven spoons",
        }.items():
            (folder / name).touch(mode=0o600)
            (folder / name).write_text(content)

    def start(self, pod: int, members: int = 3) -> None:
        settings = yaml.safe_load((CHART / "values.yaml").read_text())["settings"]
        settings["replace-lost-disk-seconds"] = 1
        flags = [f"--{name}={value}" for name, value in settings.items()]
        script = (CHART / "files" / "start.sh").read_text()
        for old, new in {
            "${POD_NAME%-*}-$other.$PEER_DOMAIN:9001": "127.0.0.1:${ports[other]}",
            "$POD_NAME.$PEER_DOMAIN": "127.0.0.1",
            "0.0.0.0": "127.0.0.1",
            "9001": "${ports[ordinal]}",
            "9101": "${ports[ordinal + 5]}",
            "/etc/kvcluster/auth": ".",
            "/var/lib/kvcluster": f"data-{pod}",
        }.items():
            assert old in script
            script = script.replace(old, new)
        ports = " ".join(str(port.number) for port in self.ports)
        (self.folder / f"data-{pod}").mkdir(exist_ok=True)
        self.processes[pod] = subprocess.Popen(
            ["/bin/bash", "-c", f"ports=({ports})\n{script}", "start.sh", *flags],
            env={
                "PATH": f"{find_binary('kvstore').parent}:{os.defpath}",
                "POD_NAME": f"my-kv-{pod}",
                "MEMBERS": str(members),
            },
            cwd=self.folder,
            process_group=0,
        )

    def kill(self, pod: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.processes[pod].pid, signal.SIGKILL)
        self.processes[pod].wait()

    def wait(self, condition: Callable[[], bool], what: str) -> None:
        wait_until(condition, what, retry_on=redis.RedisError)

    def wait_for_voters(self, count: int) -> None:
        self.wait(lambda: self.voters() == list(range(1, count + 1)), f"{count} voters")

    def wait_for_data(self, pod: int) -> None:
        with redis.Redis("127.0.0.1", self.ports[pod].number, password=PASSWORD) as client:
            self.wait(lambda: client.get("deployed") == b"yes", f"the data on pod {pod}")

    def client(self, pod: int = 0) -> Client:
        return Client([self.addresses[pod]], timeout=90, password=PASSWORD)

    def voters(self) -> list[int]:
        with self.client() as client:
            return [member.id for member in admin.members(client) if member.role == "voter"]

    def run_scaling_hook(self, **sizes: str) -> None:
        environment = os.environ | sizes
        programs = find_binary("kv_client").parent
        environment["PATH"] = f"{programs}:{Path(sys.executable).parent}:{os.defpath}"
        environment["KVCLUSTER_NODES"] = ",".join(self.addresses[:3])
        environment["KVCLUSTER_PASSWORD_FILE"] = str(self.folder / "password")
        subprocess.run(["bash", CHART / "files" / "scale-down.sh"], env=environment, check=True)


@pytest.fixture
def pods(tmp_path: Path) -> Iterator[Pods]:
    pods = Pods(tmp_path)
    yield pods
    for pod in pods.processes:
        pods.kill(pod)
    for port in pods.ports:
        port.release()


def test_chart_has_project_version(repository: Path) -> None:
    version = tomllib.loads((repository / "pyproject.toml").read_text())["project"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version


def test_chart_is_self_contained(repository: Path) -> None:
    assert not [path for path in CHART.rglob("*") if path.is_symlink()]
    rules, copy = repository / "deploy/prometheus/kvcluster.rules.yml", CHART / "files"
    assert (copy / rules.name).read_text() == rules.read_text(), f"Run: cp {rules} {copy}"


def test_every_flag_of_stateful_set_exists() -> None:
    help_text = subprocess.check_output([find_binary("kvstore"), "--help"], text=True)
    flags = re.findall(r"- (--[a-z-]+)", (CHART / "templates" / "statefulset.yaml").read_text())
    assert "--tls-cert-file" in flags
    assert set(flags) <= set(help_text.split())


def test_five_pods_form_cluster_and_shrink_to_three(pods: Pods) -> None:
    for pod in range(5):
        pods.start(pod)
    with pods.client() as client:
        client.put("deployed", "yes")
    pods.wait_for_voters(5)
    for _ in range(2):  # Kubernetes may run a job twice.
        pods.run_scaling_hook(CURRENT_MEMBERS="5", MEMBERS="3")
    assert pods.voters() == [1, 2, 3]
    assert [pods.processes[pod].wait(HANG_SECONDS) for pod in (3, 4)] == [0, 0]


def start_alone(pods: Pods) -> None:
    pods.start(0, members=1)
    with pods.client() as client:
        client.put("deployed", "yes")
    assert pods.voters() == [1]


def test_one_pod_grows_to_three_and_rejoins_after_losing_its_volume(pods: Pods) -> None:
    start_alone(pods)
    for pod in (1, 2):
        pods.start(pod)
    pods.wait_for_voters(3)
    with pods.client(1) as client:
        client.put("grown", "yes")
    pods.kill(0)
    shutil.rmtree(pods.folder / "data-0")
    pods.start(0)
    pods.wait_for_data(0)


def test_pods_that_are_added_while_the_only_member_is_down_join_it(pods: Pods) -> None:
    start_alone(pods)
    pods.kill(0)
    for pod in (1, 2):
        pods.start(pod)
        wait_until((pods.folder / f"data-{pod}" / "node").exists, what="the new pod")
    pods.start(0)
    pods.wait_for_voters(3)
    with pods.client(2) as client:
        assert client.get("deployed") == b"yes"


def test_shrinking_to_one_member_is_refused(pods: Pods, capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(subprocess.CalledProcessError):
        pods.run_scaling_hook(CURRENT_MEMBERS="3", MEMBERS="1")
    assert "Cannot scale from 3 to 1" in capfd.readouterr().err


def test_other_upgrades_need_no_running_cluster(pods: Pods) -> None:
    pods.run_scaling_hook(MEMBERS="1")
    pods.run_scaling_hook(MEMBERS="3")
    pods.run_scaling_hook(CURRENT_MEMBERS="1", MEMBERS="1")
    pods.run_scaling_hook(CURRENT_MEMBERS="1", MEMBERS="3")
    pods.run_scaling_hook(CURRENT_MEMBERS="3", MEMBERS="3")
    pods.run_scaling_hook(CURRENT_MEMBERS="3", MEMBERS="5")


def test_pod_rejoins_after_losing_its_volume(pods: Pods) -> None:
    for pod in range(3):
        pods.start(pod)
    with pods.client() as client:
        client.put("deployed", "yes")
    pods.kill(1)
    shutil.rmtree(pods.folder / "data-1")
    pods.start(1)
    pods.wait_for_data(1)
    for process in pods.processes.values():
        process.terminate()
    assert [process.wait(HANG_SECONDS) for process in pods.processes.values()] == [0, 0, 0]
