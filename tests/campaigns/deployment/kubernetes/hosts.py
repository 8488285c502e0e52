"""Takes hosts away from a release of three members, under an application that uses the proxy."""

from datetime import UTC, datetime

import pytest

from tests.campaigns.deployment.kubernetes import proxy
from tests.campaigns.deployment.kubernetes.load import MAX_GAP_SECONDS, WRITERS, Load, under_load
from tests.campaigns.deployment.kubernetes.release import Release, eventually
from tests.harness import CommandError
from tests.harness.guide import Guide

_RUNBOOK = Guide("docs/runbooks/kubernetes.md")


def _command(section: str, step: int, host: str, pod: str = "kvcluster-1") -> str:
    block = _RUNBOOK.block(section, step).replace("HOST", host).replace("kvcluster-1", pod)
    return "\n".join(line[2:] for line in block.splitlines() if line.startswith("$ "))


def _drain(release: Release, host: str) -> None:
    for step in (1, 2):
        release.kube.shell(_command("Drain a host", step, host))


def _lead_from_application_member(release: Release, load: Load) -> int:
    """Prepares the worst case, in which the application loses both its member and the leader."""
    hosts = {release.host_of(member) for member in (1, 2, 3)}
    assert len(hosts - {release.spare_host()}) == 3
    member = load.member()
    if release.leader() != member:
        release.exec(f"kvcluster transfer {member}")
    load.wait_for_progress()
    assert release.leader() == load.member() == member
    return member


def drain_hosts(release: Release) -> None:
    """Only the disruption budget delays the next drain, as in an automatic upgrade of the hosts."""
    with under_load(release, celery=True) as load:
        members = set(release.pods("member", "{.items[*].metadata.uid}"))
        for host in release.kube.hosts:
            _drain(release, host)
        release.wait_until_healthy(3)
        assert members.isdisjoint(release.pods("member", "{.items[*].metadata.uid}"))
    load.check_orderly(restarts=3)


def shut_down_host(release: Release) -> None:
    """The application uses all of Kubernetes' default grace period, for old and new connections."""
    kube, host, grace_seconds = release.kube, release.spare_host(), 30
    load = Load(release, WRITERS, celery=False)
    load.start(6379, grace_seconds)
    begin = datetime.now(UTC)
    kube.announce_shutdown(host)
    log = kube.shell("kubectl logs daemonset/load --follow --timestamps")
    assert "-error" not in log, log[-2000:]
    last_writes = {writer: when for when, writer, _ in map(str.split, log.splitlines())}
    for writer in WRITERS:
        seconds = (datetime.fromisoformat(last_writes[writer]) - begin).total_seconds()
        print(f"    {writer}: last write {seconds:.1f} s after the start of the shutdown")
        assert seconds > grace_seconds - MAX_GAP_SECONDS
    load.stop()
    eventually(lambda: not proxy.all_ready(release), "the end of the proxy")
    kube.kill(host)
    kube.boot(host)
    kube.wait_for_host(host)

    def has_new_proxy() -> bool:
        kube.shell(_command("Shut down a host", 0, host))
        return proxy.all_ready(release)

    eventually(has_new_proxy, "a new proxy")
    kube.shell(f"kubectl rollout status daemonset/{release.name}-proxy --timeout 5m")


def cut_off_host(release: Release) -> None:
    kube = release.kube
    with under_load(release, celery=True) as load:
        host = release.host_of(_lead_from_application_member(release, load))
        kube.cut_off(host)
        kube.wait_for_host(host, ready="Unknown")
        load.wait_for_progress()
        kube.reconnect(host)
        kube.wait_for_host(host)
        release.wait_until_healthy(3)


def kill_host(release: Release) -> None:
    kube = release.kube
    with under_load(release, celery=True) as load:
        host = release.host_of(_lead_from_application_member(release, load))
        kube.kill(host)
        kube.wait_for_host(host, ready="Unknown")
        load.wait_for_progress()
        kube.boot(host)
        kube.wait_for_host(host)
        release.wait_until_healthy(3)


def lose_host(release: Release) -> None:
    """The later steps run on the three remaining hosts."""
    kube = release.kube
    with under_load(release, celery=True) as load:
        member = _lead_from_application_member(release, load)
        host, pod = release.host_of(member), f"{release.name}-{member - 1}"
        other_host = release.host_of(member % 3 + 1)
        kube.kill(host)
        eventually(lambda: "Terminating" in kube.shell(f"kubectl get pod {pod}"), "the eviction")
        # The timeout exceeds the pod's grace period of 30 seconds.
        with pytest.raises(CommandError, match="timed out waiting"):
            kube.shell(f"kubectl delete pod {pod} --timeout 40s")
        with pytest.raises(CommandError, match="would violate the pod's disruption budget"):
            kube.shell(f"{_command('Drain a host', 1, other_host)} --timeout 10s")
        kube.shell(_command("Drain a host", 2, other_host))

        for step in (2, 3, 4):
            kube.shell(_command("Replace a lost host", step, host, pod))
        release.wait_until_healthy(3)
        assert release.host_of(member) != host
        _drain(release, other_host)
        release.wait_until_healthy(3)
