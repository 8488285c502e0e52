"""A single-node Kubernetes in private namespaces. Requires root and cgroup v1."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from tests.campaigns.harness import HarnessError
from tests.campaigns.harness.commands import run

CGROUPS = Path("/sys/fs/cgroup")
NAMESPACES = ("--pid", "--mount", "--net", "--uts", "--cgroup")
NODE_ADDRESS = "10.244.0.1"
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


class Kubernetes:
    """Runs commands on the node."""

    def __init__(self, directory: Path, prefix: Sequence[str]) -> None:
        self.directory = directory
        self.prefix = prefix

    def run(self, *command: str | Path, stdin: str = "") -> str:
        return run(*self.prefix, *command, stdin=stdin, timeout=900)

    def shell(self, script: str) -> str:
        return self.run("bash", "-euo", "pipefail", "-c", script).strip()

    def create(self, kind: str, name: str, spec: dict[str, Any], **metadata: Any) -> None:
        resource = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}}
        self.run("kubectl", "create", "--filename=-", stdin=json.dumps(resource | {"spec": spec}))

    def load_image(self, archive: Path, name: str) -> None:
        """Imports an image archive under a fully qualified name."""
        images = "ctr --namespace k8s.io images"
        imported = self.shell(f"zcat --force '{archive}' | {images} import -").split()[1]
        if imported != name:
            self.shell(f"{images} tag --force {imported} {name}")

    def pin_image(self, name: str) -> str:
        """Returns the digest of a loaded image, and makes the image available under it."""
        images = "ctr --namespace k8s.io images"
        digest = self.shell(f"{images} list name=={name}").splitlines()[1].split()[2]
        self.shell(f"{images} tag --force {name} {name.rpartition(':')[0]}@{digest}")
        return digest

    def add_volumes(self, count: int) -> None:
        """Creates empty local volumes that belong to root, like newly formatted disks."""
        for number in range(count):
            path = self.directory / f"volume-{number}"
            (path / "lost+found").mkdir(parents=True)
            self._add_volume(path)

    def add_claim(self, name: str, files: Path) -> None:
        """Creates a claim whose volume has a copy of the directory `files`."""
        self._add_volume(shutil.copytree(files, self.directory / name), storageClassName=name)
        self.create("PersistentVolumeClaim", name, CLAIM | {"storageClassName": name})

    def _add_volume(self, path: Path, **fields: str) -> None:
        linux = {"key": "kubernetes.io/os", "operator": "Exists"}
        spec = {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [linux]}]}},
        }
        self.create("PersistentVolume", path.name, spec | fields)


@contextmanager
def _child_cgroup(parent: Path) -> Iterator[None]:
    """Moves this process into a new cgroup, which is later removed with its descendants."""
    child = parent / f"kubernetes-{os.getpid()}"
    child.mkdir()
    try:
        for name in ("cpuset.cpus", "cpuset.mems"):
            if (child / name).exists():
                (child / name).write_text((parent / name).read_text())
        (child / "cgroup.procs").write_text("0")
        yield
    finally:
        (parent / "cgroup.procs").write_text("0")
        for path, _, _ in os.walk(child, topdown=False):
            Path(path).rmdir()


def _own_cgroups() -> Iterator[Path]:
    if not (CGROUPS / "memory").is_dir():
        raise HarnessError(
            "The node needs cgroup v1. Boot with systemd.unified_cgroup_hierarchy=0."
        )
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        yield CGROUPS / (controllers.removeprefix("name=") or "unified") / path.lstrip("/")


@contextmanager
def private_kubernetes(directory: Path, programs: Path) -> Iterator[Kubernetes]:
    """Yields a ready node. Its state and logs are in `directory`, which must be empty."""
    environment = [
        *("env", f"--chdir={directory}", "--ignore-environment", f"HOME={directory}"),
        f"KUBECONFIG={directory}/kubeconfig",
        f"PATH={programs}/bin:{programs}/usr/bin:{os.environ['PATH']}",
    ]
    script = [str(Path(__file__).with_name("node.sh")), f"{programs}/usr/lib/cni"]
    log = directory / "node.log"
    with ExitStack() as stack:
        for cgroup in _own_cgroups():
            stack.enter_context(_child_cgroup(cgroup))
        node = stack.enter_context(
            subprocess.Popen(
                [*environment, "unshare", *NAMESPACES, "--mount-proc", "--kill-child", *script],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=stack.enter_context(log.open("w")),
                start_new_session=True,
            )
        )
        if not node.stdout or not node.stdout.readline():
            raise HarnessError(f"Kubernetes did not start:\n{log.read_text()[-4000:]}")
        init = run("pgrep", "--parent", str(node.pid)).strip()
        yield Kubernetes(directory, ["nsenter", f"--target={init}", *NAMESPACES, *environment])
