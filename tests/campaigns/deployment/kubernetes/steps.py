"""The procedures of docs/runbooks/kubernetes.md. Each step builds on the previous ones."""

from datetime import UTC, datetime

import pytest

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes import application, hosts, proxy, rendering, swap
from tests.campaigns.deployment.kubernetes.cluster import CLAIM, CONTROL_ADDRESS
from tests.campaigns.deployment.kubernetes.load import under_load
from tests.campaigns.deployment.kubernetes.release import (
    CHART,
    VALUES,
    Release,
    eventually,
    old_chart,
)
from tests.campaigns.deployment.old_artifacts import NEW_LEVEL, OLD_LEVEL
from tests.campaigns.upgrade.old_release import LAST_RELEASE
from tests.harness import VERSION, CommandError

ARCHIVE = "s3://bucket/production/kvcluster-archive"


def _install_with_archiver(release: Release) -> None:
    digest = release.kube.pin_image(f"{IMAGE}-remote")
    release.install(f"proxy.enabled=true,image.remoteDigest={digest}", f"-f={VALUES}")


def _check_archive(release: Release, archive: str) -> None:
    """Waits until the archive has all writes so far, and checks that it has no gap."""
    written = datetime.now(UTC)

    def archive_end() -> datetime:
        return datetime.fromisoformat(release.list_archive(archive)[-1].split()[2])

    eventually(lambda: archive_end() > written, "the archiver")
    assert len(release.list_archive(archive)) == 1, "the previous steps left a gap"


def _run_backup_job(release: Release) -> None:
    job = f"{release.name}-first-backup"
    release.kube.shell(f"kubectl create job {job} --from cronjob/{release.name}-backup")
    release.kube.shell(f"kubectl wait job/{job} --for condition=Complete --timeout 5m")
    release.kube.shell(f"kubectl delete job {job}")


def install(release: Release) -> None:
    release.kube.shell("kubectl label ns default pod-security.kubernetes.io/enforce=restricted")
    _install_with_archiver(release)
    release.wait_until_healthy(3)
    assert str(512 << 20) in release.exec("kv_client raw CONFIG GET memory-bytes")
    for missing in ("KVCLUSTER_CERT= KVCLUSTER_KEY=", "KVCLUSTER_PASSWORD_FILE="):
        with pytest.raises(CommandError):
            release.exec(f"env {missing} kv_client put intruder yes")


def restrict_api_access(release: Release) -> None:
    kubectl = f"kubectl --as system:serviceaccount:default:{release.name}-secrets"
    release.kube.shell(f"{kubectl} get secret {release.name}-auth")
    for command in ("get secret bucket", "get secrets", "create secret generic other"):
        with pytest.raises(CommandError, match="forbidden"):
            release.kube.shell(f"{kubectl} {command}")
    release.exec("test ! -e /var/run/secrets/kubernetes.io")


def keep_storage_class(release: Release) -> None:
    """The API server rejects a change of the class. No pod finds a host, and no claim a volume."""
    shell, name = release.kube.shell, "kvcluster-class"
    options = "--no-hooks --set nodeSelector.absent=a,persistence.size=1Ti"
    for chart, first in ((old_chart(), "fast"), (CHART, "fast"), (CHART, "-"), (CHART, "")):
        shell(f"helm install {name} {chart} {options},global.storageClass={first}")
        shell(f"helm upgrade {name} {CHART} --reuse-values {options}")
        shell(f"helm upgrade {name} {CHART} {options},global.storageClass=slow")
        shell(f"helm uninstall {name}")

    render = f"helm template {name} {CHART} {options}"
    shell(f"{render} | kubectl apply --filename -")
    render += ",global.storageClass=fast"
    with pytest.raises(CommandError, match="updates to statefulset spec"):
        shell(f"{render} | kubectl apply --filename -")
    shell(f"{render},persistence.ignoreGlobalStorageClass=true | kubectl apply --filename -")
    shell(f"{render} | kubectl delete --filename -")
    shell(f"kubectl delete jobs,pvc -l app.kubernetes.io/instance={name}")


def upgrade_from_old_chart(release: Release) -> None:
    """Starts with the chart and the image of the last release, and keeps their values."""
    kube = release.kube
    old, new = (Release(kube, "kvcluster-old", chart) for chart in (old_chart(), CHART))
    kube.create("PersistentVolumeClaim", "old", CLAIM)
    old.install(
        f"image.tag={LAST_RELEASE.version},proxy.enabled=true,service.type=NodePort,"
        "settings.request-timeout-ms=5000,archive.claim=old,archive.every=1s,backup.claim=old"
    )
    old.wait_until_healthy(3)
    old.exec("kv_client put version old")
    assert old.exec("kvcluster upgrade status") == OLD_LEVEL
    archive = f"/backup/{old.name}-archive"
    eventually(lambda: old.list_archive(archive), "an archive")
    secrets_and_addresses = (
        f"kubectl get secret {old.name}-{{auth,tls,client-tls}} -o jsonpath={{..data}};"
        f"kubectl get service {old.name} -o jsonpath='{{..clusterIP}} {{..ports[?(@.port==9001)]}}'"
    )
    before = kube.shell(secrets_and_addresses)
    with proxy.unchanged(new), under_load(new):
        new.upgrade(f"image.tag={VERSION}")
        new.wait_until_healthy(3)
    with under_load(new, port=9001):
        new.exec("kvcluster upgrade finish")
    assert new.exec("kvcluster upgrade status") == NEW_LEVEL
    new.upgrade(f"proxy.image={IMAGE},proxy.shutdownSeconds=5")
    proxy.export_metrics(new)
    new.upgrade("proxy.enabled=false")
    proxy.turn_on_and_roll_back(new)
    assert kube.shell(secrets_and_addresses) == before
    _check_archive(new, archive)
    _run_backup_job(new)
    assert new.exec("kv_client get version") == "old"
    new.uninstall()


def upgrade_grown_release(release: Release) -> None:
    """The first member of this release has formed the cluster alone."""
    old, new = (Release(release.kube, "kvcluster-grown", chart) for chart in (old_chart(), CHART))
    old.install("members=1")
    old.exec("kv_client put version old")
    old.upgrade("members=3")
    old.wait_until_healthy(3)
    new.upgrade(f"image.tag={VERSION}")
    new.wait_until_healthy(3)
    assert new.exec("kv_client get version") == "old"
    new.exec("kv_client put version new")
    new.roll_back()
    old.wait_until_healthy(3)
    assert old.exec("kvcluster upgrade status") == OLD_LEVEL
    assert old.exec("kv_client get version") == "new"
    old.uninstall()


def import_from_redis(release: Release) -> None:
    shell = release.kube.shell
    shell("redis-server --daemonize yes --protected-mode no --enable-debug-command local")
    eventually(lambda: shell("redis-cli -e debug populate 10000"), "Redis")
    release.exec(f"kvcluster import redis://{CONTROL_ADDRESS}:6379")
    release.exec(f"kvcluster diff redis://{CONTROL_ADDRESS}:6379")
    shell("redis-cli shutdown nosave")


def kill_leader(release: Release) -> None:
    with under_load(release):
        leader = release.leader()
        pod, host = f"{release.name}-{leader - 1}", release.kube.hosts[release.host_of(leader)]
        field = "{.status.containerStatuses[0].containerID}"
        url = release.kube.shell(f"kubectl get pod {pod} -o jsonpath='{field}'")
        host.shell(f"ctr -n k8s.io task kill -s KILL {url.removeprefix('containerd://')}")
        release.wait_until_healthy(3)


def upgrade_members(release: Release) -> None:
    """Changes the image and a setting. The new image differs only in its name."""
    release.kube.tag_image(IMAGE, f"{IMAGE}-next")
    with proxy.unchanged(release), under_load(release, celery=True) as load:
        release.upgrade(f"image.tag={VERSION}-next,settings.max-data-bytes=2000000000")
        release.wait_until_healthy(3)
    load.check_orderly(restarts=3)
    assert release.pods("member", "{..spec.containers[0].image}") == [f"{IMAGE}-next"] * 3
    assert "2000000000" in release.exec("kv_client raw CONFIG GET max-data-bytes")


def scale_up(release: Release) -> None:
    with proxy.unchanged(release), under_load(release):
        release.upgrade("members=5")
        release.wait_until_healthy(5)
    release.exec("kvcluster transfer 5")  # A leader that joined later is the harder case below.


def lose_volume(release: Release) -> None:
    pod = f"{release.name}-0"
    with under_load(release):
        release.kube.shell(f"kubectl delete pvc data-{pod} --wait=false; kubectl delete pod {pod}")
        release.wait_until_healthy(5)
    assert release.kube.shell(f"kubectl get pod {pod} -o jsonpath={{..restartCount}}") == "0"


def scale_down(release: Release) -> None:
    with under_load(release):
        release.upgrade("members=3")
        release.wait_until_healthy(3)
    with pytest.raises(CommandError, match="belongs to a removed member"):
        release.upgrade("members=5")
    release.kube.shell(f"kubectl delete pvc data-{release.name}-3 data-{release.name}-4")
    for verb in ("restart", "status"):
        release.kube.shell(f"kubectl rollout {verb} daemonset/{release.name}-proxy")


def scale_up_and_roll_back(release: Release) -> None:
    scale_up(release)
    release.roll_back()
    release.wait_until_healthy(3)


def replace_certificates(release: Release) -> None:
    read_authority = "cat /etc/kvcluster/client/ca.crt"
    old = release.exec(read_authority)
    # The release that is restored to a point in time will use this certificate too.
    names = "tls.extraNames={*.kvcluster-past-peers.default.svc.cluster.local,kv.example.com,::1}"
    with pytest.raises(CommandError, match="needs new certificates"):
        release.upgrade(names)
    release.kube.shell(f"kubectl delete secret {release.name}-tls {release.name}-client-tls")
    release.upgrade(names)
    eventually(lambda: release.exec(read_authority) != old, "the new authority")
    release.wait_until_healthy(3)
    certificate = release.exec("cat /etc/kvcluster/tls/tls.crt")
    listed = release.kube.run("openssl", "x509", "-text", stdin=certificate)
    assert "DNS:kv.example.com" in listed
    assert "IP Address:0:0:0:0:0:0:0:1" in listed


def reinstall(release: Release) -> None:
    read_secrets = "sh -c 'cat /etc/kvcluster/*/*'"
    secrets = release.exec(read_secrets)
    release.uninstall()
    _install_with_archiver(release)
    assert release.exec(read_secrets) == secrets
    assert release.exec("kv_client get key:9999") == "value:9999"


def back_up(release: Release) -> None:
    kube = release.kube
    kube.create("PersistentVolumeClaim", "backups", CLAIM)
    recipient = release.exec("kvcluster backup keygen /tmp/key | grep -o 'age1[a-z0-9]*' | tail -1")
    (kube.directory / "identity").write_text(release.exec("cat /tmp/key"))
    kube.shell("kubectl create secret generic backup-key --from-file identity")
    release.upgrade(f"backup.claim=backups,backup.recipient={recipient},backup.schedule=* * * * *")
    jobs = "kubectl get jobs -l app.kubernetes.io/component=backup -o jsonpath={..succeeded}"
    eventually(lambda: kube.shell(jobs), "a scheduled backup")


def back_up_to_bucket(release: Release) -> None:
    release.upgrade("backup.claim=,backup.url=s3://bucket/production,backup.envSecret=bucket")
    _run_backup_job(release)
    assert ".kvbackup" in release.list_archive(f"s3://bucket/production/{release.name}")[0]


def restore_to_point_in_time(release: Release) -> None:
    """Restores into one member, without Helm's access to the cluster and with existing Secrets."""
    kube, past = release.kube, Release(release.kube, "kvcluster-past")
    release.exec("kv_client put mistake before")
    keys = release.exec("kv_client raw DBSIZE")
    time = datetime.now(UTC)
    release.exec("kv_client put mistake after")
    release.exec("kv_client put later yes")
    _check_archive(release, ARCHIVE)
    release.exec("kvcluster status --check")

    values = (
        f"members=1,createSecrets=false,auth.existingSecret={release.name}-auth,"
        f"tls.existingSecret={release.name}-tls,tls.existingClientSecret={release.name}-client-tls,"
        f"image.digest={kube.pin_image(IMAGE)},image.remoteDigest={kube.pin_image(f'{IMAGE}-remote')}"
    )
    source = f"restore.from={ARCHIVE},restore.at={time.isoformat()},restore.envSecret=bucket"
    options = (f"-f={VALUES}", "--set-json=tls.extraNames=[]", "--no-hooks")
    for stage, resource, condition in (
        (f"{values},{source}", f"job/{past.name}-restore", "condition=Complete"),
        (values, f"statefulset/{past.name}", "jsonpath={.status.readyReplicas}=1"),
    ):
        manifests = past.render(stage, *options)
        assert manifests == past.render(stage, *options)
        kube.run("kubectl", "apply", "--filename=-", stdin=manifests)
        kube.run("kubectl", "wait", resource, f"--for={condition}", "--timeout=5m")
    past.wait_until_healthy(1)
    assert past.exec("kv_client get mistake") == "before"
    assert past.exec("kv_client raw DBSIZE") == keys
    kube.run("kubectl", "delete", "--filename=-", stdin=manifests)


def fail_to_restore_without_key(release: Release) -> None:
    failed = Release(release.kube, "kvcluster-failed")
    with pytest.raises(CommandError, match="kvcluster-failed-restore"):
        failed.install(f"restore.claim=backups,restore.from={release.name}")
    with pytest.raises(CommandError, match="has not succeeded"):
        failed.upgrade("restore.from=")
    failed.uninstall()


def restore(release: Release) -> None:
    source = f"restore.claim=backups,restore.from={release.name},restore.identitySecret=backup-key"
    with pytest.raises(CommandError, match="needs a new cluster"):
        release.upgrade(source)
    release.exec("kv_client raw DEL mistake later")  # These keys are newer than the backup.
    keys = release.exec("kv_client raw DBSIZE")
    release.uninstall()
    restored = Release(release.kube, "kvcluster-restored")
    restored.install(
        f"{source},members=5,auth.existingSecret={release.name}-auth,"
        "proxy.enabled=true,proxy.priorityClassName=system-node-critical"
    )
    restored.upgrade("restore.from=,archive.claim=backups,serviceAccount.create=true")
    restored.wait_until_healthy(5)
    assert set(restored.pods("proxy", "{..priorityClassName}")) == {"system-node-critical"}
    proxy.export_metrics(restored, members=5)
    eventually(lambda: restored.list_archive(f"/backup/{restored.name}-archive"), "an archive")
    assert restored.exec("kv_client raw DBSIZE") == keys
    assert restored.exec("kv_client get key:9999") == "value:9999"
    restored.uninstall()


def recover_from_one_volume(release: Release) -> None:
    recovered = Release(release.kube, "kvcluster-recovered")
    source = f"restore.claim=data-{release.name}-2,restore.from=node,restore.dataDirectory=true"
    recovered.install(f"{source},tls.enabled=false,members=1,auth.password=chosen")
    recovered.upgrade("restore.from=")
    assert recovered.exec("kv_client get key:9999") == "value:9999"
    assert recovered.exec("redis-cli -p 9001 -a chosen ping") == "PONG"
    recovered.upgrade("members=3")
    recovered.wait_until_healthy(3)
    with pytest.raises(CommandError, match="Cannot scale from 3 to 1"):
        recovered.upgrade("members=1")
    recovered.uninstall()


def spread_over_zones(release: Release) -> None:
    """Uses the real scheduler on nodes without a kubelet. Zone a has the most nodes."""
    kube = release.kube
    capacity = '{"status": {"capacity": {"cpu": "4", "memory": "16Gi", "pods": "9"}}}'
    for name in ("a1", "a2", "a3", "a4", "a5", "b1", "c1"):
        labels = {
            "kubernetes.io/hostname": name,
            "kubernetes.io/os": "none",
            "topology.kubernetes.io/zone": name[0],
        }
        kube.create("Node", name, {}, labels=labels)
        kube.shell(f"kubectl patch node {name} --subresource status --patch '{capacity}'")
        kube.add_volumes(name, 3)
    values = r"nodeSelector.kubernetes\.io/os=none,tolerations[0].operator=Exists"
    kube.run("helm", "install", "zones", CHART, f"--set={values}")
    hosts = "kubectl get pods -l app.kubernetes.io/instance=zones -o jsonpath={..nodeName}"
    eventually(lambda: {host[0] for host in kube.shell(hosts).split()} == set("abc"), "three zones")


STEPS = (
    rendering.lint,
    rendering.render_images,
    rendering.render_labels_and_affinity,
    rendering.render_twice,
    rendering.render_conventional_values,
    rendering.render_unquoted_values,
    rendering.render_election_timeout,
    rendering.render_storage_class,
    rendering.render_proxy,
    rendering.render_proxy_certificate,
    rendering.render_proxy_liveness,
    rendering.render_proxy_alerts,
    rendering.render_two_copies,
    rendering.reject_mistakes,
    keep_storage_class,
    install,
    restrict_api_access,
    application.serve_application,
    swap.swap_deployment,
    upgrade_from_old_chart,
    upgrade_grown_release,
    import_from_redis,
    kill_leader,
    proxy.reach_members_directly,
    proxy.replace_proxies,
    proxy.end_tls,
    proxy.stop_all_members,
    upgrade_members,
    hosts.drain_hosts,
    hosts.shut_down_host,
    hosts.cut_off_host,
    hosts.kill_host,
    hosts.lose_host,
    scale_up,
    lose_volume,
    scale_down,
    scale_up_and_roll_back,
    reinstall,
    replace_certificates,
    back_up,
    back_up_to_bucket,
    restore_to_point_in_time,
    fail_to_restore_without_key,
    restore,
    recover_from_one_volume,
    spread_over_zones,
)
