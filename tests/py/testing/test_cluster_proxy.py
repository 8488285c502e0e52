"""Tests `LocalCluster.proxy`. tests/py/cli/test_proxy_moves.py tests the proxy itself."""

import os
from pathlib import Path

import pytest
import redis

from tests.py.support.clusters import CALL_SECONDS, PatientCluster, StartCluster


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.usefixtures("no_system_cas")
def test_login_outlasts_a_restart(start_cluster: StartCluster, tmp_path: Path, tls: bool) -> None:
    (tmp_path / "password").write_text("p@ss\n")
    options = {"requirepass-file": str(tmp_path / "password")}
    cluster = start_cluster(nodes=1, tls=tls, options=options)
    proxy = cluster.proxy()
    with (
        proxy.client(socket_timeout=CALL_SECONDS, decode_responses=True, retry=None) as client,
        redis.from_url(proxy.url, socket_timeout=CALL_SECONDS) as other,
    ):
        other.set("k", "v")
        assert client.get("k") == "v"
        client.client_setname("kept")
        cluster.kill(1)
        cluster.restart(1)
        assert (client.client_getname(), client.get("k")) == ("kept", "v")


def test_added_node_gets_another_proxy(start_cluster: StartCluster) -> None:
    cluster = start_cluster(nodes=1)
    first = cluster.proxy()
    assert (first.node(), cluster.proxy()) == (1, first)
    added = cluster.add_node(replaces=1)
    with cluster.proxy().client(socket_timeout=CALL_SECONDS) as client:
        assert client.incr("n") == 1
    assert cluster.proxy().node() == added


def test_proxy_ends_with_the_cluster_and_leaves_its_log(tmp_path: Path) -> None:
    cluster = PatientCluster(1, keep_logs=tmp_path)
    with pytest.raises(KeyError) as failure, cluster:
        pid = cluster.proxy().pid
        raise KeyError
    assert f"using node {cluster.address(1)}" in "".join(failure.value.__notes__)
    assert "using node" in (tmp_path / "proxy-1.log").read_text()
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)
    with pytest.raises(ValueError, match="the cluster is not running"):
        cluster.proxy()


def test_proxy_needs_no_fixed_http_ports(start_cluster: StartCluster) -> None:
    with start_cluster(nodes=1, options={"http-port": 0}).proxy().client() as client:
        assert client.incr("n") == 1
