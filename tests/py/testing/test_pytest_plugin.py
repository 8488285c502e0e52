"""Tests the pytest plugin by running passing and failing tests under pytester."""

from pathlib import Path

import pytest

from kvcluster.testing import pytest_plugin
from tests.py.support.inner_pytest import run

pytest_plugins = ["pytester"]

FAILING_TEST = """
from kvcluster.testing import RecordedClient

def test_it_fails(kv_cluster, kv_history):
    with kv_cluster.client(timeout=60) as plain:
        client = RecordedClient(kv_history, plain, process=1)
        client.put("k", "v")
        kv_cluster.kill(kv_cluster.wait_for_leader())
        assert client.get("k") == b"something else"
"""


def test_failure_saves_artifacts_and_prints_path(pytester: pytest.Pytester) -> None:
    result = run(pytester, FAILING_TEST, "--kv-artifacts", "kept", "--kv-seed", "77")
    result.assert_outcomes(failed=1)
    directories = list((pytester.path / "kept").iterdir())
    assert len(directories) == 1
    assert str(directories[0]) in result.stdout.str()
    result.stdout.fnmatch_lines(["E*The timeline of*", "E*harness: node ? killed with SIGKILL"])
    result.stdout.fnmatch_lines(["E*node ?: became LEADER for term *"])
    assert '{"time"' not in result.stdout.str()
    files = {
        str(file.relative_to(directories[0]))
        for file in directories[0].rglob("*")
        if file.is_file()
    }
    assert {f"cluster/node-{node}.log" for node in (1, 2, 3)} <= files
    assert "killed with SIGKILL" in (directories[0] / "cluster" / "timeline.txt").read_text()
    assert len((directories[0] / "history.jsonl").read_text().splitlines()) == 2
    assert (directories[0] / "seed.txt").read_text() == "77\n"


CRASHING_TESTS = """
import os, signal
import pytest
from kvcluster import LocalCluster
from kvcluster.testing import wait_until

def crash(cluster):
    os.kill(cluster.pid(1), signal.SIGABRT)
    wait_until(lambda: not cluster.running, "the crash")

@pytest.mark.kv_nodes(1)
def test_crash(kv_cluster):
    crash(kv_cluster)

@pytest.mark.kv_nodes(1)
def test_crash_and_own_failure(kv_cluster):
    crash(kv_cluster)
    raise KeyError("the first error")

@pytest.mark.kv_nodes(1)
def test_expected_crash(kv_cluster):
    crash(kv_cluster)
    kv_cluster.wait_for_exit(1)

@pytest.fixture
def crash_in_teardown(kv_cluster):
    yield
    crash(kv_cluster)

@pytest.mark.kv_nodes(1)
def test_late_crash(crash_in_teardown):
    pass

@pytest.fixture(scope="module")
def shared():
    with LocalCluster(1) as cluster:
        yield cluster

def test_shared_crash(shared):
    crash(shared)

def test_without_the_shared_cluster():
    pass

def test_shared_crash_and_own_failure(shared):
    shared.recover()
    crash(shared)
    raise KeyError

def test_shared_recovery(shared):
    shared.recover()

def test_skip(shared):
    pytest.importorskip("absent_module", reason="only this reason")

def test_shared_crash_before_teardown(shared):
    crash(shared)
"""


def test_crash_fails_its_test_once(pytester: pytest.Pytester) -> None:
    result = run(pytester, CRASHING_TESTS, "-rA", "--kv-artifacts", "kept")
    result.assert_outcomes(passed=4, failed=5, errors=1, skipped=1)
    assert "only this reason\nThe timeline" not in result.stdout.str()
    for line in (
        "FAILED *::test_crash *",
        "FAILED *::test_crash_and_own_failure*",
        "FAILED *::test_shared_crash*",
        "ERROR *::test_late_crash*",
    ):
        result.stdout.fnmatch_lines([line])
    result.stdout.fnmatch_lines(["E*KeyError: 'the first error'", "E*node 1 failed with exit*"])
    assert len(list((pytester.path / "kept").rglob("node-1.log"))) == 3


def test_startup_failure_saves_logs(pytester: pytest.Pytester) -> None:
    source = """
    def test_it_starts(kv_cluster_factory):
        kv_cluster_factory(nodes=1, options={"frobnicate": 1})
    """
    run(pytester, source, "--kv-artifacts", "kept").assert_outcomes(failed=1)
    (log,) = (pytester.path / "kept").rglob("node-1.log")
    assert "frobnicate" in log.read_text()


def test_success_saves_no_artifacts(pytester: pytest.Pytester) -> None:
    source = """
    import pytest

    @pytest.mark.kv_nodes(1)
    @pytest.mark.kv_options(follower_mode="reject")
    def test_it_passes(kv_cluster):
        assert kv_cluster.ids == [1]
        assert kv_cluster.status(1).fields["follower_mode"] == b"reject"
    """
    run(pytester, source, "--kv-artifacts", "kept").assert_outcomes(passed=1)
    assert not (pytester.path / "kept").exists()


def test_kv_keep_saves_artifacts_on_success(pytester: pytest.Pytester) -> None:
    source = """
    def test_two_clusters(kv_cluster_factory):
        assert kv_cluster_factory(nodes=1).port(1) != kv_cluster_factory(nodes=1).port(1)
    """
    run(pytester, source, "--kv-artifacts", "kept", "--kv-keep").assert_outcomes(passed=1)
    logs = {str(Path(*log.parts[-2:])) for log in (pytester.path / "kept").rglob("*.log")}
    assert logs == {"cluster-1/node-1.log", "cluster-2/node-1.log"}


def test_non_linearizable_history_fails_test(pytester: pytest.Pytester) -> None:
    source = """
    from kvcluster.native.history import get, put

    def test_stale_read(kv_history):
        kv_history.invoke(1, put("k", "old")).ok()
        kv_history.invoke(1, put("k", "new")).ok()
        kv_history.invoke(2, get("k")).ok(b"old")
    """
    result = run(pytester, source, "--kv-artifacts", "kept")
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*the history is not linearizable*"])
    histories = list((pytester.path / "kept").rglob("history.jsonl"))
    assert len(histories) == 1
    assert str(histories[0].parent) in result.stdout.str()


def test_artifacts_default_to_temporary_directory(pytester: pytest.Pytester) -> None:
    source = """
    def test_it_fails(kv_history):
        assert False
    """
    result = run(pytester, source, f"--basetemp={pytester.path / 'base'}")
    result.assert_outcomes(failed=1)
    assert len(list((pytester.path / "base").rglob("seed.txt"))) == 1


def test_hooks_use_only_the_options_of_pluggy_1_0() -> None:
    hooks = [getattr(each, "pytest_impl", {}) for each in vars(pytest_plugin).values()]
    assert any(options.get("hookwrapper") for options in hooks)
    assert not any(options.get("wrapper") for options in hooks)
