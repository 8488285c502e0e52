"""Each warning appears and clears in `kvcluster status`, /status and /metrics."""

import json
import re
import shutil
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from kvcluster import StorageError, admin
from kvcluster.certificates import Authority
from kvcluster.testing import LocalCluster
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.health import fetch, status
from tests.py.support.timing import wait_for_log

HOUR = 3600
SECRET_KEY = "customer:secret"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    dump = {"dump-file": str(tmp_path_factory.mktemp("dumps") / "missing/dump.rdb")}
    with PatientCluster(
        options={"http-port": 0, "eviction-databases": "all"}, node_options={1: dump}
    ) as cluster:
        yield cluster


@pytest.fixture
def client(cluster: LocalCluster) -> Iterator[redis.Redis]:
    with cluster.node_client(1) as client:
        yield client


def wait_for_warnings(cluster: LocalCluster, *names: str) -> None:
    def agree() -> bool:
        in_status = set(json.loads(fetch(cluster, "status"))["warnings"])
        in_metrics = re.findall(r'kvcluster_warning{name="(\w+)"} 1', fetch(cluster, "metrics"))
        return in_status == set(in_metrics) == set(names)

    cluster.wait_for(agree, what=f"the warnings {names}")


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
    cluster.heal_disk(1)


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


@contextmanager
def redis_files_changed(cluster: LocalCluster, client: redis.Redis) -> Iterator[None]:
    dump = Path(str(client.config_get("dir")["dir"]), "dump.rdb")
    dump.parent.mkdir(exist_ok=True)
    dump.write_text("a dump that Redis wrote")
    yield
    shutil.rmtree(dump.parent)
    cluster.restart(1)
    cluster.wait_for_convergence()


@contextmanager
def settings_differ(cluster: LocalCluster, client: redis.Redis) -> Iterator[None]:
    before = str(client.config_get("max-request-bytes")["max-request-bytes"])
    client.config_set("max-request-bytes", "1mb")
    cluster.restart(2)  # It returns to its own value.
    cluster.wait_for_convergence()
    yield
    client.config_set("max-request-bytes", before)


@contextmanager
def setting_overridden(_: LocalCluster, client: redis.Redis) -> Iterator[None]:
    client.config_set("eviction-databases", "1")  # The flag counts although it names the default.
    yield
    client.config_set("eviction-databases", "all")


CAUSES = {
    cause.__name__: cause
    for cause in (
        member_down,
        node_not_ready,
        quota_nearly_full,
        disk_nearly_full,
        backup_too_old,
        dump_failed,
        redis_files_changed,
        archiver_stopped,
        archive_gap,
        import_unfinished,
        limits_hit,
        settings_differ,
        setting_overridden,
    )
}


def test_every_warning_has_a_test_and_is_documented(
    cluster: LocalCluster, repository: Path
) -> None:
    names = set(re.findall(r'kvcluster_warning{name="(\w+)"}', fetch(cluster, "metrics")))
    others = {"certificate_expiring", "extra_passwords", "passwords_differ", "upgrade_unfinished"}
    others |= {"first_password", "no_peer_secret", "peer_not_member", "slow_requests"}
    others |= {"cannot_commit", "checksums_differ", "disk_stalled", "disks_full", "node_slow"}
    assert names == {*CAUSES, *others}
    runbook = (repository / "docs/runbooks/monitoring.md").read_text()
    alerts = runbook.partition("\n## Alerts\n")[2].partition("\n## ")[0]
    assert set(re.findall(r"^\| `(\w+_\w+)` \|", alerts, re.MULTILINE)) == names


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
        assert warning["severity"] == ("warning" if has_leader else "critical")
        if has_leader:
            cluster.wait_for_leader()
        checked = status(cluster, "--check", "--json")
        assert checked.returncode == 1
        assert name in {w["name"] for w in json.loads(checked.stdout)["warnings"]}
        plain = status(cluster)
        assert plain.returncode == (0 if has_leader else 1)
        assert ("Serving, with" if has_leader else "Outage") in plain.stdout
        assert warning["next_step"] in " ".join(plain.stdout.split())
    wait_for_warnings(cluster)


def test_full_cache_is_not_a_warning(cluster: LocalCluster, client: redis.Redis) -> None:
    with quota_nearly_full(cluster, client):
        wait_for_warnings(cluster, "quota_nearly_full")
        client.config_set("maxmemory-policy", "allkeys-lru")
        wait_for_warnings(cluster)
        wait_for_log(cluster, 1, "allkeys-lru instead of noeviction")
        client.config_set("maxmemory-policy", "")


def test_hung_member_is_a_warning_on_every_node(cluster: LocalCluster) -> None:
    hung = max({2, 3} - {cluster.wait_for_leader()})
    cluster.pause(hung)
    try:
        cluster.wait_for(
            lambda: f"Node {hung} is down" in status(cluster, "--timeout", "500ms").stdout,
            what="a warning",
        )
        cluster.wait_for(
            lambda: all("member_down" in fetch(cluster, "status", n) for n in {1, 2, 3} - {hung}),
            what="the follower's warning",
        )
    finally:
        cluster.resume(hung)


def severities(cluster: LocalCluster, node: int) -> dict[str, str]:
    warnings = json.loads(fetch(cluster, "status", node))["warnings"]
    return {name: warning["severity"] for name, warning in warnings.items()}


def test_hung_disks_of_the_followers_are_critical_on_every_node(
    start_cluster: StartCluster,
) -> None:
    cluster = start_cluster(options={"http-port": 0})
    leader, followers = cluster.wait_for_leader(), cluster.followers()
    # Slow syncs leave the event loop, so the followers keep answering heartbeats.
    for follower in followers:
        cluster.slow_disk(follower, 30)
    with cluster.client() as client:
        for number in range(5):
            client.put("key", str(number))
    cluster.wait_for_convergence()
    for follower in followers:
        cluster.hang_disk(follower)
    with socket.create_connection(("127.0.0.1", cluster.port(leader))) as writer:
        writer.sendall(b"SET key value\r\n")
        critical = {"cannot_commit": "critical"}
        cluster.wait_for(
            lambda: (
                severities(cluster, leader) == critical
                and all(
                    severities(cluster, f) == critical | {"disk_stalled": "warning"}
                    for f in followers
                )
            ),
            what="the warnings",
        )
        assert "Critical: some requests fail" in status(cluster).stdout
        cluster.heal_disk(followers[0])
        cluster.wait_for(
            lambda: severities(cluster, followers[1]) == {"disk_stalled": "warning"},
            what="a warning about one disk",
        )
    cluster.heal_disk(followers[1])
    wait_for_warnings(cluster)


def test_full_disks_are_critical_only_once_writes_fail(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0})
    first, second = cluster.followers()
    cluster.fill_disk(first, free_bytes=32 << 20)
    cluster.wait_for(lambda: "is too full" in fetch(cluster, "status", first), what="the warning")
    with cluster.client() as client:
        client.put("key", "value")
        assert severities(cluster, first) == {"disk_nearly_full": "warning"}
        cluster.fill_disk(second, free_bytes=32 << 20)
        cluster.wait_for(
            lambda: all(
                severities(cluster, n).get("disks_full") == "critical" for n in cluster.ids
            ),
            what="the critical warning",
        )
        with pytest.raises(StorageError, match="disk full"):
            client.put("other", "value")


def test_isolated_member_does_not_report_the_majority_as_down(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0})
    isolated = cluster.followers()[0]
    cluster.isolate(isolated)
    cluster.wait_for(
        lambda: "are down" in fetch(cluster, "status", isolated), what="the isolated node's warning"
    )

    def report() -> str | None:
        output = status(cluster).stdout
        expected = (f"Node {isolated} is down", f"Node {isolated} does not serve clients")
        return output if all(problem in output for problem in expected) else None

    assert "are down" not in cluster.wait_for(report, what="the warnings about the isolated node")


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
    # Asking the node would use up the first login, which waits for a leader.
    cluster.wait_for(lambda: cluster.log(1).read_text().count(" ready: ") == 2, what="the restart")
    assert "Nodes 2, 3 are down" in status(cluster, "--password-file", str(password)).stdout


def test_certificate_warning_clears_after_renewal(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate = authority.issue("node", days=0.01)
    options = {"tls-cert-file": str(certificate.file), "tls-key-file": str(certificate.key)}
    with PatientCluster(1, options=options | {"tls": "optional", "http-port": "0"}) as cluster:
        wait_for_warnings(cluster, "certificate_expiring")
        authority.issue("node", days=1)
        wait_for_warnings(cluster)


def wait_for_report(cluster: LocalCluster, text: str) -> None:
    cluster.wait_for(lambda: text in fetch(cluster, "status"), what=text)


def test_every_differing_setting_is_named(start_cluster: StartCluster) -> None:
    odd = {
        "max-data-bytes": "1MiB",
        "maxmemory-policy": "allkeys-lru",
        "eviction-databases": "1",
        "max-request-bytes": "1MiB",
        "max-request-memory-bytes": "8MiB",
        "max-execution-time-ms": "777",
        "databases": "4",
        "notify-keyspace-events": "AK",
        "replace-lost-disk-seconds": "7",
    }
    cluster = start_cluster(options={"http-port": 0}, node_options={2: odd})
    wait_for_report(cluster, "max-data-bytes is unlimited on nodes 1, 3 but 1 MiB on node 2.")
    assert set(re.findall(r"\. ([a-z-]+) is ", fetch(cluster, "status"))) == set(odd)


def test_quotas_may_differ_slightly_only_in_a_cache(start_cluster: StartCluster) -> None:
    quotas = {node: {"max-data-bytes": f"{26 + node}MiB"} for node in (1, 2, 3)}
    cluster = start_cluster(options={"http-port": 0}, node_options=quotas)
    wait_for_warnings(cluster, "settings_differ")
    with cluster.client() as client:
        client.config_set("maxmemory-policy", "allkeys-lru")
        wait_for_warnings(cluster)
        cluster.restart(2, options={"max-data-bytes": "20MiB"})
        wait_for_warnings(cluster, "settings_differ")
        client.config_set("maxmemory", "27mb")
    wait_for_warnings(cluster)
    wait_for_report(cluster, "of node 2. max-data-bytes is 27 MiB instead of 20 MiB.")


def test_different_password_is_a_warning_but_a_rotation_is_not(
    start_cluster: StartCluster, tmp_path: Path
) -> None:
    common, own = tmp_path / "common", tmp_path / "own"
    common.write_text("old-secret")
    own.write_text("old-secret")
    cluster = start_cluster(
        faults=False,
        options={"http-port": 0, "requirepass-file": str(common)},
        node_options={3: {"requirepass-file": str(own)}},
    )
    own.write_text("new-secret")
    wait_for_report(cluster, "The password differs between node 3 and nodes 1, 2.")
    result = status(cluster, "--check", "--json", "--password-file", str(common))
    names = [warning["name"] for warning in json.loads(result.stdout)["warnings"]]
    assert (result.returncode, names) == (1, ["passwords_differ", "password_refused"])
    own.write_text("new-secret\nalso:old-secret")
    wait_for_warnings(cluster)


def test_upgrade_is_a_warning_until_it_is_finished(start_cluster: StartCluster) -> None:
    cluster = start_cluster(options={"http-port": 0, "newest-feature-level": 1})
    for nodes in ([3], [2, 1]):
        for node in nodes:
            cluster.restart(node, options={"newest-feature-level": 2})
        assert status(cluster, "--wait", "20s").returncode == 0
        wait_for_warnings(cluster, "upgrade_unfinished")
    with cluster.client() as client:
        admin.finish_upgrade(client)
    wait_for_warnings(cluster)
