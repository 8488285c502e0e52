"""Runs the alerts and dashboard queries in a real Prometheus, against a cluster with faults.

Prometheus scrapes with a client certificate. Only the `for` durations of the rules are shortened.
Conditions that take hours to develop are covered by deploy/prometheus/kvcluster.rules.test.yml.
"""

import argparse
import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import redis
import yaml

from kvcluster.certificates import Authority, Certificate
from kvcluster.process.ports import ReservedPort
from kvcluster.testing import LocalCluster
from kvcluster.testing.waiting import wait_until
from tests.harness import ROOT
from tests.harness.commands import KVCLUSTER
from tests.harness.packages import unpack_debian
from tests.harness.processes import Process, free_port

DEPLOY = ROOT / "deploy"
VARIABLES = {"$job": "kvcluster", "$instance": ".*", "$__rate_interval": "1m", "$__range": "5m"}


class Prometheus:
    """A client of a running Prometheus."""

    def __init__(self, address: str) -> None:
        self._address = address

    def query(self, expression: str) -> list[Any]:
        url = f"http://{self._address}/api/v1/query?{urlencode({'query': expression})}"
        with urlopen(url, timeout=30) as response:
            return list(json.load(response)["data"]["result"])

    def firing(self) -> set[str] | None:
        """Returns the firing alerts, or None while Prometheus is starting."""
        with suppress(OSError):
            alerts = self.query('ALERTS{alertstate="firing"}')
            return {alert["metric"]["alertname"].removeprefix("Kvcluster") for alert in alerts}
        return None

    def expect(self, situation: str, *alerts: str) -> None:
        """Waits until exactly these alerts are firing."""
        try:
            wait_until(lambda: self.firing() == set(alerts), what=f"alerts {alerts}", timeout=90)
        finally:
            print(f"{situation}: {sorted(self.firing() or ())}", flush=True)


@contextmanager
def run_prometheus(
    folder: Path, ports: list[int], proxy_port: int, authority: Authority, certificate: Certificate
) -> Iterator[Prometheus]:
    unpack_debian(folder, "prometheus")
    rules = (DEPLOY / "prometheus/kvcluster.rules.yml").read_text()
    (folder / "kvcluster.rules.yml").write_text(re.sub(r"for: \w+", "for: 3s", rules))
    config = yaml.safe_load((DEPLOY / "prometheus/prometheus.yml").read_text())
    config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    config["scrape_configs"][0] |= {
        "scheme": "https",
        "tls_config": {
            "ca_file": str(authority.file),
            "cert_file": str(certificate.file),
            "key_file": str(certificate.key),
        },
        "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in ports]}],
    }
    config["scrape_configs"][1]["static_configs"] = [{"targets": [f"127.0.0.1:{proxy_port}"]}]
    (folder / "prometheus.yml").write_text(yaml.safe_dump(config))
    port = ReservedPort()
    address = f"127.0.0.1:{port.number}"
    command = ["usr/bin/prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
    command += [f"--web.listen-address={address}", "--log.level=warn"]
    with Process(*command, cwd=folder):
        yield Prometheus(address)


def check_dashboard(prometheus: Prometheus) -> None:
    panels = json.loads((DEPLOY / "grafana/kvcluster.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", ())]
    for query in queries:
        expression = re.sub(r"\$\w+", lambda name: VARIABLES[name[0]], query)
        # A panel may hide the series that are zero.
        assert prometheus.query(expression.removesuffix(" > 0")), f"no data for {expression}"
    print(f"all {len(queries)} dashboard queries return data", flush=True)


def proxy(nodes: list[str], listen: int, status: int) -> Process:
    options = [f"--nodes={','.join(nodes)}"]
    options += [f"--listen={listen}", f"--status=127.0.0.1:{status}"]
    return Process(*KVCLUSTER, "proxy", *options, group=True)


def check_proxy(nodes: list[str], listen: int, status: int, prometheus: Prometheus) -> None:
    prometheus.expect("no proxy", "ProxyDown")
    with proxy(nodes[:2], listen, status):
        prometheus.expect("proxy with an incomplete list", "ProxyMissesNodes")
    with free_port() as closed:
        with proxy([f"127.0.0.1:{closed}"], listen, status):
            prometheus.expect("proxy with only a dead node", "ProxyHasNoNode")
        with proxy([*nodes[:2], f"127.0.0.1:{closed}"], listen, status):
            prometheus.expect("proxy that cannot reach a node", "ProxyMissesNodes")


def check_availability(cluster: LocalCluster, prometheus: Prometheus) -> None:
    follower = cluster.followers()[0]
    cluster.pause(follower)
    prometheus.expect("hung follower", "NodeDown", "MemberUnreachable")
    cluster.kill(follower)
    shutil.rmtree(cluster.data_dir(follower))
    cluster.restart(follower)
    prometheus.expect("restarted with an empty directory")
    cluster.assert_hashes_equal()
    cluster.partition([1], [2], [3])
    prometheus.expect("lost quorum", "NoLeader", "NodeNotReady", "ProxyHasNoNode")
    cluster.heal()
    prometheus.expect("healed")


def check_disk(cluster: LocalCluster, prometheus: Prometheus) -> None:
    for node in cluster.ids:
        cluster.fill_disk(node, free_bytes=500 << 20)
    prometheus.expect("low disk space", "DiskFilling")
    with cluster.client() as client:
        client.put("still", "writable")
    for node in cluster.ids:
        cluster.fill_disk(node, free_bytes=32 << 20)
    prometheus.expect("full disk", "DiskFilling", "QuotaExceeded")
    for node in cluster.ids:
        cluster.free_disk(node)
    prometheus.expect("disk space added")


def run(folder: Path) -> None:
    authority = Authority(folder / "tls")
    server, client = authority.issue("node"), authority.issue("client")
    ports = {node: ReservedPort() for node in (1, 2, 3)}
    cluster = LocalCluster(
        election_timeout_ms=(1000, 2000),
        options={
            "tls-cert-file": str(server.file),
            "tls-key-file": str(server.key),
            "tls-ca-file": str(authority.file),
            "replace-lost-disk-seconds": 1,
            "max-data-bytes": 1 << 30,
        },
        node_options={node: {"http-port": port.number} for node, port in ports.items()},
    )
    cluster.client_options |= authority.client_options(client)
    targets = [port.number for port in ports.values()]
    with ExitStack() as stack:
        listen, status = (stack.enter_context(free_port()) for _ in range(2))
        stack.enter_context(cluster)
        prometheus = stack.enter_context(run_prometheus(folder, targets, status, authority, client))
        nodes = [cluster.address(node) for node in ports]
        check_proxy(nodes, listen, status, prometheus)
        stack.enter_context(proxy(nodes, listen, status))
        prometheus.expect("new cluster")
        backup = [*KVCLUSTER, "backup", f"{folder}/backups/"]
        backup += [f"--nodes={cluster.address(1)}", f"--cacert={authority.file}"]
        with cluster.node_client(1) as connection:
            connection.config_set("last-backup-time", 1, "last-archive-time", 1)
            prometheus.expect("old backup", "BackupTooOld", "ArchiverStopped")
            connection.execute_command("KV.BACKUP", "ARCHIVED")
        subprocess.run([*backup, f"--cert={client.file}", f"--key={client.key}"], check=True)
        prometheus.expect("backed up")
        check_availability(cluster, prometheus)
        check_dashboard(prometheus)
        check_disk(cluster, prometheus)
        authority.issue("node", days=0.01)
        prometheus.expect("expiring certificate", "CertificateExpiring")
        for _ in range(25):
            with cluster.node_client(1) as connection, suppress(redis.AuthenticationError):
                connection.auth("wrong", "nobody")
        prometheus.expect("wrong passwords", "CertificateExpiring", "AuthFailures")
        cluster.kill_all()
        prometheus.expect("all nodes killed", "Down", "NodeDown", "ProxyHasNoNode", "AuthFailures")


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        run(Path(scratch))
