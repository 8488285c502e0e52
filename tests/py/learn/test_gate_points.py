"""Gate checks and git tag creation."""

from collections.abc import Callable
from pathlib import Path

from kvcluster.learn.demo.script import require
from kvcluster.learn.gate.points import Gate, Verdict, create_tag
from tests.harness.commands import capture


def test_gate_continues_after_a_failed_check(tmp_path: Path) -> None:
    class TwoPoints(Gate):
        def points(self) -> dict[str, Callable[[], str]]:
            return {"a": lambda: require(False, "missing"), "b": lambda: require(True, "found")}

    reported: list[Verdict] = []
    assert TwoPoints(tmp_path).run(reported.append) == reported
    assert reported == [Verdict(1, "a", False, "missing"), Verdict(2, "b", True, "found")]


def test_tag_is_created_once_and_requires_a_clean_tree(tmp_path: Path) -> None:
    def git(*arguments: str) -> str:
        identity = ["-c", "user.name=Tester", "-c", "user.email=tester@example.com"]
        result = capture("git", "-C", tmp_path, *identity, *arguments)
        assert result.returncode == 0, result.stderr
        return result.stdout.strip()

    assert create_tag(tmp_path, "v0.0-test", "a test").startswith("no tag")
    git("init", "--quiet")
    git("config", "user.name", "Tester")
    git("config", "user.email", "tester@example.com")
    (tmp_path / "source").write_text("1")
    git("add", "source")
    git("commit", "--quiet", "-m", "First")
    (tmp_path / "source").write_text("2")
    assert "uncommitted" in create_tag(tmp_path, "v0.0-test", "a test")
    git("commit", "--quiet", "--all", "-m", "Second")
    assert create_tag(tmp_path, "v0.0-test", "a test") == "tag v0.0-test created"
    assert git("cat-file", "-t", "v0.0-test") == "tag"
    assert "already exists" in create_tag(tmp_path, "v0.0-test", "a test")
