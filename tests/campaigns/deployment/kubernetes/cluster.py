"""Kubernetes with four hosts, and a fifth machine for the control plane and DNS."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.campaigns.deployment.kubernetes.machine import Machine

HOSTS = ("host-1", "host-2", "host-3", "host-4")
CONTROL_ADDRESS = "10.243.0.10"
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
_IMAGES = "ctr --namespace k8s.io images"
# The default class. Like a provisioner of local disks, it lets the scheduler choose the host.
_LOCAL_CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {
        "name": "local",
        "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
    },
    "provisioner": "kubernetes.io/no-provisioner",
    "volumeBindingMode": "WaitForFirstConsumer",
}


class Kubernetes(Machine):
    """The machine of the control plane, on which kubectl and helm run."""

    def __init__(self, directory: Path, programs: Path) -> None:
        super().__init__(directory / "control", programs)
        self.hosts: dict[str, Machine] = {}  # Those that are running.
        self._programs = programs

    def boot(self, host: str) -> None:
        """Starts a host with the files that it had before."""
        machine = self.hosts[host] = Machine(self.directory.with_name(host), self._programs)
        number, plugins = HOSTS.index(host) + 1, self._programs / "usr/lib/cni"
        with Path(f"/proc/{self.init_pid}/ns/net").open() as network:
            switch = network.fileno()
            machine.start(number, len(HOSTS), plugins, f"/dev/fd/{switch}", pass_fds=[switch])

    def cut_off(self, host: str) -> None:
        """Drops all packets from and to a host. Their senders get no error."""
        self.shell(f"ip link set {host} nomaster")

    def reconnect(self, host: str) -> None:
        self.shell(f"ip link set {host} master lan")

    def announce_shutdown(self, host: str) -> None:
        """Sends the signal of logind that makes a kubelet stop its pods."""
        manager = "/org/freedesktop/login1 org.freedesktop.login1.Manager"
        self.hosts[host].shell(f"busctl emit {manager} PrepareForShutdown b true")

    def kill(self, host: str) -> None:
        """Stops a host so that none of its connections is reset."""
        self.shell(f"ip link delete {host}")
        self.hosts.pop(host).stop()

    def wait_for_host(self, host: str, ready: str = "True") -> None:
        self.shell(f"kubectl wait node/{host} --for create --timeout 5m")
        self.shell(f"kubectl wait node/{host} --for condition=Ready={ready} --timeout 5m")

    def create(self, kind: str, name: str, spec: dict[str, Any], **metadata: Any) -> None:
        self.create_all(_resource(kind, name, spec, **metadata))

    def create_all(self, *resources: dict[str, Any]) -> None:
        self.run("kubectl", "create", "--filename=-", stdin="".join(map(json.dumps, resources)))

    def load_image(self, archive: Path, name: str) -> None:
        """Imports an image archive on all hosts, under a fully qualified name."""
        script = f"zcat --force '{archive}' | {_IMAGES} import -"
        with ThreadPoolExecutor() as pool:
            outputs = list(pool.map(lambda host: host.shell(script), self.hosts.values()))
        imported = outputs[0].split()[1]
        if imported != name:
            self.tag_image(imported, name)

    def tag_image(self, name: str, new_name: str) -> None:
        for host in self.hosts.values():
            host.shell(f"{_IMAGES} tag --force {name} {new_name}")

    def pin_image(self, name: str) -> str:
        """Returns the digest of a loaded image, and makes the image available under it."""
        host = next(iter(self.hosts.values()))
        digest = host.shell(f"{_IMAGES} list name=={name}").splitlines()[1].split()[2]
        self.tag_image(name, f"{name.rpartition(':')[0]}@{digest}")
        return digest

    def add_volumes(self, host: str, count: int) -> None:
        """Creates volumes that exist only on `host`. Like new disks, they belong to root."""
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [host]}
        paths = [f"/var/lib/volumes/{number}" for number in range(count)]
        for path in paths:
            Path(f"{self.directory.with_name(host)}{path}/lost+found").mkdir(parents=True)
        self.create_all(
            *(_volume(f"{host}-{Path(path).name}", path, here, "local") for path in paths)
        )

    def add_shared_claim(self, name: str, directory: Path) -> None:
        """Creates a claim through which the pods of all hosts can read `directory`."""
        everywhere = {"key": "kubernetes.io/hostname", "operator": "Exists"}
        self.create_all(_volume(name, str(directory), everywhere, name))
        self.create("PersistentVolumeClaim", name, CLAIM | {"storageClassName": name})


def _resource(kind: str, name: str, spec: dict[str, Any], **metadata: Any) -> dict[str, Any]:
    version = "apps/v1" if kind in ("DaemonSet", "Deployment") else "v1"
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, **metadata},
        "spec": spec,
    }


def _volume(name: str, path: str, hosts: dict[str, Any], storage_class: str) -> dict[str, Any]:
    spec = {
        "capacity": {"storage": "10Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
        "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [hosts]}]}},
    }
    return _resource("PersistentVolume", name, spec)


@contextmanager
def private_kubernetes(directory: Path, programs: Path) -> Iterator[Kubernetes]:
    """Yields a ready cluster. Its state and logs are in `directory`, which must be empty."""
    kube = Kubernetes(directory, programs)
    try:
        kube.start(0, len(HOSTS))
        kube.create_all(_LOCAL_CLASS)
        for host in HOSTS:
            kube.boot(host)
        for host in HOSTS:
            kube.wait_for_host(host)
        yield kube
    finally:
        for machine in (*kube.hosts.values(), kube):
            machine.stop()
