"""When the clients repeat a command, as `tests/scenarios/retry.txt` tells it; the file has its own
format. `tests/cpp/client/retry_scenario_test.cpp` plays it, too."""

import re
from pathlib import Path
from typing import Any

import pytest

from kvcluster import KvError, commands
from kvcluster.directory import HomeDirectory, Sessions
from kvcluster.error_reply import MEANINGS, ErrorReply
from kvcluster.retry import Attempt, Outcome, Pause, Policy, Run, run

FILE = Path(__file__).parents[1] / "scenarios" / "retry.txt"
_, *STORIES = FILE.read_text().split("\nstory: ")

READ = commands.raw(("GET", "k"), is_write=False)
WRITE = commands.raw(("INCR", "k"), is_write=True)


class Story:
    """Plays one client and its nodes."""

    def __init__(self) -> None:
        self.now = 0.0
        self.call_seconds = 5.0
        self.directory: HomeDirectory | None = None
        self.steps: Run | None = None
        self.came: Any = None  # of the last step
        self.attempt: Attempt | None = None
        self.sent: set[object] = set()

    def play(self, line: str) -> None:
        match line.split():
            case ["client", "knows", *nodes]:
                self.directory = HomeDirectory([(node, 1) for node in nodes], (nodes[0], 1))
            case ["client", "has", time, "ms"]:
                self.call_seconds = int(time) / 1000
            case ["client", "writes", "once", size, "KiB"]:
                words = ("SET", "k", bytes(int(size) << 10))
                self.begin(commands.raw(words, is_write=True), Sessions())
            case ["client", "reads" | "writes" as verb, *once]:
                self.begin(READ if verb == "reads" else WRITE, Sessions() if once else None)
            case ["client", *_]:
                head, _, reason = line.partition(": ")
                seen = self.next_step()
                assert seen.startswith(head) and reason in seen, f"instead of: {line}"
            case [time, "ms", "pass"]:
                self.now += int(time) / 1000
            case [node, *_]:
                assert self.attempt is not None and self.attempt.address == (node, 1)
                self.happen(node, line.partition(" ")[2])

    def begin(self, command: commands.Command[Any], sessions: Sessions | None) -> None:
        assert self.directory is not None
        policy = Policy(self.call_seconds, attempt_timeout=1.0)
        self.steps = run([command], self.directory, sessions, policy, lambda: self.now)
        self.came = None
        self.sent.clear()

    def next_step(self) -> str:
        assert self.steps is not None, "the call has ended"
        try:
            step = self.steps.send(self.came)
        except StopIteration as end:
            self.steps = None
            (result,) = end.value
            if isinstance(result, KvError):
                return f"client fails, {result.outcome}: {result}"
            return f"client gets {result}"
        if isinstance(step, Pause):
            self.now += step.seconds
            self.came = Outcome()
            return f"client pauses {round(step.seconds * 1000)} ms"
        self.attempt = step
        self.sent.add(tuple(step.commands))
        assert len(self.sent) == 1, "a repeat is the same request, with the same number"
        return f"client asks {step.address[0]} for {round(step.timeout * 1000)} ms"

    def happen(self, node: str, what: str) -> None:
        assert self.attempt is not None
        if what.startswith("answers "):
            answer = what.removeprefix("answers ")
            is_error = answer.startswith("-")
            self.came = Outcome([ErrorReply(answer[1:]) if is_error else answer])
            return
        if what == "says nothing":
            self.now += self.attempt.timeout
        reasons = {
            "hangs up": "hung up",
            "says nothing": "no answer",
            "is not there": "not there",
        }
        self.came = Outcome(lost=f"{node}:1: {reasons[what]}", sent=what != "is not there")


@pytest.mark.parametrize("story", STORIES, ids=[story.partition("\n")[0] for story in STORIES])
def test_the_client_does_what_the_story_tells(story: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("random.uniform", lambda _, most: most)
    monkeypatch.setattr("random.randrange", lambda _: 0)
    _, *lines = story.splitlines()
    told = Story()
    for line in lines:
        if line and not line.startswith("#"):
            told.play(line)
    assert told.steps is None, "the call has not ended"


def documented_codes() -> dict[str, str]:
    """What became of the write, by code, as the protocol page has it."""
    page = (FILE.parents[2] / "docs" / "protocol.md").read_text()
    rows = page.partition("| code and fields |")[2].partition("\n\n")[0].splitlines()[2:]
    return {
        code: outcome.strip(" *")
        for _, codes, outcome, *_ in (row.split("|") for row in rows)
        for code in re.findall(r"`([A-Z]+)", codes)
    }


def test_the_protocol_page_has_every_code_that_the_clients_tell_apart() -> None:
    assert MEANINGS.keys() <= documented_codes().keys()


@pytest.mark.parametrize(("code", "outcome"), documented_codes().items())
def test_an_error_says_of_the_write_what_the_protocol_page_does(code: str, outcome: str) -> None:
    story = Story()
    story.call_seconds = 0.01  # no time for another attempt
    story.play("client knows a")
    story.play("client writes")
    story.play("client asks a")
    story.play(f"a answers -{code}")
    while not (end := story.next_step()).startswith("client fails"):
        pass
    assert end.startswith(f"client fails, {'not applied' if outcome == '-' else outcome}: ")
