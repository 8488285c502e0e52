"""Checks the proxy's unit, health check, alerts and panels against the real program."""

import re
import socket
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest

from kvcluster.native.binaries import find_binary
from kvcluster.testing.waiting import wait_until
from tests.harness.commands import KVCLUSTER
from tests.harness.guide import Guide
from tests.harness.processes import Process, free_port
from tests.py.support.repository import ROOT
from tests.py.support.user_namespaces import require_user_namespaces

METRIC = re.compile(r"(?<!:)\bkvcluster_proxy_\w+")
UNIT = (ROOT / "deploy/systemd/kvcluster-proxy.service").read_text()
# Like a container, this has its own process 1 and its own ports.
CONTAINER = "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"


@pytest.fixture(scope="module")
def proxy_metrics() -> Iterator[set[str]]:
    def scrape() -> set[str]:
        with suppress(OSError), build_opener(ProxyHandler({})).open(url, timeout=30) as response:
            return set(METRIC.findall(response.read().decode()))
        return set()

    with free_port() as node, free_port() as listen, free_port() as status:
        url = f"http://127.0.0.1:{status}/metrics"
        flags = f"--listen={listen}", f"--status={status}"
        # The unit also passes the nodes in the environment.
        with Process(find_binary("kv_proxy"), *flags, env={"KVCLUSTER_NODES": f"127.0.0.1:{node}"}):
            wait_until(scrape, what="the proxy's metrics")
            yield scrape()


@pytest.mark.parametrize("file", ["deploy/grafana/kvcluster.json", "docs/runbooks/monitoring.md"])
def test_file_names_exactly_the_exported_metrics(proxy_metrics: set[str], file: str) -> None:
    assert set(METRIC.findall((ROOT / file).read_text())) == proxy_metrics


def test_alerts_use_exported_metrics(proxy_metrics: set[str]) -> None:
    used = set(METRIC.findall((ROOT / "deploy/prometheus/kvcluster.rules.yml").read_text()))
    assert used
    assert used <= proxy_metrics


def test_guide_sets_the_variables_of_the_unit() -> None:
    settings = Guide("docs/guides/three-hosts.md").block("With systemd", 3)
    assert settings.splitlines() == re.findall(r"^#   (.*)$", UNIT, re.MULTILINE)
    assert "\nExecStart=kv_proxy $PROXY_OPTIONS\n" in UNIT


def test_unit_stops_after_ordinary_services() -> None:
    assert {"DefaultDependencies=no", "Before=basic.target shutdown.target"} <= {*UNIT.split("\n")}
    assert "network" not in "".join(re.findall(r"(?m)^After=.*", UNIT)), "that is a cycle"


def test_unit_does_not_retry_invalid_options() -> None:
    proxy = subprocess.run([find_binary("kv_proxy")], env={}, capture_output=True)
    assert f"\nRestartPreventExitStatus={proxy.returncode}\n" in UNIT


def test_unit_retries_an_address_that_it_cannot_bind() -> None:
    with free_port() as node, socket.create_server(("127.0.0.1", 0)) as taken:
        flags = [f"--nodes=127.0.0.1:{node}"]
        flags += [f"--listen={taken.getsockname()[1]}"]
        proxy = subprocess.run([find_binary("kv_proxy"), *flags], capture_output=True)
    assert proxy.returncode != 0
    assert f"\nRestartPreventExitStatus={proxy.returncode}\n" not in UNIT


def check_health_beside(*command: str | Path, attempts: int) -> bytes:
    """Runs a command as process 1, and returns the last exit code and output of the check."""
    require_user_namespaces()
    script = f"""
        ip link set lo up
        (
          while grep -qz '^-c$' /proc/1/cmdline; do sleep 0.1; done
          for _ in $(seq {attempts}); do
            output=$({ROOT}/deploy/docker/healthcheck.sh)
            code=$?
            [ $code = 0 ] && break
            sleep 0.1
          done
          echo $code $output
        ) &
        exec "$@" >&2
    """
    with Process(*CONTAINER, "sh", "-c", script, "sh", *command, pipes=True) as container:
        assert container.child.stdout is not None
        return container.child.stdout.readline().strip()


@pytest.mark.parametrize("flags", ["", "--listen 0.0.0.0:6380", "--listen=6380 --status=8404"])
def test_health_check_passes_once_the_proxy_listens(flags: str) -> None:
    command = *KVCLUSTER, "proxy", "--nodes=127.0.0.1", *flags.split()
    assert check_health_beside(*command, attempts=600) == b"0"


def test_health_check_fails_while_the_proxy_does_not_listen(tmp_path: Path) -> None:
    program = tmp_path / "kv_proxy"
    program.write_text("#!/bin/sh\nsleep 600\n")
    program.chmod(0o700)
    result = check_health_beside(program, "--nodes=127.0.0.1", attempts=1)
    assert result.startswith(b"1 The proxy does not listen")
