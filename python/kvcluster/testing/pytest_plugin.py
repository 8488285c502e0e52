"""pytest fixtures for testing applications against a real or a simulated cluster.

pytest loads this plugin automatically, so it defers its imports until a fixture is used.
It must also load in pytest 7.2 with pluggy 1.0, which has no `wrapper=True`.

    def test_a_write_survives_failover(kv_sim):  # or kv_cluster
        client = kv_sim.client()
        client.set("job", "1")
        kv_sim.kill(kv_sim.wait_for_leader())
        assert client.get("job") == b"1"

The marker `kv_nodes(5)` sets the cluster size, `kv_options(...)` passes arguments to the cluster,
and `kv_seeds(200)` repeats a test of `kv_sim`. A failed test saves its logs, timeline, history and
seed, and reports where. A node that crashes fails the test.
"""

from __future__ import annotations

import random
import re
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from kvcluster.native.history import History
    from kvcluster.testing.local_cluster import LocalCluster
    from kvcluster.testing.simulated.cluster import SimulatedCluster
    from kvcluster.testing.simulated.pytest_search import PytestSearch

    ClusterFactory = Callable[..., LocalCluster]

_SECTION = "kvcluster"
_SEARCH: pytest.StashKey[PytestSearch] = pytest.StashKey()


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
        "--kv-seed",
        type=int,
        metavar="N",
        help="the only seed of kv_sim (default: 1), and the seed for the link faults of kv_cluster "
        "(default: random)",
    )
    group.addoption(
        "--kv-seeds", type=int, metavar="N", help="number of seeds for the tests marked kv_seeds"
    )
    group.addoption(
        "--kv-first-seed",
        type=int,
        default=1,
        metavar="N",
        help="first seed for the tests marked kv_seeds (default: 1)",
    )
    group.addoption(
        "--kv-places",
        action="store_true",
        help="list the places of a passing test that random faults have not hit",
    )
    group.addoption(
        "--kv-faults",
        type=lambda names: names.split(","),
        metavar="NAMES",
        help="with --kv-seed, the random faults to keep, as a failure names them",
    )


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "kv_nodes(count): number of nodes in `kv_cluster` or `kv_sim`",
        "kv_options(**arguments): arguments for this test's clusters",
        "kv_seeds(count): run a test of `kv_sim` with `count` seeds",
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
        self._clusters: list[LocalCluster | SimulatedCluster] = []
        self._stack = ExitStack()
        self._saves_artifacts = True

    def start(self, **arguments: Any) -> LocalCluster:
        """Starts a cluster that closes after the test."""
        from kvcluster.testing.local_cluster import LocalCluster

        requested = {"seed": self.seed, **self._arguments, **arguments}
        cluster = LocalCluster(**requested)
        self._clusters.append(cluster)
        self._stack.callback(cluster.close)
        return cluster.start(on_failure=self.save_artifacts)

    def simulate(self, search: PytestSearch, **arguments: Any) -> SimulatedCluster:
        """Starts the simulated cluster of the search's current run."""
        cluster = search.new_cluster(**self._arguments | arguments)
        self.seed, self._saves_artifacts = cluster.seed, search.run.is_reported
        self._clusters.append(cluster)
        # The end of the test's call has checked the cluster, or has reported a failure.
        self._stack.callback(cluster._release)
        return cluster.start()

    def save_artifacts(self) -> Path | None:
        """Saves the artifacts and returns their directory. Call it before `close`."""
        if not self._saves_artifacts:
            return None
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
                message = f"the history is not linearizable\n{error}"
                raise pytest.fail.Exception(message, pytrace=False) from None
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
    return _kv_resources.start(**_size(request.node))


@pytest.fixture
def kv_sim(_kv_resources: _Resources, request: pytest.FixtureRequest) -> Iterator[SimulatedCluster]:
    """A `SimulatedCluster` for this test. The marker `kv_seeds` repeats the test."""
    search = _search(request.node)
    cluster = _kv_resources.simulate(search, **_size(request.node))
    yield cluster
    if cluster in _open_clusters() and search.run.failure is None and not search.run.is_skipped:
        with ExitStack() as on_failure:
            on_failure.callback(_kv_resources.save_artifacts)
            cluster._raise_unseen()  # Threads and tasks still run while other fixtures end.
            on_failure.pop_all()


def _size(item: pytest.Item) -> dict[str, int]:
    marker = item.get_closest_marker("kv_nodes")
    return {} if marker is None else {"nodes": marker.args[0]}


def _search(item: pytest.Item) -> PytestSearch:
    from kvcluster.testing.simulated.pytest_search import PytestSearch
    from kvcluster.testing.simulated.seed_search import Run

    if _SEARCH not in item.stash:
        options = [item.config.getoption("--kv-seed")]
        options += [each.kwargs.get("seed") for each in item.iter_markers("kv_options")]
        seed = next((each for each in options if each is not None), 1)
        item.stash[_SEARCH] = PytestSearch(item, Run(seed, item.config.getoption("--kv-faults")))
    return item.stash[_SEARCH]


@pytest.fixture
def kv_history(_kv_resources: _Resources) -> History:
    """A history for `RecordedClient`. The test fails unless it is verified as linearizable."""
    from kvcluster.native.history import History

    _kv_resources.history = History()
    return _kv_resources.history


def _open_clusters() -> list[LocalCluster | SimulatedCluster]:
    # Without these modules, no cluster is open, and importing them would take time.
    local = sys.modules.get("kvcluster.testing.local_cluster")
    simulated = sys.modules.get("kvcluster.testing.simulated.cluster")
    current = simulated and simulated.SimulatedCluster.current
    return [*(local.open_clusters if local else ()), *([current] if current else ())]


def _seed_count(item: pytest.Item) -> int | None:
    """Returns None unless the test is marked. Raises ValueError if the marker is wrong."""
    if (marker := item.get_closest_marker("kv_seeds")) is None:
        return None
    match [*marker.args, *marker.kwargs.values()]:
        case [int(count)] if count > 0 and "kv_sim" in getattr(item, "fixturenames", ()):
            return max(1, item.config.getoption("--kv-seeds") or count)
    raise ValueError("use kv_seeds with the fixture kv_sim and a positive count, as kv_seeds(200)")


@pytest.hookimpl(specname="pytest_runtest_protocol", hookwrapper=True, tryfirst=True)
def pytest_search_seeds(item: pytest.Item) -> Generator[None, object, None]:
    """Precedes the wrappers of other plugins, so that each run has its own timeout."""
    count = None
    with suppress(ValueError):  # The setup reports it.
        count = _seed_count(item)
    if count and item.config.getoption("--kv-seed") is None and _search(item).run.is_reported:
        first = item.config.getoption("--kv-first-seed")
        _search(item).try_seeds(range(first, first + count))
    yield


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> bool | None:
    search = item.stash.get(_SEARCH, None)
    return None if search is None or search.run.is_reported else search.run_unreported()


def pytest_runtest_setup(item: pytest.Item) -> None:
    _seed_count(item)
    for cluster in _open_clusters():
        cluster._begin_test()


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Checks the open clusters after the test has returned, also those that outlive it."""
    __tracebackhide__ = True
    for cluster in _open_clusters():
        cluster._end_test()
    if (search := item.stash.get(_SEARCH, None)) and (summary := search.conclude()):
        item.user_properties.append((_SECTION, summary))


@pytest.hookimpl(hookwrapper=True, tryfirst=True)  # It sees what other plugins make of the report.
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, Any, None]:
    # pytest copies the result of a unittest.TestCase to `call` only during the yield.
    excinfo = next(iter(getattr(item, "_excinfo", None) or ()), call.excinfo)
    has_failed = excinfo and not excinfo.errisinstance(pytest.skip.Exception)
    if excinfo and has_failed:
        for cluster in _open_clusters():
            cluster.attach_timeline(excinfo.value)
    report: pytest.TestReport = (yield).get_result()
    lines = []
    if (search := item.stash.get(_SEARCH, None)) is not None:
        lines += search.on_report(report, has_raised=bool(has_failed))
    if report.failed:  # This report shows the failed nodes, so they must not fail later tests.
        for cluster in _open_clusters():
            cluster.dismiss_failures()
    resources = item.stash.get(_RESOURCES, None)
    if resources is not None and report.failed:
        # Teardown has already saved the artifacts and removed the clusters' files.
        folder = resources.artifacts if report.when == "teardown" else resources.save_artifacts()
        if folder is not None:
            lines.append(f"logs, timeline, history and seed ({resources.seed}) are in {folder}")
    if lines:
        report.sections.append((_SECTION, "\n".join(lines)))


def pytest_assertrepr_compare(op: str, left: object, right: object) -> list[str] | None:
    module = sys.modules.get("kvcluster.testing.key_contents")
    if module and op == "==" and {type(left), type(right)} == {module.ContentHash}:
        return ["the contents differ:", *module.ContentHash.differences(left, right)]
    return None


def pytest_terminal_summary(terminalreporter: Any) -> None:
    for report in terminalreporter.getreports("passed"):
        for name, summary in report.user_properties:
            if name == _SECTION:
                terminalreporter.line(f"{report.nodeid}: {summary}")
