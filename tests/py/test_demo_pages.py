"""The log lines, gates and examples in docs/course/ match the code."""

import re
import subprocess
from pathlib import Path

import pytest

from docs_sandbox import Sandbox, code_blocks
from kvcluster import LocalCluster
from kvcluster.learn.gate.points import Gate, create_tag
from kvcluster.learn.gate.week11 import Week11
from kvcluster.learn.gate.week12 import Week12

DOCS = Path(__file__).resolve().parents[2] / "docs"
# Matches a table row that starts with inline code.
ROW = re.compile(r"^\| `([^`]+)`", re.MULTILINE)


def documented_log_lines() -> list[str]:
    """Returns the log lines in questions.md as patterns that match any numbers."""
    table = (DOCS / "course/questions.md").read_text().split("## What to look for in the logs")[1]
    return [re.sub(r"\d+", r"\\d+", re.escape(line)) for line in ROW.findall(table)]


def test_documented_log_lines_appear_during_failover() -> None:
    with (
        LocalCluster(nodes=3, options={"log-level": "debug"}) as cluster,
        cluster.client() as client,
    ):
        killed = cluster.wait_for_leader()
        client.xadd("chat:main", {"from": "9999", "text": "Hello"}, id="0-*")
        cluster.kill(killed)
        cluster.wait_for_leader()
        cluster.restart(killed)
        cluster.wait_for_convergence()
        paused = cluster.wait_for_leader()
        cluster.pause(paused)
        cluster.wait_for_leader(among=set(cluster.ids) - {paused})
        cluster.resume(paused)
        cluster.wait_for_convergence()

        def missing() -> list[str]:
            log = "\n".join(event.message for event in cluster.timeline())
            return [line for line in documented_log_lines() if not re.search(line, log)]

        assert len(documented_log_lines()) > 5
        cluster.wait_for(lambda: not missing(), what=f"all of {missing()}", timeout=10)


@pytest.mark.parametrize("week", [Week11, Week12])
def test_the_gates_page_lists_the_points_and_tags(week: type[Gate], tmp_path: Path) -> None:
    sections = (DOCS / "course/gates.md").read_text().split("\n## ")
    [section] = (text for text in sections if f"`{week.tag}`" in text)
    assert re.findall(r"^\d\. (.+)$", section, re.MULTILINE) == list(week(tmp_path).points())


def test_the_vote_example_prints_the_documented_output(tmp_path: Path) -> None:
    blocks = dict(code_blocks(DOCS / "course/gates.md"))
    assert Sandbox(tmp_path).python(blocks["python"]) == blocks["text"]


def test_the_documented_git_commands_list_and_delete_tags(tmp_path: Path) -> None:
    def shell(script: str) -> str:
        result = subprocess.run(
            ["bash", "-euc", script], cwd=tmp_path, capture_output=True, text=True
        )
        assert result.returncode == 0, result.stderr
        return result.stdout

    shell(
        "git init --quiet; git config user.name Tester; git config user.email tester@example.com;"
        "touch source; git add source; git commit --quiet --message First"
    )
    for week in (Week11, Week12):
        assert create_tag(tmp_path, week.tag, week.tag_message) == f"tag {week.tag} created"
    list_tags, delete_tag = re.findall(r"`(git tag .+?)`", (DOCS / "course/gates.md").read_text())
    assert shell(list_tags) == "v0.11-election\nv0.12-cluster-demo\n"
    assert shell(f"git show {Week11.tag}").startswith("tag v0.11-election\nTagger: Tester")
    shell(delete_tag.replace("TAG", Week11.tag))
    assert shell("git tag") == "v0.12-cluster-demo\n"
