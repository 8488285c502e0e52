"""The protocol examples and the list of missing commands match a running cluster."""

import re
import subprocess
from pathlib import Path

from kvcluster import LocalCluster
from tests.py.support.docs_sandbox import code_blocks


def redis_cli(cluster: LocalCluster, command: str) -> str:
    port = cluster.port(cluster.wait_for_leader())
    return subprocess.check_output(
        ["redis-cli", "-p", str(port), "--no-raw"], input=command, text=True
    )


def test_protocol_examples(repository: Path, shared_cluster: LocalCluster) -> None:
    blocks = code_blocks(repository / "docs/reference/protocol.md")
    transcript = "".join(body for language, body in blocks if language == "console")
    examples = re.findall(r"^> (.+\n)(.+)", transcript, re.MULTILINE)
    assert examples
    for command, reply in examples:
        # After a slow reply, redis-cli prints the elapsed time on a second line.
        assert redis_cli(shared_cluster, command).splitlines()[0] == reply


def test_commands_listed_as_missing_do_not_exist(
    repository: Path, shared_cluster: LocalCluster
) -> None:
    page = (repository / "docs/reference/differences.md").read_text()
    section = page.partition("## Missing commands")[2].partition("\n## ")[0]
    lists = "".join(block for block in section.split("\n\n") if block.startswith("- "))
    missing = {name.lower().replace(" ", "|") for name in re.findall(r"`(.+?)`", lists)}
    known = set(re.findall(r'"(.+)"', redis_cli(shared_cluster, "COMMAND LIST\n")))
    assert "config|rewrite" in missing
    assert "config|get" in known
    assert missing & known == set()
