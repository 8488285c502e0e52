"""Replaces the Redis of the chart in shop/, using only `helm template` and kubectl."""

import re
import sys
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.kubernetes.cluster import CONTROL_ADDRESS, Kubernetes
from tests.campaigns.deployment.kubernetes.release import CHART, SMALL_HOSTS, Release, eventually
from tests.harness.guide import Guide

PARENT = Path(__file__).with_name("shop")
OLD_JOBS = {f"old-{number}" for number in range(20)}
PASSWORD = "open-sesame"


def _apply(kube: Kubernetes, values: str, verb: str = "apply") -> None:
    small = ",".join(f"redis.{value}" for value in SMALL_HOSTS.split(","))
    render = f"helm template shop shop --set image={IMAGE},{small},{values}"
    assert kube.shell(render) == kube.shell(render)
    kube.shell(f"{render} | kubectl {verb} --filename -")


def _jobs(kube: Kubernetes, program: str, event: str) -> set[str]:
    return set(re.findall(rf"(?m)^{event} (\S+)$", kube.shell(f"kubectl logs deploy/{program}")))


def _wait_for_new_jobs(kube: Kubernetes) -> None:
    earlier = _jobs(kube, "producer", "acknowledged") | OLD_JOBS
    eventually(lambda: len(_jobs(kube, "worker", "done") - earlier) >= 20, "new jobs")


def _runbook_command(step: int) -> str:
    runbook = Guide("docs/runbooks/kubernetes.md")
    command = runbook.block("Replace the Redis in an application's chart", step).removeprefix("$ ")
    command = command.replace("RELEASE-kvcluster", "shop-queue").replace("RELEASE", "shop")
    return command.replace("OLD-REDIS", CONTROL_ADDRESS)


def _replace_old_redis(queue: Release) -> None:
    """Like a subchart, the old Redis has a Secret that is deleted with it."""
    kube, url = queue.kube, f"redis://:{PASSWORD}@{CONTROL_ADDRESS}:6379"
    kube.shell(f"kubectl create secret generic shop-redis --from-literal redis-password={PASSWORD}")
    kube.shell(f"redis-server --daemonize yes --requirepass {PASSWORD}")
    eventually(lambda: kube.shell(f"redis-cli -a {PASSWORD} ping"), "Redis")
    kube.run("env", f"BROKER={url}", sys.executable, PARENT / "jobs.py", "enqueue", *OLD_JOBS)

    kube.shell(_runbook_command(1))
    _apply(kube, "replicas=0")
    queue.wait_until_healthy(1)
    kube.shell(f"password={PASSWORD}; {_runbook_command(4)}")
    kube.shell(f"redis-cli -a {PASSWORD} shutdown nosave; rm -f dump.rdb")
    kube.shell("kubectl delete secret shop-redis")
    _apply(kube, "replicas=1")


def _delete_pods_in_turn(queue: Release, members: int) -> None:
    for pod in (f"pod/{queue.name}-{ordinal}" for ordinal in range(members)):
        queue.kube.shell(f"kubectl delete {pod}; kubectl wait {pod} --for create")
        queue.kube.shell(f"kubectl wait {pod} --for condition=Ready --timeout 5m")
        queue.wait_until_healthy(members)
        _wait_for_new_jobs(queue.kube)


def _check_jobs(kube: Kubernetes) -> None:
    acknowledged = _jobs(kube, "producer", "acknowledged") | OLD_JOBS
    dropped = _jobs(kube, "worker", "dropped")
    try:
        eventually(lambda: acknowledged - dropped <= _jobs(kube, "worker", "done"), "all jobs")
    finally:
        missing = acknowledged - _jobs(kube, "worker", "done")
        print(f"    {len(acknowledged)} jobs, lost {[*missing]}, dropped by Celery {[*dropped]}")
    pods = "kubectl get pods -l 'app.kubernetes.io/name in (producer,worker)'"
    assert kube.shell(f"{pods} -o jsonpath={{..restartCount}}") == "0 0"


def serve_application(release: Release) -> None:
    """Runs in the namespace of `release`, which must not receive any of the jobs."""
    kube, queue = release.kube, Release(release.kube, "shop-queue")
    kube.shell(f"cp -r {PARENT} .; mkdir -p shop/charts; helm package {CHART} -d shop/charts")
    _replace_old_redis(queue)
    eventually(lambda: _jobs(kube, "producer", "acknowledged"), "the producer")
    _wait_for_new_jobs(kube)
    _delete_pods_in_turn(queue, 1)
    assert queue.exec(f"redis-cli -p 9001 -a {PASSWORD} ping") == "PONG"

    # Neither a second run of the jobs nor the growth may change a secret or restart the member.
    fields = "{.items[*].metadata.uid} {..data} {..restartCount}"
    state = f"kubectl get secret/{queue.name}-auth pod/{queue.name}-0 -o jsonpath='{fields}'"
    before, jobs = kube.shell(state), "jobs -l app.kubernetes.io/instance=shop"
    kube.shell(f"kubectl delete {jobs}")
    for members in (1, 3):
        _apply(kube, f"redis.members={members}")
        kube.shell(f"kubectl wait {jobs} --for condition=Complete --timeout 5m")
        queue.wait_until_healthy(members)
    assert kube.shell(state) == before

    _delete_pods_in_turn(queue, 3)
    _check_jobs(kube)
    _apply(kube, "redis.members=3", "delete")
    assert "kombu" not in release.exec("kv_client raw KEYS '*'")
