"""Fixtures and options shared by all Python tests."""

import gc
import json
import os
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from playwright.sync_api import Browser, expect, sync_playwright

from kvcluster import Client, LocalCluster
from kvcluster.cli.shell import cluster_builtins, general_builtins
from tests.harness.processes import free_port
from tests.py.support import user_namespaces
from tests.py.support.clusters import PatientCluster, StartCluster
from tests.py.support.docs_sandbox import Sandbox
from tests.py.support.effort import sized
from tests.py.support.processes import HANG_SECONDS
from tests.py.support.repository import ROOT
from tests.py.support.shell_driver import ShellDriver


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--growth-seconds",
        type=float,
        default=sized(brief=3, full=15),
        help="how long random commands try to fill small disks",
    )
    parser.addoption(
        "--power-cuts",
        type=int,
        default=sized(brief=2, full=4),
        help="number of times to kill all nodes under load (test_power_cut.py)",
    )
    parser.addoption(
        "--planned-restarts",
        type=int,
        default=3,
        help="number of restarts and of leader transfers under load (test_redelivery.py)",
    )
    parser.addoption(
        "--token-kills",
        type=int,
        default=sized(brief=1, full=3),
        help="number of kills of a random node under a pool of tokens (test_token_pool.py)",
    )
    parser.addoption(
        "--all-crash-points",
        action="store_true",
        help="crash a node at every disk operation instead of a sample (test_crash_points.py)",
    )
    parser.addoption(
        "--build-sdist",
        action="store_true",
        help="build the wheel from the source distribution (test_sdist.py)",
    )


def pytest_collection_finish() -> None:
    # A garbage collection that scans all modules stalls the proxy between the nodes.
    gc.freeze()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if skipped := terminalreporter.stats.get("skipped"):
        terminalreporter.section(f"{len(skipped)} skipped: {user_namespaces.REASON}", yellow=True)
        terminalreporter.line(user_namespaces.ADVICE)


@pytest.fixture(scope="session")
def repository() -> Path:
    """The root of the source tree."""
    return ROOT


@pytest.fixture
def start_cluster() -> Iterator[StartCluster]:
    """A factory with the arguments of `LocalCluster`. Its clusters close after the test."""
    with ExitStack() as stack:

        def start(**options: Any) -> LocalCluster:
            return stack.enter_context(PatientCluster(**options))

        yield start


@pytest.fixture
def cluster(start_cluster: StartCluster) -> LocalCluster:
    """A three-node cluster for one test."""
    return start_cluster()


@pytest.fixture
def client(cluster: LocalCluster) -> Iterator[Client]:
    """A client of `cluster`."""
    with cluster.client() as client:
        yield client


@pytest.fixture(scope="module")
def shared_cluster() -> Iterator[LocalCluster]:
    """A three-node cluster shared by a module. Tests must not inject faults into it."""
    with PatientCluster(faults=False) as cluster:
        yield cluster


@pytest.fixture
def kv(shared_cluster: LocalCluster) -> Iterator[Client]:
    """A client of `shared_cluster`, which has no keys and no functions."""
    with shared_cluster.client() as client:
        client.flushall()
        client.function_flush()
        yield client


@pytest.fixture
def data_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keeps temporary clusters off the disk, so that other writers cannot delay their syncs."""
    if shutil.disk_usage("/dev/shm").free > 2 << 30:  # A container may have only 64 MiB.
        monkeypatch.setenv("TMPDIR", "/dev/shm")
        monkeypatch.setattr("tempfile.tempdir", "/dev/shm")


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path)


@pytest.fixture
def peer_secret(tmp_path: Path) -> dict[str, str]:
    """The option that gives a node a peer secret."""
    secret = tmp_path / "peer-secret"
    secret.touch(mode=0o600)
    secret.write_text("an oak, a harbor and eleven spoons\n")
    return {"peer-secret-file": str(secret)}


@pytest.fixture
def no_system_cas(monkeypatch: pytest.MonkeyPatch) -> None:
    """redis-py parses the system's CAs for each connection, which can outlast its timeout."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)


@pytest.fixture
def reserved_port() -> Iterator[int]:
    with free_port() as port:
        yield port


@pytest.fixture(scope="session")
def exported_metrics(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """The metric names of a leader, the only role that exports all of them."""
    directory = tmp_path_factory.mktemp("ports")
    ports = {node: directory / f"{node}.json" for node in (1, 2, 3)}
    flags: Mapping[int, Mapping[str, str | int]] = {
        node: {"http-port": 0, "ports-file": str(file)} for node, file in ports.items()
    }
    with PatientCluster(faults=False, node_options=flags) as cluster:
        leader = cluster.wait_for_leader()
        port = json.loads(ports[leader].read_text())["http_port"]
        with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
            text = response.read().decode()
    return set(re.findall(r"^# TYPE (kvcluster_\w+)", text, re.MULTILINE))


@pytest.fixture
def repl(shared_cluster: LocalCluster) -> Iterator[ShellDriver]:
    """A shell connected to the shared cluster."""
    repl = ShellDriver(shared_cluster)
    yield repl
    repl.run("FLUSHALL")
    repl.router.close()


@pytest.fixture
def managed(start_cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[ShellDriver]:
    """A shell that manages a dedicated cluster, and waits until each change has taken effect."""
    monkeypatch.setattr(cluster_builtins, "_ELECTION_SECONDS", HANG_SECONDS)
    monkeypatch.setattr(general_builtins, "_CATCH_UP_SECONDS", HANG_SECONDS)
    repl = ShellDriver(start_cluster(), managed=True)
    yield repl
    repl.router.close()


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    expect.set_options(timeout=HANG_SECONDS * 1000)
    # Prefer the system's Chromium to the one from `playwright install chromium`.
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium"),
            args=["--no-sandbox"] if os.geteuid() == 0 else [],
        )
        yield browser
        browser.close()
