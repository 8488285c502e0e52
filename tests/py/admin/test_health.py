"""Each warning appears and clears in `kvcluster status`, /status and /metrics, and on the page."""

import json
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.request import urlopen

import pytest
import redis
from playwright.sync_api import Browser, expect

from kvcluster.certificates import Authority
from kvcluster.testing import LocalCluster
from tests.py.support.clusters import StartCluster

HOUR = 3600
SECRET_KEY = "customer:secret"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    dump = {"dump-file": str(tmp_path_factory.mktemp("dumps") / "missing/dump.rdb")}
    with LocalCluster(options={"http-port": 0}, node_options={1: dump}) as cluster:
        yield cluster


@pytest.fixture
def client(cluster: LocalCluster) -> Iterator[redis.Redis]:
    with cluster.node_client(1) as client:
        yield client


def url(cluster: LocalCluster, node: int = 1) -> str:
    port = re.findall(r"HTTP port (\d+)", cluster.log(node).read_text())[-1]
    return f"http://127.0.0.1:{port}/"


def fetch(cluster: LocalCluster, path: str) -> str:
    with urlopen(url(cluster) + path, timeout=30) as response:
        return str(response.read().decode())


def status(cluster: LocalCluster, *flags: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "kvcluster", "status", "--nodes", cluster.address(1), *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def wait_for_warnings(cluster: LocalCluster, *names: str) -> None:
    def agree() -> bool:
        in_status = set(json.loads(fetch(cluster, "status"))["warnings"])
        in_metrics = re.findall(r'kvcluster_warning{name="(\w+)"} 1', fetch(cluster, "metrics"))
        return in_status == set(in_metrics) == set(names)

    cluster.wait_for(agree, what=f"the warnings {names}", timeout=20)


@contextmanager
def recorded_time(client: redis.Redis, setting: str, age: float, *report: str) -> Iterator[None]:
    client.config_set(setting, int(time.time() - age))
    yield
    client.execute_command("KV.BACKUP", *report)


@contextmanager
def member_down(cluster: LocalCluster, _: redis.Redis) -> Iterator[None]:
    cluster.kill(3)
    yield
    cluster.restart(3)


@contextmanager
def node_not_ready(cluster: LocalCluster, _: redis.Redis) -> Iterator[None]:
    cluster.kill(2)
    cluster.kill(3)
    yield
    cluster.restart(2)
    cluster.restart(3)


@contextmanager
def quota_nearly_full(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    client.config_set("maxmemory", 100_000)
    client.set(SECRET_KEY, "x" * 85_000)
    yield
    client.delete(SECRET_KEY)
    client.config_set("maxmemory", "")


@contextmanager
def disk_nearly_full(cluster: LocalCluster, _: redis.Redis) -> Iterator[None]:
    cluster.fill_disk(1, free_bytes=400 << 20)
    yield
    cluster.free_disk(1)


@contextmanager
def backup_too_old(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    with recorded_time(client, "last-backup-time", 27 * HOUR, "STORED"):
        yield


@contextmanager
def dump_failed(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    client.bgsave()
    yield
    Path(str(client.config_get("dir")["dir"])).mkdir()
    client.save()


@contextmanager
def archiver_stopped(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    with recorded_time(client, "last-archive-time", 310, "ARCHIVED"):
        yield
    client.config_set("last-archive-time", 0)


@contextmanager
def archive_gap(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    client.execute_command("KV.BACKUP", "ARCHIVED", "GAP")
    yield
    client.config_set("last-archive-gap-time", int(time.time() - 25 * HOUR), "last-archive-time", 0)


@contextmanager
def import_unfinished(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    client.execute_command("KV.IMPORT", "BEGIN", "", SECRET_KEY, "REPLACE")
    yield
    client.execute_command("KV.IMPORT", "FINISH")


@contextmanager
def limits_hit(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    with pytest.raises(redis.ResponseError, match="exceeds maximum"):
        client.setrange(SECRET_KEY, 1 << 30, "x")
    yield
    client.config_resetstat()


CAUSES = {
    cause.__name__: cause
    for cause in (
        member_down,
        node_not_ready,
        quota_nearly_full,
        disk_nearly_full,
        backup_too_old,
        dump_failed,
        archiver_stopped,
        archive_gap,
        import_unfinished,
        limits_hit,
    )
}


def test_every_warning_has_a_test_and_is_documented(
    cluster: LocalCluster, repository: Path
) -> None:
    names = set(re.findall(r'kvcluster_warning{name="(\w+)"}', fetch(cluster, "metrics")))
    assert names == {*CAUSES, "certificate_expiring"}
    runbook = (repository / "docs/runbooks/monitoring.md").read_text()
    assert set(re.findall(r"^\| `(\w+_\w+)` \|", runbook, re.MULTILINE)) == names


def test_healthy_cluster_passes_the_check(cluster: LocalCluster) -> None:
    assert status(cluster, "--wait", "20s").returncode == 0
    wait_for_warnings(cluster)
    result = status(cluster, "--check")
    assert (result.returncode, result.stdout.splitlines()[-1]) == (0, "The cluster is healthy.")
    nodes = json.loads(status(cluster, "--json").stdout)["nodes"]
    assert [(node["lag"], node["max_data_bytes"]) for node in nodes] == [(0, 0)] * 3


@pytest.mark.parametrize("name", CAUSES)
def test_warning_appears_and_clears(cluster: LocalCluster, client: redis.Redis, name: str) -> None:
    has_leader = name != "node_not_ready"
    with CAUSES[name](cluster, client):
        wait_for_warnings(cluster, name, *([] if has_leader else ["member_down"]))
        report = fetch(cluster, "status")
        assert SECRET_KEY not in report
        warning = json.loads(report)["warnings"][name]
        if has_leader:
            cluster.wait_for_leader()
        checked = status(cluster, "--check", "--json")
        assert checked.returncode == 1
        assert name in {w["name"] for w in json.loads(checked.stdout)["warnings"]}
        plain = status(cluster)
        assert plain.returncode == (0 if has_leader else 1)
        assert warning["next_step"] in " ".join(plain.stdout.split())
    wait_for_warnings(cluster)


def test_full_cache_is_not_a_warning(cluster: LocalCluster, client: redis.Redis) -> None:
    with quota_nearly_full(cluster, client):
        wait_for_warnings(cluster, "quota_nearly_full")
        client.config_set("maxmemory-policy", "allkeys-lru")
        wait_for_warnings(cluster)
        cluster.wait_for(
            lambda: "allkeys-lru instead of noeviction" in cluster.log(1).read_text(),
            what="a log line about the overridden flag",
            timeout=10,
        )
        client.config_set("maxmemory-policy", "")


def test_hung_member_is_a_warning_on_the_leader(cluster: LocalCluster) -> None:
    hung = max({2, 3} - {cluster.wait_for_leader()})
    cluster.pause(hung)
    try:
        cluster.wait_for(
            lambda: f"Node {hung} is down" in status(cluster, "--timeout", "500ms").stdout,
            what="a warning",
            timeout=30,
        )
    finally:
        cluster.resume(hung)


def test_status_reaches_a_secured_node_without_a_quorum(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    password = tmp_path / "password"
    password.write_text("secret")
    options = {"requirepass-file": str(password), "election-timeout-ms": "1s-2s"}
    cluster = start_cluster(faults=False, options=options)
    cluster.kill(2)
    cluster.kill(3)
    cluster.kill(1)  # After a restart, the node has no leader.
    cluster.restart(1)
    assert "Nodes 2, 3 are down" in status(cluster, "--password-file", str(password)).stdout


def test_certificate_warning_clears_after_renewal(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate = authority.issue("node", days=0.01)
    options = {"tls-cert-file": str(certificate.file), "tls-key-file": str(certificate.key)}
    with LocalCluster(1, options=options | {"tls": "optional", "http-port": "0"}) as cluster:
        wait_for_warnings(cluster, "certificate_expiring")
        authority.issue("node", days=1)
        wait_for_warnings(cluster)


def test_page_follows_the_report(start_cluster: StartCluster, chromium: Browser) -> None:
    cluster = start_cluster(options={"http-port": 0, "max-data-bytes": "1GiB"})
    leader = cluster.wait_for_leader()
    follower = leader % 3 + 1
    requests: list[str] = []
    errors: list[str] = []
    with chromium.new_context() as context:
        page = context.new_page()
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.goto(url(cluster, leader))
        verdict = expect(page.get_by_role("status"))
        verdict.to_have_text("Healthy", timeout=20_000)
        expect(page.locator("#facts")).to_contain_text("of 1.0 GiB")
        expect(page.locator("#members tr")).to_have_count(3)

        cluster.kill(follower)
        expect(page.locator("#warnings")).to_contain_text(
            f"Node {follower} is down", timeout=20_000
        )
        expect(page.locator("#members tr").nth(follower - 1)).to_contain_text("unreachable")
        cluster.restart(follower)
        verdict.to_have_text("Healthy", timeout=20_000)

        cluster.kill(leader)
        verdict.to_contain_text("does not respond", timeout=20_000)
    assert set(requests) == {url(cluster, leader), url(cluster, leader) + "status"}
    assert errors == []
