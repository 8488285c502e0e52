"""Changes the image of a Deployment from Redis's to ours, as in docs/guides/replacing-redis.md."""

import json

import yaml

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.cluster import CLAIM, Kubernetes
from tests.campaigns.deployment.kubernetes.release import Release, eventually
from tests.campaigns.deployment.redis_image.starts import REDIS_IMAGE
from tests.harness.guide import Guide

RESTRICTED = {
    "runAsNonRoot": True,
    "runAsUser": 999,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


def _swap(kube: Kubernetes, name: str, strategy: str) -> None:
    probe = Guide("docs/guides/replacing-redis.md").block("In a Kubernetes Deployment", 2)
    container = yaml.safe_load(probe) | {
        "name": "redis",
        "image": REDIS_IMAGE,
        "args": ["redis-server"],
        "securityContext": RESTRICTED,
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = {
        "containers": [container],
        "securityContext": {"fsGroup": 999},
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
    }
    kube.create("PersistentVolumeClaim", name, CLAIM)
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    selector = {"matchLabels": {"app": name}}
    kube.create(
        "Deployment",
        name,
        {"selector": selector, "strategy": {"type": strategy}, "template": template},
    )
    wait = f"kubectl rollout status deploy/{name} --timeout 5m"
    kube.shell(wait)
    for command in ("set saved 1", "save", "set unsaved 1"):
        kube.shell(f"kubectl exec deploy/{name} -- redis-cli -e {command}")
    kube.shell(f"kubectl set image deploy/{name} redis={IMAGE}; {wait}")


def _warnings(kube: Kubernetes, name: str) -> set[str]:
    report = kube.shell(f"kubectl exec deploy/{name} -- kvcluster status --json")
    return {warning["name"] for warning in json.loads(report)["warnings"]}


def swap_deployment(release: Release) -> None:
    kube = release.kube
    _swap(kube, "recreated", "Recreate")
    kube.shell("kubectl rollout restart deploy/recreated")
    kube.shell("kubectl rollout status deploy/recreated --timeout 5m")
    assert kube.shell("kubectl exec deploy/recreated -- redis-cli exists saved unsaved") == "2"
    assert not _warnings(kube, "recreated")

    _swap(kube, "rolled", "RollingUpdate")
    # The next start is refused, and so ends before it can serve.
    refusal = "is not the dump that this node wrote last"
    eventually(lambda: refusal in kube.shell("kubectl logs deploy/rolled || true"), "the refusal")
    kube.shell("kubectl delete deploy,pvc recreated rolled")
