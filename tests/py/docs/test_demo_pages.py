"""The log lines and examples in docs/course/ match the code."""

import re
from pathlib import Path

from tests.py.support.clusters import PatientCluster
from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT

DOCS = ROOT / "docs"
# Matches a table row that starts with inline code.
ROW = re.compile(r"^\| `([^`]+)`", re.MULTILINE)


def documented_log_lines() -> list[str]:
    """Returns the log lines in chat.md as patterns that match any numbers."""
    table = (DOCS / "course/chat.md").read_text().split("## What to look for in the logs")[1]
    return [re.sub(r"\d+", r"\\d+", re.escape(line)) for line in ROW.findall(table)]


def test_documented_log_lines_appear_during_failover() -> None:
    with (
        PatientCluster(nodes=3, options={"log-level": "debug"}) as cluster,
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
        cluster.wait_for(lambda: not missing(), what=f"all of {missing()}")


def test_the_vote_example_prints_the_documented_output(tmp_path: Path) -> None:
    blocks = dict(code_blocks(DOCS / "course/requirements.md"))
    assert Sandbox(tmp_path).python(blocks["python"]) == blocks["text"]
