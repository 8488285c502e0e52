"""A machine of the Kubernetes cluster, in private namespaces. Requires root and cgroup v1."""

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.harness import HarnessError
from tests.harness.commands import run

CGROUPS = Path("/sys/fs/cgroup")
NAMESPACES = ("--pid", "--mount", "--net", "--uts", "--cgroup")


class Machine:
    """Its name is that of `directory`, which has its logs and its /var/lib."""

    def __init__(self, directory: Path, programs: Path) -> None:
        self.directory = directory
        self.init_pid = 0
        self._environment = [
            *("env", f"--chdir={directory}", "--ignore-environment", f"HOME={directory}"),
            f"KUBECONFIG={directory.parent}/kubeconfig",
            f"PATH={programs}/bin:{programs}/usr/bin:{os.environ['PATH']}",
        ]
        self._power = ExitStack()

    def start(self, *arguments: object, pass_fds: Sequence[int] = ()) -> None:
        """Runs machine.sh with `arguments`."""
        self.directory.mkdir(exist_ok=True)
        script = [str(Path(__file__).with_name("machine.sh")), *map(str, arguments)]
        log = self.directory / "machine.log"
        with ExitStack() as membership:
            for parent in _own_cgroups():
                name = f"kubernetes-{os.getpid()}-{self.directory.name}"
                child = self._power.enter_context(_new_cgroup(parent / name))
                (child / "cgroup.procs").write_text("0")
                membership.callback((parent / "cgroup.procs").write_text, "0")
            unshare = ["unshare", *NAMESPACES, "--mount-proc", "--kill-child"]
            process = self._power.enter_context(
                subprocess.Popen(
                    [*self._environment, *unshare, *script],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=self._power.enter_context(log.open("w")),
                    pass_fds=pass_fds,
                    start_new_session=True,
                )
            )
        if not process.stdout or not process.stdout.readline():
            raise HarnessError(f"{self.directory.name} did not start:\n{log.read_text()[-4000:]}")
        self.init_pid = int(run("pgrep", "--parent", process.pid))

    def stop(self) -> None:
        """Kills all processes of the machine."""
        self._power.close()

    def set_cpu_weight(self, weight: int) -> None:
        """Sets the machine's share of busy CPUs, relative to that of a new machine."""
        self.shell(f"echo {weight * 1024} >/sys/fs/cgroup/cpu/cpu.shares")

    def run(self, *command: str | Path, stdin: str = "") -> str:
        enter = ("nsenter", f"--target={self.init_pid}", *NAMESPACES, *self._environment)
        return run(*enter, *command, stdin=stdin, timeout=900)

    def shell(self, script: str) -> str:
        return self.run("bash", "-euo", "pipefail", "-c", script).strip()


@contextmanager
def _new_cgroup(cgroup: Path) -> Iterator[Path]:
    """Creates a cgroup, and later removes it with its descendants."""
    cgroup.mkdir()
    try:
        for name in ("cpuset.cpus", "cpuset.mems"):
            if (cgroup / name).exists():
                (cgroup / name).write_text((cgroup.parent / name).read_text())
        yield cgroup
    finally:
        for path, _, _ in os.walk(cgroup, topdown=False):
            Path(path).rmdir()


def _own_cgroups() -> Iterator[Path]:
    if not (CGROUPS / "memory").is_dir():
        raise HarnessError(
            "The hosts need cgroup v1. Boot with systemd.unified_cgroup_hierarchy=0."
        )
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        yield CGROUPS / (controllers.removeprefix("name=") or "unified") / path.lstrip("/")
