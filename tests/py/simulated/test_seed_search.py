"""Tests the marker kv_seeds, the shop in demo/, and replays in new processes."""

import os
import re
import shlex
import shutil
import subprocess
import sys

import pytest

from tests.py.support.effort import sized
from tests.py.support.inner_pytest import run
from tests.py.support.repository import ROOT

pytest_plugins = ["pytester"]

BUGS = {"RepeatedDecrement", "ExpiredLock", "LostJob", "RepeatedJob"}


@pytest.fixture
def shop(pytester):
    shutil.copytree(ROOT / "demo/shop", pytester.path, dirs_exist_ok=True)
    return pytester


def test_each_bug_is_found_and_its_command_replays_it(shop, monkeypatch):
    monkeypatch.setenv("PYTHONHASHSEED", "7")
    output = run(shop, None, "-k", " or ".join(BUGS), "--kv-artifacts=first").stdout.str()
    commands = re.findall(r"^Replay it: PYTHONHASHSEED=7 pytest (.*)", output, re.MULTILINE)
    assert {re.search(r"\[(\w+)\]", each)[1] for each in commands} == BUGS
    assert "did not repeat" not in output
    for command in commands:
        run(shop, None, *shlex.split(command), "--kv-artifacts=second").assert_outcomes(failed=1)
    first, second = (
        [file.read_text() for file in sorted(shop.path.glob(f"{name}/*/*/timeline.txt"))]
        for name in ("first", "second")
    )
    assert len(first) == len(BUGS)
    assert first == second


def test_correct_shop_passes(shop):
    seeds = sized(brief=10, full=50)
    result = run(
        shop, None, "-k", " and ".join(f"not {bug}" for bug in BUGS), f"--kv-seeds={seeds}"
    )
    result.assert_outcomes(passed=3)
    result.stdout.fnmatch_lines(
        [f"*[[]Shop]: {seeds} seeds passed with * faults; ? of ? place* never hit*"] * 3
    )


SEARCHES = """
import itertools, pytest, redis
from redis.backoff import NoBackoff
from redis.retry import Retry

runs, modules = itertools.count(), itertools.count()

@pytest.fixture(scope="module")
def module():
    return next(modules)

@pytest.fixture
def client(kv_sim, module):
    assert module == 0
    return redis.from_url(kv_sim.url, retry=Retry(NoBackoff(), 9))

@pytest.mark.kv_seeds(50)
def test_repeat(kv_sim, client):
    kv_sim.kill(kv_sim.wait_for_leader())
    kv_sim.inject_random_faults(["lose_request", "lose_reply"], max_faults=9)
    for command in ("GET", "TTL", "TYPE", "EXISTS", "STRLEN") * 3:
        client.execute_command(command, "n")
    assert client.incr("n") == 1

@pytest.mark.kv_seeds(3)
def test_no_command(kv_sim, client):
    kv_sim.inject_random_faults()

@pytest.mark.kv_seeds(3)
def test_flaky(client):
    assert client.set("n", next(runs), get=True) is None and client.get("n") != b"1"

@pytest.mark.kv_seeds(3)
def test_wrong_fixture(kv_cluster):
    pass

def test_content(kv_sim, client):
    before = kv_sim.content_hash()
    client.set("stock", 1)
    assert before == kv_sim.content_hash()

def test_unread_error(kv_sim):
    kv_sim.spawn(divmod, 1, 0)
    kv_sim.sleep(1)

def test_real_time_afterwards():
    import time
    assert time.time() > 1_750_000_000
"""


def test_reports(pytester, monkeypatch):
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    result = run(pytester, SEARCHES)
    result.assert_outcomes(passed=2, failed=4, errors=1, warnings=1)
    for lines in (
        ["E*node ?: became LEADER*", "E*test: INCRBY n 1 -> (no reply)*", "E*INCRBY n 1 lost"],
        ["Seed * failed. It needs 1 fault:", "  0.INCRBY.1:lose_reply: * at test_reports.py:*"],
        ["Replay it: pytest *::test_repeat --kv-seed=* --kv-faults=0.INCRBY.1:lose_reply"],
        ["PYTHONHASHSEED was not set*"],
        ["*FaultNotFired: 3 seeds passed, but no fault was injected"],
        ["Seed 2 failed. No fault was injected.", "*command 1 was `test: SET n 1 GET`, and then*"],
        ["*use kv_seeds with the fixture kv_sim*"],
        ["E*key b'stock': missing != string b'1'"],
        ["E*ZeroDivisionError*"],
    ):
        result.stdout.fnmatch_lines(lines)


CLASSES = """
import unittest, pytest

pytestmark = pytest.mark.kv_seeds(3)

class TestPlain:
    def test_new_instance(self, kv_sim):
        assert not vars(self)
        self.seed = kv_sim.seed

class TestUnit(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def cluster(self, kv_sim):
        self.seed = kv_sim.seed

    def test_second_seed(self):
        self.assertNotEqual(self.seed, 2)
"""


def test_methods_are_searched_like_functions(pytester):
    result = run(pytester, CLASSES)
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["E*The timeline of seed 2:", "Seed 2 failed*"])


SOFT_FAILURES = """
import pytest

pytestmark = pytest.mark.kv_seeds(4)

def test_soft(kv_sim, request):
    request.node.is_wrong = kv_sim.seed == 12

def test_expected(kv_sim, request):
    request.applymarker("xfail")
    assert kv_sim.seed != 12

def test_skips_and_gaps(kv_sim):
    if kv_sim.seed > 11:
        pytest.importorskip("an_optional_library")
    kv_sim.inject_random_faults(["lose_reply"], max_faults=1)
    client = kv_sim.client()
    for command in ("GET", "TTL", "TYPE"):
        client.execute_command(command, "n")
"""
SOFT_PLUGIN = """
import pytest

@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.when == "call" and getattr(item, "is_wrong", False):
        report.outcome, report.longrepr = "failed", "a soft check has failed"
"""


def test_summary_counts_only_the_seeds_that_have_passed(pytester):
    pytester.makeconftest(SOFT_PLUGIN)
    result = run(pytester, SOFT_FAILURES, "--kv-first-seed=10", "--kv-places", "-oxfail_strict=1")
    result.assert_outcomes(passed=1, failed=1, xfailed=1)
    result.stdout.fnmatch_lines(
        [
            "a soft check has failed",
            "Replay it: *::test_soft --kv-seed=12",
            "*test_skips_and_gaps: 2 seeds passed with 2 faults; 1 of 3 places never hit",
            "  never hit: TYPE at test_summary_*.py:18",
        ]
    )


LATE_FAILURES = """
import threading, pytest

@pytest.fixture(params=["thread", "task"])
def worker(kv_sim, request):
    stop = threading.Event()
    def work():
        stop.wait()
        assert kv_sim.seed != 2
    kv_sim.spawn(work) if request.param == "task" else threading.Thread(target=work).start()
    yield
    stop.set()
    kv_sim.sleep(1)

@pytest.mark.kv_seeds(3)
def test_worker(worker):
    pass
"""


def test_failure_of_a_worker_while_its_fixture_ends_is_reported(pytester):
    result = run(pytester, LATE_FAILURES)
    result.assert_outcomes(passed=2, errors=2)
    result.stdout.fnmatch_lines(["*raised AssertionError*", "Replay it: *--kv-seed=2"] * 2)
    result.stdout.no_fnmatch_line("*seeds passed*")


HISTORY = """
import pytest
from kvcluster.testing import RecordedClient

@pytest.mark.kv_seeds(3)
def test_history(kv_sim, kv_history):
    kv_sim.client().set("unrecorded", 1)
    RecordedClient(kv_history, kv_sim.client(), process=1).get("unrecorded")
"""


def test_failure_in_a_teardown_has_a_timeline(pytester):
    result = run(pytester, HISTORY)
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(
        ["*not linearizable", "*test: GET unrecorded -> 1 *", "Replay it: *"]
    )


TIMED = """
import pytest

@pytest.mark.timeout(600)
@pytest.mark.kv_seeds(3)
def test_timed(kv_sim):
    pass
"""


def test_each_run_has_its_own_timeout(pytester):
    pytester.makeconftest("def pytest_timeout_set_timer(item): print('timer set')")
    result = run(pytester, TIMED, "-s", "-p", "pytest_timeout")
    result.assert_outcomes(passed=1)
    assert result.stdout.str().count("timer set") == 4


TRACES = """
import sys, warnings
from kvcluster import SimulatedCluster
import shop, test_shop

warnings.simplefilter("ignore")
tests = [test for name, test in vars(test_shop).items() if name.startswith("test_")]
for seed in map(int, sys.argv[1:]):
    with SimulatedCluster(seed=seed) as cluster:
        tests[seed % len(tests)](cluster, shop.Shop)
        print(seed, cluster.trace_hash)
"""


def test_seeds_repeat_in_another_process_and_order(shop):
    def traces(seeds):
        command = [sys.executable, "-c", TRACES, *map(str, seeds)]
        output = subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": "0"})
        return sorted(output.splitlines())

    seeds = range(sized(brief=12, full=60))
    first = traces(seeds)
    assert len({line.split()[1] for line in first}) == len(seeds)
    assert traces(reversed(seeds)) == first
