"""Runs `tests/data/retry.txt`, like `tests/cpp/client/retry_scenario_test.cpp`."""

import re
from typing import Any

import pytest
from redis.connection import DefaultParser

from kvcluster import KvError
from kvcluster.client.attempts import connect_failure
from kvcluster.client.directory import StickyNodeDirectory
from kvcluster.client.error_reply import KIND_BY_CODE, ErrorReply
from kvcluster.client.retry import Attempt, Outcome, Pause, Policy, Run, Steps
from tests.py.support.fake_cluster import command
from tests.py.support.repository import ROOT

SCENARIO_FILE = ROOT / "tests" / "data" / "retry.txt"
_, *SCENARIOS = SCENARIO_FILE.read_text().split("\nscenario: ")


class ScenarioRunner:
    """Runs a scenario against the retry policy, with simulated nodes and a fake clock."""

    def __init__(self) -> None:
        self.now = 0.0
        self.call_seconds = 5.0
        self.directory: StickyNodeDirectory | None = None
        self.steps: Steps | None = None
        self.outcome: Any = None  # The result of the last step.
        self.attempt: Attempt | None = None
        self.sent: set[object] = set()

    def execute(self, line: str) -> None:
        match line.split():
            case ["client", "nodes", *nodes]:
                self.directory = StickyNodeDirectory([(node, 1) for node in nodes], (nodes[0], 1))
            case ["client", "timeout", time, "ms"]:
                self.call_seconds = int(time) / 1000
            case ["client", "writes", "once", size, "KiB"]:
                self.start_call("SET k " + "v" * (int(size) << 10), once=True)
            case ["client", "reads" | "writes" as verb, *once]:
                self.start_call("GET k" if verb == "reads" else "INCR k", once=bool(once))
            case ["client", "runs", "a", "script"]:
                self.start_call("EVAL script 0", once=False)
            case ["client", *_]:
                head, _, reason = line.partition(": ")
                actual = self.next_step()
                assert actual.startswith(head) and reason in actual, f"expected: {line}"
            case [time, "ms", "pass"]:
                self.now += int(time) / 1000
            case [node, *_]:
                assert self.attempt is not None and self.attempt.address == (node, 1)
                self.set_outcome(line.partition(" ")[2])

    def start_call(self, line: str, *, once: bool) -> None:
        assert self.directory is not None
        policy = Policy(self.call_seconds, attempt_timeout=1.0, exactly_once=once)
        self.run = Run([command(line)], self.directory, policy, lambda: self.now)
        self.steps = self.run.steps()
        self.outcome = None
        self.sent.clear()

    def next_step(self) -> str:
        assert self.steps is not None, "no call is in progress"
        try:
            step = self.steps.send(self.outcome)
        except StopIteration:
            self.steps = None
            (result,) = self.run.results
            if isinstance(result, KvError):
                return f"client fails, {result.outcome}: {result} ({result.reply})"
            return f"client returns {result}"
        if isinstance(step, Pause):
            self.now += step.seconds
            self.outcome = Outcome()
            return f"client pauses {round(step.seconds * 1000)} ms"
        self.attempt = step
        self.sent.add(tuple(step.frames))
        assert len(self.sent) == 1, "a retry must reuse the request and its sequence number"
        return f"client tries {step.address[0]} for {round(step.timeout * 1000)} ms"

    def set_outcome(self, event: str) -> None:
        assert self.attempt is not None
        if event.startswith("replies "):
            reply = event.removeprefix("replies ")
            is_error = reply.startswith("-")
            self.outcome = Outcome([ErrorReply(reply[1:]) if is_error else reply])
            return
        if event.startswith("answers the handshake with -"):
            self.outcome = connect_failure(DefaultParser.parse_error(event.partition("-")[2]))
            return
        if event == "times out":
            self.now += self.attempt.timeout
        reasons = {
            "disconnects": "disconnected",
            "times out": "no reply",
            "is unreachable": "unreachable",
            "fails the TLS handshake": "TLS error",
        }
        self.outcome = Outcome(failure=reasons[event], sent=event in ("disconnects", "times out"))


@pytest.mark.parametrize(
    "scenario", SCENARIOS, ids=[scenario.partition("\n")[0] for scenario in SCENARIOS]
)
def test_client_follows_scenario(scenario: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("random.uniform", lambda _, high: high)
    monkeypatch.setattr("random.randrange", lambda _: 0)
    _, *lines = scenario.splitlines()
    runner = ScenarioRunner()
    for line in lines:
        if line and not line.startswith("#"):
            runner.execute(line)
    assert runner.steps is None, "the call is still in progress"


def documented_codes() -> dict[str, str]:
    """Returns the documented outcome of each error code."""
    page = (ROOT / "docs" / "reference/protocol.md").read_text()
    tables = [block for block in page.split("\n\n") if block.startswith("| Code and fields |")]
    rows = [row for table in tables for row in table.splitlines()[2:]]
    return {
        code: outcome.strip(" *")
        for _, codes, outcome, *_ in (row.split("|") for row in rows)
        for code in re.findall(r"`([A-Z]+)", codes)
        if code != "SCRIPTFAILED"  # Its outcome depends on a field. The scenarios cover both.
    }


def test_every_known_code_is_documented() -> None:
    assert KIND_BY_CODE.keys() <= documented_codes().keys()


@pytest.mark.parametrize(("code", "outcome"), documented_codes().items())
def test_each_code_has_its_documented_outcome(code: str, outcome: str) -> None:
    scenario = ScenarioRunner()
    scenario.call_seconds = 0.01  # Too short for a second attempt.
    scenario.execute("client nodes a")
    scenario.execute("client writes")
    scenario.execute("client tries a")
    scenario.execute(f"a replies -{code}")
    while not (end := scenario.next_step()).startswith("client fails"):
        pass
    assert end.startswith(f"client fails, {'not applied' if outcome == '-' else outcome}: ")
