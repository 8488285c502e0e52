"""Alerts, dashboard, probes, status and log levels match what the nodes do."""

import json
import re
from pathlib import Path

import pytest
import yaml

from kvcluster.certificates import Authority
from kvcluster.testing import LocalCluster
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.http import get
from tests.py.support.repository import ROOT

DEPLOY = ROOT / "deploy"
GROUPS = yaml.safe_load((DEPLOY / "prometheus/kvcluster.rules.yml").read_text())["groups"]
RULES = [rule for group in GROUPS for rule in group["rules"]]
EXPRESSIONS = [rule["expr"] for rule in RULES]
# test_deploy_proxy.py checks the metrics of the proxy.
METRIC = re.compile(r"\b(kvcluster_(?!proxy_)\w+?)(?:_bucket)?\b")


def test_every_metric_in_rules_exists(exported_metrics: set[str]) -> None:
    recorded = {rule["record"] for rule in RULES if "record" in rule}
    selectors = re.findall(r"([\w:]*kvcluster_(?!proxy_)[\w:]+)(.{0,16})", "\n".join(EXPRESSIONS))
    assert len(selectors) > 10
    assert {name for name, _ in selectors} <= exported_metrics | recorded
    assert {matcher for _, matcher in selectors} == {'{job="kvcluster"'}


def test_runbook_lists_every_alert(repository: Path) -> None:
    runbook = (repository / "docs/runbooks/monitoring.md").read_text()
    alerts = {rule["alert"] for rule in RULES if "alert" in rule}
    assert set(re.findall(r"Kvcluster\w+", runbook)) == alerts


def test_every_metric_on_dashboard_exists(exported_metrics: set[str]) -> None:
    text = (DEPLOY / "grafana" / "kvcluster.json").read_text()
    referenced = set(METRIC.findall(text))
    assert referenced - exported_metrics == set()
    assert exported_metrics - referenced <= {"kvcluster_build_info", "kvcluster_uptime_seconds"} | {
        "kvcluster_checkpoint_index",
        "kvcluster_hash_verified_index",
        "kvcluster_diverged",  # set too briefly to be scraped
    }


def test_dashboard_panels_do_not_overlap() -> None:
    dashboard = json.loads((DEPLOY / "grafana" / "kvcluster.json").read_text())
    panels = dashboard["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    occupied: set[tuple[int, int]] = set()
    for panel in panels:
        position = panel["gridPos"]
        cells = {
            (x, y)
            for x in range(position["x"], position["x"] + position["w"])
            for y in range(position["y"], position["y"] + position["h"])
        }
        assert max(x for x, _ in cells) < 24, panel["title"]
        assert occupied & cells == set(), panel["title"]
        occupied |= cells


def warnings(cluster: LocalCluster) -> list[str]:
    levels = {"warning", "error", "critical"}
    return [event.message for event in cluster.timeline() if event.fields.get("level") in levels]


def test_follower_is_ready_only_with_leader(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0})
    follower = cluster.followers()[0]

    def signals() -> set[bool]:
        return {
            cluster.status(follower).ready,
            json.loads(get(cluster, follower, "/status")[1])["ready"],
            get(cluster, follower, "/readyz")[0] == 200,
            "\nkvcluster_ready 1\n" in get(cluster, follower, "/metrics")[1],
        }

    cluster.wait_for(lambda: signals() == {True}, what="a ready follower")
    status = cluster.status(follower)
    assert status.role == "leader" or not status.is_leader
    cluster.partition([1], [2], [3])
    cluster.wait_for(lambda: signals() == {False}, what="an unready follower")


def test_hung_member_is_reported(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0})
    hung = cluster.followers()[0]
    cluster.pause(hung)
    cluster.wait_for(
        lambda: any(f"cannot reach node {hung}" in line for line in warnings(cluster)),
        what="a warning",
    )
    _, metrics = get(cluster, cluster.wait_for_leader(), "/metrics")
    assert f'kvcluster_member_connected{{member="{hung}"}} 0' in metrics


@pytest.mark.usefixtures("no_system_cas")
def test_only_probes_work_without_client_certificate(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate = authority.issue("node")
    files = {"cert": certificate.file, "key": certificate.key, "ca": authority.file}
    options = {f"tls-{name}-file": str(file) for name, file in files.items()}
    cluster = PatientCluster(2, options=options | {"http-port": "0"})
    cluster.client_options |= authority.client_options(certificate)
    with cluster:
        cluster.wait_for(lambda: get(cluster, 1, "/readyz")[0] == 200, what="ready")
        for path in ("/metrics", "/status", "/healthz/../status", "/status?/healthz"):
            assert get(cluster, 1, path) == (400, "this node requires TLS; use https://\n")
        with pytest.raises(OSError, match=r"(?i)certificate|reset|closed|EOF|pipe"):
            get(cluster, 1, "/metrics", authority.context())
        cluster.kill(2)
        cluster.wait_for(lambda: not cluster.status(1).ready, what="a lost quorum")
        assert get(cluster, 1, "/healthz") == (200, "ok\n")
        assert get(cluster, 1, "/readyz") == (503, "not ready\n")
        assert "no leader" in get(cluster, 1, "/readyz", authority.context(certificate))[1]


@pytest.mark.usefixtures("data_in_memory")
def test_planned_membership_changes_log_no_warnings(start_cluster: StartCluster) -> None:
    cluster = start_cluster()
    cluster.add_node()
    cluster.remove_node(cluster.wait_for_leader())
    assert "removed" in {event.name for event in cluster.timeline()}
    assert warnings(cluster) == []


def test_join_without_progress_logs_warning(cluster: LocalCluster) -> None:
    cluster.kill(2)
    cluster.kill(3)
    cluster.wait_for(lambda: not cluster.status(1).ready, what="a lost quorum")
    cluster.start_joining()
    cluster.wait_for(
        lambda: any("waiting to join" in line for line in warnings(cluster)), what="a warning"
    )
