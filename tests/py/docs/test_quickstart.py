"""Runs the examples in the quick start."""

import re

from tests.py.support.docs_sandbox import Sandbox, code_blocks
from tests.py.support.repository import ROOT

PAGES = ROOT / "docs"
QUICKSTART = code_blocks(PAGES / "quickstart.md")
BUILD = "./dev build\n"


def test_the_quick_start_from_top_to_bottom(sandbox: Sandbox) -> None:
    build, *scripts = [body for language, body in QUICKSTART if language == "bash"]
    assert build == BUILD
    output = sandbox.run_with_cluster("".join(scripts))
    lines = output.splitlines()
    assert [line for line in lines if line in {"OK", "42"}] == ["OK", "42", "42", "42", "OK"]
    assert re.search(r"^node \d: not running$", output, re.MULTILINE), output
    # The last table shows two keys and the same hash on every node.
    hashes = re.findall(r"│ 2 +│ ([0-9a-f]{8}) │", output)
    assert hashes[-3:] == [hashes[-1]] * 3, output
    assert lines[-1] == "stopped nodes 1, 2 and 3"
