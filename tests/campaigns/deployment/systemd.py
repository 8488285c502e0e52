"""Follows docs/runbooks/secured-setup.md and docs/installation.md on three systemd containers.

Two hosts install the Debian package and one installs the tarball. Three other hosts install the
last release in the same way, and follow docs/runbooks/upgrades.md. The proxy's settings come from
docs/guides/three-hosts.md.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from kvcluster.testing.waiting import wait_until
from tests.campaigns.deployment.artifacts import argument_parser, find_artifact
from tests.campaigns.deployment.docker import WHEEL_DOCKERFILE, Docker, private_docker
from tests.campaigns.deployment.old_artifacts import NEW_LEVEL, OLD_LEVEL, old_packages
from tests.harness.failures import FAILURES
from tests.harness.guide import Guide

ARCHIVE = "/var/lib/kvcluster-archive"
HOST_IMAGE = "localhost/systemd-host"
# Docker mounts the container's cgroups read-only, and systemd must write to them.
DOCKERFILE = f"""
{WHEEL_DOCKERFILE}
RUN apt-get update && apt-get install -y --no-install-recommends redis-tools systemd
ENV container=docker
STOPSIGNAL SIGRTMIN+3
CMD umount -R /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && exec /lib/systemd/systemd
"""
INSTALL_TARBALL = """
tar -xzf {artifacts}/kvcluster-*-linux-*.tar.gz
install kvcluster-*/bin/* /usr/local/bin/
install -m 644 kvcluster-*/deploy/systemd/* /etc/systemd/system/
useradd --system --user-group --shell /usr/sbin/nologin kvcluster
mkdir /etc/kvcluster
"""


@dataclass(frozen=True)
class Host:
    docker: Docker
    name: str

    def __call__(self, script: str) -> str:
        """Runs a shell script as root and returns its output."""
        return self.docker("exec", "--workdir=/root", self.name, "sh", "-ec", script).strip()

    def client(self, script: str) -> str:
        return self(f". /shared/client/env.sh; {script}")

    def unit(self, property_name: str) -> str:
        return self(f"systemctl show --value --property={property_name} kvstore")

    def wait_for_boot(self) -> None:
        wait_until(
            lambda: self("systemctl is-system-running || true") in {"running", "degraded"},
            what="boot",
            timeout=120,
        )

    def check_cluster(self) -> None:
        self.client("kvcluster status --wait 2m")
        assert "hello" in self.client("kv_client --timeout-ms 60000 get greeting")


def boot(docker: Docker, name: str, artifacts: Path) -> Host:
    docker(
        *("run", "--detach", f"--name={name}", f"--hostname={name}", "--network=hosts"),
        # systemd needs these capabilities to set up the unit's mount and user namespaces.
        *("--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE", "--security-opt=apparmor=unconfined"),
        *("--cgroupns=private", "--tmpfs=/run"),
        f"--volume={old_packages()}:/old:ro",
        *(f"--volume={artifacts}:/dist:ro", "--volume=shared:/shared", HOST_IMAGE),
    )
    host = Host(docker, name)
    host.wait_for_boot()
    return host


@contextmanager
def new_hosts(docker: Docker, artifacts: Path) -> Iterator[list[Host]]:
    docker("network", "create", "--internal", "hosts")
    hosts = [boot(docker, name, artifacts) for name in ("kv1", "kv2", "kv3")]
    try:
        yield hosts
    except Exception:
        print(hosts[0]("journalctl --lines=40 --unit='kv*'"), file=sys.stderr)
        raise
    docker.clear()


def install(hosts: list[Host], artifacts: str) -> None:
    hosts[0](f"/opt/kvcluster/bin/pip install --no-index {artifacts}/*.whl")
    for host in hosts[:-1]:
        host(f"apt-get install -y {artifacts}/*.deb")
        assert host.unit("ActiveState") == "inactive"
    hosts[-1](INSTALL_TARBALL.format(artifacts=artifacts))
    names = " ".join(host.name for host in hosts)
    hosts[0](f"kvcluster init {names} --client-certs && cp -a kvcluster-config/* /shared/")
    for number, host in enumerate(hosts, 1):
        host(f"install -o kvcluster -m 600 /shared/node-{number}/* /etc/kvcluster/")
        host("systemctl enable --now kvstore")
    print(hosts[0].client("kvcluster status --wait 2m && kv_client put greeting hello"))


def node_is_sandboxed(host: Host) -> None:
    process = f"/proc/{host.unit('MainPID')}"
    assert host(f"stat -c %U {process}") == "kvcluster"
    assert "NoNewPrivs:\t1" in host(f"cat {process}/status")
    assert host(f"findmnt -F {process}/mountinfo -no OPTIONS /").startswith("ro,")


def reload_checks_and_applies_password(host: Host) -> None:
    pid = host.unit("MainPID")
    host(": >/etc/kvcluster/password; ! systemctl reload kvstore")
    host("umask 077; echo second-password >new")
    host("(cat /shared/client/password; echo also:second-password) >both")
    host("cp both /etc/kvcluster/password; systemctl reload kvstore")
    read = f"KVCLUSTER_NODES={host.name} KVCLUSTER_PASSWORD_FILE=new kv_client status"
    wait_until(
        lambda: host.client(f"{read} >/dev/null && echo yes || true") == "yes",
        what="reload",
        timeout=30,
    )
    assert host.unit("MainPID") == pid


def crashed_node_restarts(host: Host) -> None:
    pid = host.unit("MainPID")
    host(f"kill -KILL {pid}")
    wait_until(lambda: host.unit("MainPID") not in {pid, "0"}, what="restart", timeout=60)


def unit_allows_cold_reads(host: Host) -> None:
    log = host("journalctl --sync; journalctl --identifier=kvstore")
    assert "listening on" in log
    assert "mincore" not in log


def invalid_setting_fails_without_retry(host: Host) -> None:
    host("echo 'misspelled = 1' >>/etc/kvcluster/node.toml; ! systemctl restart kvstore")
    assert host.unit("ActiveState") == "failed"
    assert "misspelled" in host("journalctl --sync; journalctl --identifier=kvstore")
    host("sed -i /misspelled/d /etc/kvcluster/node.toml; systemctl start kvstore")


def backup_unit_writes_backup(host: Host) -> None:
    host("systemctl enable --now kvcluster-backup.timer; systemctl start kvcluster-backup")
    host("for file in /var/lib/kvcluster-backup/*.kvbackup; do kvcluster backup verify $file; done")


def start_archiver(host: Host) -> None:
    host("systemctl enable --now kvcluster-archive")
    wait_until(lambda: ".json" in host(f"ls {ARCHIVE}"), what="a backup", timeout=60)


def stop_archiver_and_expect(host: Host, *keys: str) -> None:
    host("systemctl stop kvcluster-archive")
    assert host("systemctl show --value --property=Result kvcluster-archive") == "success"
    host(f"kvcluster export /tmp/archive.rdb --backup {ARCHIVE}")
    for key in keys:
        host(f"grep -q {key} /tmp/archive.rdb")


def archive_unit_survives_a_crash(host: Host) -> None:
    start_archiver(host)
    host("systemctl kill --signal=KILL kvcluster-archive")
    wait_until(
        lambda: "archived up to" in host("journalctl --sync; journalctl -u kvcluster-archive"),
        what="the restart",
        timeout=60,
    )
    host.client("kv_client put archived yes")
    stop_archiver_and_expect(host, "archived")
    host("systemctl start kvcluster-archive")


def proxy_unit_serves_after_a_crash_and_a_reboot(host: Host) -> None:
    guide = Guide("docs/guides/three-hosts.md")
    settings, start = (guide.block("With systemd", step) for step in (3, 4))
    settings = settings.replace(".example.com", "")  # The certificates have the short names.
    files = "--cacert $KVCLUSTER_CACERT --cert $KVCLUSTER_CERT --key $KVCLUSTER_KEY"
    read = f"REDISCLI_AUTH=$(cat $KVCLUSTER_PASSWORD_FILE) redis-cli --tls {files} get greeting"

    def wait_for_proxy() -> None:
        wait_until(lambda: host.client(f"{read} || true") == "hello", what="the proxy", timeout=60)

    assert host("systemctl is-enabled kvcluster-proxy || true") == "disabled"
    host(f"cat >/etc/kvcluster/proxy.env <<'END'\n{settings}\nEND")
    host("cp -r /shared/proxy .")
    host(start.replace("sudo ", ""))
    wait_for_proxy()
    assert "passed through" not in host("journalctl --unit kvcluster-proxy")
    host("systemctl kill --signal=KILL kvcluster-proxy")
    wait_for_proxy()
    node_starts_after_reboot(host)
    wait_for_proxy()
    host("systemctl disable --now kvcluster-proxy")
    assert host("systemctl show --value --property=Result kvcluster-proxy") == "success"
    host("rm -r /etc/kvcluster/proxy.env /etc/kvcluster-proxy; userdel kvcluster-proxy")


def node_stops_cleanly(host: Host) -> None:
    host("systemctl stop kvstore")
    assert host.unit("Result") == "success"
    host("systemctl start kvstore")


def node_starts_after_reboot(host: Host) -> None:
    host.docker("restart", "--time=60", host.name)
    host.wait_for_boot()


def purge_stops_node_and_keeps_data(host: Host) -> None:
    host("apt-get purge -y kvcluster")
    assert host.unit("MainPID") == "0"
    assert host("find /etc/systemd -name 'kv*'") == ""
    assert host("ls /var/lib/kvcluster") and host("ls /var/lib/kvcluster-backup")
    host("apt-get install -y /dist/*.deb; systemctl enable --now kvstore")


CHECKS = (
    node_is_sandboxed,
    reload_checks_and_applies_password,
    crashed_node_restarts,
    unit_allows_cold_reads,
    invalid_setting_fails_without_retry,
    backup_unit_writes_backup,
    archive_unit_survives_a_crash,
    proxy_unit_serves_after_a_crash_and_a_reboot,
    node_stops_cleanly,
    node_starts_after_reboot,
    purge_stops_node_and_keeps_data,
)


def upgrade(hosts: list[Host]) -> None:
    """The first host also runs the backups and the archiver. The others do not use the wheel."""
    guide = Guide("docs/runbooks/upgrades.md")
    first = hosts[0]

    def follow(host: Host, step: int, variant: int = 0) -> str:
        commands = guide.block("Upgrades", step, variant).replace("sudo ", "")
        return host(f"cd $(mktemp -d); ln -s /dist/* .\n{commands}")

    assert first.client("kvcluster upgrade status") == OLD_LEVEL
    backup_unit_writes_backup(first)
    start_archiver(first)
    first.check_cluster()
    for host in hosts:
        pid = host.unit("MainPID")
        if host is hosts[-1]:
            follow(host, 2, variant=1)
        else:
            assert "systemctl restart kvstore" in follow(host, 2)
        assert host.unit("MainPID") == pid, "installing a package must not restart the node"
        host("systemctl restart kvstore")
        first.check_cluster()
        first.client(f"kv_client put upgraded-{host.name} yes")
    follow(first, 3)
    print(follow(hosts[1], 4, variant=1))
    first.client("kv_client put finished yes")
    assert first.client("kvcluster upgrade status") == NEW_LEVEL
    first.check_cluster()

    keys = ["finished", *(f"upgraded-{host.name}" for host in hosts)]
    assert all(first.client(f"kv_client get {key}") == "yes" for key in keys)
    first("for unit in kvstore kvcluster-backup.timer; do systemctl is-enabled $unit; done")
    backup_unit_writes_backup(first)
    stop_archiver_and_expect(first, "greeting", *keys)


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    artifacts = find_artifact(options.artifacts, "kvcluster_*.deb").parent
    with private_docker(options.directory / "systemd", options.directory) as docker:
        print("Building the host image")
        docker.build(HOST_IMAGE, artifacts, "--file=-", stdin=DOCKERFILE)
        with new_hosts(docker, artifacts) as hosts:
            install(hosts, "/old")
            upgrade(hosts)
            print("ok: upgrade")
        with new_hosts(docker, artifacts) as hosts:
            install(hosts, "/dist")
            for check in CHECKS:
                check(hosts[0])
                hosts[0].check_cluster()
                print(f"ok: {check.__name__}")


if __name__ == "__main__":
    try:
        main()
    except FAILURES as error:
        sys.exit(str(error))
