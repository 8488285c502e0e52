"""Follows a new user from the tarball and the wheel to a secured cluster, and restores a backup.

The nodes run on bare Debian with only the tarball. The admin host has Python, the wheel and Redis.
Another cluster starts with the last release, and is upgraded.
"""

import shutil
import tempfile
from pathlib import Path

from tests.campaigns.deployment.artifacts import argument_parser, find_artifact
from tests.campaigns.deployment.docker import BASE_IMAGE, WHEEL_DOCKERFILE, Docker, private_docker
from tests.campaigns.deployment.old_artifacts import NEW_LEVEL, OLD_LEVEL, old_packages
from tests.harness.commands import run

HOSTS = ("kv1", "kv2", "kv3")
TARBALL, WHEEL = "kvcluster-*-linux-*.tar.gz", "kvcluster-*.whl"
KEYS = 50_000
ADMIN_DOCKERFILE = f"""
{WHEEL_DOCKERFILE}
RUN apt-get update && apt-get install -y --no-install-recommends redis-server
ENV PATH=/opt/kvcluster/bin:/usr/bin:/bin
"""
REDIS_DATA = f"""
DEBUG POPULATE {KEYS}
SET session token EX 86400
HSET user name Ada
RPUSH jobs a b c
SADD tags x y
ZADD scores 1.5 a
XADD events * kind created
XGROUP CREATE events workers 0
"""


class Site:
    """Containers that act as machines. Each has a home directory and an unprivileged user."""

    def __init__(self, docker: Docker, directory: Path) -> None:
        self.docker = docker
        self.directory = directory
        directory.mkdir()
        docker("network", "create", "--internal", "site")

    def create(self, host: str, image: str, command: str) -> None:
        home = self.directory / host
        home.mkdir()
        shutil.chown(home, 1000, 1000)
        self.docker(
            *("create", f"--name={host}", "--network=site", "--user=1000:1000"),
            *(f"--volume={home}:/home/user", "--workdir=/home/user"),
            *(image, "sh", "-c", command),
        )

    def copy(self, path: str, host: str) -> None:
        """Copies a path from the admin host, like scp."""
        run("cp", "--archive", self.directory / "admin" / path, self.directory / host)

    def shell(self, command: str, *, connected: bool = True, stdin: str = "") -> str:
        """Runs a command on the admin host, and prints it with its output."""
        print(f"$ {command}")
        setup = ". kvcluster-config/client/env.sh" if connected else ""
        script = f"exec 2>&1\n{setup}\n{command}"
        output = self.docker("exec", "--interactive", "admin", "bash", "-ec", script, stdin=stdin)
        print(output, end="")
        return output.strip()

    def start(self, *hosts: str) -> None:
        self.docker("start", *hosts)
        self.shell("kvcluster status --wait 2m")


def install_wheel(site: Site, artifacts: Path) -> None:
    """Replaces the version on the admin host. Its image has the dependencies."""
    wheel = find_artifact(artifacts, WHEEL)
    shutil.copy(wheel, site.directory / "admin")
    site.docker("exec", "--user=0", "admin", "pip", "install", "--no-index", wheel.name)


def copy_tarball(site: Site, artifacts: Path, host: str) -> None:
    """The host unpacks the tarball at its next start."""
    shutil.copy(find_artifact(artifacts, TARBALL), site.directory / host / "kvcluster.tar.gz")


def install(site: Site, artifacts: Path) -> None:
    site.create("admin", "admin", "exec redis-server --enable-debug-command local")
    site.docker("start", "admin")
    install_wheel(site, artifacts)
    site.shell(f"kvcluster init {' '.join(HOSTS)} --client-certs", connected=False)
    for node, host in enumerate(HOSTS, 1):
        start = f"bin/kvstore --config node-{node}/node.toml --data-dir data"
        site.create(
            host, BASE_IMAGE, f"tar -xf kvcluster.tar.gz --strip-components=1 && exec {start}"
        )
        copy_tarball(site, artifacts, host)
        site.copy(f"kvcluster-config/node-{node}", host)
    site.start(*HOSTS)


def check_security(site: Site) -> None:
    assert site.shell("kv_client exists secret || true") == "0"
    for missing in (["PASSWORD_FILE"], ["CERT", "KEY"], ["CACERT", "CERT", "KEY"]):
        unset = " ".join(f"-u KVCLUSTER_{name}" for name in missing)
        site.shell(f"! env {unset} kv_client put secret stolen")


def import_from_redis(site: Site) -> None:
    site.shell("redis-cli >/dev/null", stdin=REDIS_DATA)
    site.shell("kvcluster import redis://localhost")
    assert int(site.shell("kv_client raw DBSIZE").split()[-1]) == KEYS + 6


def kill_leader(site: Site) -> None:
    leader = site.shell("kvcluster leader")
    host = HOSTS[int(leader.split()[0]) - 1]
    site.docker("kill", host)
    site.shell("kv_client --timeout-ms 30000 put failover done; redis-cli SET failover done")
    assert site.shell("kvcluster leader") != leader
    site.shell("kvcluster diff redis://localhost")
    site.start(host)


def back_up_and_restore(site: Site) -> None:
    site.shell("kvcluster backup keygen backup.key 2>/dev/null >backup.pub")
    site.shell("kvcluster backup backups/ --recipient backup.pub")
    site.shell("kv_client put after-backup lost")
    site.docker("stop", *HOSTS)
    exit_codes = site.docker("wait", *HOSTS).split()
    assert exit_codes == ["0"] * len(HOSTS), exit_codes
    for host in HOSTS:
        shutil.rmtree(site.directory / host / "data")
    site.shell("kvcluster restore backups/ --identity backup.key --data-dir data --id 1")
    site.copy("data", HOSTS[0])
    site.start(*HOSTS)
    site.docker("kill", HOSTS[0])  # The other nodes must have received the data.
    site.shell("kv_client --timeout-ms 30000 put failover done")
    site.shell("kvcluster diff redis://localhost")


def upgrade(site: Site, artifacts: Path) -> None:
    """Upgrades the wheel before the nodes. The systemd campaign uses the opposite order."""
    assert site.shell("kvcluster upgrade status") == OLD_LEVEL
    site.shell("kvcluster diff redis://localhost")
    site.shell("kvcluster backup backups/")
    install_wheel(site, artifacts)
    site.shell("kvcluster status --wait 2m")
    for host in HOSTS:
        if host == HOSTS[0]:
            assert "no member supports a higher one" in site.shell("kvcluster upgrade finish")
        else:
            site.shell("! kvcluster upgrade finish")
        copy_tarball(site, artifacts, host)
        site.docker("stop", host)
        site.start(host)
        site.shell(f"kv_client raw RPUSH jobs {host}; redis-cli RPUSH jobs {host}")
    site.shell("kvcluster upgrade finish")
    assert site.shell("kvcluster upgrade status") == NEW_LEVEL
    site.shell("kvcluster diff redis://localhost")
    site.shell("kvcluster backup verify backups/*.kvbackup")


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    artifacts = find_artifact(options.artifacts, WHEEL).parent
    with (
        tempfile.TemporaryDirectory() as scratch,
        private_docker(options.directory / "install", options.directory) as docker,
    ):
        print("Installing the wheel")
        docker.build("admin", artifacts, "--file=-", stdin=ADMIN_DOCKERFILE)
        site = Site(docker, Path(scratch, "upgraded"))
        install(site, old_packages())
        import_from_redis(site)
        upgrade(site, artifacts)
        docker.clear()

        site = Site(docker, Path(scratch, "new"))
        install(site, artifacts)
        check_security(site)
        import_from_redis(site)
        kill_leader(site)
        back_up_and_restore(site)


if __name__ == "__main__":
    main()
