"""Checks of the chart's output and errors, which start no pod."""

import re
from typing import Any

import pytest
import yaml

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.release import CHART, VALUES, Release, old_chart
from tests.campaigns.deployment.old_artifacts import OLD_IMAGE
from tests.harness import CommandError

DIGEST = f"sha256:{'1' * 64}"
REMOTE_DIGEST = f"sha256:{'2' * 64}"


def lint(release: Release) -> None:
    release.kube.shell(f"cp -r {CHART} copy")
    for values in ("--set=monitoring.enabled=true", "--set=tls.enabled=false", f"-f={VALUES}"):
        release.kube.run("helm", "lint", "--strict", "copy", values)


def render_images(release: Release) -> None:
    digests = f"image.digest={DIGEST},image.remoteDigest={REMOTE_DIGEST}"
    for values, count in {
        "backup.claim=b,archive.claim=b": 0,
        "backup.url=s3://b,archive.url=s3://b": 2,
        "restore.from=gs://b": 1,
    }.items():
        assert release.render(values).count(f"{IMAGE}-remote") == count
        pinned = release.render(f"{values},{digests}")
        assert pinned.count(f"kvcluster@{REMOTE_DIGEST}") == count
        assert pinned.count(f"kvcluster@{DIGEST}") == pinned.count(" image: ") - count


def render_labels_and_affinity(release: Release) -> None:
    rule = "affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=7"
    for values in ("backup.claim=b,monitoring.enabled=true", "restore.from=s3://b"):
        manifests = release.render(f"{values},{rule}", f"-f={VALUES}")
        for resource in yaml.safe_load_all(manifests):
            assert resource["metadata"]["labels"]["team"] == "storage", resource
            if pod := _pod_template(resource):
                assert pod["metadata"]["labels"]["team"] == "storage", resource
                assert "nodeAffinity" in pod["spec"]["affinity"], resource
                is_hook = "-scale-" in resource["metadata"]["name"]
                assert ("serviceAccountName" in pod["spec"]) != is_hook, resource
                creates_secrets = "-secrets-" in resource["metadata"]["name"]
                assert pod["spec"]["automountServiceAccountToken"] == creates_secrets, resource
        assert '"weight":7' in manifests
        assert '"weight":100' in manifests


def render_twice(release: Release) -> None:
    for values in ("members=3", "auth.password=a", "auth.existingSecret=a,tls.enabled=false"):
        assert release.render(values) == release.render(values)
        assert "kvcluster-secrets-" in release.render(values, "--no-hooks")


def render_conventional_values(release: Release) -> None:
    values = (
        "backup.claim=b,archive.claim=b,nameOverride=queue,global.imageRegistry=mirror.example,"
        "global.imagePullSecrets={a},image.pullSecrets[0].name=b,proxy.enabled=true"
    )
    for resource in yaml.safe_load_all(release.render(values)):
        assert resource["metadata"]["name"].startswith("kvcluster-queue"), resource
        if pod := _pod_template(resource):
            assert pod["spec"]["imagePullSecrets"] == [{"name": "a"}, {"name": "b"}]
            assert pod["spec"]["containers"][0]["image"].startswith("mirror.example/kvcluster:")
    for repository in ("team/kv", "registry.example/team/kv", "registry:5000/team/kv"):
        manifests = release.render(f"{values},image.repository={repository}")
        assert '"mirror.example/team/kv:' in manifests
    assert "KVSTORE_CLUSTER_ENABLED" not in release.render(values)
    assert "KVSTORE_CLUSTER_ENABLED" in release.render("clusterEnabled=true")


def render_unquoted_values(release: Release) -> None:
    settings = {
        "log-level: off": ["--log-level=off"],
        "tls-auth-clients: no": ["--tls-auth-clients=no"],
        "max-data-bytes: 10000000000": ["--max-data-bytes=10000000000"],
        "eviction-databases: [1, 2]": ["--eviction-databases=1,2"],
        'notify-keyspace-events: ""': ["--notify-keyspace-events", ""],
        "log-file: null": [],
    }
    release.kube.shell(f"echo 'settings: {{{', '.join(settings)}}}' >unquoted.yaml")
    manifests = yaml.safe_load_all(release.render("tls.enabled=false", "-f=unquoted.yaml"))
    (members,) = (resource for resource in manifests if resource["kind"] == "StatefulSet")
    arguments = _pod_template(members)["spec"]["containers"][0]["args"]
    given = [word for word in arguments if not re.search("-ms=|log-format", word)]
    assert given == [word for _, words in sorted(settings.items()) for word in words]


def render_election_timeout(release: Release) -> None:
    for values, expected in {
        "members=3": "500ms-1s",
        "settings.lease-reads=false": "500ms-1s",
        "settings.lease-reads=true": "1s-2s",
        "extraEnv[0].name=KVSTORE_LEASE_READS,extraEnv[0].value=yes": "1s-2s",
        "settings.lease-reads=true,settings.election-timeout-ms=500-1000": "500-1000",
    }.items():
        assert f'"--election-timeout-ms={expected}"' in release.render(values), values


def render_storage_class(release: Release) -> None:
    both = "global.defaultStorageClass=a,global.storageClass=b"
    for values, expected in {
        "members=3": None,
        "global=null": None,
        "global.defaultStorageClass=a": "a",
        "global.storageClass=-": "",
        both: "b",
        f"{both},persistence.storageClass=c": "c",
        f"{both},persistence.ignoreGlobalStorageClass=true": None,
    }.items():
        resources = yaml.safe_load_all(release.render(f"{values},restore.from=s3://b"))
        specs = {resource["kind"]: resource.get("spec") for resource in resources}
        claim = specs["StatefulSet"]["volumeClaimTemplates"][0]["spec"]
        assert claim.get("storageClassName") == expected, values
        assert specs["PersistentVolumeClaim"] == claim, values


def _render_with_proxy(release: Release, values: str) -> dict[str, Any]:
    """Returns the spec of each kind of resource."""
    resources = yaml.safe_load_all(release.render(f"proxy.enabled=true,{values}"))
    return {resource["kind"]: resource.get("spec") for resource in resources}


def render_proxy(release: Release) -> None:
    specs = _render_with_proxy(release, "proxy.nodeSelector.pool=a,proxy.shutdownSeconds=100")
    pod = specs["DaemonSet"]["template"]["spec"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux", "pool": "a"}
    assert pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"] == ["sleep", "100"]
    assert pod["terminationGracePeriodSeconds"] > 100
    old, new = (
        _render_with_proxy(each, f"proxy.image={OLD_IMAGE}")["DaemonSet"]
        for each in (Release(release.kube, release.name, old_chart()), release)
    )
    assert new == old


def render_proxy_certificate(release: Release) -> None:
    for values, expected in {
        "members=3": [f"{release.name}-proxy-tls"],
        "proxy.image=kvcluster:0.10.7": [f"{release.name}-proxy-tls"],
        "image.tag=0.7.0": [],
        "proxy.tlsSecret=-": [],
        "tls.enabled=false": [],
        "tls.existingSecret=a": [],
        "tls.existingSecret=a,proxy.tlsSecret=b": ["b"],
    }.items():
        pod = _render_with_proxy(release, values)["DaemonSet"]["template"]["spec"]
        secrets = [volume["secret"]["secretName"] for volume in pod.get("volumes", [])]
        assert secrets == expected, values


def render_proxy_liveness(release: Release) -> None:
    for tag, has_probe in {"0.7.0": False, "0.8.0": False, "0.9.0": True, "0.10.8": True}.items():
        pod = _render_with_proxy(release, f"proxy.image=kvcluster:{tag}")["DaemonSet"]["template"]
        assert ("livenessProbe" in pod["spec"]["containers"][0]) == has_probe, tag


def render_proxy_alerts(release: Release) -> None:
    """The alerts select exactly the release's two jobs, and Prometheus can reach the proxies."""
    specs = _render_with_proxy(release, "monitoring.enabled=true")
    (members,) = specs["ServiceMonitor"]["endpoints"]
    (proxies,) = specs["PodMonitor"]["podMetricsEndpoints"]
    jobs = [endpoint["relabelings"][0]["replacement"] for endpoint in (members, proxies)]
    assert jobs == ["default/kvcluster", "default/kvcluster-proxy"]
    assert set(re.findall(r'job="(.*?)"', str(specs["PrometheusRule"]))) == set(jobs)
    pod = specs["DaemonSet"]["template"]
    assert specs["PodMonitor"]["selector"] == specs["DaemonSet"]["selector"]
    ports = {port["name"]: port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
    assert {"port": ports[proxies["port"]]} in specs["NetworkPolicy"]["ingress"][1]["ports"]


def render_two_copies(release: Release) -> None:
    kube = release.kube
    kube.shell(f"mkdir -p two/charts; cp -r {CHART} two/charts")
    copies = [{"name": "kvcluster", "version": "*", "alias": alias} for alias in "ab"]
    chart = {"apiVersion": "v2", "name": "two", "version": "1.0.0", "dependencies": copies}
    (kube.directory / "two" / "Chart.yaml").write_text(yaml.safe_dump(chart))
    with pytest.raises(CommandError, match="its own nameOverride"):
        kube.shell("helm template two --set b.fullnameOverride=cache")
    resources = yaml.safe_load_all(kube.shell("helm template two --set b.nameOverride=cache"))
    first, second = (item for item in resources if item["kind"] == "StatefulSet")
    assert first["metadata"]["name"] != second["metadata"]["name"]
    assert first["spec"]["selector"] != second["spec"]["selector"]


def _pod_template(resource: dict[str, Any]) -> Any:
    return resource.get("spec", {}).get("jobTemplate", resource).get("spec", {}).get("template")


def reject_mistakes(release: Release) -> None:
    for values, message in {
        "members=4": "members",
        "createSecrets=false": "needs auth.existingSecret",
        "member=3": "member",
        "backup.keep=6m": "keep",
        "archive.every=5sec": "every",
        "settings.unixsocketperm=432": "unixsocketperm",
        "backup.url=s3://b,backup.claim=b": "not both",
        "archive.url=s3://b,archive.claim=b": "not both",
        "image.digest=latest": "digest",
        f"image.digest={DIGEST},archive.url=s3://b": "also set image.remoteDigest",
        "serviceAccount.annotations.role=a": "needs serviceAccount.create",
        "tls.existingSecret=a,tls.extraNames={b}": "only to generated certificates",
        "restore.at=2026-12-01T14:03:00Z": "the cluster would be empty",
    }.items():
        with pytest.raises(CommandError, match=f"(?s)Error:.*{message}"):
            release.install(values)
