"""What docs/runbooks/kubernetes.md says about the proxy."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.load import WRITERS, under_load
from tests.campaigns.deployment.kubernetes.release import Release, eventually

_IDENTITY = '{.items[*].metadata.uid} {..restartCount} {..conditions[?(@.type=="Ready")]}'


def all_ready(release: Release) -> bool:
    return release.pods("proxy", "{..ready}") == ["true"] * len(release.kube.hosts)


@contextmanager
def unchanged(release: Release) -> Iterator[None]:
    """Checks that every proxy stays ready during the block, and that none restarts."""
    eventually(lambda: all_ready(release), "the end of replaced proxies")
    before = release.pods("proxy", _IDENTITY)
    yield
    assert release.pods("proxy", _IDENTITY) == before


def export_metrics(release: Release, members: int = 3) -> None:
    """Every proxy counts exactly the members, although its list has five names."""
    expected = f"kvcluster_proxy_usable_nodes {members}"
    eventually(lambda: all_ready(release), "the end of replaced proxies")
    for pod in release.pods("proxy", "{.items[*].metadata.name}"):
        fetch = f"kubectl get --raw /api/v1/namespaces/default/pods/{pod}:8404/proxy/metrics"
        eventually(partial(_prints, release, fetch, expected), f"the metrics of {pod}")


def end_tls(release: Release) -> None:
    """The clients of a new release see the proxy's certificate, so none is only passed through."""
    with under_load(release):
        pass
    for pod in release.pods("proxy", "{.items[*].metadata.name}"):
        fetch = f"kubectl get --raw /api/v1/namespaces/default/pods/{pod}:8404/proxy/metrics"
        assert _prints(release, fetch, "kvcluster_proxy_unprotected_connections_total 0")


def _prints(release: Release, command: str, line: str) -> bool:
    return line in release.kube.shell(command).splitlines()


def turn_on_and_roll_back(release: Release) -> None:
    eventually(lambda: not release.pods("proxy", "{..uid}"), "the end of earlier proxies")
    members = release.pods("member", _IDENTITY)
    # As the runbook says, only open connections work while the first proxies start.
    with under_load(release, writers=("default", "patient")) as load:
        release.upgrade("proxy.enabled=true")
    load.check_orderly(restarts=0)
    with under_load(release):
        release.roll_back()
        eventually(lambda: not release.pods("proxy", "{..uid}"), "the end of the proxies")
    assert release.pods("member", _IDENTITY) == members


def reach_members_directly(release: Release) -> None:
    """These clients ask the Service for the leader, and then connect to its pod."""
    with under_load(release, writers=("sentinel", "cluster")):
        pods = "kubectl get pods -l app.kubernetes.io/name=load"
        address = release.kube.shell(f"{pods} -o jsonpath={{..status.podIP}}")
        leader = release.exec("kvcluster leader").split()[1]
        clients = release.exec(f"kv_client --nodes {leader} raw CLIENT LIST").splitlines()
        assert sum(f" addr={address}:" in line and "cmd=rpush" in line for line in clients) == 2
        release.exec("kvcluster transfer")


def replace_proxies(release: Release) -> None:
    kube, image = release.kube, f"{IMAGE}-proxy"
    kube.tag_image(IMAGE, image)
    members = release.pods("member", _IDENTITY)
    # Each change of the Service's endpoints adds a line with the hosts that have a ready one.
    ready_hosts = '{.endpoints[?(@.conditions.ready==true)].nodeName}{"\\n"}'
    watch = f"kubectl get endpointslices -l kubernetes.io/service-name={release.name} --watch"
    watcher = kube.shell(f"{watch} -o jsonpath='{ready_hosts}' &>endpoints & echo $!")
    with under_load(release, celery=True) as load:
        release.upgrade(f"proxy.image={image}")
        eventually(
            lambda: (
                release.pods("proxy", "{..spec.containers[0].image}") == [image] * len(kube.hosts)
            ),
            "the end of the old proxies",
        )
    kube.shell(f"kill {watcher}")
    changes = (kube.directory / "endpoints").read_text().splitlines()
    assert len(changes) > len(kube.hosts)
    assert all(set(line.split()) == set(kube.hosts) for line in changes), changes
    assert load.repeated <= 1  # Only the client `default` resends.
    assert all(len(load.errors(writer)) <= 1 for writer in WRITERS)
    assert release.pods("member", _IDENTITY) == members


def stop_all_members(release: Release) -> None:
    """The proxies stay ready, can be replaced, and find the members at their new addresses."""
    kube, host = release.kube, release.spare_host()
    with unchanged(release):
        kube.shell(f"kubectl scale statefulset {release.name} --replicas 0")
        eventually(lambda: not release.pods("member", "{..uid}"), "the end of the members")
    proxies = "pods -l app.kubernetes.io/component=proxy"
    kube.shell(f"kubectl delete {proxies} --field-selector spec.nodeName={host}")
    eventually(lambda: all_ready(release), "a new proxy")
    with unchanged(release):
        kube.shell(f"kubectl scale statefulset {release.name} --replicas 3")
        release.wait_until_healthy(3)
        with under_load(release):
            assert release.spare_host() == host
