"""Runs the examples in the quick start."""

import re

from tests.py.support.docs_sandbox import Sandbox, code_blocks, until
from tests.py.support.repository import ROOT

PAGES = ROOT / "docs"
QUICKSTART = code_blocks(PAGES / "quickstart.md")
BUILD = "./dev build\n"


def test_the_quick_start_from_top_to_bottom(sandbox: Sandbox) -> None:
    build, up, use, count, subscribe, kill, *rest = (
        body for language, body in QUICKSTART if language == "bash"
    )
    assert build == BUILD
    script = [
        f"touch counts news\n{up}{use}",
        f"{count.strip()} &> counts &\n{subscribe.strip()} &> news &\n",
        until("[[ -s counts && -s news ]]"),
        f"{kill}before=$(wc -l < counts)\n",
        until(
            "(($(wc -l < counts) > before)) && grep -q still news || ! kill -0 %1 || ! kill -0 %2"
        ),
        "kill %1 %2; wait\n",
        *rest,
    ]
    output = sandbox.run_with_cluster("".join(script))
    lines = output.splitlines()
    assert [line for line in lines if line in {"OK", "42"}] == ["OK", "42", "42"]
    assert re.search(r"^node \d: not running$", output, re.MULTILINE), output
    counts = (sandbox.folder / "counts").read_text().split()
    assert counts == [str(number + 1) for number in range(len(counts))]
    assert (sandbox.folder / "news").read_text().endswith("1\nmessage\nnews\nstill here\n")
    # The last table shows two keys and the same hash on every node.
    hashes = re.findall(r"│ 2 +│ ([0-9a-f]{8}) │", output)
    assert hashes[-3:] == [hashes[-1]] * 3, output
    assert lines[-1] == "stopped nodes 1, 2 and 3"
