"""Replaces the Redis of the chart in shop/, using only `helm template` and kubectl."""

import re
import sys
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.cluster import NODE_ADDRESS, Kubernetes
from tests.campaigns.deployment.kubernetes.release import CHART, SMALL_NODE, Release, eventually

PARENT = Path(__file__).with_name("shop")
OLD_JOBS = {f"old-{number}" for number in range(20)}


def _apply(node: Kubernetes, values: str, verb: str = "apply") -> None:
    small = ",".join(f"redis.{value}" for value in SMALL_NODE.split(","))
    render = f"helm template shop shop --set image={IMAGE},{small},{values}"
    assert node.shell(render) == node.shell(render)
    node.shell(f"{render} | kubectl {verb} --filename -")


def _jobs(node: Kubernetes, program: str, event: str) -> set[str]:
    return set(re.findall(rf"(?m)^{event} (\S+)$", node.shell(f"kubectl logs deploy/{program}")))


def _wait_for_new_jobs(node: Kubernetes) -> None:
    earlier = _jobs(node, "producer", "acknowledged") | OLD_JOBS
    eventually(lambda: len(_jobs(node, "worker", "done") - earlier) >= 20, "new jobs")


def _import_old_jobs(queue: Release) -> None:
    node, url = queue.node, f"redis://:old@{NODE_ADDRESS}:6379"
    node.shell("redis-server --daemonize yes --requirepass old")
    eventually(lambda: node.shell("redis-cli -a old ping"), "Redis")
    node.run("env", f"BROKER={url}", sys.executable, PARENT / "jobs.py", "enqueue", *OLD_JOBS)
    queue.exec(f"kvcluster import {url}")
    node.shell("redis-cli -a old shutdown nosave; rm -f dump.rdb")


def _delete_pods_in_turn(queue: Release, members: int) -> None:
    for pod in (f"pod/{queue.name}-{ordinal}" for ordinal in range(members)):
        queue.node.shell(f"kubectl delete {pod}; kubectl wait {pod} --for create")
        queue.node.shell(f"kubectl wait {pod} --for condition=Ready --timeout 5m")
        queue.wait_until_healthy(members)
        _wait_for_new_jobs(queue.node)


def _check_jobs(node: Kubernetes) -> None:
    acknowledged = _jobs(node, "producer", "acknowledged") | OLD_JOBS
    dropped = _jobs(node, "worker", "dropped")
    try:
        eventually(lambda: acknowledged - dropped <= _jobs(node, "worker", "done"), "all jobs")
    finally:
        missing = acknowledged - _jobs(node, "worker", "done")
        print(f"    {len(acknowledged)} jobs, lost {[*missing]}, dropped by Celery {[*dropped]}")
    pods = "kubectl get pods -l 'app.kubernetes.io/name in (producer,worker)'"
    assert node.shell(f"{pods} -o jsonpath={{..restartCount}}") == "0 0"


def serve_application(release: Release) -> None:
    """Runs in the namespace of `release`, which must not receive any of the jobs."""
    node, queue = release.node, Release(release.node, "shop-queue")
    node.shell(f"cp -r {PARENT} .; mkdir -p shop/charts; helm package {CHART} -d shop/charts")
    _apply(node, "replicas=0")
    queue.wait_until_healthy(1)
    _import_old_jobs(queue)
    _apply(node, "replicas=1")
    eventually(lambda: _jobs(node, "producer", "acknowledged"), "the producer")
    _wait_for_new_jobs(node)
    _delete_pods_in_turn(queue, 1)

    # Neither a second run of the jobs nor the growth may change a secret or restart the member.
    fields = "{.items[*].metadata.uid} {..data} {..restartCount}"
    state = f"kubectl get secret/{queue.name}-auth pod/{queue.name}-0 -o jsonpath='{fields}'"
    before, jobs = node.shell(state), "jobs -l app.kubernetes.io/instance=shop"
    node.shell(f"kubectl delete {jobs}")
    for members in (1, 3):
        _apply(node, f"redis.members={members}")
        node.shell(f"kubectl wait {jobs} --for condition=Complete --timeout 5m")
        queue.wait_until_healthy(members)
    assert node.shell(state) == before

    _delete_pods_in_turn(queue, 3)
    _check_jobs(node)
    _apply(node, "redis.members=3", "delete")
    assert "kombu" not in release.exec("kv_client raw KEYS '*'")
