"""Runs the examples in the quick start and the guide."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from docs_sandbox import Sandbox, code_blocks

PAGES = Path(__file__).resolve().parents[2] / "docs"
QUICKSTART = code_blocks(PAGES / "quickstart.md")
GUIDE = code_blocks(PAGES / "guides/python.md")
BUILD = "./dev build\n"


def programs_and_outputs() -> Iterator[tuple[str, str]]:
    """Yields each program and its output. test_guide_libraries.py runs the named files."""
    for (language, body), (following, output) in zip(GUIDE, [*GUIDE[1:], ("", "")], strict=True):
        if language == "python" and not body.startswith("# "):
            assert following == "text", f"a program without its output: {body}"
            yield body, output


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path)


@pytest.mark.timeout(300)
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


@pytest.mark.parametrize(("program", "output"), list(programs_and_outputs()))
def test_a_program_of_the_guide_prints_what_the_guide_says(
    program: str, output: str, sandbox: Sandbox
) -> None:
    assert sandbox.python(program) == output


def test_the_stale_read_example(sandbox: Sandbox) -> None:
    [script] = [body for _, body in GUIDE if "READONLY" in body]
    start = "source .venv/bin/activate\nkvcluster up\nkvcluster put greeting hello\n"
    output = sandbox.run_with_cluster(f"{start}{script}kvcluster down\n")
    assert "OK\nOK\nhello\n" in output.replace('"', ""), output
