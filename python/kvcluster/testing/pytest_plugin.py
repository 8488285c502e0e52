"""pytest fixtures for testing applications against a real cluster.

pytest loads this plugin automatically, so it defers its imports until a fixture is used.

    def test_a_write_survives_failover(kv_cluster, kv_history):
        with kv_cluster.client() as plain:
            client = RecordedClient(kv_history, plain, process=1)
            client.set("job", "1")
            kv_cluster.kill(kv_cluster.wait_for_leader())
            assert client.get("job") == b"1"

`kv_cluster.url` is one address for any Redis client, and survives the loss of any node.

The marker `kv_nodes(5)` sets the cluster size, and `kv_options(...)` passes arguments to
`LocalCluster`. A failed test saves its logs, timeline, history and seed, and reports where.
It also shows the faults and elections of each open cluster. A node that crashes fails the test.
"""

from __future__ import annotations

import random
import re
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from kvcluster.native.history import History
    from kvcluster.testing.local_cluster import LocalCluster

    ClusterFactory = Callable[..., LocalCluster]

_SECTION = "kvcluster"


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kvcluster", "clusters of kvstore nodes")
    group.addoption(
        "--kv-artifacts",
        type=Path,
        metavar="DIR",
        help="directory for the logs, timeline, history and seed of failed tests "
        "(default: pytest's temporary directory)",
    )
    group.addoption(
        "--kv-keep", action="store_true", help="keep the artifacts of passing tests, too"
    )
    group.addoption(
        "--kv-seed", type=int, metavar="N", help="seed for link faults (default: random)"
    )


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "kv_nodes(count): number of nodes in `kv_cluster`",
        "kv_options(**arguments): arguments of LocalCluster for this test's clusters",
    ):
        config.addinivalue_line("markers", marker)


class _Resources:
    """The clusters, history and seed of one test."""

    def __init__(self, item: pytest.Item, folder: Callable[[], Path]) -> None:
        self._folder = folder
        self._arguments: dict[str, Any] = {}
        for marker in reversed(list(item.iter_markers("kv_options"))):
            self._arguments |= marker.kwargs
        requested_seed = item.config.getoption("--kv-seed")
        self.seed: int = random.randrange(2**31) if requested_seed is None else requested_seed
        self.history: History | None = None
        self.artifacts: Path | None = None
        self._clusters: list[LocalCluster] = []
        self._stack = ExitStack()

    def start(self, **arguments: Any) -> LocalCluster:
        """Starts a cluster that closes after the test."""
        from kvcluster.testing.local_cluster import LocalCluster

        requested = {"seed": self.seed, **self._arguments, **arguments}
        cluster = LocalCluster(**requested)
        self._clusters.append(cluster)
        self._stack.callback(cluster.close)
        return cluster.start(on_failure=self.save_artifacts)

    def save_artifacts(self) -> Path:
        """Saves the artifacts and returns their directory. Call it before `close`."""
        if self.artifacts is None:
            self.artifacts = self._folder()
        for number, cluster in enumerate(self._clusters, start=1):
            name = "cluster" if len(self._clusters) == 1 else f"cluster-{number}"
            cluster.save_artifacts(self.artifacts / name)
        if self.history is not None:
            self.history.save(self.artifacts / "history.jsonl")
        (self.artifacts / "seed.txt").write_text(f"{self.seed}\n")
        return self.artifacts

    def check_nodes(self) -> None:
        """Saves the artifacts and raises `NodeFailed` if a node has failed."""
        with ExitStack() as on_failure:
            on_failure.callback(self.save_artifacts)
            for cluster in set(self._clusters).intersection(_open_clusters()):
                cluster.assert_no_node_failed()
            on_failure.pop_all()

    def close(self) -> None:
        self._stack.close()


_RESOURCES = pytest.StashKey[_Resources]()


def _folder_name(item: pytest.Item) -> str:
    return re.sub(r"[^\w.-]+", "_", item.nodeid).strip("_")[-100:]


@pytest.fixture
def _kv_resources(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[_Resources]:
    item: pytest.Item = request.node
    name = _folder_name(item)

    def folder() -> Path:
        requested: Path | None = item.config.getoption("--kv-artifacts")
        if requested is None:
            return tmp_path_factory.mktemp(f"kv-{name[-40:]}")
        path = requested.resolve() / name
        path.mkdir(parents=True, exist_ok=True)
        return path

    resources = _Resources(item, folder)
    item.stash[_RESOURCES] = resources
    try:
        yield resources
        if resources.history is not None:
            from kvcluster.native.check import NotLinearizable, assert_linearizable

            try:
                assert_linearizable(resources.history)
            except NotLinearizable as error:
                resources.save_artifacts()
                pytest.fail(f"the history is not linearizable\n{error}", pytrace=False)
        resources.check_nodes()
        if item.config.getoption("--kv-keep"):
            resources.save_artifacts()
    finally:
        resources.close()


@pytest.fixture
def kv_cluster_factory(_kv_resources: _Resources) -> ClusterFactory:
    """A factory with the arguments of `LocalCluster`. Its clusters close after the test."""
    return _kv_resources.start


@pytest.fixture
def kv_cluster(_kv_resources: _Resources, request: pytest.FixtureRequest) -> LocalCluster:
    """A running cluster for this test. It has three nodes unless `kv_nodes` is set."""
    marker = request.node.get_closest_marker("kv_nodes")
    return (
        _kv_resources.start(nodes=marker.args[0]) if marker is not None else _kv_resources.start()
    )


@pytest.fixture
def kv_history(_kv_resources: _Resources) -> History:
    """A history for `RecordedClient`. The test fails unless it is verified as linearizable."""
    from kvcluster.native.history import History

    _kv_resources.history = History()
    return _kv_resources.history


def _open_clusters() -> list[LocalCluster]:
    # Without this module, no cluster is open, and importing it would take time.
    module = sys.modules.get("kvcluster.testing.local_cluster")
    return list(module.open_clusters) if module else []


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, None, None]:
    """Fails the test during which a node has failed, also if the cluster outlives the test."""
    __tracebackhide__ = True
    yield
    for cluster in _open_clusters():
        cluster.assert_no_node_failed()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    if call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception):
        for cluster in _open_clusters():
            cluster.attach_timeline(call.excinfo.value)
    report = yield
    if report.failed:  # This report shows the failed nodes, so they must not fail later tests.
        for cluster in _open_clusters():
            cluster.dismiss_failures()
    resources = item.stash.get(_RESOURCES, None)
    if resources is not None and report.failed:
        # Teardown has already saved the artifacts and removed the clusters' files.
        folder = resources.artifacts if report.when == "teardown" else resources.save_artifacts()
        if folder is not None:
            message = f"logs, timeline, history and seed ({resources.seed}) are in {folder}"
            report.sections.append((_SECTION, message))
    return report
