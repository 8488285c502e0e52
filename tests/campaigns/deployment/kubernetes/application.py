"""Replaces the Redis of the chart in shop/, using only `helm template` and kubectl."""

import re
import sys
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE
from tests.campaigns.deployment.guide import Guide
from tests.campaigns.deployment.kubernetes.cluster import NODE_ADDRESS, Kubernetes
from tests.campaigns.deployment.kubernetes.release import CHART, SMALL_NODE, Release, eventually

PARENT = Path(__file__).with_name("shop")
OLD_JOBS = {f"old-{number}" for number in range(20)}
PASSWORD = "open-sesame"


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


def _runbook_command(step: int) -> str:
    runbook = Guide("docs/runbooks/kubernetes.md")
    command = runbook.block("Replace the Redis in an application's chart", step).removeprefix("$ ")
    command = command.replace("RELEASE-kvcluster", "shop-queue").replace("RELEASE", "shop")
    return command.replace("OLD-REDIS", NODE_ADDRESS)


def _replace_old_redis(queue: Release) -> None:
    """Like a subchart, the old Redis has a Secret that is deleted with it."""
    node, url = queue.node, f"redis://:{PASSWORD}@{NODE_ADDRESS}:6379"
    node.shell(f"kubectl create secret generic shop-redis --from-literal redis-password={PASSWORD}")
    node.shell(f"redis-server --daemonize yes --requirepass {PASSWORD}")
    eventually(lambda: node.shell(f"redis-cli -a {PASSWORD} ping"), "Redis")
    node.run("env", f"BROKER={url}", sys.executable, PARENT / "jobs.py", "enqueue", *OLD_JOBS)

    node.shell(_runbook_command(1))
    _apply(node, "replicas=0")
    queue.wait_until_healthy(1)
    node.shell(f"password={PASSWORD}; {_runbook_command(4)}")
    node.shell(f"redis-cli -a {PASSWORD} shutdown nosave; rm -f dump.rdb")
    node.shell("kubectl delete secret shop-redis")
    _apply(node, "replicas=1")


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
    _replace_old_redis(queue)
    eventually(lambda: _jobs(node, "producer", "acknowledged"), "the producer")
    _wait_for_new_jobs(node)
    _delete_pods_in_turn(queue, 1)
    assert queue.exec(f"redis-cli -p 9001 -a {PASSWORD} ping") == "PONG"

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
