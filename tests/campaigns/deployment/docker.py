"""Runs Docker Engine in private mount and network namespaces, without a registry. Requires root."""

import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.harness import HarnessError
from tests.harness.commands import capture, run
from tests.harness.packages import unpack_debian

BASE_IMAGE = "localhost/debian:12"
# The network namespace that containers with --network=host enter. The first one creates the file.
HOST_NETWORK = "/run/docker/netns/default"
EXCLUDED_FROM_BASE = (
    "etc/hostname",
    "etc/resolv.conf",
    "usr/share/locale/*",
    "var/cache/apt/*",
    "var/lib/apt/lists/*",
)
# Dockerfile instructions that make pip trust the certificates that `Docker.build` passes.
TRUST_EXTRA_CA_CERTS = """
ARG EXTRA_CA_CERTS
ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt
RUN echo "$EXTRA_CA_CERTS" >>"$PIP_CERT"
"""
# The start of a Dockerfile that installs the wheel in its context.
WHEEL_DOCKERFILE = f"""
FROM {BASE_IMAGE}
RUN apt-get update && apt-get install -y --no-install-recommends python3-venv
{TRUST_EXTRA_CA_CERTS}
RUN python3 -m venv /opt/kvcluster
COPY *.whl /tmp/
RUN /opt/kvcluster/bin/pip install /tmp/*.whl && ln -s /opt/kvcluster/bin/kvcluster /usr/local/bin/
"""
# Runs the daemon until standard input closes. Its socket is in the private /run.
# /etc/resolv.conf may link into /run, so its target is recreated there.
RUN_DAEMON = """
resolver=$(readlink -f /etc/resolv.conf)
settings=$(cat "$resolver")
mount -t tmpfs tmpfs /run
[ -e "$resolver" ] || echo "$settings" | install -D -m 644 /dev/stdin "$resolver"
ip link set lo up
dockerd --config-file daemon.json >daemon.log 2>&1 &
until docker version >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
echo ready
cat
kill $!
wait
"""


def base_archive(cache: Path) -> Path:
    """Returns a minimal Debian 12 root file system, which is built on first use."""
    archive = cache / "debian-12.tar"
    if not archive.exists():
        print("Building the base image with debootstrap", flush=True)
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as scratch:
            root, partial = Path(scratch, "root"), Path(scratch, archive.name)
            run("unshare", "--mount", "debootstrap", "--variant=minbase", "bookworm", root)
            with (root / "etc/apt/sources.list").open("a") as sources:
                sources.write("deb http://deb.debian.org/debian-security bookworm-security main\n")
            excluded = (f"--exclude=./{path}" for path in EXCLUDED_FROM_BASE)
            run("tar", "-C", root, *excluded, "-cf", partial, ".")
            partial.rename(archive)
    return archive


class Docker:
    """A private container engine. Call it with the arguments of the docker command."""

    def __init__(self, directory: Path, environment: list[str], holder_pid: int) -> None:
        self._directory = directory
        self.pid = holder_pid  # A process in the namespaces.
        # A command prefix that enters the namespaces.
        self.enter = [
            *("nsenter", f"--target={holder_pid}", "--mount", "--net"),
            *("env", f"--chdir={Path.cwd()}", *environment),
        ]

    def __call__(self, *arguments: str | Path, stdin: str = "", timeout: float = 600) -> str:
        return run(*self.enter, "docker", *arguments, stdin=stdin, timeout=timeout)

    def add_plugin(self, program: Path) -> None:
        link = self._directory / "cli-plugins" / program.name
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(program.resolve())

    def build(self, tag: str, context: Path, *options: str | Path, stdin: str = "") -> None:
        """Builds an image on BASE_IMAGE. Unlike containers, builds can download packages."""
        # During the build, pip trusts the same authorities as the host, which may use a mirror.
        authorities = sorted(Path("/usr/local/share/ca-certificates").rglob("*.crt"))
        certificates = "\n".join(path.read_text() for path in authorities)
        # Only the build enters the machine's network. A daemon there would delete the bridge of
        # the machine's own Docker, even with --bridge=none.
        self("run", "--rm", "--network=host", BASE_IMAGE, "true")
        run(*self.enter, "mount", "--bind", f"/proc/{os.getpid()}/ns/net", HOST_NETWORK)
        try:
            self(
                *("build", "--force-rm", "--network=host", f"--tag={tag}"),
                f"--build-arg=EXTRA_CA_CERTS={certificates}",
                *(f"--build-arg=BASE_IMAGE={BASE_IMAGE}", *options, context),
                stdin=stdin,
                timeout=7200,
            )
        finally:
            run(*self.enter, "umount", HOST_NETWORK)

    def clear(self) -> None:
        """Removes all containers, volumes and networks."""
        if containers := self("ps", "--all", "--quiet").split():
            self("rm", "--force", *containers)
        if volumes := self("volume", "ls", "--quiet").split():
            self("volume", "rm", *volumes)
        self("network", "prune", "--force")


def _configure(directory: Path, cache: Path) -> list[str]:
    """Fetches the engine and writes daemon.json. Returns the variables that select this engine."""
    programs = cache.resolve() / "docker"
    if not (programs / "usr/bin/docker").exists():
        programs.mkdir(parents=True, exist_ok=True)
        unpack_debian(programs, "containerd", "docker.io")
    settings = {
        "data-root": str(directory / "data"),
        "deprecated-key-path": str(directory / "key.json"),
    }
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "daemon.json").write_text(json.dumps(settings))
    return [
        f"PATH={programs}/usr/bin:{programs}/usr/sbin:{os.environ['PATH']}",
        f"DOCKER_CONFIG={directory}",
        "DOCKER_HOST=unix:///run/docker.sock",
        "DOCKER_BUILDKIT=0",  # BuildKit does not use HOST_NETWORK.
    ]


@contextmanager
def private_docker(directory: Path, cache: Path) -> Iterator[Docker]:
    """Yields an engine that has BASE_IMAGE. Only its images, in `directory`, outlive the block."""
    if os.geteuid() != 0:
        raise HarnessError("Creating namespaces for Docker requires root. Use sudo.")
    directory = directory.resolve()
    environment = _configure(directory, cache)
    with subprocess.Popen(
        ["env", *environment, "unshare", "--mount", "--net", "sh", "-ec", RUN_DAEMON],
        cwd=directory,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,  # The cleanup after Ctrl-C needs the daemon.
    ) as holder:
        if not holder.stdout or not holder.stdout.readline():
            log = capture("tail", directory / "daemon.log").stdout
            raise HarnessError(f"Docker did not start in private namespaces.\n{log}")
        docker = Docker(directory, environment, holder.pid)
        try:
            docker.clear()  # The previous run may have been killed.
            if not docker("images", "--quiet", BASE_IMAGE):
                docker("import", base_archive(cache), BASE_IMAGE)
            yield docker
        except Exception:
            for name in docker("ps", "--all", "--format={{.Names}}").split():
                print(f"--- Log of {name}", flush=True)
                subprocess.run([*docker.enter, "docker", "logs", "--tail=15", name])
            raise
        finally:
            docker.clear()
