"""Reads the health reports of a cluster that was started with `http-port` 0."""

import re
import subprocess
from urllib.request import urlopen

from kvcluster.testing import LocalCluster
from tests.py.support.processes import kvcluster


def url(cluster: LocalCluster, node: int = 1) -> str:
    port = re.findall(r"HTTP port (\d+)", cluster.log(node).read_text())[-1]
    return f"http://127.0.0.1:{port}/"


def fetch(cluster: LocalCluster, path: str, node: int = 1) -> str:
    with urlopen(url(cluster, node) + path, timeout=30) as response:
        return str(response.read().decode())


def status(cluster: LocalCluster, *flags: str) -> subprocess.CompletedProcess[str]:
    return kvcluster("status", "--nodes", cluster.address(1), *flags)
