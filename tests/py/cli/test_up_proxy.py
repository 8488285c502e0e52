"""Tests the proxy that `kvcluster up` starts."""

import json
import re
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis

from kvcluster.cli.background import BackgroundCluster
from kvcluster.cli.background_process import stop
from kvcluster.testing.waiting import wait_until
from tests.py.support.clusters import CALL_SECONDS
from tests.py.support.processes import kvcluster

pytestmark = pytest.mark.usefixtures("data_in_memory")


@pytest.fixture
def background(tmp_path: Path) -> Iterator[BackgroundCluster]:
    cluster = BackgroundCluster(tmp_path / "cluster")
    yield cluster
    cluster.down()


def up(cluster: BackgroundCluster, *options: str) -> str:
    result = kvcluster("up", "--dir", str(cluster.directory), "--port", "0", *options)
    assert result.returncode == 0, result.stderr
    return result.stdout


def url_in(output: str) -> str:
    [url] = re.findall(r"redis://\S+", output)
    return str(url)


def increment(url: str) -> int:
    with redis.from_url(url, socket_timeout=CALL_SECONDS) as client:
        return int(client.incr("n"))


def test_connection_outlasts_each_node_in_turn(background: BackgroundCluster) -> None:
    url = url_in(up(background))
    proxy = background.proxy
    with redis.from_url(url, retry=None, socket_timeout=CALL_SECONDS) as client:
        client.client_setname("shop")
        for _ in range(2):
            pid = client.info("server")["process_id"]
            [node] = (node for node in background.nodes if node.pid == pid)
            node.send_signal(signal.SIGKILL)
            wait_until(lambda node=node: node.exited, "the node's exit")
            assert client.client_getname() == "shop"
            assert url_in(up(background)) == url
    assert background.proxy == proxy


def test_down_stops_the_proxy_and_up_keeps_its_url(background: BackgroundCluster) -> None:
    url = url_in(up(background, "--nodes", "1"))
    proxy = background.proxy
    assert proxy is not None
    background.down()
    assert proxy.exited
    assert "stopping" in proxy.log.read_text(), "SIGTERM must be enough"
    assert url_in(up(background)) == url
    assert increment(url) == 1


def test_up_replaces_a_stopped_proxy_whose_port_is_taken(background: BackgroundCluster) -> None:
    up(background, "--nodes", "1")
    proxy = background.proxy
    assert proxy is not None
    stop([proxy])
    with socket.create_server(("127.0.0.1", proxy.port)):
        output = up(background)
    assert "nothing to start" not in output
    assert url_in(output) != proxy.url
    assert increment(url_in(output)) == 1


def test_proxy_learns_a_new_http_port(background: BackgroundCluster) -> None:
    url = url_in(up(background, "--nodes", "1"))
    [old] = background.nodes
    stop([old])
    with socket.create_server(("127.0.0.1", old.http_port)):
        assert url_in(up(background)) == url
    proxy = background.proxy
    assert proxy is not None
    assert str(background.nodes[0].http_port) in proxy.arguments()
    assert increment(url) == 1


def test_directory_of_version_0_8_0_gains_a_proxy(background: BackgroundCluster) -> None:
    up(background, "--nodes", "1")
    background.down()
    (background.directory / "proxy.json").unlink()
    file = background.directory / "cluster.json"
    state = json.loads(file.read_text())
    del state["nodes"][0]["http_port"]
    file.write_text(json.dumps(state))
    assert increment(url_in(up(background))) == 1


def test_followers_that_reject_commands_get_no_proxy(background: BackgroundCluster) -> None:
    assert "redis://" not in up(background, "--nodes", "1", "--follower-mode", "reject")
    assert background.proxy is None
