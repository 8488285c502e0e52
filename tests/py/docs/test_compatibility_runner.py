"""The runner of third-party suites distinguishes a long test from one that hangs."""

import subprocess

import pytest

from tests.campaigns.compatibility import runner
from tests.harness.servers import Server


class SimulatedTest:
    """A test that never ends, and its server. Each wait takes one simulated second."""

    def __init__(self, outcomes, busy_seconds):
        self.outcomes, self.busy_seconds = outcomes, busy_seconds
        self.now = -1
        self.requests_for_info = 0
        self.closed_at = []

    def wait(self, timeout):
        self.now += timeout
        if self.now == 0:
            self.outcomes.write_text("the outcome of the previous test\n")
        raise subprocess.TimeoutExpired("suite", timeout)

    def info(self, *_):
        self.requests_for_info += 1
        commands = self.requests_for_info + min(self.now, self.busy_seconds)
        return b"total_commands_processed:%d\r\n" % commands

    def close_connections(self, _port):
        self.closed_at.append(self.now)


@pytest.mark.parametrize(("busy_seconds", "closed_at"), [(0, 25), (60, 75), (1000, 125)])
def test_commands_delay_the_closing_of_connections_up_to_a_limit(
    monkeypatch, tmp_path, busy_seconds, closed_at
):
    test = SimulatedTest(tmp_path / "outcomes", busy_seconds)
    test.outcomes.touch()
    monkeypatch.setattr(runner, "send_command", test.info)
    monkeypatch.setattr(runner, "close_connections", test.close_connections)
    runner._watch(test, Server(0, lambda: None), test.outcomes)
    assert test.closed_at == [closed_at]
    assert test.outcomes.read_text().count("silent") == 1
